"""``dlvr survey collect``: merge participants' answer files into a user study."""

import argparse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.options.arguments import input_path


def add_parser(commands: Any) -> None:
    """Register the ``dlvr survey collect`` subcommand."""
    parser = commands.add_parser(
        'collect',
        help='merge the answer files sent in by participants',
        description='Merge the answer files from a user study that was hosted as static pages. Files that were '
        'modified or that conflict with stored answers are rejected. All other files are merged.',
    )
    parser.add_argument('study', type=input_path, help='study folder created by dlvr survey make')
    parser.add_argument(
        'files', type=input_path, nargs='+', metavar='FILE', help='answer files, or folders to search recursively'
    )


def run(args: argparse.Namespace) -> int:
    """Merge the answer files and log the outcome for each. Return 1 if any file was rejected."""
    from dlvr_plugin.tools.survey.answers import AnswerStore
    from dlvr_plugin.tools.survey.pages import collect_files

    store = AnswerStore(args.study)
    collected = collect_files(store, _list_files(args.files))
    store.close()
    num_merged = num_rejected = 0
    for each in collected:
        if not each.refused:
            num_merged += 1
            LOG.info(f'{each.file}: {each.num_stored} new answers, {each.num_known} already stored.')
        elif each.file in args.files or (each.file.parent in args.files and each.file.suffix == '.json'):
            num_rejected += 1
            LOG.error(f'Rejected {each.file}: {each.refused}.')
        else:  # it may be an unrelated file
            LOG.warning(f'Skipping {each.file}: {each.refused}.')
    if not num_merged + num_rejected:
        LOG.warning(f'No answer files were found in {args.files[0]}. Pass the .json files that participants sent.')
    LOG.info(f'{num_merged} files merged, {num_rejected} rejected.')
    return int(num_rejected > 0)


def _list_files(paths: list[Path]) -> Iterator[Path]:
    """Yield the given files, and the possible answer files in folders. Browsers and mail programs alter extensions."""
    from dlvr_plugin.data.clips.clip_folders import list_below, walk_sources

    for path in paths:
        if not path.is_dir():
            yield path
            continue
        files = [file for each in walk_sources(path) for file in each.paths(*each.others, *each.images, *each.videos)]
        skipped = {
            file for file in files if '.json' not in file.name.lower() and file.suffix.lower() not in ('', '.txt')
        }
        if skipped:
            LOG.warning(f'Skipping other files in {path}: {list_below(path, skipped)}. Extract any archives first.')
        yield from (file for file in files if file not in skipped)
