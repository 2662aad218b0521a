"""Generate an animation of foliage, faces and text in consecutive frames, with one column per model.

The clip is 020 of REDS4 (Nah et al., CC BY 4.0), which scripts/benchmarks/quality/run.py downloads. That script
also writes the weights of its runs.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

import numpy as np
from animation import below_label, tracked_crops, write_animation

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.ops.resize import bicubic_downsample
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.weights.model_zoo import resolve_weights

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from downloads import SETS
from sheets import to_images, to_tensor

FIGURES = Path(__file__).resolve().parents[2] / 'docs/images'  # the only folder whose files are replaced
FRAMES, CONTEXT = (87, 96), 2  # the outer frames are only input
REGIONS = np.s_[40:120, 1090:1200], np.s_[240:320, 570:680], np.s_[65:145, 40:150]


def restored(model: str, truth: np.ndarray) -> list[np.ndarray]:
    """Restore the bicubic input of BGR frames with a named model or a checkpoint."""
    low = to_images(bicubic_downsample(to_tensor(truth), 4))[..., ::-1].copy()
    engine = Engine(load_model(resolve_weights(model)).generator, EngineOptions(device='cpu'))
    frames = engine.restore(engine.restorer(low.shape[1:3]), low, ScenePart(0, len(low), 0, len(low)))
    return [to_image(each)[..., ::-1] for each in frames]


def column_of(frames: Sequence[np.ndarray], truth: np.ndarray) -> np.ndarray:
    """Return the magnified regions of each inner frame, one above the other."""
    inner = slice(CONTEXT, -CONTEXT)
    rows = (tracked_crops(frames[inner], truth[inner], each) for each in REGIONS)
    return np.concatenate([np.pad(each, ((0, 0), (0, 4), (0, 0), (0, 0)), constant_values=255) for each in rows], 1)


def read_truth() -> np.ndarray:
    """Return the ground-truth frames (T, h, w, 3) in BGR."""
    return np.stack(list(ClipReader(SETS / 'REDS').read_frames('020', *FRAMES)))


def main() -> None:
    """Write the animation."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('out', type=Path, help='the WebP file')
    parser.add_argument('models', nargs='+', metavar='TITLE=MODEL', help='a model name or a checkpoint')
    args = parser.parse_args()
    if args.out.exists() and args.out.resolve().parent != FIGURES:
        parser.error(f'{args.out} already exists. Choose another name.')
    if untitled := [each for each in args.models if '=' not in each]:
        parser.error(f'{untitled[0]} has no title. Write it as TITLE=MODEL.')
    apply_patches()
    truth, columns = read_truth(), []
    for title, _, model in (each.partition('=') for each in args.models):
        columns.append(below_label(title, column_of(restored(model, truth), truth)))
    columns.append(below_label('Ground truth', column_of(truth, truth)))
    write_animation(args.out, map(line_up, zip(*columns, strict=True)))


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
