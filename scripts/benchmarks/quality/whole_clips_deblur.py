"""Test video deblurring models beside the single-image DMPHN, on all frames of the blurred REDS4 clip 020.

The command downloads the clips and DMPHN, and writes to results/benchmark/whole_clips_deblur. The last checkpoint is
rated against all others. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from dataclasses import replace
from pathlib import Path

import yaml
from downloads import fetch_listed, fetch_weights
from fine_tuning import Model
from flags import existing_file
from tasks import DATA
from whole_clips import SETS, TASK, fetch_clips, parse_flags
from whole_clips_edvr import DMPHN, WholeNetworks, with_checkpoints

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of

BLURRED = DATA / 'whole_clips_deblur/sources/blurred'


def run(args: argparse.Namespace) -> None:
    """Download the clips and DMPHN, and write the results."""
    models = with_checkpoints([Model('Blurred input', BLURRED), Model('DMPHN', DMPHN)], args.files)
    apply_patches()
    fetch_weights(DMPHN, args.mirror)
    fetch_clips(args.mirror)
    sources = yaml.safe_load(Path(__file__).with_suffix('.yml').read_bytes())['sources']
    fetch_listed(sources, BLURRED.parent, args.mirror, [BLURRED])
    sets = {'REDS': replace(SETS['REDS'], inputs=BLURRED)}
    WholeNetworks(replace(TASK, name='whole_clips_deblur', cached=None, scale=1, sets=sets), args).report(models)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('files', nargs='*', type=existing_file, metavar='FILE', help='checkpoints to test')
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
