"""Command-line arguments of runs, and input paths that are checked before PyTorch is loaded."""

import argparse
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.user_modules import add_import_flag

DEBUG_FREQ = 8  # iterations between validations, and between checkpoints, with ``--debug``


def check_launcher(*, is_distributed: bool) -> None:
    """Raise InvalidValueError if torchrun started several processes, but each would run on its own."""
    if not is_distributed and 'LOCAL_RANK' in os.environ and os.environ.get('WORLD_SIZE', '1') != '1':
        raise InvalidValueError(
            f'A launcher started {os.environ["WORLD_SIZE"]} processes, but --launcher is missing. Add --launcher '
            'pytorch after the option file.'
        )


def add_run_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the flags of training and tests to a parser."""
    parser.add_argument('-opt', type=input_text, required=True, metavar='FILE', help='option file (YAML)')
    parser.add_argument(
        '--launcher', choices=['none', 'pytorch', 'slurm'], default='none', help='what started the processes'
    )
    parser.add_argument('--auto_resume', action='store_true', help='go on from the newest checkpoint of this run')
    parser.add_argument(
        '--debug', action='store_true', help=f'validate and save every {DEBUG_FREQ} iterations, no TensorBoard'
    )
    parser.add_argument(
        '--local_rank', '--local-rank', type=int, default=0, help='passed by torch.distributed.launch; not used'
    )
    parser.add_argument(
        '--force_yml',
        nargs='+',
        metavar='SECTION:KEY=VALUE',
        help='set options, with values as in a file: train:total_iter=1000 datasets:train:interval_list=[1,2]',
    )
    add_import_flag(parser)


def input_path(text: str) -> Path:
    """Return the path of a file or a folder that is read; the type of such an argument."""
    return Path(text)


def input_text(text: str) -> str:
    """Return a path or a pattern of files that are read, or ``NAME=PATH``; the type of such an argument."""
    return text


def missing_input(parser: argparse.ArgumentParser, args: argparse.Namespace) -> str | None:
    """Return what is wrong where an argument of a parser names what does not exist, None where all is there."""
    inputs = [getattr(args, action.dest) for action in parser._actions if action.type in (input_path, input_text)]
    for path in _paths_in(inputs):
        if not path.exists():
            return f'{path} does not exist.{nearest_beside(path)}'
    return None


def _paths_in(value: Any) -> Iterator[Path]:
    """Return all paths of inputs, without patterns."""
    if isinstance(value, list):
        for each in value:
            yield from _paths_in(each)
    elif value is not None:
        text = str(value)
        if isinstance(value, str) and not Path(text).exists():
            text = text.partition('=')[2] or text
        if not set(text).intersection('*?['):
            yield Path(text)
