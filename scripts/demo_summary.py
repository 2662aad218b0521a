"""Write the demo's picture and video, and print its results."""

import io
import sys
from collections.abc import Sequence
from pathlib import Path

import av
import numpy as np

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import draw_label, image_bytes, line_up
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import IS_WINDOWS
from dlvr_plugin.evaluation.evaluation_file import read_evaluation

EVALUATION, PICTURE, VIDEO = Path('results/demo_video'), Path('results/demo.png'), Path('results/demo.mp4')
ROWS = {  # the title and the frames of each method in the evaluation
    'bicubic': ('Input (bicubic)', 'datasets/demo_video/bicubic'),
    'pixel': ('Pixel loss', 'results/demo_test_pixel/visualization/video'),
    'paper': ("Paper's method", 'results/demo_test_paper/visualization/video'),
    'learned': ('Learned loss', 'results/demo_test_learned/visualization/video'),
    'truth': ('Ground truth', 'datasets/demo_video/GT'),
}
COLUMNS = {'lpips': ('LPIPS', 3), 'psnr': ('PSNR (dB)', 2), 'ssim': ('SSIM', 3), 'tof': ('tOF', 3)}
CREDIT = 'Big Buck Bunny, (c) Blender Foundation, www.bigbuckbunny.org, CC BY 3.0. Cropped and rescaled.'
ZOOM = 'Top: 100% zoom. Bottom: 200% zoom.'
ACTIVATE = '.venv/Scripts/activate' if IS_WINDOWS else '.venv/bin/activate'
NEXT_STEPS = f"""\
  Picture: {PICTURE}
  Video:   {VIDEO}
  Logs:    results/demo_logs

Next, upscale a video file with the model that you have trained:
  source {ACTIVATE}
  dlvr restore datasets/demo_video/bunny.mp4 -o results/demo_restored.mp4 \\
    --model experiments/demo_train_learned/models/net_g_latest.pth"""


def with_label(image: np.ndarray, text: str, height: int) -> np.ndarray:
    """Return an image with a line of text below it."""
    label = draw_label(text, height)
    return np.vstack((image, np.pad(label, ((0, 0), (0, image.shape[1] - label.shape[1]), (0, 0)), 'edge')))


def column(title: str, folder: str) -> list[np.ndarray]:
    """Return each frame above its magnified center and a title."""
    reader, images = ClipReader(Path(folder)), []
    for frame in reader.read_frames(reader.names[0]):
        top, left = (side // 4 for side in frame.shape[:2])
        center = frame[top:-top, left:-left].repeat(2, 0).repeat(2, 1)
        images.append(with_label(np.vstack((frame, center)), title, 30))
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


def describe(means: dict[str, dict[str, float]]) -> list[str]:
    """Return a table of the scores, and its explanation."""
    shown = {key: each for key, each in COLUMNS.items() if key in means['pixel']}
    shown |= {} if 'lpips' in shown else {'sharpness': ('Sharpness', 0)}
    lines = [' ' * 18 + ''.join(f'{title:>11}' for title, _ in shown.values())]
    for name, (title, _) in ROWS.items():
        keys = shown.keys() & {'sharpness'} if name == 'truth' else shown
        if cells := ''.join(f'{means[name][key]:11.{shown[key][1]}f}' for key in keys):
            lines.append(f'  {title:16}{cells:>{11 * len(shown)}}')
    lines += ['', 'Both methods invent detail, which lowers PSNR and SSIM and can look painted.']
    if 'lpips' not in shown:
        return [
            *lines,
            "tOF is the motion error. The sharpness should approach the ground truth's value.",
            'For the perceptual distance LPIPS, run online or pass --lpips-weights FILE.',
        ]
    first, second = (means[name]['lpips'] / means['pixel']['lpips'] - 1 for name in ('paper', 'learned'))
    change = f"LPIPS changed by {first:+.0%} with the paper's method, and {second:+.0%} with the learned loss."
    return [
        *lines,
        'LPIPS is the perceptual distance, and tOF is the motion error. Lower is better.',
        'A lower LPIPS does not always look better, so also compare the pictures.',
        change,
    ]


def main() -> None:
    """Read the results of scripts/demo.sh from the current folder."""
    columns = (column(*each) for each in ROWS.values())
    images = [with_label(line_up(each), f'{ZOOM} {CREDIT}', 20) for each in zip(*columns, strict=True)]
    files = {PICTURE: image_bytes(PICTURE, images[len(images) // 2]), VIDEO: video_bytes(images + images[::-1])}
    write_outputs(files, keep_aside=True)
    means = {name: each['mean'] for name, each in read_evaluation(EVALUATION)['methods'].items()}
    print('\nResults at 4x on a video that no network was trained on:\n', *describe(means), '', NEXT_STEPS, sep='\n')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
