"""Generate artifacts.webp, the glossary's picture of the artifacts, with the foliage of draw_details.py.

One panel needs a checkpoint of scripts/bundled_model/edvr_s/paper_losses.py replication.
"""

import argparse
import sys
from pathlib import Path

import cv2
import numpy as np
from animation import below_label, read_animation
from draw_details import FIGURES, REGIONS, column_of, read_truth, restored

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.clips.images import line_up
from dlvr_plugin.core.command import exit_code_of

MODELS = {
    'Blur': 'edvr-s-pixel',
    'Strokes': 'edvr-s-paper',
    'Mosaic': 'edvr-s-learned',
    'Grid, in orange and teal': 'experiments/replication/models/net_g_25000.pth',  # strongest early in the run
}
COLORED_GRID = Path(__file__).with_name('edvr_s_joint.webp')


def foliage(title: str, column: np.ndarray) -> np.ndarray:
    """Return the first region of a column's middle frame at 400% zoom, below a label."""
    rows = REGIONS[0][0]
    crop = column[len(column) // 2, : 2 * (rows.stop - rows.start)]
    return below_label(title, crop.repeat(2, 0).repeat(2, 1)[None])[0]


def main() -> None:
    """Write the picture to docs/images."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    apply_patches()
    truth = read_truth()
    columns = {'Ground truth': column_of(truth, truth)}
    columns |= {title: column_of(restored(model, truth), truth) for title, model in MODELS.items()}
    columns['Grid, in pink and green'] = read_animation(COLORED_GRID)[: len(columns['Blur'])]
    panels = [foliage(title, each) for title, each in columns.items()]
    picture = np.vstack((line_up(panels[:3]), line_up(panels[3:])))
    cv2.imwrite(str(FIGURES / 'artifacts.webp'), picture)  # lossless, because compression would blur the patterns


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
