"""Test a full run of the paper's method beside its starting model, with the clips and the protocol of whole_clips.py.

The default is the included basicvsr-replication. The command downloads the clips, and writes to
results/benchmark/replication. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from dataclasses import replace
from pathlib import Path

from downloads import fetch_weights
from fine_tuning import Model
from flags import existing_file
from runs import checkpoints_of, logged_losses
from tables import csv_bytes
from tasks import START, VALIDATION, ClipSet
from whole_clips import EDVR_TASK, TASK, WholeClips, fetch_clips, parse_flags

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.weights.model_zoo import BASICVSR, resolve_weights

sys.path.append(str(Path(__file__).parents[2] / 'bundled_model'))
from basicvsr_data import VALIDATION_CLIPS, fetch_validation

_MODEL = 'basicvsr-replication'
_EXPERIMENT = Path('experiments/train_BasicVSR_zoo_replication')
_VALIDATED = range(25_000, 50_001, 5000)  # the generator does not change in the first 20,000 iterations
_OUTPUT = Path('results/benchmark/replication')


def validate(args: argparse.Namespace) -> None:
    """Score checkpoints of the alternating phase, and write the logged losses beside the scores."""
    if not _EXPERIMENT.is_dir():
        raise DataError(f'{_EXPERIMENT} does not exist. Run python scripts/bundled_model/train_basicvsr.py {_MODEL}.')
    fetch_weights(TASK.weights, args.mirror)
    fetch_validation(args.mirror)
    models = [Model(f'{_MODEL} {i}', file) for i, file in checkpoints_of(_EXPERIMENT).items() if i in _VALIDATED]
    task = replace(TASK, name='replication', sets={VALIDATION: ClipSet(VALIDATION_CLIPS, rated=(1, 1))})
    comparison = WholeClips(task, argparse.Namespace(**{**vars(args), 'mode': 'validation'}))
    comparison.report([Model(START, TASK.weights), *models], with_pairs=False)
    write_outputs({comparison.out / 'losses.csv': csv_bytes(logged_losses(_EXPERIMENT))}, sync=False)


def test(args: argparse.Namespace) -> None:
    """Score the fine-tuned model and its starting model, and write the blind pairs."""
    fetch_clips(args.mirror)
    if args.edvr:
        apply_patches()
        comparison = WholeClips(EDVR_TASK, args)
        models = [Model('edvr-s-pixel', resolve_weights('edvr-s-pixel')), Model('edvr-s-replication', args.edvr)]
    else:
        fetch_weights(TASK.weights, args.mirror)
        comparison = WholeClips(TASK, args)
        models = [Model(BASICVSR, TASK.weights), Model(_MODEL, resolve_weights(_MODEL))]
    comparison.out = _OUTPUT / models[-1].method
    comparison.report(models)


def rate_against_learned(args: argparse.Namespace) -> None:
    """Write blind pairs of both methods, and count the answers. whole_clips.py has the learned loss's scores."""
    fetch_clips(args.mirror)
    fetch_weights(TASK.weights, args.mirror)
    comparison = WholeClips(TASK, args)
    comparison.out = _OUTPUT / 'basicvsr-learned'
    comparison.rate([Model(name, resolve_weights(name)) for name in ('basicvsr-learned', _MODEL)], _MODEL)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    modes = parser.add_mutually_exclusive_group()
    text = 'test the small EDVR instead; FILE is from scripts/bundled_model/edvr_s/paper_losses.py replication'
    modes.add_argument('--edvr', type=existing_file, metavar='FILE', help=text)
    text = "score the checkpoints of BasicVSR's training run on five DAVIS clips, and export its logged losses"
    modes.add_argument('--validate', action='store_true', help=text)
    modes.add_argument('--learned', action='store_true', help='write only blind pairs, against basicvsr-learned')
    arguments = parse_flags(parser)
    command = validate if arguments.validate else rate_against_learned if arguments.learned else test
    sys.exit(exit_code_of(lambda: command(arguments)))
