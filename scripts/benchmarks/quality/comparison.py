"""Compares trained models on the sets of a task, with scores, contact sheets and blind pairs."""

import argparse
import itertools
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import numpy as np
from blending import blend_like
from clip_sets import prepare_set, restore_set
from fine_tuning import Model
from ratings import rate, write_ratings
from runs import training_minutes
from scores import load_networks, score_set
from sheets import SIZE, contact_sheet, grid_corners, profile_of
from tables import Row, csv_bytes, rating_table, score_table
from tasks import (
    BLENDED,
    START,
    TRUTH,
    VALIDATION,
    Task,
)

from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import image_bytes

_ROWS = 4  # per contact sheet


def folders_of(models: Sequence[Model], restored: Callable[[Path], Path], gt: Path) -> list[Path]:
    """Return each model's clips, given the function that restores them. Blends start from the first model."""
    return [
        blend_like(gt, *map(restored, (models[0].weights, each.weights, each.psnr_of)))
        if each.psnr_of
        else restored(each.weights)
        for each in models
    ]


class Comparison:
    """The evaluation of one task. Restored frames and scores are reused."""

    def __init__(self, task: Task, args: argparse.Namespace) -> None:
        keep_freed_memory(any_size=True)
        self.task, self.args = task, args
        self.root = Path('results/benchmark', task.name)
        self.out = self.root / args.mode
        self.networks = load_networks(args.lpips_weights, args.vgg_weights, args.device)
        self.sets = [name for name in task.sets if (name != VALIDATION) == (args.mode == 'test')]

    def restore(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Return the folder of a set's ground truth, and one folder of restored clips per model."""
        folder, out = prepare_set(self.task, name, self.task.sets[name], self.args.device), self.root / 'frames' / name
        gt, restored = folder / 'gt', partial(restore_set, self.task, folder=folder, out=out, device=self.args.device)
        return gt, folders_of(models, restored, gt)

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

    def write_sheets(self, models: Sequence[Model]) -> dict[str, dict[str, np.ndarray]]:
        """Write the contact sheets and the temporal profiles to the output folder, and return the crops."""
        crops, files = self.crops(models), {}
        names = list(crops[TRUTH])
        for start in range(0, len(names), _ROWS):
            file = f'sheet_{start // _ROWS + 1}.png'
            files[file] = image_bytes(Path(file), contact_sheet(crops, names[start : start + _ROWS]))
        if profiles := self.crops(models, over_time=True):
            files['profiles.png'] = image_bytes(Path('profiles.png'), contact_sheet(profiles, list(profiles[TRUTH])))
        make_folder(self.out)
        write_outputs({self.out / name: content for name, content in files.items()}, sync=False)
        return crops

    def rate(self, models: Sequence[Model], subject: str) -> None:
        """Write blind pairs of the method ``subject`` against the other models, and count the answers so far."""
        crops = self.crops(models)
        del crops[TRUTH]
        write_ratings(crops, subject, self.out)

    def report(self, models: Sequence[Model], *, with_pairs: bool = True) -> None:
        """Write all results to the output folder, and print the tables. The last model is rated against the others."""
        rows, crops = self.score(models), self.write_sheets(models)
        files, text = {'scores.csv': csv_bytes(rows)}, score_table(rows)
        rated = {method: each for method, each in crops.items() if method not in (START, TRUTH)}
        for blend in {model.method for model in models if model.psnr_of}:
            if all(map(np.array_equal, rated[blend].values(), rated[blend.removesuffix(BLENDED)].values())):
                del rated[blend]
        is_rated = with_pairs and len(rated) > 1 and self.args.mode != 'tuning'
        answers = rate(rated, models[-1].method, self.out / 'pairs') if is_rated else []
        files['ratings.csv'] = csv_bytes(answers)  # also without answers, to replace the ratings of other models
        write_outputs({self.out / name: content for name, content in files.items()}, sync=False)
        print(f'\n{text}\n{rating_table(answers) if answers else ""}\nLook at the contact sheets in {self.out}.')
