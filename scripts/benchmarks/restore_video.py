"""Benchmark the throughput of ``dlvr restore`` against a plain loop that decodes, restores and encodes each frame.

All variants use the same reader, writer, network and encoder settings. The plain loop runs the unmodified network in
PyTorch. If ncnn and pnnx are installed, it also runs in ncnn, the runtime used by other upscaling tools. Each variant
runs in a separate process, and they alternate in each round. Timing starts once the network is loaded. The peak memory
of ``dlvr restore`` is measured with its default model on a short and a long low-resolution clip.
"""

import argparse
import contextlib
import importlib.util
import io
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import av
import cv2
import numpy as np
import torch
from arguments import add_measurement, positive, write_json
from stock_step import hardware, peak_memory

from dlvr_plugin.cli import restore as command
from dlvr_plugin.cli.main import parse
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.inference.bundled_models import find_model
from dlvr_plugin.inference.engine import to_image, to_tensor
from dlvr_plugin.inference.loading import load_generator
from dlvr_plugin.video.encoder import VideoWriter, choose_encoding
from dlvr_plugin.video.probe import probe_video
from dlvr_plugin.video.reader import read_frames
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint

PLAIN = 'plain loop'
RESTORE = {'dlvr restore, PyTorch': 'torch'}
if importlib.util.find_spec('openvino'):
    RESTORE['dlvr restore, OpenVINO'] = 'openvino'
WAYS = [PLAIN, *RESTORE]
if importlib.util.find_spec('ncnn') and importlib.util.find_spec('pnnx'):
    WAYS.append('plain loop, ncnn')
NETWORK_G = {
    'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 32, 'num_block': 8, 'upscale': 4,
}  # fmt: skip
SIZE, MEMORY_SIZE, MEMORY_FRAMES = (180, 320), (54, 96), (200, 2000)


def make_clip(path: Path, num_frames: int, size: tuple[int, int]) -> None:
    """Write a video of moving smooth noise."""
    height, width = size
    rng = np.random.default_rng(0)
    texture = cv2.GaussianBlur(rng.integers(0, 256, (height + 64, width + 64, 3)).astype(np.uint8), (0, 0), 2)
    texture = cv2.normalize(texture, None, 0, 255, cv2.NORM_MINMAX)
    with av.open(str(path), 'w') as container:
        stream = container.add_stream('libx264', rate=25, options={'crf': '12'})
        stream.height, stream.width, stream.pix_fmt = height, width, 'yuv420p'
        for index in range(num_frames):
            top, left = (round(32 + 31 * wave(index / 7)) for wave in (np.sin, np.cos))
            image = np.ascontiguousarray(texture[top : top + height, left : left + width])
            container.mux(stream.encode(av.VideoFrame.from_ndarray(image, format='rgb24')))
        container.mux(stream.encode(None))


def make_checkpoint(path: Path) -> None:
    """Save a checkpoint with seeded random weights."""
    from basicsr.archs import build_network

    torch.manual_seed(0)
    description = describe_network({'name': 'benchmark', 'scale': 4, 'network_g': NETWORK_G}, 'net_g')
    write_checkpoint(path, {'params': build_network(dict(NETWORK_G)).state_dict(), 'description': description})


def make_ncnn(net: torch.nn.Module, folder: Path) -> Callable[[torch.Tensor], torch.Tensor]:
    """Convert a single-image network to ncnn and return a function that runs it."""
    import ncnn
    import pnnx

    with contextlib.redirect_stdout(io.StringIO()):
        pnnx.export(net, str(folder / 'net.pt'), (torch.rand(1, 3, *SIZE),))
    found = ncnn.Net()
    found.opt.num_threads = torch.get_num_threads()
    found.load_param(str(folder / 'net.ncnn.param'))
    found.load_model(str(folder / 'net.ncnn.bin'))

    def run(frame: torch.Tensor) -> torch.Tensor:
        extractor = found.create_extractor()
        extractor.input('in0', ncnn.Mat(frame[0].numpy()))
        return torch.from_numpy(np.array(extractor.extract('out0')[1]))[None]

    return run


def restore_plainly(source: Path, target: Path, checkpoint: Path, way: str) -> float:
    """Restore a video with a plain frame-by-frame loop and return the elapsed time in seconds."""
    keep_freed_memory()
    net = load_generator(checkpoint).net
    if way != PLAIN:
        net = make_ncnn(net, checkpoint.parent)
    start = time.perf_counter()
    info = probe_video(source)
    size = info.upright_size[0] * NETWORK_G['upscale'], info.upright_size[1] * NETWORK_G['upscale']
    writer = VideoWriter(target, info, size=size, encoding=choose_encoding(info, size=size))
    for frame in read_frames(source):
        with torch.no_grad():
            restored = net(to_tensor(frame.rgb))
        writer.write(to_image(restored), frame.pts, frame.duration)
    writer.close()
    return time.perf_counter() - start


def restore_by_command(source: Path, target: Path, checkpoint: Path, way: str) -> float:
    """Restore a video with ``dlvr restore`` and return the elapsed time in seconds."""
    words = ['restore', str(source), '--out', str(target), '--model', str(checkpoint), '--devices', 'cpu']
    args = parse([*words, '--engine', RESTORE[way]])
    start = time.perf_counter()
    with contextlib.redirect_stdout(io.StringIO()):
        command.run(args)
    return time.perf_counter() - start


def measure(way: str, source: Path, target: Path, checkpoint: Path, threads: int) -> dict[str, Any]:
    """Restore a video in a separate process, and return its ``seconds`` and its peak ``memory`` in MiB."""
    target.unlink(missing_ok=True)
    words = [way, source, target, checkpoint, threads]
    done = subprocess.run(
        [sys.executable, __file__, '--one', *map(str, words)], check=True, stdout=subprocess.PIPE, text=True
    )
    if not target.exists():
        raise SystemExit(f'Benchmark {way!r} failed to create the output file {target.name}.')
    return json.loads(done.stdout.splitlines()[-1])


def run_one(way: str, *words: str) -> None:
    """Run a single measurement in this process and print the result as JSON."""
    source, target, checkpoint = map(Path, words[:3])
    torch.set_num_threads(int(words[3]))
    work = restore_by_command if way in RESTORE else restore_plainly
    seconds = work(source, target, checkpoint, way)
    sys.stdout.write(json.dumps({'seconds': seconds, 'memory': peak_memory('cpu')}) + '\n')


def main() -> None:
    """Run the benchmark, print a table, and optionally save the results as JSON."""
    if sys.argv[1:2] == ['--one']:
        run_one(*sys.argv[2:])
        return
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        '--frames', type=positive, default=200, help='number of frames in the benchmark video (default: 200)'
    )
    parser.add_argument(
        '--no-memory', action='store_true', help='skip measuring the peak memory usage, which takes several minutes'
    )
    add_measurement(parser, rounds=5)
    args = parser.parse_args()
    if args.device != 'cpu':
        parser.error('This benchmark only supports --device cpu.')
    seconds: dict[str, list[float]] = {way: [] for way in WAYS}
    peaks: dict[str, float] = {}
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        checkpoint, clip = root / 'net_g.pth', root / 'clip.mp4'
        make_checkpoint(checkpoint)
        make_clip(clip, args.frames, SIZE)
        for index in range(args.rounds):
            for way in WAYS if index % 2 == 0 else WAYS[::-1]:
                target = root / ('restored.mp4' if way in RESTORE else 'plain.nut')
                found = measure(way, clip, target, checkpoint, args.threads)
                seconds[way].append(found['seconds'])
                peaks[way] = found['memory']
        memory = {}
        for num_frames in () if args.no_memory else MEMORY_FRAMES:
            make_clip(clip, num_frames, MEMORY_SIZE)
            memory[num_frames] = measure(WAYS[1], clip, root / 'long.mp4', find_model(), args.threads)['memory']
    fps = {way: args.frames / statistics.median(each) for way, each in seconds.items()}
    ratios = {
        way: [plain / own for plain, own in zip(seconds[PLAIN], each, strict=True)] for way, each in seconds.items()
    }
    print(
        f'{hardware("cpu")}, {args.threads} threads, {args.rounds} rounds, {args.frames} frames of {SIZE[1]}x{SIZE[0]}'
    )
    for way, each in ratios.items():
        ratio = f'{statistics.median(each):.2f} (range {min(each):.2f} to {max(each):.2f})'
        print(f'{way:24} {fps[way]:6.2f} frames/s, speedup over the plain loop {ratio}, {peaks[way]:.0f} MiB')
    for num_frames, mib in memory.items():
        print(f'peak memory for {num_frames} frames at {MEMORY_SIZE[1]}x{MEMORY_SIZE[0]}: {mib:.0f} MiB')
    if args.json:
        figures: dict[str, Any] = {'ratios': ratios, 'fps': fps}
        figures.update({f'peak_mib_{num_frames}': mib for num_frames, mib in memory.items()})
        write_json(args.json, figures)


if __name__ == '__main__':
    main()
