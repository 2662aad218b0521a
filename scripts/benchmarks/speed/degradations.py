"""Benchmark bicubic downsampling of 720p frames against BasicSR's ``imresize``, and time each degradation preset."""

import argparse
import random
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Mapping

import cv2
import torch
import torch.nn.functional as F
from arguments import output_file, write_json

import dlvr_plugin  # noqa: F401  makes BasicSR importable

# isort: split
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.data import bicubic_downsample, gaussian_downsample
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.presets import PRESETS
from dlvr_plugin.data.realistic.stages import Place

NUM_FRAMES, GT_SIZE, SCALE = 7, 128, 4


def seconds(function: Callable[[], torch.Tensor]) -> float:
    """Call a function once and return the elapsed time in seconds."""
    start = time.perf_counter()
    function()
    return time.perf_counter() - start


def measure_realistic(num_samples: int) -> Mapping[str, Mapping[str, float]]:
    """Return the mean seconds per sample on one CPU core, indexed by preset and then by degradation stage.

    Each sample is a crop, including its margin, from a smooth random image that moves by one pixel per frame.
    """
    torch.set_num_threads(1)
    cv2.setNumThreads(1)
    taken: dict[str, dict[str, float]] = {}
    for preset in PRESETS:
        degradation = RealisticDegradation.from_options({'preset': preset}, scale=SCALE)
        side = GT_SIZE + 2 * SCALE * degradation.margin
        image = F.interpolate(torch.rand(1, 3, side // 8, side // 8), size=side + NUM_FRAMES, mode='bicubic')
        frames = torch.cat([image[..., at : at + side, at : at + side] for at in range(NUM_FRAMES)]).clamp(0, 1)
        rng, total = random.Random(0), defaultdict[str, float](float)
        for sample in range(num_samples + 3):
            start = time.perf_counter()
            chain = degradation.draw(rng, num_frames=NUM_FRAMES)
            spent, degraded = {'draw': time.perf_counter() - start}, frames
            for stage in chain.stages:
                start = time.perf_counter()
                degraded = stage(degraded, Place(first=0, size=(side // SCALE, side // SCALE)))
                name = type(stage).__name__.removesuffix('ToResult')
                spent[name] = spent.get(name, 0) + time.perf_counter() - start
            if sample >= 3:  # skip the warm-up samples
                for name, value in spent.items():
                    total[name] += value / num_samples
        taken[preset] = total
    return taken


def print_realistic(taken: Mapping[str, Mapping[str, float]]) -> None:
    """Print the throughput of each preset and the milliseconds per sample for each stage."""
    stages = list(dict.fromkeys(name for each in taken.values() for name in each))
    print(f'\nrealistic, {NUM_FRAMES} frames, gt_size {GT_SIZE}; milliseconds per sample for each stage, one CPU core')
    print(' ' * 14 + f'{"samples/s":>10}{"all":>8}' + ''.join(f'{name:>8}' for name in stages))
    for preset, times in taken.items():
        total = sum(times.values())
        columns = ''.join(f'{times.get(name, 0) * 1e3:8.2f}' for name in stages)
        print(f'{preset:14}{1 / total:10.1f}{total * 1e3:8.1f}{columns}')


def main() -> None:
    """Run the benchmark, print the tables, and optionally save the results as JSON."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        '--rounds',
        type=int,
        default=30,
        help='number of timed calls to each downsampling function (default: %(default)s)',
    )
    parser.add_argument(
        '--samples',
        type=int,
        default=200,
        help='number of training samples to generate with each realistic degradation preset (default: %(default)s)',
    )
    parser.add_argument(
        '--threads',
        type=int,
        default=torch.get_num_threads(),
        help='number of CPU threads used by PyTorch (default: %(default)s)',
    )
    parser.add_argument('--json', type=output_file, help='save the results to this JSON file')
    args = parser.parse_args()
    torch.manual_seed(0)
    torch.set_num_threads(args.threads)
    frame = torch.rand(3, 720, 1280)
    functions: dict[str, Callable[[], torch.Tensor]] = {
        "imresize, the framework's": lambda: imresize(frame, 0.25),
        'bicubic_downsample': lambda: bicubic_downsample(frame, 4),
        'gaussian_downsample': lambda: gaussian_downsample(frame, 4),
    }
    times: dict[str, list[float]] = {name: [] for name in functions}
    for _ in range(args.rounds + 3):
        for name, function in functions.items():
            times[name].append(seconds(function))
    medians = {name: statistics.median(values[3:]) for name, values in times.items()}  # skip the warm-up rounds
    reference = medians["imresize, the framework's"]
    difference = float((bicubic_downsample(frame, 4) - imresize(frame, 0.25)).abs().max())
    for name, value in medians.items():
        print(f'{name:28} {value * 1e3:8.2f} ms {reference / value:6.1f}x')
    print(f'{args.threads} threads; maximum difference {difference:.1e} on a [0, 1] scale')
    taken = measure_realistic(args.samples)
    print_realistic(taken)
    if args.json:
        figures = {'ratio': reference / medians['bicubic_downsample'], 'difference': difference}
        figures['samples_per_second'] = {preset: 1 / sum(times.values()) for preset, times in taken.items()}
        write_json(args.json, {**figures, 'threads': args.threads, 'seconds': medians})


if __name__ == '__main__':
    main()
