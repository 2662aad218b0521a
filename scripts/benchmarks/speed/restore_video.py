"""Benchmark whole ``dlvr restore`` commands against a plain ncnn loop, the runtime of video2x and Upscayl.

All variants restore the same video with the same encoder settings, each in its own process, and the time includes
start-up. They alternate in each round, and the speedup is in CPU time, which other programs disturb less.
The network is a Compact model (SRVGGNetCompact, x4) with random weights, and --steady alone selects the default model.
The ncnn loop is skipped unless the package ncnn is installed.
"""

import argparse
import importlib.util
import os
import shlex
import statistics
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import av
import cv2
import numpy as np
import psutil
import torch
from arguments import add_measurement, positive, write_json
from stock_step import hardware

from dlvr_plugin.archs.spec import find_arch

NCNN = 'ncnn loop'
VARIANTS = (
    '--model compact.pth --engine torch',
    '--model compact.pth --engine openvino',
    '--model compact.pth',
    '--model compact.pth --steady',
    '--steady',
)
MEMORY_SIZE, MEMORY_FRAMES = (54, 96), (200, 2000)


def make_clip(path: Path, num_frames: int, size: tuple[int, int], *, hold: int = 1) -> None:
    """Write a video of moving smooth noise, in which each image lasts ``hold`` frames."""
    height, width = size
    rng = np.random.default_rng(0)
    texture = cv2.GaussianBlur(rng.integers(0, 256, (height + 64, width + 64, 3)).astype(np.uint8), (0, 0), 2)
    texture = cv2.normalize(texture, None, 0, 255, cv2.NORM_MINMAX)
    with av.open(str(path), 'w') as container:
        stream = container.add_stream('libx264', rate=25, options={'qp': '0'})
        stream.height, stream.width, stream.pix_fmt = height, width, 'yuv420p'
        for index in range(num_frames):
            top, left = (round(32 + 31 * wave(index // hold / 7)) for wave in (np.sin, np.cos))
            image = np.ascontiguousarray(texture[top : top + height, left : left + width])
            container.mux(stream.encode(av.VideoFrame.from_ndarray(image, format='rgb24')))
        container.mux(stream.encode(None))


def write_compact(folder: Path, num_conv: int) -> None:
    """Write a Compact model with seeded random weights as compact.pth, and in ncnn's format."""
    torch.manual_seed(0)
    net = find_arch('SRVGGNetCompact')(num_conv=num_conv)
    torch.save({'params': net.state_dict()}, folder / 'compact.pth')
    lines, content = ['Input input 0 1 input', 'Split split 1 2 input x0 skip'], b''
    for number, layer in enumerate(net.body):
        blobs, weight = f'layer{number} 1 1 x{number} x{number + 1} 0={len(layer.weight)}', layer.weight
        is_conv = isinstance(layer, torch.nn.Conv2d)
        lines.append(f'Convolution {blobs} 1=3 4=1 5=1 6={weight.numel()}' if is_conv else f'PReLU {blobs}')
        content += bytes(4 * is_conv) + b''.join(each.detach().numpy().tobytes() for each in layer.parameters())
    lines += [
        f'PixelShuffle shuffle 1 1 x{len(net.body)} detail 0=4',
        'Interp nearest 1 1 skip base 0=1 1=4.0 2=4.0',
        'BinaryOp add 2 1 detail base output',
    ]
    (folder / 'compact.param').write_text('\n'.join(['7767517', f'{len(lines)} {len(lines) + 1}', *lines, '']))
    (folder / 'compact.bin').write_bytes(content)


def measure(variant: str, folder: Path, threads: int, height: int | None = None) -> tuple[float, float, float]:
    """Restore clip.mp4 in a new process, and return the seconds, the peak memory in MiB and the CPU seconds."""
    (folder / 'out.mp4').unlink(missing_ok=True)
    words = ['-m', 'dlvr_plugin.cli', 'restore', 'clip.mp4', '-o', 'out.mp4', '--devices', 'cpu', *shlex.split(variant)]
    words += ['--height', str(height)] if height else []
    if variant == NCNN:
        words = [
            str(Path(__file__).resolve().with_name('ncnn_loop.py')),
            'clip.mp4',
            'out.mp4',
            'compact',
            str(threads),
            str(height or ''),
        ]
    environment, start, peak = {**os.environ, 'OMP_NUM_THREADS': str(threads)}, time.perf_counter(), 0
    before = os.times()
    with (folder / 'log.txt').open('w') as log:
        process = psutil.Popen([sys.executable, *words], cwd=folder, env=environment, stdout=log, stderr=log)
        while process.poll() is None:
            with suppress(psutil.NoSuchProcess):
                peak = max(peak, process.memory_info().rss)
            time.sleep(0.05)
    if process.returncode:
        raise SystemExit(f'{variant} failed:\n{(folder / "log.txt").read_text()}')
    after = os.times()
    cpu = after.children_user + after.children_system - before.children_user - before.children_system
    return time.perf_counter() - start, peak / 2**20, cpu or time.perf_counter() - start  # Windows reports 0


def main() -> None:
    """Run the benchmark, print a table, and optionally save the results as JSON."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--frames', type=positive, default=48, help='length of the video (default: %(default)s)')
    parser.add_argument('--height', type=positive, default=480, help='height of the 16:9 video (default: %(default)s)')
    parser.add_argument('--output-height', type=positive, help='height of the result (default: four times the input)')
    parser.add_argument('--hold', type=positive, default=1, help='frames per image, 3 for animation (default: 1)')
    parser.add_argument(
        '--num-conv', type=positive, default=16, help='16 as in realesr-anime (default), or 32 as in realesr-general'
    )
    parser.add_argument('--variants', nargs='+', default=VARIANTS, metavar='FLAGS', help='flags of dlvr restore')
    parser.add_argument(
        '--no-memory',
        action='store_true',
        help='skip measuring the peak memory of the last variant on a short and a long video',
    )
    add_measurement(parser, rounds=3)
    args = parser.parse_args()
    if args.device != 'cpu':
        parser.error('This benchmark only supports --device cpu.')
    variants = [*([NCNN] if importlib.util.find_spec('ncnn') else []), *args.variants]
    size = args.height // 2 * 2, round(args.height * 8 / 9) * 2
    runs: dict[str, list[tuple[float, float, float]]] = {variant: [] for variant in variants}
    figures: dict[str, object] = {'seconds_and_mib': runs}
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        write_compact(folder, args.num_conv)
        make_clip(folder / 'clip.mp4', args.frames, size, hold=args.hold)
        for index in range(args.rounds):
            for variant in variants if index % 2 == 0 else variants[::-1]:
                runs[variant].append(measure(variant, folder, args.threads, args.output_height))
        print(
            f'{hardware("cpu")}, {args.threads} threads, {args.rounds} rounds, '
            f'{args.frames} frames of {size[1]}x{size[0]}'
        )
        for variant, each in runs.items():
            ratios = [first[2] / own[2] for first, own in zip(runs[variants[0]], each, strict=True)]
            print(
                f'{variant:40} {args.frames / statistics.median(run[0] for run in each):6.3f} frames/s, '
                f'{statistics.median(run[2] for run in each) / args.frames:5.2f} CPU s/frame, '
                f'speedup {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}), '
                f'{each[-1][1]:.0f} MiB'
            )
        for count in () if args.no_memory else MEMORY_FRAMES:
            make_clip(folder / 'clip.mp4', count, MEMORY_SIZE)
            figures[f'peak_mib_{count}'] = peak = measure(variants[-1], folder, args.threads)[1]
            print(f'peak memory for {count} frames of {MEMORY_SIZE[1]}x{MEMORY_SIZE[0]}: {peak:.0f} MiB')
    if args.json:
        write_json(args.json, figures)


if __name__ == '__main__':
    main()
