"""Test basicvsr-replication beside the official BasicVSR, with the clips and the protocol of whole_clips.py.

The scores also contain the color noise and the color cast. The command downloads the clips, and writes to
results/benchmark/whole_clips/replication. Run it again to resume, or to count new answers of raters.

With --validate, it instead scores the training run's checkpoints on five DAVIS clips, and exports the logged losses.
"""

import argparse
import sys
from dataclasses import replace
from pathlib import Path

from color_scores import ColorScores
from downloads import fetch_weights
from fine_tuning import Model
from runs import checkpoints_of, logged_losses
from tables import csv_bytes
from tasks import START, VALIDATION, ClipSet
from whole_clips import TASK, fetch_clips, parse_flags

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.weights.model_zoo import resolve_weights

sys.path.append(str(Path(__file__).parents[2] / 'bundled_model'))
from basicvsr_data import VALIDATION_CLIPS, fetch_validation

_MODEL = 'basicvsr-replication'
_EXPERIMENT = Path('experiments/train_BasicVSR_zoo_replication')
_PHASE_OF_T = 20_000  # iterations, in which the generator does not change


def validate(args: argparse.Namespace) -> None:
    """Score each checkpoint of the alternating phase, and write the logged losses beside the scores."""
    if not _EXPERIMENT.is_dir():
        raise DataError(f'{_EXPERIMENT} does not exist. Run python scripts/bundled_model/train_basicvsr.py {_MODEL}.')
    fetch_validation(args.mirror)
    models = [Model(f'{_MODEL} {i}', file) for i, file in checkpoints_of(_EXPERIMENT).items() if i > _PHASE_OF_T]
    task = replace(TASK, name='replication', sets={VALIDATION: ClipSet(VALIDATION_CLIPS, rated=(1, 1))})
    comparison = ColorScores(task, argparse.Namespace(**{**vars(args), 'mode': 'validation'}))
    comparison.report([Model(START, TASK.weights), *models], with_pairs=False)
    write_outputs({comparison.out / 'losses.csv': csv_bytes(logged_losses(_EXPERIMENT))}, sync=False)


def test(args: argparse.Namespace) -> None:
    """Score the shipped model, and write the blind pairs."""
    fetch_clips(args.mirror)
    comparison = ColorScores(TASK, args)
    comparison.out = comparison.root / 'replication'
    comparison.report([Model('Official weights', TASK.weights), Model(_MODEL, resolve_weights(_MODEL))])


def run(args: argparse.Namespace) -> None:
    """Download the official weights, and write the results."""
    fetch_weights(TASK.weights, args.mirror)
    (validate if args.validate else test)(args)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('--validate', action='store_true', help="score the training run's checkpoints on DAVIS")
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
