"""Test basicvsr-paper and basicvsr-learned on all of Vid4 and the REDS4 clip 020, without skipping frames or borders.

The models share their propagation, so it is computed once. The command downloads the clips, and
writes to results/benchmark/whole_clips. Run it again to resume, or to count new answers of raters.
"""

import argparse
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import yaml
from artifacts import phase_variation
from clean_photos import HOST
from comparison import Comparison
from downloads import fetch_listed, fetch_weights
from fine_tuning import Model
from flags import add_shared_flags, enter_checkout, existing_file
from tables import Row
from tasks import DATA, TASKS, ClipSet

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import atomic_folder
from dlvr_plugin.core.system import has_usable_gpu
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.build import write_clip
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from dlvr_plugin.weights.model_zoo import resolve_weights

SOURCES = DATA / 'whole_clips/sources'
SETS = {'REDS': ClipSet(SOURCES / 'REDS', rated=(2, 4)), 'Vid4': ClipSet(SOURCES / 'Vid4', rated=(2, 2))}
TASK = replace(TASKS['video'], name='whole_clips', sets=SETS)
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
    """A comparison with one row per clip, under the protocol of BasicSR's test files."""

    def score(self, models: Sequence[Model]) -> list[Row]:
        """Return one row per set, model and clip."""
        rows: list[Row] = []
        for name in self.sets:
            gt, folders = self.restore(name, models)
            rgb = self.evaluate(gt, folders, ['lpips', 'psnr', 'ssim', 'tof', 'grid'])
            variants = self.evaluate(gt, folders, ['psnr', 'tof'], color_space='y', tof_norm='squared')
            dists = self.evaluate(thinned(gt), list(map(thinned, folders)), ['dists'])
            for index, model in enumerate(models):
                for clip, scores in rgb[index].items():
                    mosaic = phase_variation(ClipReader(folders[index]).read_frames(clip), TASK.scale)
                    psnr_y, flow_mse = (variants[index][clip][metric] for metric in ('psnr', 'tof'))
                    others = {**dists[index][clip], 'psnr_y': psnr_y, 'flow_mse': flow_mse, 'mosaic': float(mosaic)}
                    rows.append({'set': name, 'method': model.method, 'clip': clip, **scores, **others})
        return rows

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


def parse_flags(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parse the command line with the shared flags, and enter the checkout."""
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    add_shared_flags(parser)
    enter_checkout(args := parser.parse_args(namespace=argparse.Namespace(mode='test')))
    args.device = args.device or ('cuda' if has_usable_gpu() else 'cpu')
    return args


def fetch_clips(host: str) -> None:
    """Download the test sets, unless they are complete."""
    sources = yaml.safe_load(Path(__file__).with_suffix('.yml').read_bytes())['sources']
    fetch_listed(sources, SOURCES, host, [each.source for each in SETS.values()])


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
