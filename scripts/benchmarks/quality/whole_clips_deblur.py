"""Test video deblurring models beside the single-image DMPHN, on all frames of the blurred REDS4 clip 020.

The command downloads the clips and DMPHN, and writes to results/benchmark/whole_clips_deblur. The last checkpoint is
rated against all others. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys

from downloads import fetch_weights
from fine_tuning import Model
from flags import existing_file
from whole_clips import BLURRED, DEBLURRING_TASK, DMPHN, WholeClips, fetch_clips, parse_flags, with_checkpoints

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of


def run(args: argparse.Namespace) -> None:
    """Download the clips and DMPHN, and write the results."""
    models = with_checkpoints([Model('Blurred input', BLURRED), Model('DMPHN', DMPHN)], args.files)
    apply_patches()
    fetch_weights(DMPHN, args.mirror)
    fetch_clips(args.mirror, blurred=True)
    WholeClips(DEBLURRING_TASK, args).report(models)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('files', nargs='*', type=existing_file, metavar='FILE', help='checkpoints to test')
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
