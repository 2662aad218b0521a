"""Test basicvsr-paper and basicvsr-learned on all of Vid4 and the REDS4 clip 020, without skipping frames or borders.

The models share their propagation, so it is computed once. The command downloads the clips, and
writes to results/benchmark/whole_clips. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np
import yaml
from artifacts import color_scores
from clean_photos import HOST
from clip_sets import hash_images, prepare_set
from comparison import Comparison, folders_of
from derived_folders import ORIGIN
from downloads import fetch_listed, fetch_weights
from fine_tuning import Model
from flags import add_shared_flags, enter_checkout, existing_file
from generators import FEATURES
from tables import Row
from tasks import DATA, MODELS, TASKS, ClipSet

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.metrics import mosaic
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from dlvr_plugin.tools.scoring.parts import digest_of
from dlvr_plugin.weights.model_zoo import resolve_weights

SOURCES = DATA / 'whole_clips/sources'
SETS = {'REDS': ClipSet(SOURCES / 'REDS', rated=(2, 4)), 'Vid4': ClipSet(SOURCES / 'Vid4', rated=(2, 2))}
TASK = replace(TASKS['video'], name='whole_clips', sets=SETS)
EDVR_TASK = replace(TASK, name='whole_clips_edvr', cached=None)
BLURRED = DATA / 'whole_clips_deblur/sources/blurred'
_BLURRED_SETS = {'REDS': replace(SETS['REDS'], inputs=BLURRED)}
DEBLURRING_TASK = replace(TASK, name='whole_clips_deblur', cached=None, scale=1, sets=_BLURRED_SETS)
IMDN, DMPHN = MODELS / 'imdn_x4.pth', TASKS['deblurring'].weights
_OPTION_FILES = {IMDN: Path('options/published/test_IMDN_photos.yml'), DMPHN: Path('options/published/test_DMPHN.yml')}
_DISTS_STEP = 10  # frames; on a CPU, DISTS of all frames would take longer than everything else


def thinned(folder: Path, first: int = _DISTS_STEP // 2) -> Path:
    """Return a folder with every tenth frame of each clip, by default starting with the sixth."""
    if not (target := folder.with_name(f'{folder.name}_thinned')).exists():
        reader = ClipReader(folder)
        with atomic_folder(target) as partial:
            for clip in reader.names:
                write_clip(partial / clip, list(reader.read_frames(clip))[first::_DISTS_STEP])
    return target


class WholeClips(Comparison):
    """A comparison with one row per clip, under the protocol of BasicSR's test files.

    In a task without cached features, the models share no layers, and a folder in place of the weights contains
    finished clips.
    """

    def restore(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Return the folder of a set's ground truth, and one folder of restored clips per model."""
        if self.task.cached:
            return super().restore(name, models)
        folder = prepare_set(self.task, name, self.task.sets[name], self.args.device)
        return folder / 'gt', folders_of(models, partial(self._restore_set, folder), folder / 'gt')

    def score(self, models: Sequence[Model]) -> list[Row]:
        """Return one row per set, model and clip."""
        rows: list[Row] = []
        for name in self.sets:
            gt, folders = self.measured_folders(name, models)
            for model, folder, by_clip in zip(models, folders, self.metrics(name, gt, folders), strict=True):
                for clip, scores in by_clip.items():
                    frames, truth = (list(ClipReader(each).read_frames(clip)) for each in (folder, gt))
                    artifacts = {'mosaic': mosaic(frames)[0], **color_scores(frames, truth)}
                    rows.append({'set': name, 'method': model.method, 'seed': model.seed, 'clip': clip})
                    rows[-1] |= scores | artifacts
        return rows

    def measured_folders(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Return the result of ``restore``, or only the frames of it that are scored."""
        return self.restore(name, models)

    def metrics(self, name: str, gt: Path, folders: Sequence[Path]) -> list[dict[str, Row]]:
        """Return the columns of the plugin's metrics for each folder, by clip."""
        scores = self.with_dists(gt, folders, ['lpips', 'psnr', 'ssim', 'tof', 'grid'])
        variants = self.evaluate(gt, folders, ['psnr', 'tof'], color_space='y', tof_norm='squared')
        for by_clip, others in zip(scores, variants, strict=True):
            for clip, row in by_clip.items():
                row |= {'psnr_y': others[clip]['psnr'], 'flow_mse': others[clip]['tof']}
        return scores

    def with_dists(self, gt: Path, folders: Sequence[Path], metrics: list[str]) -> list[dict[str, Row]]:
        """Like ``evaluate``, with DISTS of every tenth frame as an additional column."""
        dists = self.evaluate(thinned(gt), [*map(thinned, folders)], ['dists'])
        pairs = zip(self.evaluate(gt, folders, metrics), dists, strict=True)
        return [{clip: row | thin[clip] for clip, row in by_clip.items()} for by_clip, thin in pairs]

    def evaluate(self, gt: Path, folders: Sequence[Path], metrics: list[str], **protocol: str) -> list[dict[str, Row]]:
        """Return the scores of each folder by clip."""
        methods = EvaluationRun(
            ClipReader(gt),
            {folder.name: ClipReader(folder) for folder in folders},
            metrics=metrics,
            protocol=Protocol(skip_frames=0, crop_border=0, **protocol),
            networks=self.networks,
            journal=self.root / '.scores.jsonl',
            num_workers=0,
        ).run()['methods']
        return [{clip: each['mean'] for clip, each in methods[folder.name]['clips'].items()} for folder in folders]

    def _renumbered(self, clips: Path) -> Path:
        """Return a copy of finished clips, whose frames have the same names as the ground truth."""
        if not (target := self.root / 'frames' / clips.name / hash_images(clips)[:12]).exists():
            reader = ClipReader(clips)
            with atomic_folder(target) as unfinished:
                for clip in reader.names:
                    write_clip(unfinished / clip, reader.read_frames(clip))
        return target

    def _restore_set(self, folder: Path, weights: Path) -> Path:
        if weights.is_dir():
            return self._renumbered(weights)
        target = self.root / 'frames' / folder.name / digest_of([hash_file(weights), hash_file(folder / ORIGIN)])[:12]
        if target.exists():
            return target
        model = load_model(weights, option_file=_OPTION_FILES.get(weights))
        engine = Engine(model.generator, EngineOptions(device=self.args.device, padding='reflection_circle'))
        with atomic_folder(target) as unfinished:
            for file in sorted(folder.glob(f'input/*/{FEATURES}')):
                lq, clip = np.rint(np.load(file).astype(np.float32) * 255).astype(np.uint8), file.parent.name
                frames = engine.restore(engine.restorer(lq.shape[1:3]), lq, ScenePart(0, len(lq), 0, len(lq)))
                frames = progress_bar(frames, desc=f'{weights.stem} on {clip}', total=len(lq), unit='frame')
                write_clip(unfinished / clip, (to_image(each)[..., ::-1] for each in frames))
        return target


def with_checkpoints(rivals: Sequence[Model], files: Sequence[Path]) -> list[Model]:
    """Return the rivals, followed by one model per checkpoint. Exit if two would have the same name."""
    models = [*rivals, *(Model(each.stem, each) for each in files)]
    if len(set(names := [each.method for each in models])) < len(models):
        sys.exit(f'The rows are named after the files, so rename the duplicates among {names}.')
    return models


def parse_flags(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parse the command line with the shared flags, and enter the checkout."""
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    add_shared_flags(parser)
    enter_checkout(args := parser.parse_args(namespace=argparse.Namespace(mode='test')))
    args.device = args.device or ('cuda' if has_usable_gpu() else 'cpu')
    return args


def fetch_clips(host: str, *, blurred: bool = False) -> None:
    """Download the test sets, and optionally the blurred REDS clip, unless they are complete."""
    sources = yaml.safe_load(Path(__file__).with_suffix('.yml').read_bytes())['sources']
    fetch_listed(sources, SOURCES, host, [each.source for each in SETS.values()])
    if blurred:
        sources = yaml.safe_load(Path(__file__).with_name('whole_clips_deblur.yml').read_bytes())['sources']
        fetch_listed(sources, BLURRED.parent, host, [BLURRED])


def run(args: argparse.Namespace) -> None:
    """Download the clips and the official weights, and write the results."""
    fetch_weights(TASK.weights, args.mirror)
    fetch_clips(args.mirror)
    rivals = [Model('LPIPS rival', args.rival)] if args.rival else []
    shipped = [Model(name, resolve_weights(name)) for name in ('basicvsr-paper', 'basicvsr-learned')]
    WholeClips(TASK, args).report([Model('Official weights', TASK.weights), *rivals, *shipped])


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    text = "checkpoint of the video benchmark's row 'L1 + LPIPS-Alex + terms', to test it in addition"
    parser.add_argument('--rival', type=existing_file, metavar='FILE', help=text)
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
