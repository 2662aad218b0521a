"""Print the validation scores of bicubic upsampling, IMDN and the blurred input, in the format of validation.csv."""

import argparse
import sys
from pathlib import Path

from basicsr.archs import build_network
from material import DATA, fetch_material
from torch.nn.functional import interpolate
from training_windows import CENTER, SCALE
from validation_windows import format_scores, score_windows, validation_windows

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.weights.checkpoint import load_weights


def main() -> None:
    """Score the baselines on the windows that validate the pilots and the stages."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('imdn', type=Path, help='the file that scripts/fetch_published.py imdn writes')
    weights = parser.parse_args().imdn
    load_user_classes([str(Path(__file__).resolve().parents[3] / 'options/published/imdn.py')])
    load_weights(imdn := build_network({'type': 'IMDN'}), weights)
    fetch_material()
    for name, task, restore in (
        ('bicubic', 'sr', lambda lq: interpolate(lq[:, CENTER], scale_factor=SCALE, mode='bicubic', antialias=True)),
        ('IMDN', 'sr', lambda lq: imdn(lq[:, CENTER])),
        ('blurred_input', 'deblur', lambda lq: lq),
    ):
        print(format_scores(name, score_windows(restore, validation_windows(DATA, task))), end='')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
