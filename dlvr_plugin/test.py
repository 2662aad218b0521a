"""Entry point for testing a model: ``python -m dlvr_plugin.test -opt FILE``."""

import argparse
import sys
from collections.abc import Sequence

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.core.program import RUN_RESOURCES, project_root
from dlvr_plugin.runs.pipelines.parse import parse_options, process_group
from dlvr_plugin.runs.pipelines.test_run import test
from dlvr_plugin.tools.scoring.evaluation_run import suggest_evaluation


def main(argv: Sequence[str] | None = None) -> int:
    """Test a model with the flags of BasicSR's test script (default: ``sys.argv[1:]``), and return the exit code."""
    return exit_code_of(lambda: _run(argv))


def run(args: argparse.Namespace) -> None:
    """Run ``dlvr test`` with the raw command-line arguments in ``args.words``.

    Raises:
        UserError: The options, data or weights are invalid.
        OSError: A file cannot be read or written.
    """
    _run(args.words)


def _run(argv: Sequence[str] | None) -> None:
    apply_patches()
    keep_freed_memory()
    with process_group(), RUN_RESOURCES:
        opt, args = parse_options(project_root(), is_train=False, argv=argv)
        test(opt, args.given, suggest_evaluation)


if __name__ == '__main__':
    sys.exit(main())
