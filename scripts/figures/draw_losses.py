"""Generate losses.webp, an animation of foliage, faces and text after fine-tuning BasicVSR with each loss.

The clip is 020 of REDS4 (Nah et al., CC BY 4.0). First run the table losses of the benchmark.
"""

import argparse
import sys
from pathlib import Path

import numpy as np
from animation import below_label, write_animation
from draw_details import FIGURES, FRAMES, column_of, read_truth

from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.weights.model_zoo import resolve_weights

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from clip_sets import restore
from flags import parse_flags
from plan import read_table
from tables import TRUTH

COLUMNS = 5


def main() -> None:
    """Write the animation to docs/images."""
    args = parse_flags(argparse.ArgumentParser(description=__doc__))
    table, truth, clips = read_table('losses'), read_truth(), {}
    for label, row in table.rows.items():
        weights = resolve_weights(row.model or f'results/benchmark/losses/{label}.safetensors')
        title = label.replace("The paper's losses", 'Paper').replace('AntialiasingLoss', 'antialiasing')
        clips[title] = list(ClipReader(restore(weights, table.start, 'REDS', args)).read_frames('020', *FRAMES))
    columns = [below_label(title, column_of(frames, truth)) for title, frames in {**clips, TRUTH: truth}.items()]
    images = (np.vstack((line_up(each[:COLUMNS]), line_up(each[COLUMNS:]))) for each in zip(*columns, strict=True))
    write_animation(FIGURES / 'losses.webp', images)


if __name__ == '__main__':
    main()
