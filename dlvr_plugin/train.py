"""Train with BasicSR and the plugin: ``python -m dlvr_plugin.train -opt FILE``."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin import host
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.project_root import project_root
from dlvr_plugin.core.system import keep_freed_memory
from dlvr_plugin.options.parse import parse_options, process_group
from dlvr_plugin.training import step_features
from dlvr_plugin.training.loop import train


def main(argv: Sequence[str] | None = None) -> int:
    """Train as the option file says; takes the flags of the framework's train script.

    Args:
        argv: Arguments; None for those of the command line.

    Returns:
        Exit code.
    """
    return exit_code_of(lambda: train_pipeline(project_root(), argv))


def run(args: argparse.Namespace) -> None:
    """Train for ``dlvr train``, whose parser has checked the arguments and left them in ``words``.

    Raises:
        UserError: What a person can fix. OSError: A file cannot be read or written.
    """
    train_pipeline(project_root(), args.words)


def train_pipeline(root_path: str | Path, argv: Sequence[str] | None = None) -> None:
    """Train for programs, as the framework's function of this name does.

    Args:
        root_path: Folder of ``experiments`` and ``tb_logger``.
        argv: Arguments; None for those of the command line.

    Raises:
        UserError: What a person can fix. OSError: A file cannot be read or written.
    """
    host.apply()
    step_features.install()
    keep_freed_memory()
    with process_group():
        opt, args = parse_options(root_path, is_train=True, argv=argv)
        train({**opt, 'root_path': str(root_path)}, args.opt, args.given)


if __name__ == '__main__':
    sys.exit(main())
