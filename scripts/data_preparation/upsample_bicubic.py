"""Upsample low-quality clips with BasicSR's bicubic ``imresize``, as ``dlvr evaluate --bicubic`` does internally."""

import argparse
from pathlib import Path

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.evaluation.bicubic import enlarge_clips


def main() -> None:
    """Write the upsampled frames as PNG files, with one folder per clip."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        'source', type=Path, help='low-quality clips to upsample, stored as frame folders, an LMDB or video files'
    )
    parser.add_argument('target', type=Path, help='output folder')
    parser.add_argument('--scale', type=int, default=4, metavar='N', help='upscaling factor (default: 4)')
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to upsample (default: all)')
    args = parser.parse_args()
    enlarge_clips(ClipReader(args.source), args.target, scale=args.scale, clips=args.clips)


if __name__ == '__main__':
    main()
