"""Generate clip.webp, an animation of BasicVSR before and after the benchmark's study on_video loss.

A virtual camera films a held-out CC0 photograph. docs/photo_credits.csv lists its author.
"""

import argparse
from pathlib import Path

import numpy as np
import torch
from basicsr.archs.basicvsr_arch import BasicVSR
from PIL import Image

from dlvr_plugin.clips.images import draw_label, line_up
from dlvr_plugin.data.preparation.demo_clips import Motion, render_clip
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.weights.checkpoint import read_weights

ROOT = Path(__file__).resolve().parents[2]
HEIGHT, WIDTH, MARGIN, ZOOM = 96, 172, 40, 2
PHOTO, MOTION, NUM_FRAMES = 'gb82_path-lossless', Motion(pan=(1.3, 0.4), zoom=1.002), 12
METHODS = {
    'BasicVSR': ('pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth', 'params'),
    'With our loss, 1,000 it.': ('clean_BasicVSR_seed0/models/net_g_1000.pth', 'params_ema'),
}


@torch.no_grad()
def restore(frames: np.ndarray, weights: Path, key: str) -> np.ndarray:
    """Downsample RGB frames (T, H, W, 3) and restore them."""
    net = BasicVSR(num_block=30)
    net.load_state_dict(read_weights(weights, key))
    low = round_to_eight_bits(bicubic_downsample(torch.from_numpy(frames).permute(0, 3, 1, 2) / 255, 4))
    return (255 * net(low[None])[0].clamp(0, 1)).round().byte().permute(0, 2, 3, 1).numpy()


def panel(title: str, frame: np.ndarray) -> np.ndarray:
    """Return a magnified frame without its margin, below a label."""
    label = draw_label(title)
    label = np.pad(label, ((0, 0), (0, WIDTH * ZOOM - label.shape[1]), (0, 0)), 'edge')
    return np.vstack((label, frame[MARGIN:-MARGIN, MARGIN:-MARGIN].repeat(ZOOM, 0).repeat(ZOOM, 1)))


def main() -> None:
    """Write the animation to docs/images. It plays forward and then backward."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--root', type=Path, default=ROOT, help='folder that contains datasets and experiments')
    args = parser.parse_args()
    photo = np.asarray(Image.open(args.root / f'datasets/clean_photos/val/{PHOTO}.png').convert('RGB'))
    size = (HEIGHT + 2 * MARGIN, WIDTH + 2 * MARGIN)
    truth = np.stack(list(render_clip(photo, MOTION, num_frames=NUM_FRAMES, size=size)))
    clips = {title: restore(truth, args.root / 'experiments' / path, key) for title, (path, key) in METHODS.items()}
    clips['Ground truth'] = truth
    images = [
        Image.fromarray(line_up([panel(title, clip[index]) for title, clip in clips.items()]))
        for index in (*range(len(truth)), *range(len(truth) - 2, 0, -1))
    ]
    target = ROOT / 'docs/images/clip.webp'
    images[0].save(target, save_all=True, append_images=images[1:], duration=100, loop=0, quality=92)


if __name__ == '__main__':
    main()
