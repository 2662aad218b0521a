"""Create the demo clips and their low-quality versions in the REDS folder layout."""

import argparse
import sys
from pathlib import Path

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.data.preparation.build import make_demo_clips

if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('root', type=Path, help='output folder')
    parser.add_argument(
        '--num_frames', type=int, default=100, help="frames per clip (BasicSR's REDS datasets require 100)"
    )
    parser.add_argument(
        '--size',
        type=int,
        nargs=2,
        default=(192, 256),
        metavar=('H', 'W'),
        help='frame height and width in pixels; both must be multiples of 4',
    )
    args = parser.parse_args()
    sys.exit(exit_code_of(lambda: make_demo_clips(args.root, num_frames=args.num_frames, size=tuple(args.size))))
