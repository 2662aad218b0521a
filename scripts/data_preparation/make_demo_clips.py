"""Create the demo's training clips and their low-quality versions in the REDS folder layout, or its test clips."""

import argparse
import sys
from pathlib import Path

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.data.preparation.demo_clips import DEMO_CLIPS, load_photograph, make_demo_clips, render_clip

# No training clip shows these halves. The demo's settings were chosen on the bottom halves.
TEXTURES = {'fur': 'chelsea_top', 'grass': 'grass_top', 'gravel': 'gravel_top'}


def make_texture_clips(root: Path) -> None:
    """Write one ground-truth clip of 20 frames (128, 256, 3) per texture into the new folder ``root``."""
    with atomic_folder(root) as partial:
        for name, photograph in TEXTURES.items():
            photo = load_photograph(photograph)[..., ::-1].copy()
            write_clip(partial / name, render_clip(photo, DEMO_CLIPS['000'][1], num_frames=20, size=(128, 256)))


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
    parser.add_argument('--textures', action='store_true', help='create the test clips, which have a fixed size')
    args = parser.parse_args()
    if args.textures:
        if any(getattr(args, name) != parser.get_default(name) for name in ('num_frames', 'size')):
            parser.error('--num_frames and --size have no effect with --textures. Remove them.')
        sys.exit(exit_code_of(lambda: make_texture_clips(args.root)))
    sys.exit(exit_code_of(lambda: make_demo_clips(args.root, num_frames=args.num_frames, size=tuple(args.size))))
