"""Generate clip.webp, an animation of the official BasicVSR before and after the README's two fine-tuning runs.

The clip is 020 of REDS4 (Nah et al., CC BY 4.0). First run scripts/benchmarks/quality/mixing.py basicvsr defaults.
"""

import argparse
import sys
from pathlib import Path

import numpy as np
from animation import below_label, tracked_crops, write_animation

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.weights.model_zoo import resolve_weights

ROOT = Path(__file__).resolve().parents[2]
CLIPS, RESTORED = Path('datasets/benchmark/whole_clips/REDS'), Path('results/benchmark/whole_clips/frames/REDS')
MODELS = {
    'BasicVSR before fine-tuning': 'basicvsr-reds',
    'After the full run': 'basicvsr-replication',
    'After the short run': 'experiments/mixing_basicvsr_defaults_0/ema.safetensors',
}
FRAMES, REGION = (88, 95), np.s_[64:194, 866:1078]


def panels(title: str, folder: Path) -> list[np.ndarray]:
    """Return the magnified crop of each frame, below a label."""
    truth, frames = (list(ClipReader(each).read_frames('020', *FRAMES)) for each in (CLIPS / 'gt', folder))
    return below_label(title, tracked_crops(frames, truth, REGION))


def main() -> None:
    """Write the animation to docs/images."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    sys.path.insert(0, str(ROOT / 'scripts/benchmarks/quality'))
    from clip_sets import restore_set
    from whole_clips import TASK

    folders = {
        title: restore_set(TASK, resolve_weights(name), CLIPS, RESTORED, 'cpu') for title, name in MODELS.items()
    }
    folders['Ground truth'] = CLIPS / 'gt'
    frames = zip(*map(panels, folders, folders.values()), strict=True)
    images = (np.vstack((line_up(each[:2]), line_up(each[2:]))) for each in frames)
    write_animation(ROOT / 'docs/images/clip.webp', images)


if __name__ == '__main__':
    main()
