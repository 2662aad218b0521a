"""``dlvr survey collect``: merge files of answers into a study."""

import argparse
from pathlib import Path
from typing import Any

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.options.arguments import input_path


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr survey``."""
    parser = commands.add_parser(
        'collect',
        help='merge answers that participants sent as files',
        description='Merge answers that participants of a study on plain files sent. A file that was changed, or that '
        'says something else than what is there, is refused; the others are merged.',
    )
    parser.add_argument('study', type=input_path, help='folder that dlvr survey make wrote')
    parser.add_argument(
        'files', type=input_path, nargs='+', metavar='FILE', help='files of answers, or folders of them'
    )


def run(args: argparse.Namespace) -> int:
    """Merge the files, say what became of each, and return 1 where one was refused."""
    from dlvr_plugin.survey.answers import AnswerStore
    from dlvr_plugin.survey.static_pages import collect_files

    store = AnswerStore(args.study)
    collected = collect_files(store, _list_files(args.files))
    store.close()
    for each in collected:
        if each.refused:
            LOG.error(f'{each.file}: refused, {each.refused}.')
        else:
            LOG.info(f'{each.file}: {each.num_stored} answers are new, {each.num_known} were there already.')
    num_refused = sum(bool(each.refused) for each in collected)
    LOG.info(f'{len(collected) - num_refused} files merged, {num_refused} refused.')
    return int(num_refused > 0)


def _list_files(paths: list[Path]) -> list[Path]:
    return [file for path in paths for file in (sorted(path.glob('[!.]*.json')) if path.is_dir() else [path])]
