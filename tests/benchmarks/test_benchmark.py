"""The benchmark's tables, and runs of its command on generated clips."""

import os
import re
import shutil

import cv2
import numpy as np
import pytest
import torch
import yaml
from basicsr.metrics import calculate_psnr
from safetensors.torch import load_file

from dlvr_plugin import load_network
from dlvr_plugin.metrics.dists import DistsNetwork
from tests.benchmarks.scripts import QUALITY, import_script
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, save_backbone
from tests.warm_python import run_python

plans, tables = map(import_script, ('plan', 'tables'))
RESULTS = QUALITY / 'results'

# The command without its downloads.
OFFLINE = """
import runpy, sys
sys.path[:0] = ['scripts/benchmarks/quality']
import downloads, training
downloads.build = lambda *_: None
training.write_clips.__defaults__ = (2,)
sys.argv[0] = 'run.py'
runpy.run_path('scripts/benchmarks/quality/run.py', run_name='__main__')
"""


def row(method, seed=0, **scores):
    others = dict.fromkeys(('lpips', 'dists', 'psnr', 'tof', 'grid', 'mosaic'), 1)
    return {'set': 'Vid4', 'method': method, 'seed': seed, **others, **scores}


def test_no_image_is_in_two_sets():
    photos_of = import_script('clean_photos').photos_of
    manifests = ('clean_photos.yml', 'sources.yml', '../../bundled_model/basicvsr_clips.yml')
    photos = [x for name in manifests for x in photos_of(yaml.safe_load((QUALITY / name).read_bytes())['sources'])]
    assert len({photo.sha256 for photo in photos}) == len(photos)


def test_change_table_compares_each_seed_with_the_starting_model():
    rows = [
        row('Starting model', lpips=0.2, psnr=25),
        *(row('Ours', i, lpips=0.16 - 0.02 * i, psnr=24.5) for i in range(3)),
    ]
    start, ours = (line.split(' | ') for line in tables.change_table(rows).splitlines()[2:])
    assert start[2:5] == ['0.200', '1.000', '25.00']
    assert ours[2:5] == ['-30 ±25%', '+0 ±0%', '-0.50 ±0.00']  # of 20%, 30% and 40%: 4.303 * 10 / sqrt(3)


def test_stored_runs_are_kept_unless_they_are_repeated(tmp_path):
    file, labels = tmp_path / 'table.csv', ['A', 'B', 'C']
    tables.store_scores(file, [row('A', clip='x'), row('C', clip='x'), row('C', 1, clip='x')], labels)
    tables.store_scores(file, [row('B', clip='x', psnr=2), row('C', 1, clip='x', psnr=3)], labels)
    found = [(each['method'], each['seed'], each['psnr']) for each in tables.read_csv(file)]
    assert found == [('A', '0', '1'), ('B', '0', '2'), ('C', '0', '1'), ('C', '1', '3')]


def test_search_chooses_the_best_lpips_within_the_psnr_limit():
    runs = {'A x 0.33': (0.3, 29.9), 'A x 1': (0.2, 29.3), 'A x 3': (0.1, 29.1), 'B x 1': (0.3, 29), 'B x 3': (0.2, 28)}
    rows = [row('Starting model', psnr=30), *(row(name, lpips=x, psnr=y) for name, (x, y) in runs.items())]
    assert tables.chosen_weights(rows) == ['A x 1', 'B x 1']


def test_search_keeps_the_usual_weight_unless_another_is_clearly_better():
    runs = {'Starting model': 0.5, 'A x 1': 0.3, 'A x 3': 0.291, 'B x 1': 0.3, 'B x 3': 0.289}
    assert tables.chosen_weights([row(name, lpips=x) for name, x in runs.items()]) == ['A x 1', 'B x 3']


@pytest.mark.parametrize('key', ['lpips', 'psnr'])
def test_search_ranks_a_run_without_a_score_last(key):
    rows = [row('Starting model'), row('A x 3', **{'lpips': 0.01, key: float('nan')}), row('A x 1')]
    assert tables.chosen_weights(rows) == ['A x 1']


def test_search_varies_all_weights_of_a_row_on_the_validation_clips(monkeypatch):
    monkeypatch.chdir(REPOSITORY)
    table = plans.read_table('losses').only(['VGG16 and GAN'])
    search, full = table.search(), table.rows['VGG16 and GAN'].options_for(0)['train']
    train = search.rows['VGG16 and GAN x 3'].options_for(0)['train']
    assert (search.sets, train['total_iter']) == (['DAVIS'], full['total_iter'] // 5)
    assert (train['perceptual_opt']['perceptual_weight'], train['gan_opt']['loss_weight']) == pytest.approx((3, 0.3))
    assert train['ema_decay'] ** train['total_iter'] < 0.01


@pytest.mark.parametrize('file', sorted(RESULTS.glob('*.csv')), ids=lambda file: file.stem)
def test_stored_scores_belong_to_rows_of_their_table(file):
    table = plans.read_table(re.sub('_(ratings|losses|search)$', '', file.stem))
    table = table.search() if file.stem.endswith('_search') else table.for_raters()
    labels = {*table.rows, *(f'{label} {i}' for label, each in table.rows.items() for i in each.checkpoints)}
    for each in tables.read_csv(file):
        assert {each.get('method'), each.get('rival')} - {None} <= labels
        assert each.get('set', table.sets[0]) in table.sets


@pytest.fixture
def run(tmp_path):
    for folder in ('scripts/benchmarks/quality', 'scripts/bundled_model', 'options/published'):
        shutil.copytree(REPOSITORY / folder, tmp_path / folder)
    save_backbone(tmp_path / 'alex.pth')
    torch.save(DistsNetwork().state_dict(), tmp_path / 'vgg.pth')

    def run(table, *words, **changes):
        plan = {table: plans.PLAN[table] | changes}
        plan[table]['shared'] = plan[table]['shared'] | {'iterations': 2}
        (tmp_path / 'scripts/benchmarks/quality/experiments.yml').write_text(yaml.safe_dump(plan, sort_keys=False))
        command = ['-c', OFFLINE, table, *words, '--lpips-weights', 'alex.pth', '--vgg-weights', 'vgg.pth']
        done = run_python(command, cwd=tmp_path, env={**os.environ, 'PYTHONPATH': str(REPOSITORY)})
        assert done.returncode == 0, done.stderr
        return done.stdout

    return run


@pytest.mark.slow
def test_command_trains_scores_blends_and_resumes(tmp_path, run):
    for folder in ('train', 'real/clip', 'blurred/clip', 'val_blurred/clip'):
        make_clip(tmp_path / 'datasets/edvr_s' / folder, 5, (96, 96))
    for seed, name in enumerate(('REDS', 'REDS_blurred')):
        make_clip(tmp_path / 'datasets/benchmark' / name / '020', 6, (64, 64), seed=seed)
    rows = {
        'Learning T': {'options': {'train.perceptual_opt.train_t': True}},
        'Blend': {'blend': 'Learning T', 'psnr_of': 'Learning T'},
    }
    assert '| Learning T |' in run('deblurring', rows=rows)
    out = tmp_path / 'results/benchmark/deblurring'
    scores = tables.read_csv(out / 'deblurring.csv')
    assert [each['method'] for each in scores] == ['Starting model', 'Learning T', 'Blend']

    start, trained = load_network('ovd-s-pixel').state_dict(), load_file(out / 'Learning T.safetensors')
    assert not any(trained[key].equal(start[key]) for key in start if key.startswith('encoder.'))
    truth = [cv2.imread(str(each)) for each in sorted((tmp_path / 'datasets/benchmark/REDS/020').iterdir())]
    found = sorted(tmp_path.glob('results/benchmark/frames/*/REDS_deblurring/020'))
    psnrs = [
        np.mean([calculate_psnr(cv2.imread(str(x)), y, 0) for x, y in zip(sorted(each.iterdir()), truth, strict=True)])
        for each in found
        if 'truth' not in each.parts
    ]
    assert sorted(psnrs) == pytest.approx(sorted(float(each['psnr']) for each in scores[:2]), abs=1e-4)

    (checkpoint,) = tmp_path.glob('experiments/*/models/net_g_latest.pth')
    written = checkpoint.stat().st_mtime_ns
    run('deblurring', rows=rows)
    assert (tables.read_csv(out / 'deblurring.csv'), checkpoint.stat().st_mtime_ns) == (scores, written)
