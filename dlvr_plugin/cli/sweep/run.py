"""``dlvr sweep run``: train and evaluate every configuration in a sweep file."""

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
    from dlvr_plugin.tools.sweep.cases import Plan
    from dlvr_plugin.tools.sweep.scheduler import RunStatus
    from dlvr_plugin.tools.sweep.sweep_folder import Case, Run, Sweep


def add_parser(commands: Any) -> None:
    """Register the ``dlvr sweep run`` subcommand."""
    parser = commands.add_parser(
        'run',
        help='train and evaluate every configuration in a sweep file',
        description='Train and evaluate every configuration (case) in a sweep file. If the sweep is interrupted, run '
        'the same command again to resume. Finished work is not repeated. If a run fails, the other runs continue '
        'and the exit code is 1.',
    )
    parser.add_argument(
        'file', type=input_path, metavar='FILE', help='YAML file that defines the sweep (see docs/sweeps.md)'
    )
    parser.add_argument('--dry-run', action='store_true', help='validate the sweep and list its runs without training')
    parser.add_argument(
        '--only',
        nargs='+',
        metavar='CASE',
        help='run only these sweep configurations (cases) and their prerequisite runs',
    )
    parser.add_argument(
        '--reuse',
        nargs='+',
        default=[],
        metavar='SWEEP',
        help='copy finished runs with identical options from these sweeps instead of training them again',
    )
    parser.add_argument(
        '--jobs', type=int, metavar='N', help='number of parallel runs (default: 1, or one per GPU with --gpus)'
    )
    parser.add_argument('--gpus', metavar='0,1', help='comma-separated GPU indices; each run uses one GPU')
    parser.add_argument(
        '--force_yml', nargs='+', default=[], metavar='SECTION:KEY=VALUE', help='override values in the sweep file'
    )
    parser.add_argument(
        '--lpips-random-weights',
        action='store_true',
        help='compute LPIPS with random weights (for testing only; the scores are not valid LPIPS values)',
    )
    cluster = parser.add_argument_group('cluster options', 'These options require the submitit package.')
    cluster.add_argument(
        '--cluster',
        choices=['local', 'slurm'],
        help='use submitit to run each training run as a local or SLURM job that resumes after preemption',
    )
    cluster.add_argument(
        '--slurm',
        nargs='+',
        default=[],
        metavar='KEY=VALUE',
        help='SLURM job parameters, such as partition=gpu timeout_min=600 gpus_per_node=1 cpus_per_task=8 mem_gb=32',
    )


def run(args: argparse.Namespace) -> int:
    """Validate the sweep file and execute the unfinished runs. Return 1 if any run failed, and 0 otherwise."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.basicsr_integration.patches import speedups
    from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
    from dlvr_plugin.core.program import project_root
    from dlvr_plugin.tools.sweep.cases import make_plan
    from dlvr_plugin.tools.sweep.check_plan import check_plan
    from dlvr_plugin.tools.sweep.cluster import ClusterJobs
    from dlvr_plugin.tools.sweep.live_table import LiveTable
    from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
    from dlvr_plugin.tools.sweep.run_state import check_starts, review_scores, write_option_file
    from dlvr_plugin.tools.sweep.scheduler import RunProcess, Scheduler, find_gpus, slot_environment
    from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
    from dlvr_plugin.tools.sweep.sweep_folder import find_sweep, write_sweep

    if args.cluster == 'slurm' and args.gpus is not None:
        raise InvalidValueError(
            '--gpus selects local GPUs and is not supported with --cluster slurm. Use --slurm gpus_per_node=1 instead.'
        )
    apply_patches()  # the first step of each run is tested in this process
    speedups.install()
    gpus = find_gpus(args.gpus)
    check_least(args, 1, 'jobs')
    num_slots = args.jobs or max(len(gpus), 1)
    if args.cluster is None and args.slurm:
        raise InvalidValueError('--slurm only applies to cluster jobs. Add --cluster slurm.')
    jobs = ClusterJobs(args.cluster, args.slurm) if args.cluster else None
    others = [find_sweep(text) for text in args.reuse]
    plan = make_plan(
        read_sweep_file(args.file, args.force_yml), project_root(), lpips_random_weights=args.lpips_random_weights
    )
    chosen = _choose(plan, args.only)
    names = [each.name for _, each in chosen]
    check_plan(plan, names, runs_here=jobs is None)
    if args.dry_run:
        sweep = join_recorded(plan.sweep)
        check_starts(sweep, names)
        _show_plan(sweep, chosen, others)
        return 0
    folder = plan.sweep.folder
    advice = 'Wait for the running sweep to finish, or stop it. Instead of a job array, use --cluster slurm.'
    with FolderLock(lock_inside(folder), folder, advice):
        sweep = join_recorded(plan.sweep)
        check_starts(sweep, names)
        write_sweep(sweep)
        review_scores(sweep, names)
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
            sys.stdout.write('Stopped. Run the same command again to resume.\n')
            raise
        return _report_outcome(sweep, statuses)


def _choose(plan: 'Plan', names: Sequence[str] | None) -> 'list[tuple[Case, Run]]':
    """Return the training runs selected by ``--only`` and the runs they depend on, in dependency order.

    If ``names`` is None, all runs in the sweep are returned.
    """
    runs = list(plan.sweep.runs())
    if names is None:
        return runs
    known = plan.sweep.named_cases
    for name in names:
        if name not in known:
            hint = nearest(name, known) or f' Available cases: {", ".join(map(repr, known))}.'
            raise InvalidValueError(f'--only: unknown case {name!r}.{hint}')
    wanted = {run.name for name in names for run in known[name].runs.values()}
    for _, run in reversed(runs):
        if run.name in wanted:
            wanted.update(run.needs)
    return [(case, run) for case, run in runs if run.name in wanted]


def _reuse(sweep: 'Sweep', runs: 'Sequence[tuple[Case, Run]]', others: 'Sequence[Sweep]') -> None:
    from dlvr_plugin.tools.sweep.recorded_runs import find_reusable, reuse

    chosen = {run.name for _, run in runs}
    used = set()
    for run, other, source in find_reusable(sweep, others):
        if run.name in chosen:
            reuse(sweep, run, other, source)
            used.add(other.folder)
            LOG.info(f'{run.name}: copied the finished run {source.name} from {other.folder}.')
    for other in others:
        if other.folder not in used:
            LOG.info(f'--reuse: nothing to reuse from {other.folder}. None of its finished runs matches a pending run.')


def _show_plan(sweep: 'Sweep', runs: 'Sequence[tuple[Case, Run]]', others: 'Sequence[Sweep]') -> None:
    from dlvr_plugin.tools.report.text_table import format_table
    from dlvr_plugin.tools.sweep.recorded_runs import find_reusable
    from dlvr_plugin.tools.sweep.run_state import next_step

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
        f'{len(sweep.cases)} cases, {len(sweep.seeds)} seeds, reference: {sweep.reference}. {left} of {len(rows)} '
        f'runs remaining, with at most {iterations} iterations in total. All checks passed. No files were written.\n'
    )


def _report_outcome(sweep: 'Sweep', statuses: 'Sequence[RunStatus]') -> int:
    from dlvr_plugin.tools.sweep.live_table import last_error

    failed = [status for status in statuses if status.state == 'failed']
    for status in failed:
        log = sweep.log_file(status.run)
        LOG.error(f'{status.run.name} failed with exit code {status.exit_code}: {last_error(log)}\n{log}')
    skipped = [status.run.name for status in statuses if status.state == 'skipped']
    if skipped:
        LOG.error(f'These runs were skipped because they depend on a failed run: {", ".join(skipped)}.')
    if failed:
        LOG.error('All other runs finished. Run the same command again to retry the failed runs.')
        return 1
    if sweep.measure.lpips_random_weights:
        LOG.warning('LPIPS was computed with random weights, so the scores are not valid LPIPS values.')
    elif sweep.measure.lpips_weights is not None:
        LOG.info(f'LPIPS was computed with the weights in {sweep.measure.lpips_weights}.')
    sys.stdout.write(f'Finished {len(statuses)} runs. Results are in {sweep.folder}\n')
    return 0
