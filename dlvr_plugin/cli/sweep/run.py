"""``dlvr sweep run``: train, restore and measure all cases of a file."""

import argparse
import sys
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from dlvr_plugin.cli.arguments import LOG, check_least
from dlvr_plugin.core.errors import InvalidValueError, StopRequested
from dlvr_plugin.core.names import nearest
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.sweep.cases import Plan
    from dlvr_plugin.sweep.scheduler import RunStatus
    from dlvr_plugin.sweep.sweep_folder import Case, Run, Sweep


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr sweep``."""
    parser = commands.add_parser(
        'run',
        help='train, restore and measure all cases of a file',
        description='Train, restore and measure all cases of the file of a sweep. The same command goes on where it '
        'was stopped, and redoes nothing. The exit code is 1 where a run failed; the others are finished.',
    )
    parser.add_argument('file', type=input_path, metavar='FILE', help='file of a sweep (.yml), see docs/sweeps.md')
    parser.add_argument('--dry-run', action='store_true', help='check everything, and say what would be done')
    parser.add_argument('--only', nargs='+', metavar='CASE', help='run only these cases, and what they need')
    parser.add_argument(
        '--reuse',
        nargs='+',
        default=[],
        metavar='SWEEP',
        help='copy finished trainings with the same options from these sweeps',
    )
    parser.add_argument('--jobs', type=int, metavar='N', help='runs at once (default: one, or one a GPU of --gpus)')
    parser.add_argument('--gpus', metavar='0,1', help='GPUs to use, one for each run')
    parser.add_argument(
        '--force_yml', nargs='+', default=[], metavar='SECTION:KEY=VALUE', help='change the file, as for a run'
    )
    parser.add_argument(
        '--lpips-random-weights', action='store_true', help='give LPIPS random weights; the result is no LPIPS'
    )
    cluster = parser.add_argument_group('clusters', 'They need the package submitit.')
    cluster.add_argument(
        '--cluster', choices=['local', 'slurm'], help='send each run as a job, which survives preemption'
    )
    cluster.add_argument(
        '--slurm',
        nargs='+',
        default=[],
        metavar='KEY=VALUE',
        help='what jobs ask for, such as partition=gpu timeout_min=600 gpus_per_node=1 cpus_per_task=8 mem_gb=32',
    )


def run(args: argparse.Namespace) -> int:
    """Check the file, do what is left to do, and return 1 where a run failed."""
    from dlvr_plugin import host
    from dlvr_plugin.cli.sweep.arguments import find_sweep
    from dlvr_plugin.core.folder_lock import FolderLock, lock_inside
    from dlvr_plugin.core.project_root import project_root
    from dlvr_plugin.sweep.cases import make_plan
    from dlvr_plugin.sweep.check_plan import check_plan
    from dlvr_plugin.sweep.cluster import ClusterJobs
    from dlvr_plugin.sweep.live_table import LiveTable
    from dlvr_plugin.sweep.recorded_runs import join_recorded
    from dlvr_plugin.sweep.run_process import RunProcess
    from dlvr_plugin.sweep.run_state import write_option_file
    from dlvr_plugin.sweep.scheduler import Scheduler
    from dlvr_plugin.sweep.shared_machine import find_gpus, slot_environment
    from dlvr_plugin.sweep.sweep_file import read_sweep_file
    from dlvr_plugin.sweep.sweep_folder import write_sweep
    from dlvr_plugin.training import step_features

    if args.cluster == 'slurm' and args.gpus is not None:
        raise InvalidValueError('--gpus shares those of this machine. Jobs ask for theirs: --slurm gpus_per_node=1.')
    host.apply()  # for the first steps of the runs, which are tried here
    step_features.install()
    gpus = find_gpus(args.gpus)
    check_least(args, 1, 'jobs')
    num_slots = args.jobs or max(len(gpus), 1)
    if args.cluster is None and args.slurm:
        raise InvalidValueError('--slurm says what jobs of a cluster ask for. Add --cluster slurm.')
    jobs = ClusterJobs(args.cluster, args.slurm) if args.cluster else None
    others = [find_sweep(text) for text in args.reuse]
    plan = make_plan(
        read_sweep_file(args.file, args.force_yml), project_root(), lpips_random_weights=args.lpips_random_weights
    )
    chosen = _choose(plan, args.only)
    check_plan(plan, [run.name for _, run in chosen], runs_here=jobs is None)
    if args.dry_run:
        _show_plan(join_recorded(plan.sweep), chosen, others)
        return 0
    folder = plan.sweep.folder
    with FolderLock(lock_inside(folder), folder, 'Wait until it ends, or stop it.'):
        sweep = join_recorded(plan.sweep)
        write_sweep(sweep)
        _reuse(sweep, chosen, others)
        for _, each in chosen:
            if each.trains:
                write_option_file(sweep.option_file(each), each.options)
        share = partial(slot_environment, num_slots=num_slots, gpus=gpus)
        start = jobs.starter(sweep, share) if jobs else lambda case, run, at: RunProcess(sweep, case, run, share(at))
        table = LiveTable(sweep, sys.stdout)
        try:
            statuses = Scheduler(sweep, chosen, num_slots=num_slots, start=start, show=table.show).run()
        except StopRequested:
            sys.stdout.write('Stopped. The same command goes on from here.\n')
            raise
        return _sum_up(sweep, statuses)


def _choose(plan: 'Plan', names: Sequence[str] | None) -> 'list[tuple[Case, Run]]':
    """Return the runs of some cases, None for all, and what these need, in the order in which they can be done."""
    runs = list(plan.sweep.runs())
    if names is None:
        return runs
    known = [case.name for case in plan.sweep.cases]
    for name in names:
        if name not in known:
            raise InvalidValueError(
                f'--only: there is no case {name!r}.{nearest(name, known) or " There are " + ", ".join(known) + "."}'
            )
    wanted = {run.name for case in plan.sweep.cases if case.name in names for run in case.runs.values()}
    for _, run in reversed(runs):
        if run.name in wanted:
            wanted.update(run.needs)
    return [(case, run) for case, run in runs if run.name in wanted]


def _reuse(sweep: 'Sweep', runs: 'Sequence[tuple[Case, Run]]', others: 'Sequence[Sweep]') -> None:
    from dlvr_plugin.sweep.reuse import find_reusable, reuse

    chosen = {run.name for _, run in runs}
    used = set()
    for run, other, source in find_reusable(sweep, others):
        if run.name in chosen:
            reuse(sweep, run, other, source)
            used.add(other.folder)
            LOG.info(f'{run.name}: trained as {source.name} in {other.folder}, and copied from there.')
    for other in others:
        if other.folder not in used:
            LOG.info(f'--reuse: of {other.folder}, no training is one that is left to do.')


def _show_plan(sweep: 'Sweep', runs: 'Sequence[tuple[Case, Run]]', others: 'Sequence[Sweep]') -> None:
    from dlvr_plugin.report.text_table import format_table
    from dlvr_plugin.sweep.reuse import find_reusable
    from dlvr_plugin.sweep.run_state import next_step

    rows, iterations = [], 0
    reusable = {run.name: source.name for run, _, source in find_reusable(sweep, others)}
    for case, run in runs:
        step = next_step(sweep, case, run)
        total = int(run.options['train']['total_iter']) if run.trains else 0
        if step is None:
            state = 'finished'
        elif run.name in reusable:
            state = f'next: copy {reusable[run.name]}'
        else:
            state = f'next: {step.action}'
            iterations += total if step.action == 'training' else 0
        rows.append([run.name, case.name, state, str(total or ''), ', '.join(run.needs)])
    sys.stdout.write(format_table(('run', 'case', 'state', 'iterations', 'needs'), rows) + '\n')
    left = sum(row[2] != 'finished' for row in rows)
    sys.stdout.write(
        f'{len(sweep.cases)} cases, {len(sweep.seeds)} seeds, compared with {sweep.reference}. {left} of {len(rows)} '
        f'runs are left to do, with {iterations} iterations at most. All is checked; nothing was written.\n'
    )


def _sum_up(sweep: 'Sweep', statuses: 'Sequence[RunStatus]') -> int:
    from dlvr_plugin.sweep.run_log import last_error

    failed = [status for status in statuses if status.state == 'failed']
    for status in failed:
        log = sweep.log_file(status.run)
        LOG.error(f'{status.run.name} failed with exit code {status.exit_code}: {last_error(log)}\n{log}')
    left_out = [status.run.name for status in statuses if status.state == 'left out']
    if left_out:
        LOG.error(f'Left out, because they need what failed: {", ".join(left_out)}.')
    if failed:
        LOG.error('The other runs are finished. The same command tries again what failed.')
        return 1
    if sweep.measure.lpips_random_weights:
        LOG.warning('LPIPS was measured with random weights: its values are no LPIPS.')
    elif sweep.measure.lpips_weights is not None:
        LOG.info(f'LPIPS was measured with the weights of {sweep.measure.lpips_weights}.')
    sys.stdout.write(f'{len(statuses)} runs are finished: {sweep.folder}\n')
    return 0
