"""Test the small EDVR models beside the single-image IMDN, with the clips and the protocol of whole_clips.py.

The command downloads the clips and IMDN, and writes to results/benchmark/whole_clips_edvr. Run it again to resume, or
to count new answers of raters. For the controls, pass their files from scripts/bundled_model/edvr_s/build_model.py.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np
from clip_sets import hash_images, prepare_set
from comparison import folders_of
from derived_folders import ORIGIN
from downloads import fetch_weights
from fine_tuning import Model
from flags import existing_file
from generators import FEATURES
from tasks import MODELS, TASKS
from whole_clips import TASK, WholeClips, fetch_clips, parse_flags

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.tools.scoring.journal import digest_of
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER

IMDN, DMPHN = MODELS / 'imdn_x4.pth', TASKS['deblurring'].weights
_OPTION_FILES = {IMDN: Path('options/published/test_IMDN_photos.yml'), DMPHN: Path('options/published/test_DMPHN.yml')}


class WholeNetworks(WholeClips):
    """A comparison of models that share no layers. A folder in place of the weights contains finished clips."""

    def restore(self, name: str, models: Sequence[Model]) -> tuple[Path, list[Path]]:
        """Return the folder of a set's ground truth, and one folder of restored clips per model."""
        folder = prepare_set(self.task, name, self.task.sets[name], self.args.device)
        return folder / 'gt', folders_of(models, partial(self._restore_set, folder), folder / 'gt')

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


def run(args: argparse.Namespace) -> None:
    """Download the clips and IMDN, and write the results."""
    shipped = sorted(EDVR_FOLDER.glob('*.safetensors'))  # the pixel model is last, so it is in all pairs
    models = with_checkpoints([Model('IMDN', IMDN)], [*args.controls, *shipped])
    apply_patches()
    fetch_weights(IMDN, args.mirror)
    fetch_clips(args.mirror)
    WholeNetworks(replace(TASK, name='whole_clips_edvr', cached=None), args).report(models)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('controls', nargs='*', type=existing_file, metavar='FILE', help='further checkpoints to test')
    sys.exit(exit_code_of(lambda: run(parse_flags(parser))))
