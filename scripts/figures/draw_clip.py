"""Generate clip.webp, an animation of the official BasicVSR and both shipped models.

The clip is 020 of REDS4 (Nah et al., CC BY 4.0). Run scripts/benchmarks/quality/whole_clips.py first.
"""

import argparse
import sys
from pathlib import Path

import cv2
import numpy as np
from PIL import Image

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import draw_label, line_up
from dlvr_plugin.weights.model_zoo import resolve_weights

ROOT = Path(__file__).resolve().parents[2]
CLIPS, RESTORED = Path('datasets/benchmark/whole_clips/REDS'), Path('results/benchmark/whole_clips/frames/REDS')
MODELS = {
    'Official BasicVSR': 'basicvsr-reds',
    "The paper's method": 'basicvsr-paper',
    'Our variant': 'basicvsr-learned',
}
FRAMES, TOP, LEFT, HEIGHT, WIDTH, ZOOM = (88, 95), 64, 866, 130, 212, 2


def panels(title: str, folder: Path) -> list[np.ndarray]:
    """Return the magnified RGB crop of each frame, below a label. The crop follows the shaking camera."""
    truth, frames = (list(ClipReader(each).read_frames('020', *FRAMES)) for each in (CLIPS / 'gt', folder))
    template = truth[len(truth) // 2][TOP : TOP + HEIGHT, LEFT : LEFT + WIDTH]
    corners = (cv2.minMaxLoc(cv2.matchTemplate(each, template, cv2.TM_SQDIFF))[2] for each in truth)
    crops = [
        each[y : y + HEIGHT, x : x + WIDTH, ::-1].repeat(ZOOM, 0).repeat(ZOOM, 1)
        for each, (x, y) in zip(frames, corners, strict=True)
    ]
    label = draw_label(title, 26)
    label = np.pad(label, ((0, 0), (0, crops[0].shape[1] - label.shape[1]), (0, 0)), 'edge')
    return [np.vstack((label, crop)) for crop in crops]


def main() -> None:
    """Write the animation to docs/images. It plays forward and then backward."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    sys.path.insert(0, str(ROOT / 'scripts/benchmarks/quality'))
    from clip_sets import restore_set
    from whole_clips import TASK

    folders = {
        title: restore_set(TASK, resolve_weights(name), CLIPS, RESTORED, 'cpu') for title, name in MODELS.items()
    }
    folders['Ground truth'] = CLIPS / 'gt'
    frames = zip(*map(panels, folders, folders.values()), strict=True)
    first, *rest = (Image.fromarray(np.vstack((line_up(each[:2]), line_up(each[2:])))) for each in frames)
    first.save(
        ROOT / 'docs/images/clip.webp',
        save_all=True,
        append_images=rest + rest[-2::-1],
        duration=160,
        loop=0,
        quality=88,
    )


if __name__ == '__main__':
    main()
