"""Repeat the paper's ablations on the reconstruction layers of the official BasicVSR, with dlvr sweep.

Each study is a file in options/sweep, such as replication_tables.yml:

settings   chooses T's batch statistics and initial filters, on validation clips from DAVIS
tables     the paper's Tables 4, 6 and 7, on all of Vid4
readings   the new fake with both kinds of batch statistics, with three seeds, on all of Vid4
additions  the random shift and AntialiasingLoss, which are not in the paper, on the validation clips

The command downloads the data and the weights, and caches the propagation features (4 GB). It writes the scores and
contact sheets to results/benchmark/replication. Run it again to resume.

The two VGG16 cases of the tables use BasicSR's PerceptualLoss, to which --vgg-weights does not apply. To work offline,
copy torchvision's vgg16-397923af.pth to PyTorch's cache, which is usually ~/.cache/torch/hub/checkpoints.
"""

import argparse
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np
import yaml
from artifacts import color_scores
from clip_sets import cache_features
from flags import parse_flags, positive
from replication_tables import absolute_table, study_table
from sheets import SIZE, contact_sheet, grid_corners
from tables import TRUTH, Row, csv_bytes

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.images import image_bytes
from dlvr_plugin.metrics import METRICS, mosaic
from dlvr_plugin.metrics.dists import DistsDistance
from dlvr_plugin.tools.sweep.results import SweepResults, read_results, result_of
from dlvr_plugin.tools.sweep.run_state import dataset_options, results_folder
from dlvr_plugin.tools.sweep.sweep_folder import Run, read_sweep

sys.path.append(str(Path(__file__).parents[2] / 'bundled_model'))
from basicvsr_data import prepare_training

STUDIES = ('settings', 'tables', 'readings', 'additions')
_ON_VID4 = ('tables', 'readings')
_REUSED = {'readings': 'replication_tables', 'additions': 'replication_settings'}  # sweeps with identical runs
_OUTPUT = Path('results/benchmark/replication')


def _sweep_file(study: str) -> Path:
    return Path(f'options/sweep/replication_{study}.yml')


def check_cases(study: str, names: Sequence[str]) -> None:
    """Reject an unknown case before the downloads and the caching, which take minutes."""
    known = yaml.safe_load(_sweep_file(study).read_bytes())['cases']
    for name in names:
        if name not in known:
            raise InvalidValueError(f'--only: unknown case {name!r}. Available cases: {", ".join(map(repr, known))}.')


def run_sweep(study: str, args: argparse.Namespace) -> SweepResults:
    """Prepare the data of a study, and train and test its unfinished runs."""
    prepare_training(args.mirror)
    cache_features('Vid4' if study in _ON_VID4 else 'DAVIS', args.mirror)
    command = ['sweep', 'run', str(_sweep_file(study)), '--jobs', str(args.jobs)]
    if args.only:
        command += ['--only', *args.only]
    if study in _REUSED and Path('sweeps', _REUSED[study]).exists():
        command += ['--reuse', _REUSED[study]]
    if args.lpips_weights:
        command += ['--force_yml', f'measure:lpips_weights={args.lpips_weights}']
    if code := subprocess.call([sys.executable, '-m', 'dlvr_plugin.cli', *command]):
        sys.exit(code)
    return read_results(read_sweep(Path('sweeps', f'replication_{study}')))


def clips_of(results: SweepResults, run: Run) -> Iterator[tuple[str, np.ndarray, np.ndarray]]:
    """Yield the name, the restored frames (T, h, w, 3) and the ground truth of each test clip of a run."""
    dataset = dataset_options(results.sweep, run)
    restored = ClipReader(results_folder(results.sweep, run, None) / 'visualization' / dataset['name'])
    truth = ClipReader(Path(dataset['dataroot_gt']))
    for clip in results.clips:
        yield clip, np.stack(list(restored.read_frames(clip))), np.stack(list(truth.read_frames(clip)))


def artifact_scores(frames: np.ndarray, truth: np.ndarray, dists: DistsDistance) -> dict[str, float]:
    """Return the scores that the paper's metrics miss. DISTS is slow on a CPU, so it uses only the middle frame."""
    middle = len(frames) // 2
    return {
        'dists': dists.distance(dists.maps(frames[middle]), dists.maps(truth[middle])),
        'mosaic': mosaic(frames)[0],
        **color_scores(frames, truth),
    }


def report(study: str, results: SweepResults, dists: DistsDistance) -> None:
    """Write one row per finished run and clip, and one contact sheet per clip. Print the study's table."""
    runs = [(title, run) for title, each in results.cases.items() for run in each.case.distinct_runs]
    finished = [(title, run) for title, run in runs if run.name in results.cases[title].evaluations]
    rows: list[Row] = []
    crops: dict[str, dict[str, np.ndarray]] = {title: {} for title, _ in (*finished, (TRUTH, None))}
    for title, run in progress_bar(finished, desc='Scoring artifacts', unit='run'):
        measured = result_of(results.cases[title].evaluations[run.name])['clips']
        for clip, frames, truth in clips_of(results, run):
            scores = {**measured[clip]['mean'], **artifact_scores(frames, truth, dists)}
            rows.append({'method': title, 'seed': run.seed, 'clip': clip, **scores})
            ((top, left),) = grid_corners(frames.shape[1:], 1, 1)
            for name, each in ((title, frames), (TRUTH, truth)):
                crops[name].setdefault(clip, each[len(each) // 2, top : top + SIZE, left : left + SIZE].copy())
    files = {_OUTPUT / f'{study}.csv': csv_bytes(rows)}
    for clip in results.clips:
        file = _OUTPUT / f'{study}_{clip}.png'
        files[file] = image_bytes(file, contact_sheet(crops, [clip]))
    make_folder(_OUTPUT)
    write_outputs(files, sync=False)
    if study == 'readings':  # its own table shows only differences between runs
        print(f'\n{absolute_table(rows)}')
    print(f'\n{study_table(study, rows)}\nLook at the contact sheets in {_OUTPUT}.')


def run(args: argparse.Namespace) -> None:
    """Run the selected studies, and report their results."""
    if args.only:
        check_cases(args.study, args.only)
    dists = METRICS['dists'].weights.load(weights=args.vgg_weights, device=args.device)
    for study in STUDIES if args.study == 'all' else [args.study]:
        report(study, run_sweep(study, args), dists)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('study', nargs='?', choices=(*STUDIES, 'all'), default='all', help='default: all')
    parser.add_argument('--only', nargs='+', metavar='CASE', help='run only these cases of one study')
    parser.add_argument('--jobs', type=positive, default=1, help='number of parallel runs (default: 1)')
    arguments = parse_flags(parser)
    if arguments.only and arguments.study == 'all':
        parser.error(f'--only selects cases of one study. Name the study first: {", ".join(STUDIES)}.')
    sys.exit(exit_code_of(lambda: run(arguments)))
