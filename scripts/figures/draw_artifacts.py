"""Generate artifacts.webp, the glossary's picture of the artifacts, with the foliage and the text of draw_details.py.

The two grids and the fringes come from checkpoints that were not kept, so files in this folder preserve their crops.
"""

import argparse
import sys
from pathlib import Path

import cv2
import numpy as np
from animation import below_label
from draw_details import FIGURES, REGIONS, read_truth, restored

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.data.clips.images import line_up

FOLIAGE, TEXT = REGIONS[0], np.s_[65:145, 64:146]
GRAIN, CAST = 6, (0, 0, 10)  # in 8-bit levels and BGR. Both are simulated, because the real ones are hard to see.


def magnified(crop: np.ndarray, zoom: int = 4) -> np.ndarray:
    """Convert a crop (h, w, 3) with values in [0, 255] to uint8, and repeat each pixel."""
    return crop.round().clip(0, 255).astype(np.uint8).repeat(zoom, 0).repeat(zoom, 1)


def preserved(name: str) -> np.ndarray:
    """Return the panel of a crop in this folder."""
    return magnified(cv2.imread(str(Path(__file__).with_name(f'{name}.png'))))


def labelled_row(panels: dict[str, np.ndarray]) -> np.ndarray:
    """Put panels side by side, below their titles."""
    return line_up([below_label(title, panel[None])[0] for title, panel in panels.items()])


def main() -> None:
    """Write the picture to docs/images."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    apply_patches()
    clip = read_truth()
    middle = len(clip) // 2

    def panel(model: str, region: tuple[slice, slice]) -> np.ndarray:
        return magnified(restored(model, clip)[middle][region])

    foliage, text = clip[middle][FOLIAGE], clip[middle][TEXT].astype(float)
    first_row = {
        'Ground truth': magnified(foliage),
        'Blur': panel('edvr-s-pixel', FOLIAGE),
        'Strokes': panel('edvr-s-paper', FOLIAGE),
    }
    second_row = {
        'Mosaic': panel('edvr-s-learned', FOLIAGE),
        'Grid, in orange and teal': preserved('orange_grid'),
        'Grid, in pink and green': preserved('pink_grid'),
    }
    third_row = {
        'Ground truth': magnified(text),
        'Colored fringes': preserved('fringes'),
        'Grain, simulated': magnified(text + np.random.default_rng(0).normal(0, GRAIN, (*text.shape[:2], 1))),
        'Color cast, simulated': magnified(text + CAST),
    }
    rows = [labelled_row(panels) for panels in (first_row, second_row, third_row)]
    width = max(row.shape[1] for row in rows)
    picture = np.vstack([np.pad(row, ((0, 0), (0, width - row.shape[1]), (0, 0)), constant_values=255) for row in rows])
    cv2.imwrite(str(FIGURES / 'artifacts.webp'), picture)  # lossless, because compression would blur the patterns


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
