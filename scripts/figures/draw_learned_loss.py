"""Generate teaser.png from the run of scripts/benchmarks/quality/studies.py against_gan.

The figure shows central crops of held-out CC0 photographs at 200% zoom. docs/photo_credits.csv lists their authors.
"""

import argparse
from pathlib import Path

import cv2
import numpy as np
import torch

from dlvr_plugin.clips.images import draw_label, line_up
from dlvr_plugin.inference.loading import load_model
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits

ROOT = Path(__file__).resolve().parents[2]
SIZE, MARGIN, ZOOM = 128, 56, 2
PHOTOS = ('gb82_sumac-lossless', 'gb82_path-lossless')
METHODS = {
    'Published, L1': 'pretrained_models/pcarn_m_l1_x4.pth',
    'Published, VGG + GAN': 'pretrained_models/pcarn_m_gan_x4.pth',
    'L1 + our loss, 3,000 it.': 'clean_PCARN_Ours-3000_seed0/models/net_g_3000.pth',
    'Ground truth': None,
}


@torch.no_grad()
def panel(photo: Path, weights: Path | None) -> np.ndarray:
    """Return the magnified center of a photograph, downscaled and restored if there are weights."""
    image, side = cv2.imread(str(photo)), SIZE + 2 * MARGIN
    top, left = ((each - side) // 2 for each in image.shape[:2])
    image = image[top : top + side, left : left + side]
    if weights:
        net = load_model(weights, option_file=ROOT / 'options/published/train_PCARN_clean.yml').generator.net
        rgb = torch.from_numpy(image[..., ::-1].copy()).permute(2, 0, 1)[None] / 255
        output = net(round_to_eight_bits(bicubic_downsample(rgb, 4)))[0]
        image = (255 * output.clamp(0, 1)).round().byte().permute(1, 2, 0).numpy()[..., ::-1]
    return image[MARGIN:-MARGIN, MARGIN:-MARGIN].repeat(ZOOM, 0).repeat(ZOOM, 1)


def main() -> None:
    """Write the figure to docs/images."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--root', type=Path, default=ROOT, help='folder that contains datasets and experiments')
    root = parser.parse_args().root
    paths, columns = [root / f'datasets/clean_photos/val/{name}.png' for name in PHOTOS], []
    for title, weights in METHODS.items():
        label = draw_label(title)
        label = np.pad(label, ((0, 0), (0, SIZE * ZOOM - label.shape[1]), (0, 0)), 'edge')
        panels = [panel(path, root / 'experiments' / weights if weights else None) for path in paths]
        columns.append(np.vstack([label, *panels]))
    cv2.imwrite(str(ROOT / 'docs/images/teaser.png'), line_up(columns), [cv2.IMWRITE_PNG_COMPRESSION, 9])


if __name__ == '__main__':
    main()
