"""Generate clip.webp, an animation of the official BasicVSR before and after fine-tuning with two losses.

The clip is 020 of REDS4 (Nah et al., CC BY 4.0). First run the table losses of the benchmark.
"""

import argparse
import sys
from pathlib import Path

import numpy as np
from animation import below_label, tracked_crops, write_animation

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.weights.model_zoo import BASICVSR, resolve_weights

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from clip_sets import prepare_truth, restore
from flags import parse_flags

ROOT = Path(__file__).resolve().parents[2]
MODELS = {
    'BasicVSR before fine-tuning': 'basicvsr-reds',
    "With the paper's losses": 'basicvsr-tuned',
    'With the learned loss': 'results/benchmark/losses/The learned loss.safetensors',
}
FRAMES, REGION = (88, 95), np.s_[64:194, 866:1078]


def panels(title: str, folder: Path, gt: Path) -> list[np.ndarray]:
    """Return the magnified crop of each frame, below a label."""
    truth, frames = (list(ClipReader(each).read_frames('020', *FRAMES)) for each in (gt, folder))
    return below_label(title, tracked_crops(frames, truth, REGION))


def main() -> None:
    """Write the animation to docs/images."""
    args = parse_flags(argparse.ArgumentParser(description=__doc__))
    folders = {title: restore(resolve_weights(name), BASICVSR, 'REDS', args) for title, name in MODELS.items()}
    folders['Ground truth'] = gt = prepare_truth('REDS', args.mirror)
    frames = zip(*(panels(title, folder, gt) for title, folder in folders.items()), strict=True)
    images = (np.vstack((line_up(each[:2]), line_up(each[2:]))) for each in frames)
    write_animation(ROOT / 'docs/images/clip.webp', images)


if __name__ == '__main__':
    main()
