"""Measure how evaluation time scales with clip length, and the peak memory of tOF on 8K frames.

The frames are tiny, so the per-frame overhead dominates the cost of the metrics. The two clip lengths alternate, so
background load affects both equally. Both wall-clock time and the CPU time of this process are reported.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import cv2
import numpy as np
from arguments import output_file, write_json

import dlvr_plugin  # noqa: F401  makes BasicSR importable

# isort: split
from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.evaluation.evaluation_run import EvaluationRun

_FULL, _EMPTY = 'full', 'empty'

_8K = """
import sys
import cv2, numpy as np
from dlvr_plugin.core.platforms import peak_memory
from dlvr_plugin.metrics import tof
small = np.random.default_rng(0).integers(0, 256, (560, 980, 3)).astype(np.uint8)
def frame(shift, blur):
    large = cv2.resize(small, None, fx=8, fy=8, interpolation=cv2.INTER_LINEAR)
    part = large[shift : shift + 4320, 2 * shift : 2 * shift + 7680].copy()
    return cv2.blur(part, (9, 9)) if blur else part
tof(frame(0, True), frame(3, True), frame(0, False), frame(3, False))
print(peak_memory())
"""


def write_clips(root: Path, num_frames: int, side: int) -> None:
    """Write two clips of random noise to use as the ground truth and the restored output."""
    rng = np.random.default_rng(0)
    for name in ('gt', 'results'):
        (root / name / 'clip').mkdir(parents=True)
        for index in range(num_frames):
            image = rng.integers(0, 256, (side, side, 3)).astype(np.uint8)
            cv2.imwrite(str(root / name / 'clip' / f'{index:08d}.png'), image)


def evaluate(root: Path) -> tuple[float, float]:
    """Run an evaluation and return its wall-clock time and CPU time in seconds."""
    start, start_cpu = time.perf_counter(), time.process_time()
    results = {'results': ClipReader(root / 'results')}
    journal = root / 'journal.jsonl'
    EvaluationRun(ClipReader(root / 'gt'), results, metrics=('psnr',), num_workers=0, journal=journal).run()
    return time.perf_counter() - start, time.process_time() - start_cpu


def main() -> None:
    """Run the benchmark, print the medians, and optionally save the results as JSON."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        '--frames',
        type=int,
        default=5000,
        help='benchmark the evaluation on clips with this many frames and twice as many (default: 5000)',
    )
    parser.add_argument(
        '--rounds', type=int, default=3, help='number of times to repeat each measurement (default: %(default)s)'
    )
    parser.add_argument('--side', type=int, default=32, help='frame height and width in pixels (default: 32)')
    parser.add_argument('--skip-8k', action='store_true', help='skip measuring the peak memory usage on 8K frames')
    parser.add_argument('--json', type=output_file, help='save the results to this JSON file')
    args = parser.parse_args()
    lengths = (args.frames, 2 * args.frames)
    seconds: dict[tuple[int, str], list[tuple[float, float]]] = {}
    with tempfile.TemporaryDirectory() as folder:
        roots = {length: Path(folder) / str(length) for length in lengths}
        for length, root in roots.items():
            write_clips(root, length, args.side)
        for _ in range(args.rounds):
            for length, root in roots.items():
                (root / 'journal.jsonl').unlink(missing_ok=True)
                for state in (_EMPTY, _FULL):
                    seconds.setdefault((length, state), []).append(evaluate(root))
    figures: dict[str, float] = {}
    for kind, suffix in enumerate(('', '_cpu')):
        medians = {key: statistics.median(values[kind] for values in found) for key, found in seconds.items()}
        for length in lengths:
            figures[f'frames_{length}{suffix}_s'] = medians[length, _EMPTY]
            figures[f'frames_{length}_full_journal{suffix}_s'] = medians[length, _FULL]
        for state in (_EMPTY, _FULL):
            figures[f'ratio_{state}_journal{suffix}'] = medians[lengths[1], state] / medians[lengths[0], state]
    if not args.skip_8k:
        printed = subprocess.run([sys.executable, '-c', _8K], check=True, capture_output=True, text=True).stdout
        figures['tof_8k_peak_mib'] = float(printed.split()[-1])
    print('\n'.join(f'{name:32}{value:10.2f}' for name, value in figures.items()))
    if args.json:
        write_json(args.json, figures)


if __name__ == '__main__':
    main()
