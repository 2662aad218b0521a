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
from artifacts import phase_variation
from color_scores import color_scores
from downloads import fetch_listed, fetch_weights
from fine_tuning import Model
from flags import existing_file
from ratings import rate
from safetensors.torch import save
from tables import Row, csv_bytes, rating_table
from tasks import START, TRUTH, VALIDATION, ClipSet
from whole_clips import SETS, TASK, WholeClips, fetch_clips, parse_flags, thinned
from whole_clips_deblur import BLURRED
from whole_clips_edvr import WholeNetworks

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.data.clips.clip_reader import ClipReader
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
    """A comparison of BasicVSR models, with the scores of the mixing tables."""

    def score(self, models: Sequence[Model]) -> list[Row]:
        """Return one row per set, model and clip."""
        rows: list[Row] = []
        for name in self.sets:
            gt, folders = self.restore(name, models)
            if name == VALIDATION and self.task.scale == 1:  # only the center of five blurred frames has a ground truth
                gt, *folders = (thinned(each, first=2) for each in (gt, *folders))
                scores = dists = self.evaluate(gt, folders, ['lpips', 'psnr', 'grid', 'dists'])
            else:
                scores = self.evaluate(gt, folders, ['lpips', 'psnr', 'tof', 'grid'])
                dists = self.evaluate(thinned(gt), [*map(thinned, folders)], ['dists'])
            for model, folder, by_clip, thin in zip(models, folders, scores, dists, strict=True):
                for clip, found in by_clip.items():
                    frames, truth = (list(ClipReader(each).read_frames(clip)) for each in (folder, gt))
                    others = {**thin[clip], 'mosaic': phase_variation(frames, 4), **color_scores(frames, truth)}
                    run = {'set': name, 'method': model.method, 'seed': model.seed, 'clip': clip}
                    rows.append(run | found | others)
        return rows


class MixingOfNetworks(Mixing, WholeNetworks):
    """The same for models that share no layers."""


def comparison_of(args: argparse.Namespace) -> Mixing:
    """Download the clips of a generator's sets, and return its comparison."""
    if args.generator == 'ovd':
        fetch_material(args.mirror)
        write_clips(DATA, pretraining_of('ovd-s-pixel'))
        sets = {VALIDATION: ClipSet(DATA / 'deblur/val/gt', inputs=DATA / 'deblur/val/lq', rated=(1, 1))}
        sets['REDS'] = replace(SETS['REDS'], inputs=BLURRED)
    else:
        fetch_validation(args.mirror)
        sets = {VALIDATION: ClipSet(VALIDATION_CLIPS, rated=(1, 1)), **SETS}
    if not args.validate:
        fetch_clips(args.mirror)
    if args.generator == 'ovd' and not args.validate:
        sources = yaml.safe_load(Path(__file__).with_name('whole_clips_deblur.yml').read_bytes())['sources']
        fetch_listed(sources, BLURRED.parent, args.mirror, [BLURRED])
    if args.generator == 'basicvsr':
        fetch_weights(TASK.weights, args.mirror)
        return Mixing(replace(TASK, sets=sets), args)
    name, scale = ('whole_clips_deblur', 1) if args.generator == 'ovd' else ('whole_clips_edvr', 4)
    return MixingOfNetworks(replace(TASK, name=name, cached=None, scale=scale, sets=sets), args)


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
    return Model(name, resolve_weights(name))


def _rate(comparison: Mixing, start: Model, args: argparse.Namespace, out: Path) -> None:
    """Write blind pairs of the first named run against the other runs and models, and count the answers."""
    models = [_model(name, 0, args) for name in args.runs]
    crops = comparison.crops([start, *models])
    del crops[TRUTH]
    answers = rate(crops, models[0].method, out / 'pairs')
    write_outputs({out / 'ratings.csv': csv_bytes(answers)}, sync=False)
    print(rating_table(answers) if answers else f'The pairs are in {out / "pairs"}.')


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
        _rate(comparison, start, args, comparison.out)
        return
    seeds = {} if args.validate else generator.get('seeds', {})
    models = [_model(name, seed, args) for name in args.runs for seed in seeds.get(name, [0])]
    rows = comparison.score([start, *models])
    write_outputs({comparison.out / f'scores_{"_".join(comparison.sets)}.csv': csv_bytes(rows)}, sync=False)
    comparison.write_sheets([start, *(each for each in models if not each.seed)])
    print(f'Wrote the scores and the contact sheets to {comparison.out}.')


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('generator', choices=PLAN['generators'])
    parser.add_argument('runs', nargs='*', metavar='RUN', help='runs or model names (default: those of the tables)')
    parser.add_argument('--validate', action='store_true', help='score the validation clips, with one seed')
    parser.add_argument('--sets', nargs='+', choices=SETS, help='score only these test sets')
    parser.add_argument('--rate', action='store_true', help='write blind pairs of the first run against the others')
    parser.add_argument('--old-t', type=existing_file, metavar='FILE', help='the bundled T of version 0.11')
    parser.add_argument('--start-t', type=existing_file, metavar='FILE', help='the input of pack_t.py')
    sys.exit(exit_code_of(lambda: main(parse_flags(parser))))
