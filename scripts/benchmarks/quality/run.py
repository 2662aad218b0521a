"""Fine-tune published generators with the learned loss and its rivals, and compare the results.

The command downloads the images and the weights, and writes to datasets, experiments, sweeps and results/benchmark in
the checkout. Run it again to resume, or to count new answers of raters. scripts/benchmarks/README.md has the protocol.

Changed arguments, imported files, training images or starting weights lead to a new run. Changes to the package itself
do not, so give the loss a new name after such a change.

Each task writes scores.csv, ratings.csv and contact sheets to results/benchmark/TASK/MODE. For clips, profiles.png
shows one row of each crop over time, in which detail that stays in place forms vertical lines. To update the docs, copy
the two CSV files from the mode test to scripts/benchmarks/quality/results/TASK, and run scripts/generate_docs.py.
"""

import argparse
import multiprocessing
import os
import re
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from typing import Any

import yaml
from flags import add_shared_flags, enter_checkout, existing_file, positive
from tasks import RIVALS, ROWS, TASKS


def _named_loss(text: str) -> tuple[str, dict[str, Any]]:
    name, _, options = text.partition('=')
    try:
        loss = yaml.safe_load(options)
    except yaml.YAMLError:
        loss = None
    # The name goes into CSV files, where a leading sign would start a formula.
    if not isinstance(loss, dict) or not re.fullmatch(r'\w[\w .+-]{0,39}', name):
        raise argparse.ArgumentTypeError(
            f"expected a name of up to 40 letters, digits and spaces, as in 'Weak={{loss_weight: 0.5}}', got {text!r}."
        )
    return name, {'type': 'LearnedPerceptualLoss', **loss}


def parse(words: list[str] | None = None) -> argparse.Namespace:
    """Return the checked arguments, with absolute paths."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add('tasks', nargs='*', metavar='TASK', help=f'{", ".join(TASKS)} (default: all)')
    mode = partial(
        parser.add_mutually_exclusive_group().add_argument, dest='mode', action='store_const', default='test'
    )
    mode(
        '--quick', const='quick', help='train only ours and each --loss, for 500 iterations, and use the validation set'
    )
    mode('--validate', const='validation', help='evaluate the full runs on the validation set')
    mode('--tune-lpips', const='tuning', help="search for LPIPS's best network and weight on the validation set")
    text = "train only these rows in addition to ours, such as L1 'Paper method' (default: all)"
    add('--rivals', nargs='+', choices=RIVALS, metavar='ROW', help=text)
    text = "add a row with this perceptual_opt, such as 'Weak={loss_weight: 0.5}'; can be repeated"
    add('--loss', type=_named_loss, action='append', default=[], metavar='NAME=YAML', help=text)
    text = 'Python file that registers the type of a --loss'
    add('--import', type=existing_file, action='append', default=[], dest='imports', metavar='FILE', help=text)
    add('--iterations', type=positive, metavar='N', help='length of each run (default: 1,000, and 500 for deblurring)')
    add('--seeds', type=int, nargs='+', default=[0], metavar='SEED', help='training seeds (default: 0)')
    add('--jobs', type=positive, default=1, metavar='N', help='tasks to run in parallel (default: 1)')
    add('--mirror', metavar='URL', help='host with the same paths as raw.githubusercontent.com')
    add_shared_flags(parser)
    add('--squeeze-weights', type=existing_file, metavar='FILE', help='SqueezeNet weights (default: download)')
    args = parser.parse_args(words)
    args.tasks, args.imports = list(dict.fromkeys(args.tasks or TASKS)), list(map(str, args.imports))
    if unknown := [name for name in args.tasks if name not in TASKS]:
        parser.error(f'TASK must be one of {", ".join(TASKS)}, got {unknown[0]!r}.')
    args.seeds = list(dict.fromkeys(args.seeds))
    names = [*ROWS, *(name for name, _ in args.loss)]
    if taken := [name for name in names if names.count(name) > 1]:
        parser.error(f'Two rows are named {taken[0]!r}. Choose another name for --loss.')
    if args.loss and args.mode == 'tuning':
        parser.error('--tune-lpips trains only LPIPS. Remove --loss, or use --quick.')
    return args


def _fetch(args: argparse.Namespace) -> None:
    from clean_photos import HOST
    from dino import require_transformers
    from downloads import fetch_images, fetch_weights

    require_transformers()
    tasks = [TASKS[name] for name in args.tasks]
    for path in [task.weights for task in tasks] + [task.gan for task in tasks if task.gan and args.mode == 'test']:
        fetch_weights(path, args.mirror or HOST)
    for task in tasks:
        fetch_images(task, args.mirror or HOST)


def _run_tasks(names: list[str], args: argparse.Namespace) -> int:
    from benchmark import Benchmark

    from dlvr_plugin.core.command import exit_code_of

    def run() -> None:
        for name in names:
            Benchmark(TASKS[name], args).run()

    return exit_code_of(run)


def main() -> int:
    """Download everything first, and then run the tasks."""
    args = parse()
    enter_checkout(args)
    if (jobs := min(args.jobs, len(args.tasks))) > 1:
        os.environ.setdefault('OMP_NUM_THREADS', str(max((os.cpu_count() or 1) // jobs, 1)))
    # Only now, because PyTorch reads the number of threads and the visible GPUs once.
    from dlvr_plugin.core.command import exit_code_of
    from dlvr_plugin.core.system import has_usable_gpu

    args.device = args.device or ('cuda' if has_usable_gpu() else 'cpu')

    def run() -> int:
        _fetch(args)
        if jobs == 1:
            return _run_tasks(args.tasks, args)
        # Each process gets all of its tasks at once, so that no queued task starts after Ctrl-C.
        shares = [args.tasks[i * len(args.tasks) // jobs : (i + 1) * len(args.tasks) // jobs] for i in range(jobs)]
        with ProcessPoolExecutor(jobs, multiprocessing.get_context('spawn')) as pool:
            return max(pool.map(partial(_run_tasks, args=args), shares))

    return exit_code_of(run)


if __name__ == '__main__':
    sys.exit(main())
