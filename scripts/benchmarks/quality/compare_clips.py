"""Write blind pairs of still crops from restored clips, and count a rater's answers as compare_crops.py does.

The first method is the reference. Each clip gives up to 12 crops, on a grid over the frame and evenly spaced in time.
"""

import argparse
import itertools
import json
import sys
from collections import defaultdict
from pathlib import Path

import numpy as np
from ratings import tally
from runs import add_methods
from sheets import SIZE, blind_pairs, grid_corners

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import image_bytes
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs

_GRID = (3, 4)  # rows and columns


def crops_of(runs: list[ClipReader], reference: ClipReader) -> dict[str, np.ndarray]:
    """Return the crops of one method, which alternate between its runs."""
    crops, turns = {}, itertools.cycle(runs)
    for clip in reference.names:
        shape, length = next(reference.read_frames(clip, 0, 1)).shape, reference.num_frames(clip)
        corners = grid_corners(shape, *_GRID)
        for index, (top, left) in enumerate(corners):
            run, number = next(turns), (2 * index + 1) * length // (2 * len(corners))
            is_complete = clip in run.names and run.num_frames(clip) == length
            if not is_complete or (frame := next(run.read_frames(clip, number, number + 1))).shape != shape:
                raise DataError(
                    f'{run.root} has no clip {clip} with {length} frames of {shape[1]}x{shape[0]} pixels. Restore the '
                    'same clips with every method.'
                )
            crops[f'{clip} {number} {top} {left}'] = frame[top : top + SIZE, left : left + SIZE]
    return crops


def judge_clips(args: argparse.Namespace) -> None:
    """Write the pairs and their key, or print the result of the answers."""
    runs: dict[str, list[ClipReader]] = defaultdict(list)
    for method, path in args.methods:
        runs[method].append(ClipReader(path))
    if len(runs) < 2:
        raise DataError(f'Got only the method {next(iter(runs))}. Pass at least two names.')
    reference = next(iter(runs))
    crops = {method: crops_of(each, runs[reference][0]) for method, each in runs.items()}
    pairs = {f'{number:03d}.png': pair for number, pair in enumerate(blind_pairs(crops, reference), 1)}
    keys = {name: key for name, (_, key) in pairs.items()}
    if args.answers:
        print(tally(args.answers, keys, reference), end='')
        return
    make_folder(args.out / 'pairs')
    files = {args.out / 'pairs' / name: image_bytes(Path(name), image) for name, (image, _) in pairs.items()}
    write_outputs(files | {args.out / 'key.json': json.dumps(keys, indent=1).encode()}, sync=False)
    print(f'Wrote {len(pairs)} pairs. Give a rater only the folder {args.out / "pairs"}.')


def main() -> int:
    """Parse the arguments and run the comparison."""
    parser = argparse.ArgumentParser(description=__doc__)
    add_methods(parser, 'a folder of restored clips')
    parser.add_argument('--answers', type=Path, help="a rater's answers for the pairs of the same arguments")
    args = parser.parse_args()
    return exit_code_of(lambda: judge_clips(args))


if __name__ == '__main__':
    sys.exit(main())
