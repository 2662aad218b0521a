"""Test the small EDVR models beside the single-image IMDN, with the clips and the protocol of whole_clips.py.

The command downloads the clips and IMDN, and writes to results/benchmark/whole_clips_edvr. Run it again to resume, or
to count new answers of raters. For the controls, pass their files from scripts/bundled_model/edvr_s/build_model.py.
"""

import argparse
import sys

from downloads import fetch_weights
from fine_tuning import Model
from flags import existing_file
from whole_clips import EDVR_TASK, IMDN, WholeClips, fetch_clips, parse_flags, with_checkpoints

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER


def run(args: argparse.Namespace) -> None:
    """Download the clips and IMDN, and write the results."""
    shipped = sorted(EDVR_FOLDER.glob('*.safetensors'))  # the pixel model is last, so it is in all pairs
    models = with_checkpoints([Model('IMDN', IMDN)], [*args.controls, *shipped])
    apply_patches()
    fetch_weights(IMDN, args.mirror)
    fetch_clips(args.mirror)
    WholeClips(EDVR_TASK, args).report(models)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('controls', nargs='*', type=existing_file, metavar='FILE', help='further checkpoints to test')
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
