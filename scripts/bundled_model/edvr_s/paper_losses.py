"""Fine-tune edvr-s-pixel with the paper's losses through BasicSR's script, as paper_losses.yml defines.

The command downloads the data, and writes the last network to experiments/edvr_s/NAME.safetensors. The logged losses,
and the scores and contact sheets of its checkpoints on crops of five DAVIS clips, go to
results/benchmark/paper_losses/NAME. Run it again to resume.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import yaml
from build_model import check_origin, pack, pretraining_of, run_module
from fine_tuning_data import write_clean_clips
from material import DATA, fetch_material
from pretrain import HERE, OUTPUT
from safetensors.torch import save

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import resolve_weights
from dlvr_plugin.weights.training_state import states_in

sys.path.append(str(Path(__file__).parents[2] / 'benchmarks' / 'quality'))
from downloads import OTHER_SOURCES, fetch_listed
from fine_tuning import Model
from runs import logged_losses
from tables import csv_bytes
from tasks import START, VALIDATION, ClipSet
from whole_clips import TASK, WholeClips, parse_flags

_EDVR, _CLIPS = 'edvr-s-pixel', 'clean'
_VALIDATION_CLIPS = ClipSet(DATA / 'DAVIS_val', (192, 256), rated=(1, 1))


@dataclass(frozen=True, kw_only=True)
class Experiment:
    """An entry of paper_losses.yml."""

    file: str  # in options/published
    iterations: int
    changes: Sequence[str] = ()  # arguments of --force_yml
    t: str | None = None  # the experiment that has trained T
    score_every: int = 0  # iterations; 0 means that only T is trained

    @property
    def option_file(self) -> Path:
        """The absolute path of the option file."""
        return HERE.parents[2] / 'options/published' / self.file

    def overrides(self, name: str) -> list[str]:
        """Return all arguments of ``--force_yml`` that affect the weights."""
        return [
            f'name={name}',
            f'train:total_iter={self.iterations}',
            f'datasets:train:dataroot_gt={(DATA / _CLIPS).as_posix()}.lmdb',
            f'datasets:train:dataroot_lq={(DATA / _CLIPS).as_posix()}_BIx4.lmdb',
            *([f'path:pretrain_network_t={result_of(self.t).as_posix()}', 'train:init_t_iters=0'] if self.t else []),
            *self.changes,
        ]


EXPERIMENTS = {
    name: Experiment(**each) for name, each in yaml.safe_load((HERE / 'paper_losses.yml').read_bytes()).items()
}


def result_of(name: str) -> Path:
    """Return the file with the trained network of an experiment."""
    return OUTPUT / f'{name}.safetensors'


def last_iteration(experiment: Path) -> int:
    """Return the iteration of the newest training state, or 0 if there is none."""
    return next((int(each.stem) for each in states_in(experiment / 'training_states')), 0)


def prepare_data(host: str) -> None:
    """Write the validation clips, and the LMDB datasets of the training clips, unless they exist."""
    fetch_listed(yaml.safe_load(OTHER_SOURCES.read_bytes())['sources'], DATA, host, [_VALIDATION_CLIPS.source])
    fetch_material(host)
    write_clean_clips(DATA, pretraining_of(_EDVR))
    run_module('dlvr_plugin.cli', 'data', 'prepare', DATA / _CLIPS, DATA / f'{_CLIPS}.lmdb', '--degradation', 'BI')


def train(name: str, args: argparse.Namespace) -> None:
    """Finish an experiment and the one that trains its T, and write the trained network."""
    experiment, folder = EXPERIMENTS[name], Path('experiments', name)
    if experiment.t:
        train(experiment.t, args)
    options, overrides = yaml.safe_load(experiment.option_file.read_bytes()), experiment.overrides(name)
    check_origin(folder, [hash_file(resolve_weights(_EDVR)), options, overrides])
    if last_iteration(folder) < experiment.iterations:
        prepare_data(args.mirror)
        overrides.append(f'num_gpu={int(args.device == "cuda")}')
        validation = {} if 'val=~' in overrides else options.get('val', {})
        if args.lpips_weights and 'lpips' in validation.get('metrics', ()):
            overrides.append(f'val:metrics:lpips:weights={args.lpips_weights}')
        run_module('basicsr.train', '-opt', experiment.option_file, '--auto_resume', '--force_yml', *overrides)
    weights = read_weights(folder / f'models/net_{"g" if experiment.score_every else "t"}_{experiment.iterations}.pth')
    if experiment.score_every:
        content = pack(name, weights, pretraining_of(_EDVR))
    else:
        content = save({key: x.half().contiguous() if x.is_floating_point() else x for key, x in weights.items()})
    make_folder(OUTPUT)
    write_outputs({result_of(name): content})
    print(f'Wrote {result_of(name)}.')


def score(name: str, args: argparse.Namespace) -> None:
    """Score the checkpoints of an experiment that exist, beside the starting model, and export its losses."""
    if not (step := EXPERIMENTS[name].score_every):
        return
    folder = Path('experiments', name)
    files = {each: folder / f'models/net_g_{each}.pth' for each in range(step, last_iteration(folder) + 1, step)}
    models = [Model(f'{name} {iteration}', file) for iteration, file in files.items() if file.exists()]
    task = replace(TASK, name='paper_losses', cached=None, sets={VALIDATION: _VALIDATION_CLIPS})
    comparison = WholeClips(task, argparse.Namespace(**{**vars(args), 'mode': name}))
    comparison.report([Model(START, resolve_weights(_EDVR)), *models], with_pairs=False)
    if losses := logged_losses(folder):
        write_outputs({comparison.out / 'losses.csv': csv_bytes(losses)}, sync=False)


def run(args: argparse.Namespace) -> None:
    """Train each named experiment, and score it."""
    apply_patches()
    for name in args.names:
        train(name, args)
        score(name, args)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('names', nargs='+', choices=EXPERIMENTS, metavar='NAME', help=', '.join(EXPERIMENTS))
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
