"""Entry point for training: ``python -m dlvr_plugin.train -opt FILE``."""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.patches import speedups
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.core.program import RUN_RESOURCES, project_root
from dlvr_plugin.core.system import requesting_gpus
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.pipelines.parse import parse_options, process_group
from dlvr_plugin.runs.pipelines.training_loop import train


def main(argv: Sequence[str] | None = None) -> int:
    """Train with the flags of BasicSR's training script (default: ``sys.argv[1:]``), and return the exit code."""
    return exit_code_of(lambda: train_pipeline(project_root(), argv))


def run(args: argparse.Namespace) -> None:
    """Run ``dlvr train`` with the raw command-line arguments in ``args.words``.

    Raises:
        UserError: The options, data or weights are invalid.
        OSError: A file cannot be read or written.
    """
    train_pipeline(project_root(), args.words)


def train_pipeline(root_path: str | Path, argv: Sequence[str] | None = None) -> None:
    """Run training from Python code. This replaces BasicSR's ``train_pipeline``.

    ``root_path`` is the parent folder of ``experiments`` and ``tb_logger``. ``argv`` defaults to ``sys.argv[1:]``.

    Raises:
        UserError: The options, data or weights are invalid.
        OSError: A file cannot be read or written.
    """
    RUN_RESOURCES.close()  # in case a script has failed in this process
    apply_patches()
    speedups.install()
    keep_freed_memory()
    with process_group(), RUN_RESOURCES:
        opt, args = parse_options(root_path, is_train=True, argv=argv)
        RUN_RESOURCES.enter_context(decide_capabilities(opt).in_effect())
        RUN_RESOURCES.enter_context(requesting_gpus(opt['num_gpu']))
        train({**opt, 'root_path': str(root_path)}, args.opt, args.given)


if __name__ == '__main__':
    sys.exit(main())
