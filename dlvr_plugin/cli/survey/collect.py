"""``dlvr survey collect``: merge participants' answer files into a user study."""

import argparse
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
        'files', type=input_path, nargs='+', metavar='FILE', help='answer files, or folders that contain them'
    )


def run(args: argparse.Namespace) -> int:
    """Merge the answer files and log the outcome for each. Return 1 if any file was rejected, and 0 otherwise."""
    from dlvr_plugin.survey.answers import AnswerStore
    from dlvr_plugin.survey.static_pages import collect_files

    store = AnswerStore(args.study)
    collected = collect_files(store, _list_files(args.files))
    store.close()
    for each in collected:
        if each.refused:
            LOG.error(f'Rejected {each.file}: {each.refused}.')
        else:
            LOG.info(f'{each.file}: {each.num_stored} new answers, {each.num_known} already stored.')
    num_rejected = sum(bool(each.refused) for each in collected)
    LOG.info(f'{len(collected) - num_rejected} files merged, {num_rejected} rejected.')
    return int(num_rejected > 0)


def _list_files(paths: list[Path]) -> list[Path]:
    return [file for path in paths for file in (sorted(path.glob('[!.]*.json')) if path.is_dir() else [path])]
