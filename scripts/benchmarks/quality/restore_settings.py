r"""Compare ways to run ``dlvr restore`` on clean, soft and x264-compressed versions of ground-truth clips.

Each method is NAME=FLAGS. A vertical bar starts a second pass over the result:

    python scripts/benchmarks/quality/restore_settings.py CLIPS results/flicker --inputs crf23 --methods \
        'alone=--model net.pth' 'steady=--model net.pth --steady' 'fixed=--model net.pth | --model fix.onnx'

Finished restorations are reused. The tables and intervals are written to OUT/INPUT/evaluation.
"""

import argparse
import shlex
from pathlib import Path

import av
import cv2
import numpy as np
from derived_folders import ORIGIN, is_cached

from dlvr_plugin.cli.main import main as run_command
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.data.clips.clip_folders import list_frames
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.tools.scoring.parts import digest_of

INPUTS = ('clean', 'soft', 'crf18', 'crf23', 'crf30')


def dlvr(*words: object) -> None:
    """Run a ``dlvr`` command, and exit if it fails."""
    if code := run_command([str(word) for word in words]):
        raise SystemExit(code)


def degrade(frames: list[np.ndarray], kind: str) -> list[np.ndarray]:
    """Blur BGR frames with a sigma of one pixel, or compress them with x264's default preset."""
    if kind in ('clean', 'soft'):
        return [cv2.GaussianBlur(frame, (0, 0), 1) for frame in frames] if kind == 'soft' else frames
    height, width = frames[0].shape[:2]
    encoder, decoder = av.CodecContext.create('libx264', 'w'), av.CodecContext.create('h264', 'r')
    encoder.height, encoder.width, encoder.pix_fmt = height + height % 2, width + width % 2, 'yuv420p'
    encoder.framerate, encoder.thread_count, encoder.options = 25, 1, {'crf': kind.removeprefix('crf')}
    padded = (np.pad(frame, ((0, height % 2), (0, width % 2), (0, 0)), 'edge') for frame in frames)
    images = [av.VideoFrame.from_ndarray(frame, format='bgr24') for frame in padded]
    packets = [packet for image in (*images, None) for packet in encoder.encode(image)]
    decoded = [frame for packet in (*packets, None) for frame in decoder.decode(packet)]
    return [frame.to_ndarray(format='bgr24')[:height, :width] for frame in decoded]


def make_input(clean: Path, target: Path, kind: str) -> None:
    """Write a degraded copy of each clip, unless ``target`` already contains it."""
    reader = ClipReader(clean)
    origin = digest_of({name: reader.hash_files(name) for name in reader.names})
    if not is_cached(target, origin):
        with atomic_folder(target) as partial:
            (partial / ORIGIN).write_bytes(origin.encode())
            for clip in filter(Path.is_dir, clean.iterdir()):
                frames = [cv2.imread(str(clip / name)) for name in list_frames(clip)]
                write_clip(partial / clip.name, degrade(frames, kind))


def main() -> None:
    """Restore and evaluate every combination of input and method."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('clips', type=Path, help='folder with at least two ground-truth clips')
    parser.add_argument('out', type=Path, help='output folder')
    parser.add_argument('--methods', nargs='+', required=True, metavar='NAME=FLAGS', help='methods to compare')
    parser.add_argument('--inputs', nargs='+', choices=INPUTS, default=INPUTS, help='degradations (default: all)')
    parser.add_argument('--scale', type=int, default=4, help='downscaling factor of the input (default: 4)')
    parser.epilog = 'Other flags are passed to dlvr evaluate.'
    args, flags = parser.parse_known_args()
    truth, clean = args.out / 'gt', args.out / 'downscaled'
    dlvr('data', 'prepare', args.clips, truth, '--lq-target', clean, '--degradation', 'BI', '--scale', args.scale)
    for kind in args.inputs:
        root, results = args.out / kind, []
        root.mkdir(exist_ok=True)
        make_input(clean, root / 'input', kind)
        for name, _, passes in (method.partition('=') for method in args.methods):
            source = root / 'input'
            for number, words in enumerate(passes.split('|')):
                target = root / f'{name}_{number + 1}'
                dlvr('restore', *sorted(source.glob('[!.]*/')), '-o', target, '--force', *shlex.split(words))
                source = target
            results.append(f'{name}={source}')
        dlvr(
            'evaluate', '--gt', truth, '--input', root / 'input', '--bicubic', '--results', *results,
            '--metrics', 'warping_error', 'lpips', 'psnr', '--out', root / 'evaluation', *flags,
        )  # fmt: skip


if __name__ == '__main__':
    main()
