"""``dlvr sweep measure``: evaluate the checkpoints of a single run of a sweep."""

import argparse
from pathlib import Path
from typing import Any


def add_parser(commands: Any) -> None:
    """Register the ``dlvr sweep measure`` subcommand."""
    parser = commands.add_parser(
        'measure',
        help='evaluate a single run of a sweep',
        description='Restore the test set with the checkpoints of one run and compute the metrics. Checkpoints that '
        'were already evaluated are skipped. dlvr sweep run does this automatically after each training run.',
    )
    parser.add_argument('folder', type=Path, metavar='DIR', help='sweep folder (sweeps/NAME)')
    parser.add_argument('run', metavar='RUN', help='run name, as listed by dlvr sweep run --dry-run')


def run(args: argparse.Namespace) -> None:
    """Evaluate the checkpoints of one training run, skipping any that were already evaluated."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.core.platforms import keep_freed_memory
    from dlvr_plugin.tools.sweep.measure_run import measure_run
    from dlvr_plugin.tools.sweep.sweep_folder import read_sweep

    apply_patches()
    keep_freed_memory()
    measure_run(read_sweep(args.folder), args.run, _test)


def _test(option_file: Path) -> None:
    from dlvr_plugin.core.program import RUN_RESOURCES, project_root
    from dlvr_plugin.runs.pipelines.parse import parse_options, process_group
    from dlvr_plugin.runs.pipelines.test_run import test
    from dlvr_plugin.tools.scoring.evaluation_run import suggest_evaluation

    with process_group(), RUN_RESOURCES:
        opt, args = parse_options(project_root(), is_train=False, argv=['-opt', str(option_file)])
        test(opt, args.given, suggest_evaluation)
