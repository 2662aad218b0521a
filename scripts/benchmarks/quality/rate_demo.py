"""Write blind pairs of the demo's natural scenes, with each fine-tuned model against the pixel model.

Run scripts/demo.sh first. The command writes to results/benchmark/demo. Run it again to count the answers of raters.
"""

import argparse
import sys
from pathlib import Path

from ratings import write_ratings
from sheets import SIZE, Crops, grid_corners

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.data.clips.clip_reader import ClipReader

_OUT = Path('results/benchmark/demo')
_MODELS = {'paper': 'paper', 'learned': 'learned', 'edvr-s-learned': 'longer', 'edvr-s-pixel': 'pixel'}
_CARTOON = 'bunny'


def crops_of(test: str) -> Crops:
    """Return the left and the right part of two frames of each natural scene."""
    reader, crops = ClipReader(Path(f'results/demo_test_{test}/visualization/video')), {}
    for clip in (each for each in reader.names if each != _CARTOON):
        frames = list(reader.read_frames(clip))
        for index in (len(frames) // 3, 2 * len(frames) // 3):
            for top, left in grid_corners(frames[index].shape, 1, 2):
                crops[f'{clip} frame {index} x{left}'] = frames[index][top : top + SIZE, left : left + SIZE]
    return crops


def run() -> None:
    """Write the pairs, and print the answers so far."""
    write_ratings({name: crops_of(test) for name, test in _MODELS.items()}, 'edvr-s-pixel', _OUT)


if __name__ == '__main__':
    argparse.ArgumentParser(description=__doc__).parse_args()
    sys.exit(exit_code_of(run))
