"""Command-line arguments for training and testing, and input path checks that run before PyTorch is imported."""

import argparse
import logging
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.program import describe_unlinked_tasks
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.weights.model_zoo import advise_on_missing, advise_on_names, is_model_name, is_name_with_suffix

DEBUG_FREQ = 8  # validation and checkpoint interval with ``--debug``, in iterations


def check_launcher(*, is_distributed: bool) -> None:
    """Raise InvalidValueError if torchrun started multiple processes but ``--launcher`` was not passed.

    Under srun, this is only a warning, because each task may run its own option file.
    """
    if not is_distributed and (advice := describe_unlinked_tasks()):
        logging.getLogger('basicsr').warning(advice)  # the first call of get_root_logger must be left to the script
    if not is_distributed and 'LOCAL_RANK' in os.environ and os.environ.get('WORLD_SIZE', '1') != '1':
        raise InvalidValueError(
            f'Detected a distributed launch with {os.environ["WORLD_SIZE"]} processes, but --launcher is not set. '
            'Add --launcher pytorch after the option file.'
        )


def add_run_arguments(parser: argparse.ArgumentParser, *, is_train: bool = True) -> None:
    """Add the training and test flags to a parser.

    Like BasicSR's test script, a test run also accepts the training flags. They are hidden from its help.
    """

    def training_help(text: str) -> str:
        return text if is_train else argparse.SUPPRESS

    parser.add_argument('-opt', type=input_text, required=True, metavar='FILE', help='path to the YAML option file')
    parser.add_argument(
        '--launcher',
        choices=['none', 'pytorch', 'slurm'],
        default='none',
        help='job launcher for distributed runs (default: none)',
    )
    parser.add_argument(
        '--auto_resume', action='store_true', help=training_help('resume from the latest checkpoint of this run')
    )
    parser.add_argument(
        '--debug',
        action='store_true',
        help=training_help(f'validate and save a checkpoint every {DEBUG_FREQ} iterations, and disable TensorBoard'),
    )
    parser.add_argument(
        '--local_rank',
        '--local-rank',
        type=int,
        default=0,
        help='ignored; accepted for compatibility with torch.distributed.launch',
    )
    example = 'train:total_iter=1000 datasets:train:interval_list=[1,2]' if is_train else 'val:save_img=false'
    parser.add_argument(
        '--force_yml',
        nargs='+',
        metavar='SECTION:KEY=VALUE',
        help=f'override options from the file, using YAML syntax for the values, for example {example}',
    )
    add_import_flag(parser)


def input_path(text: str) -> Path:
    """Convert a command-line argument to a ``Path``.

    Use as ``type=input_path`` in argparse to mark an argument as an input path. After parsing, ``missing_input``
    checks that all marked paths exist.
    """
    return Path(text)


def input_weights(text: str) -> Path:
    """Like ``input_path``, but also accept the name of a model that ``read_checkpoint`` resolves."""
    return Path(text)


def input_text(text: str) -> str:
    """Mark a command-line argument as an input path without converting it to a ``Path``.

    Use as ``type=input_text`` in argparse for arguments that accept a path, a glob pattern or a ``NAME=PATH`` pair.
    After parsing, ``missing_input`` checks that the path exists.
    """
    return text


def missing_input(parser: argparse.ArgumentParser, args: argparse.Namespace) -> str | None:
    """Return an error message for the first input path that does not exist, or None if all of them exist.

    A command that can do without its inputs sets the default ``needs_inputs`` to a predicate of its arguments.
    """
    if 'needs_inputs' in args and not args.needs_inputs(args):
        return None
    inputs = [getattr(args, action.dest) for action in parser._actions if action.type in (input_path, input_text)]
    weights = [getattr(args, action.dest) for action in parser._actions if action.type is input_weights]
    for path in _paths_in([*inputs, *(each for each in weights if not is_model_name(each))]):
        if not path.exists():
            return describe_missing(path) + advise_on_names(path) * (path in weights)
    return None


def describe_missing(path: Path) -> str:
    """Return the error message for an input path that does not exist."""
    means_name = is_name_with_suffix(path) and not any(map(is_name_with_suffix, Path().glob(f'{path.stem}.*')))
    similar = '' if means_name else nearest_beside(path)
    return f'{path} does not exist.{similar or advise_on_missing(path)}'


def split_named_path(text: str) -> tuple[str, str]:
    """Split ``NAME=PATH``. Both parts can contain ``=``, so the split is where the path, or else its start, exists.

    >>> split_named_path('Ours (w=0.1)=.')
    ('Ours (w=0.1)', '.')
    """

    def rank(split: tuple[str, str]) -> tuple[bool, ...]:
        name, path = split
        return os.path.exists(path), any(map(os.path.exists, Path(path).parts[:1])), name.count('(') == name.count(')')

    splits = [(text[:place], text[place + 1 :]) for place, letter in enumerate(text) if letter == '=']
    return max(splits, key=rank, default=(text, ''))


def _paths_in(value: Any) -> Iterator[Path]:
    """Yield the file paths in a parsed command-line argument, skipping glob patterns."""
    if isinstance(value, list):
        for each in value:
            yield from _paths_in(each)
    elif value is not None:
        text = str(value)
        if isinstance(value, str) and not os.path.exists(text):
            text = split_named_path(text)[1] or text
        if not set(text).intersection('*?['):
            yield Path(text)
