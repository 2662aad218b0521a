"""Compare the start time and the validation time of BasicSR's script with those of another checkout.

Both use the demo's option file for the paper's method, and its data from scripts/data_preparation/make_demo_data.py.
The start is a run of one iteration. The schedule has the 20 + 6 validations of the paper's recipe, one per iteration.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from arguments import positive

CHECKOUT = Path(__file__).resolve().parents[3]
RUNS = {
    'start': ['train:init_t_iters=1', 'train:total_iter=1'],
    'schedule': ['train:init_t_iters=20', 'train:total_iter=26', 'val:val_freq=1', 'datasets:val:max_frames=8'],
}
_TIMED_RUN = """
import runpy, time, dlvr_plugin, basicsr
from dlvr_plugin.evaluation import validation
spent, original = [], validation.validate
def validate(*args, **kwargs):
    start = time.process_time()
    original(*args, **kwargs)
    spent.append(time.process_time() - start)
from dlvr_plugin.basicsr_integration.scripts import guarded_training
guarded_training.validate, start = validate, time.process_time()
runpy.run_module('basicsr.train', run_name='__main__')
print(time.process_time() - start - sum(spent), sum(spent))
"""


def measure(package: Path, data: Path, changes: list[str]) -> tuple[float, float]:
    """Return the CPU seconds of a run outside its validations, without the imports, and inside them."""
    roots = {'gt': data / 'train.lmdb', 'lq': data / 'train_BIx4.lmdb'}
    changes = [*changes, 'num_gpu=0', f'path:pretrain_network_t={package}/dlvr_plugin/losses/bundled_t.safetensors']
    changes += [
        f'datasets:{phase}:dataroot_{kind}={root}' for phase in ('train', 'val') for kind, root in roots.items()
    ]
    changes += ['val:metrics:lpips={type: calculate_tof}']
    options = CHECKOUT / 'options/demo/train_paper.yml'
    with tempfile.TemporaryDirectory() as folder:
        environment = {**os.environ, 'PYTHONPATH': str(package), 'DLVR_ROOT': folder, 'OMP_NUM_THREADS': '1'}
        command = [sys.executable, '-c', _TIMED_RUN, '-opt', str(options), '--force_yml', *changes]
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stderr[-2000:])
    other, validation = map(float, done.stdout.split()[-2:])
    return other, validation


def main() -> None:
    """Alternate between the checkouts, and print the medians."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('other', type=Path, help='checkout of the release to compare with')
    parser.add_argument('--data', type=Path, default=CHECKOUT / 'datasets/demo_video', help="the demo's data")
    parser.add_argument('--rounds', type=positive, default=3)
    args = parser.parse_args()
    if not (args.other / 'dlvr_plugin').is_dir():
        parser.error(f'{args.other} does not contain dlvr_plugin. Pass the root of a checkout.')
    packages = args.other.resolve(), CHECKOUT
    for column, (name, changes) in enumerate(RUNS.items()):
        rounds = [
            [measure(each, args.data.resolve(), changes)[column] for each in packages] for _ in range(args.rounds)
        ]
        before, after = map(statistics.median, zip(*rounds, strict=True))
        print(f'{name}: {before:.1f} CPU seconds with {args.other}, and {after:.1f} here ({after / before:.2f} times)')


if __name__ == '__main__':
    main()
