"""Write the demo's picture and video, and print its results."""

import io
import sys
from collections.abc import Sequence
from pathlib import Path
from statistics import fmean
from typing import Any

import av
import numpy as np

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import IS_WINDOWS
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import draw_label, image_bytes, line_up
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation

Means = dict[str, dict[str, float]]  # by method and metric
EVALUATION, PICTURE, VIDEO = Path('results/demo_video'), Path('results/demo.png'), Path('results/demo.mp4')
ROWS = {  # the title and the frames of each method in the evaluation
    'bicubic': ('Input (bicubic)', 'datasets/demo_video/bicubic'),
    'pixel': ('Pixel loss', 'results/demo_test_pixel/visualization/video'),
    'paper': ("Paper's method", 'results/demo_test_paper/visualization/video'),
    'learned': ('Learned loss', 'results/demo_test_learned/visualization/video'),
    'longer': ('Learned loss, trained longer', 'results/demo_test_longer/visualization/video'),
    'truth': ('Ground truth', 'datasets/demo_video/GT'),
}
COLUMNS = {'lpips': ('LPIPS', 3), 'psnr': ('PSNR (dB)', 2), 'ssim': ('SSIM', 3), 'tof': ('tOF', 3)}
CARTOON = 'bunny'  # all other clips are filmed photographs
ZOOM = 'First row: 100% zoom. Other rows: 200% zoom. "Trained longer" is the included model edvr-s-learned.'
CREDITS = (
    'Photographs from mvtb-data (Peter Corke, MIT), filmed with a virtual camera. '
    'Big Buck Bunny, (c) Blender Foundation, www.bigbuckbunny.org, CC BY 3.0. Cropped and rescaled.'
)
HEIGHT = 192  # of a magnified row
ACTIVATE = '.venv/Scripts/activate' if IS_WINDOWS else '.venv/bin/activate'
NEXT_STEPS = f"""\
  Picture: {PICTURE}
  Video:   {VIDEO}
  Logs:    results/demo_logs

Next, upscale a video file with the model that you have trained:
  source {ACTIVATE}
  dlvr restore datasets/demo_video/bunny.mp4 -o results/demo_restored.mp4 \\
    --model experiments/demo_train_learned/models/net_g_latest.pth"""


def label(text: str, height: int, width: int) -> np.ndarray:
    """Return a line of text as an image of the given size."""
    line = draw_label(text, height)[:, :width]
    return np.pad(line, ((0, 0), (0, width - line.shape[1]), (0, 0)), 'edge')


def magnified(frame: np.ndarray) -> np.ndarray:
    """Return the center of a frame at 200% zoom, with the frame's width."""
    height, width = min(HEIGHT, len(frame)) // 2, frame.shape[1] // 2
    top, left = (len(frame) - height) // 2, width // 2
    return frame[top : top + height, left : left + width].repeat(2, 0).repeat(2, 1)


def column(title: str, folder: str, clips: Sequence[str]) -> list[np.ndarray]:
    """Return one image per frame, with the title, the first clip, and the magnified center of every clip."""
    reader, images = ClipReader(Path(folder)), []
    for frames in zip(*map(reader.read_frames, clips), strict=False):
        rows = (frames[0], *map(magnified, frames))
        spaced = (np.pad(each, ((0, 4), (0, 0), (0, 0)), constant_values=255) for each in rows)
        images.append(np.vstack((label(title, 24, frames[0].shape[1]), *spaced)))
    return images


def video_bytes(images: Sequence[np.ndarray], crf: int = 12) -> bytes:
    """Encode BGR images as an MP4 file, at a quality that preserves their texture."""
    file = io.BytesIO()
    with av.open(file, 'w', format='mp4') as video:
        stream = video.add_stream('libx264', rate=12, options={'crf': str(crf), 'preset': 'veryfast'})
        stream.height, stream.width = images[0].shape[:2]
        stream.codec_context.colorspace = 6  # BT.601, with which PyAV converts the frames
        for image in images:
            video.mux(stream.encode(av.VideoFrame.from_ndarray(image, 'bgr24')))
        video.mux(stream.encode())
    return file.getvalue()


def table(title: str, means: Means) -> list[str]:
    """Return the lines of a table of the scores. Without LPIPS, it shows the sharpness."""
    shown = {key: each for key, each in COLUMNS.items() if key in means['pixel']}
    shown |= {} if 'lpips' in shown else {'sharpness': ('Sharpness', 0)}
    lines = [f'{title:31}' + ''.join(f'{heading:>11}' for heading, _ in shown.values())]
    for name, scores in means.items():
        keys = shown.keys() & {'sharpness'} if name == 'truth' else shown
        if cells := ''.join(f'{scores[key]:11.{shown[key][1]}f}' for key in keys):
            lines.append(f'  {ROWS[name][0]:29}{cells:>{11 * len(shown)}}')
    return [*lines, '']


def describe(means: Means) -> list[str]:
    """Return the meaning of the scores, followed by the learned loss's gain and its cost."""
    start, result = means['pixel'], means['learned']
    if 'lpips' in start:
        legend = 'LPIPS is the perceptual distance, and tOF is the motion error. Lower is better.'
        gain = f'changed the perceptual distance by {result["lpips"] / start["lpips"] - 1:+.0%}'
    else:
        legend = 'tOF is the motion error. For the perceptual distance LPIPS, run online or pass --lpips-weights FILE.'
        before, after = (each['sharpness'] / means['truth']['sharpness'] for each in (start, result))
        gain = f"changed the sharpness from {before:.0%} to {after:.0%} of the ground truth's"
    cost = f'The added detail is partly invented, so the PSNR changed by {result["psnr"] - start["psnr"]:+.1f} dB.'
    return [legend, '', f'In the first table, the short run with the learned loss {gain}.', cost]


def mean_scores(methods: dict[str, Any], clips: Sequence[str]) -> Means:
    """Average each method's scores over some clips."""
    found = {name: [methods[name]['clips'][clip]['mean'] for clip in clips] for name in ROWS if name in methods}
    return {name: {key: fmean(each[key] for each in rows) for key in rows[0]} for name, rows in found.items()}


def main() -> None:
    """Read the results of scripts/demo.sh from the current folder."""
    methods = read_evaluation(EVALUATION)['methods']
    scenes = sorted(methods['pixel']['clips'].keys() - {CARTOON})
    cartoon = [CARTOON] * (CARTOON in methods['pixel']['clips'])
    columns = (column(*row, scenes + cartoon) for name, row in ROWS.items() if name in methods)
    images = [
        np.vstack((image, *(label(text, 20, image.shape[1]) for text in (ZOOM, CREDITS))))
        for image in map(line_up, zip(*columns, strict=True))
    ]
    files = {PICTURE: image_bytes(PICTURE, images[len(images) // 2]), VIDEO: video_bytes(images + images[::-1])}
    write_outputs(files, keep_aside=True)
    groups = {'Filmed photographs': scenes, 'Cartoon': cartoon}
    means = {title: mean_scores(methods, clips) for title, clips in groups.items() if clips}
    lines = [line for each in means.items() for line in table(*each)] + describe(next(iter(means.values())))
    print('\nResults at 4x on clips that no network was trained on:\n', *lines, '', NEXT_STEPS, sep='\n')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
