"""``dlvr sweep measure``: restore and measure what one run of a sweep has trained."""

import argparse
from pathlib import Path
from typing import Any


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr sweep``."""
    parser = commands.add_parser(
        'measure',
        help='restore and measure one run',
        description='Restore the test set with the checkpoints of one run that are not measured yet, and measure them, '
        'as dlvr sweep run does after each training.',
    )
    parser.add_argument('folder', type=Path, metavar='DIR', help='folder of the sweep, sweeps/NAME')
    parser.add_argument('run', metavar='RUN', help='name of the run, as dlvr sweep run --dry-run shows it')


def run(args: argparse.Namespace) -> None:
    """Restore and measure the checkpoints of a run that are not measured."""
    from dlvr_plugin import host
    from dlvr_plugin.core.system import keep_freed_memory
    from dlvr_plugin.sweep.measure_run import measure_run
    from dlvr_plugin.sweep.sweep_folder import read_sweep

    host.apply()
    keep_freed_memory()
    measure_run(read_sweep(args.folder), args.run, _test)


def _test(option_file: Path) -> None:
    from dlvr_plugin.core.project_root import project_root
    from dlvr_plugin.evaluation.test_run import test
    from dlvr_plugin.options.parse import parse_options, process_group

    with process_group():
        opt, args = parse_options(project_root(), is_train=False, argv=['-opt', str(option_file)])
        test(opt, args.given)
