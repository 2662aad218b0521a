"""Fine-tune a generator with the losses of mixing.yml through BasicSR's script, and score the runs on whole clips.

The command downloads the data, and writes to results/benchmark/mixing/GENERATOR. With --validate, it scores DAVIS
instead of the test sets. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml
from downloads import fetch_weights
from fine_tuning import Model
from flags import existing_file
from safetensors.torch import save
from tables import Row, csv_bytes
from tasks import START, VALIDATION, ClipSet
from whole_clips import DEBLURRING_TASK, EDVR_TASK, SETS, TASK, WholeClips, fetch_clips, parse_flags, thinned

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import LOSS_NETWORK, resolve_weights

sys.path.insert(0, str(Path(__file__).parents[2] / 'bundled_model'))
sys.path.insert(0, str(Path(__file__).parents[2] / 'bundled_model' / 'edvr_s'))
from basicvsr_data import VALIDATION_CLIPS, fetch_validation, prepare_training
from build_model import check_origin, pack, pretraining_of, run_module
from fine_tuning_data import write_clips
from material import DATA, fetch_material
from paper_losses import prepare_data

PLAN = yaml.safe_load(Path(__file__).with_suffix('.yml').read_bytes())
_OUTPUT = Path('results/benchmark/mixing')


class Mixing(WholeClips):
    """A comparison with only the metrics of the mixing tables."""

    def measured_folders(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Keep only the center of five blurred validation frames, because the others have no ground truth."""
        gt, folders = self.restore(name, models)
        if name == VALIDATION and self.task.scale == 1:
            gt, *folders = (thinned(each, first=2) for each in (gt, *folders))
        return gt, folders

    def metrics(self, name: str, gt: Path, folders: Sequence[Path]) -> list[dict[str, Row]]:
        """Return the columns of the plugin's metrics for each folder, by clip."""
        if name == VALIDATION and self.task.scale == 1:
            return self.evaluate(gt, folders, ['lpips', 'psnr', 'grid', 'dists'])
        return self.with_dists(gt, folders, ['lpips', 'psnr', 'tof', 'grid'])


def comparison_of(args: argparse.Namespace) -> Mixing:
    """Download the clips of a generator's sets, and return its comparison."""
    if args.generator == 'ovd':
        fetch_material(args.mirror)
        write_clips(DATA, pretraining_of('ovd-s-pixel'))
        validation = ClipSet(DATA / 'deblur/val/gt', inputs=DATA / 'deblur/val/lq', rated=(1, 1))
    else:
        fetch_validation(args.mirror)
        validation = ClipSet(VALIDATION_CLIPS, rated=(1, 1))
    if not args.validate:
        fetch_clips(args.mirror, blurred=args.generator == 'ovd')
    if args.generator == 'basicvsr':
        fetch_weights(TASK.weights, args.mirror)
    task = {'basicvsr': TASK, 'edvr': EDVR_TASK, 'ovd': DEBLURRING_TASK}[args.generator]
    return Mixing(replace(task, sets={VALIDATION: validation, **task.sets}), args)


def _prepare_training_data(generator: str, host: str) -> None:
    if generator == 'basicvsr':
        prepare_training(host)
    elif generator == 'edvr':
        prepare_data(host)
    else:
        run_module('dlvr_plugin.cli', 'data', 'prepare', *write_clips(DATA, pretraining_of('ovd-s-pixel')))


def train(name: str, seed: int, args: argparse.Namespace) -> Path:
    """Finish a run, unless that is done. Return its EMA weights, or T if the run has a network_t."""
    generator, run = PLAN['generators'][args.generator], PLAN['runs'][name]
    folder = Path('experiments', f'mixing_{args.generator}_{name}_{seed}')
    t_file = resolve_weights(LOSS_NETWORK)
    if source := run.get('t'):
        t_file = getattr(args, source) if hasattr(args, source) else train(source, 0, args)
        if t_file is None:
            raise InvalidValueError(f'The run {name} requires --{source.replace("_", "-")}. See --help.')
    opt = yaml.safe_load(Path('options/published', run.get('file', generator['file'])).read_bytes())
    opt['train'] |= run.get('train', {})
    opt['datasets']['train'] |= run.get('data', {})
    opt['train']['total_iter'] = generator.get('iterations', {}).get(name, opt['train']['total_iter'])
    opt |= {'name': folder.name, 'manual_seed': seed}
    check_origin(folder, [opt, hash_file(t_file)])
    if not (folder / 'models/net_g_latest.pth').exists():
        _prepare_training_data(args.generator, args.mirror)
        if source:
            opt['train']['perceptual_opt'] = opt['train']['perceptual_opt'] | {'path': str(t_file)}
        if name == 'lpips' and args.lpips_weights:
            lpips = opt['train']['perceptual_opt']['losses'][0] | {'weights': str(args.lpips_weights)}
            opt['train']['perceptual_opt'] = {'type': 'CombinedLoss', 'losses': [lpips]}
        opt['num_gpu'] = int(args.device == 'cuda')
        write_outputs({(file := folder.with_suffix('.yml')): yaml.safe_dump(opt, sort_keys=False).encode()})
        run_module('basicsr.train', '-opt', file, '--auto_resume')
    if 'network_t' in opt:
        return folder / 'models/net_t_latest.pth'
    weights = read_weights(folder / 'models/net_g_latest.pth', 'params_ema')
    content = save(weights) if args.generator == 'basicvsr' else pack(name, weights, pretraining_of(generator['start']))
    if not (result := folder / 'ema.safetensors').exists():
        write_outputs({result: content})
    return result


def _model(name: str, seed: int, args: argparse.Namespace) -> Model:
    if name in PLAN['runs']:
        return Model(name, train(name, seed, args), seed)
    return Model(Path(name).stem, resolve_weights(name))


def main(args: argparse.Namespace) -> None:
    """Train the runs, and write the scores and the contact sheets, or the blind pairs."""
    apply_patches()
    generator: dict[str, Any] = PLAN['generators'][args.generator]
    args.mode = 'validation' if args.validate else 'test'
    args.runs = args.runs or generator[args.mode]
    comparison = comparison_of(args)
    comparison.sets = [name for name in comparison.sets if name in (args.sets or comparison.sets)]
    comparison.out = _OUTPUT / args.generator / args.mode
    make_folder(comparison.out)
    start = Model(START, TASK.weights if args.generator == 'basicvsr' else resolve_weights(generator['start']))
    if args.rate:
        models = [_model(name, 0, args) for name in args.runs]
        comparison.rate([start, *models], models[0].method)
        return
    seeds = {} if args.validate else generator.get('seeds', {})
    models = [_model(name, seed, args) for name in args.runs for seed in seeds.get(name, [0])]
    if args.blend:
        first, *others = models
        models += [first._replace(method=f'{first.method} as {x.method}', psnr_of=x.weights) for x in others]
    rows = comparison.score([start, *models])
    write_outputs({comparison.out / f'scores_{"_".join(comparison.sets)}.csv': csv_bytes(rows)}, sync=False)
    comparison.write_sheets([start, *(each for each in models if not each.seed)])
    print(f'Wrote the scores and the contact sheets to {comparison.out}.')


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('generator', choices=PLAN['generators'])
    parser.add_argument('runs', nargs='*', metavar='RUN', help='runs, model names or files (default: the tables)')
    parser.add_argument('--validate', action='store_true', help='score the validation clips, with one seed')
    parser.add_argument('--sets', nargs='+', choices=SETS, help='score only these test sets')
    text = "also blend the first run with the starting model, until it has each other run's PSNR"
    parser.add_argument('--blend', action='store_true', help=text)
    parser.add_argument('--rate', action='store_true', help='write blind pairs of the first run against the others')
    parser.add_argument('--old-t', type=existing_file, metavar='FILE', help='the bundled T of version 0.11')
    parser.add_argument('--start-t', type=existing_file, metavar='FILE', help='the input of pack_t.py')
    sys.exit(exit_code_of(lambda: main(parse_flags(parser))))
