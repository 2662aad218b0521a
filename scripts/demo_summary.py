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
from dlvr_plugin.evaluation.evaluation_file import read_evaluation

EVALUATION, PICTURE, VIDEO = Path('results/demo_textures'), Path('results/demo.png'), Path('results/demo.mp4')
FOLDERS = {
    'Pretrained': 'results/demo_3_test_pretrained/visualization/textures',
    "The paper's method": 'results/demo_3_test_paper/visualization/textures',
    'Learned loss': 'results/demo_3_test_loss/visualization/textures',
    'Ground truth': 'datasets/demo_textures',
}
COLUMNS = {'lpips': ('LPIPS', 3), 'psnr': ('PSNR (dB)', 2)}
CROP, ZOOM = np.s_[8:120, 8:168], 2
NEXT_STEPS = """\
Next, try the trained BasicVSR models on a clean video. The first use downloads 25 MB (docs/pretrained.md):
  source .venv/bin/activate
  dlvr restore VIDEO --model basicvsr-learned   # or basicvsr-paper"""


def column(title: str, folder: str) -> list[np.ndarray]:
    """Return one image per frame, with magnified crops of all clips below a title."""
    reader, label, images = ClipReader(Path(folder)), draw_label(title, 30), []
    for frames in zip(*map(reader.read_frames, reader.names), strict=True):
        crops = np.vstack([frame[CROP] for frame in frames]).repeat(ZOOM, 0).repeat(ZOOM, 1)
        images.append(np.vstack((np.pad(label, ((0, 0), (0, crops.shape[1] - label.shape[1]), (0, 0)), 'edge'), crops)))
    return images


def video_bytes(images: Sequence[np.ndarray]) -> bytes:
    """Encode BGR images as an MP4 file, at a quality that preserves their texture."""
    file = io.BytesIO()
    with av.open(file, 'w', format='mp4') as video:
        stream = video.add_stream('libx264', rate=12, options={'crf': '12', 'preset': 'veryfast'})
        stream.height, stream.width = images[0].shape[:2]
        stream.codec_context.colorspace = 6  # BT.601, with which PyAV converts the frames
        for image in images:
            video.mux(stream.encode(av.VideoFrame.from_ndarray(image, 'bgr24')))
        video.mux(stream.encode())
    return file.getvalue()


def describe(means: dict[str, dict[str, float]]) -> list[str]:
    """Return a table of the three models' scores, and its explanation."""
    before, paper, loss = means.values()
    shown = {key: each for key, each in COLUMNS.items() if key in before}
    lines = [' ' * 14 + ''.join(f'{title:>12}' for title, _ in shown.values())]
    for name, scores in means.items():
        lines.append(f'  {name:12}' + ''.join(f'{scores[key]:12.{digits}f}' for key, (_, digits) in shown.items()))
    lines += ['', 'Both methods add sharp detail that is plausible but not exact, so a lower PSNR is expected.']
    if 'lpips' not in before:
        return [
            *lines,
            'The perceptual distance LPIPS measures the benefit, but its weights could not be downloaded.',
            'Judge by the picture, or run the demo online or with --lpips-weights FILE.',
        ]
    first, second = (each['lpips'] / before['lpips'] - 1 for each in (paper, loss))
    change = f"It changed by {first:+.0%} with the paper's method, and by {second:+.0%} with the learned loss."
    return [*lines, 'LPIPS measures how different a result looks from the ground truth. Lower is better.', change]


def main() -> None:
    """Read the results of scripts/demo.sh from the current folder."""
    images = list(map(line_up, zip(*map(column, FOLDERS, FOLDERS.values()), strict=True)))
    write_outputs({PICTURE: image_bytes(PICTURE, images[len(images) // 2]), VIDEO: video_bytes(images + images[::-1])})
    means = {name: each['mean'] for name, each in read_evaluation(EVALUATION)['methods'].items()}
    files = f'  Picture: {PICTURE}\n  Video:   {VIDEO}'
    print('\n== Results on three test clips\n', '\n'.join(describe(means)), '', files, '', NEXT_STEPS, sep='\n')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
