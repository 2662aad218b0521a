"""Runs one task: prepares its data, trains each method, and writes the scores, contact sheets and blind pairs."""

import argparse
import itertools
from collections import defaultdict
from collections.abc import Sequence
from functools import partial
from pathlib import Path

import numpy as np
from blending import blend_like
from clip_sets import prepare_set, restore_set
from dino import load_dino
from fine_tuning import Method, Model, fine_tune
from ratings import rate
from runs import training_minutes
from scores import load_networks, score_set
from sheets import SIZE, contact_sheet, grid_corners, profile_of
from tables import Row, best_method, csv_bytes, rating_table, score_table
from tasks import FROZEN, GAN, L1, LPIPS, OURS, PREVIOUS, START, TRUTH, VALIDATION, Task

from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.images import image_bytes
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import keep_freed_memory

QUICK_ITERATIONS, TUNING_ITERATIONS = 500, 150
_LPIPS_WEIGHTS = (0.3, 0.1, 1.0)  # the networks are compared at the first one
# Iterations per iteration of ours, so that LPIPS gets at least our number of iterations and about our CPU time.
_LPIPS_LENGTHS = {'alex': 1.3, 'squeeze': 1.3, 'vgg': 1.0}
_ROWS = 4  # per contact sheet


class Benchmark:
    """One task with the arguments of run.py. All finished steps are reused."""

    def __init__(self, task: Task, args: argparse.Namespace) -> None:
        keep_freed_memory(any_size=True)
        self.task, self.args = task, args
        self.root = Path('results/benchmark', task.name)
        self.out = self.root / args.mode
        self.networks = load_networks(args.lpips_weights, args.vgg_weights, args.device)
        load_dino()  # a failed download should end the command before it trains
        if task.cached:
            prepare_set(task, 'train', task.cached, args.device)
        prepare_set(task, VALIDATION, task.sets[VALIDATION], args.device)
        self.sets = [name for name in task.sets if (name != VALIDATION) == (args.mode == 'test')]

    def lpips(self, net: str, weight: float, iterations: int) -> Method:
        """Return L1 + LPIPS with the random shift of our loss, which hides the strides of the network."""
        file = getattr(self.args, 'lpips_weights' if net == 'alex' else f'{net}_weights')
        loss = {'type': 'LPIPSLoss', 'net': net, 'loss_weight': weight, 'random_shift': 16}
        return Method(loss | {'weights': file and str(file)}, round(iterations * _LPIPS_LENGTHS[net]))

    def methods(self) -> dict[str, Method]:
        """Return the methods to train. The blind pairs compare the last one with the others."""
        is_quick = self.args.mode == 'quick'
        length = self.args.iterations or (QUICK_ITERATIONS if is_quick else self.task.iterations)
        ours = {OURS: Method({'type': 'LearnedPerceptualLoss'}, length)}
        added = {name: Method(loss, length, self.args.imports) for name, loss in self.args.loss}
        if is_quick:
            return ours | added
        frozen = {'type': 'FrozenBackboneLoss'}
        previous = {'type': 'LearnedPerceptualLoss', 'recipe': 'backbone', 'excess_weight': self.task.excess_weight}
        return {
            L1: Method(None, length),
            **{LPIPS[net]: self.lpips(net, weight, length) for net, weight in self.task.lpips.items()},
            FROZEN: Method(frozen, length, ['scripts/benchmarks/quality/frozen_loss.py']),
            PREVIOUS: Method(previous, length),
            **ours,
            **added,
        }

    def restore(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Return the folder of a set's ground truth, and one folder of restored clips per model."""
        folder, out = prepare_set(self.task, name, self.task.sets[name], self.args.device), self.root / 'frames' / name
        gt, restored = folder / 'gt', partial(restore_set, self.task, folder=folder, out=out, device=self.args.device)
        return gt, [
            blend_like(gt, *map(restored, (models[0].weights, each.weights, each.psnr_of)))
            if each.psnr_of
            else restored(each.weights)
            for each in models
        ]

    def score(self, models: Sequence[Model]) -> list[Row]:
        """Return one row per set and model."""
        rows: list[Row] = []
        for name in self.sets:
            scores = score_set(*self.restore(name, models), self.networks, self.root / '.scores.jsonl')
            for model, found in zip(models, scores, strict=True):
                if model.iterations:  # other programs only ever slow a run down, so the fast steps are the true ones
                    found['minutes'] = training_minutes(model.weights.parents[1], model.iterations, quantile=0.1)
                run = {'set': name, 'method': model.method, 'seed': model.seed, 'iterations': model.iterations}
                rows.append(run | found)
        return rows

    def tune_lpips(self) -> list[Model]:
        """Compare the networks of LPIPS, and then the weights for the best network. Return all trained models."""
        length, tried = self.args.iterations or TUNING_ITERATIONS, {}

        def best_of(*settings: tuple[str, float]) -> tuple[tuple[str, float], list[Model]]:
            tried.update({f'{net} x {weight:g}': (net, weight) for net, weight in settings})
            methods = {label: self.lpips(*each, length) for label, each in tried.items()}
            models = fine_tune(self.task, methods, self.args.seeds, self.out)
            return tried[best_method(self.score(models[1:]))], models

        (net, _), _ = best_of(*((net, _LPIPS_WEIGHTS[0]) for net in _LPIPS_LENGTHS))
        best, models = best_of(*((net, weight) for weight in _LPIPS_WEIGHTS))
        print(f'The best setting for {self.task.name} is {best}. tasks.py has {self.task.lpips}.')
        return models

    def crops(self, models: Sequence[Model], *, over_time: bool = False) -> dict[str, dict[str, np.ndarray]]:
        """Return the crops of each method, from the middle frames. They alternate between the method's seeds.

        With ``over_time``, return the temporal profiles of their middle rows instead, and skip single images.
        """
        crops: dict[str, dict[str, np.ndarray]] = defaultdict(dict)
        for name in (each for each in self.sets if self.task.sets[each].rated):
            (gt, folders), readers = self.restore(name, models), defaultdict(list)
            for method, folder in zip((*(model.method for model in models), TRUTH), (*folders, gt), strict=True):
                readers[method].append(ClipReader(folder))
            for (method, seeds), clip in itertools.product(readers.items(), readers[TRUTH][0].names):
                clips = [np.stack(list(each.read_frames(clip))) for each in seeds]
                if over_time and len(clips[0]) == 1:
                    continue
                for top, left in grid_corners(clips[0].shape[1:], *self.task.sets[name].rated):
                    frames = clips[len(crops[method]) % len(clips)][:, top : top + SIZE, left : left + SIZE]
                    image = profile_of(frames) if over_time else frames[len(frames) // 2].copy()
                    crops[method][f'{name}/{clip} y{top} x{left}'] = image
        return crops

    def run(self) -> None:
        """Write all results to the output folder, and print the tables."""
        mode = self.args.mode
        models = (
            self.tune_lpips() if mode == 'tuning' else fine_tune(self.task, self.methods(), self.args.seeds, self.out)
        )
        if self.task.gan and mode == 'test':
            models.insert(1, Model(GAN, self.task.gan))
        baseline = OURS if self.args.loss else PREVIOUS
        blend, last = f'{baseline}, blended', -len(self.args.seeds)
        pairs = zip((each for each in models if each.method == baseline), models[last:], strict=False)
        models[last:last] = [Model(blend, old.weights, old.seed, psnr_of=new.weights) for old, new in pairs]
        rows, crops = self.score(models), self.crops(models)
        files, text, names = {'scores.csv': csv_bytes(rows)}, score_table(rows), list(crops[TRUTH])
        for start in range(0, len(names), _ROWS):
            file = f'sheet_{start // _ROWS + 1}.png'
            files[file] = image_bytes(Path(file), contact_sheet(crops, names[start : start + _ROWS]))
        if profiles := self.crops(models, over_time=True):
            files['profiles.png'] = image_bytes(Path('profiles.png'), contact_sheet(profiles, list(profiles[TRUTH])))
        rated = {method: each for method, each in crops.items() if method not in (START, TRUTH)}
        if blend in rated and all(map(np.array_equal, rated[blend].values(), rated[baseline].values())):
            del rated[blend]
        answers = rate(rated, models[-1].method, self.out / 'pairs') if len(rated) > 1 and mode != 'tuning' else []
        files['ratings.csv'] = csv_bytes(answers)  # also without answers, to replace the ratings of other models
        write_outputs({self.out / name: content for name, content in files.items()}, sync=False)
        print(f'\n{text}\n{rating_table(answers) if answers else ""}\nLook at the contact sheets in {self.out}.')
