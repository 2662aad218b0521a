"""Generate clip.webp, an animation of BasicVSR before and after fine-tuning with both methods.

The clip is 000 of REDS (Nah et al., CC BY 4.0). These commands train our loss for 1,000 iterations, and the paper's
method for 4,500:

    python scripts/benchmarks/quality/run.py video --seeds 1
    python -m basicsr.train -opt options/published/train_BasicVSR_paper_short.yml
    python scripts/figures/draw_clip.py experiments/train_BasicVSR_paper_short experiments/benchmark_video_*_Ours-*seed1
"""

import argparse
from pathlib import Path

import numpy as np
import torch
from basicsr.archs.basicvsr_arch import BasicVSR
from PIL import Image

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import draw_label, line_up
from dlvr_plugin.ops.resize import bicubic_downsample, round_to_eight_bits
from dlvr_plugin.weights.checkpoint import read_weights

TARGET = Path(__file__).resolve().parents[2] / 'docs/images/clip.webp'
CLIPS = Path('datasets/benchmark/video/REDS/gt')
OFFICIAL = Path('experiments/pretrained_models/BasicVSR/BasicVSR_REDS4-543c8261.pth')
TOP, LEFT, HEIGHT, WIDTH, MARGIN, ZOOM = 156, 468, 128, 104, 48, 2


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
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('paper', type=Path, help="experiment folder of the paper's method")
    parser.add_argument('loss', type=Path, help='experiment folder of LearnedPerceptualLoss')
    args = parser.parse_args()
    frames = np.stack(list(ClipReader(CLIPS).read_frames('000')))
    truth = frames[:, TOP - MARGIN : TOP + HEIGHT + MARGIN, LEFT - MARGIN : LEFT + WIDTH + MARGIN, ::-1].copy()
    clips = {
        'BasicVSR': restore(truth, OFFICIAL, 'params'),
        "The paper's method": restore(truth, args.paper / 'models/net_g_latest.pth', 'params_ema'),
        'Our variant': restore(truth, args.loss / 'models/net_g_latest.pth', 'params_ema'),
        'Ground truth': truth,
    }
    images = [
        Image.fromarray(line_up([panel(title, clip[index]) for title, clip in clips.items()]))
        for index in (*range(len(truth)), *range(len(truth) - 2, 0, -1))
    ]
    images[0].save(TARGET, save_all=True, append_images=images[1:], duration=160, loop=0, quality=92)


if __name__ == '__main__':
    main()
