"""What users stored with earlier releases opens and goes on: ``make.py`` made it by their own code."""

import json
import os
import tarfile
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin import train
from dlvr_plugin.cli.main import main
from dlvr_plugin.clips.clip_store import ClipStore
from dlvr_plugin.sweep.cases import make_plan
from dlvr_plugin.sweep.measure_run import measure_run
from dlvr_plugin.sweep.recorded_runs import join_recorded
from dlvr_plugin.sweep.sweep_file import read_sweep_file
from tests.stored.make import PLACE, answer_all

HERE = Path(__file__).parent
CLIP = [f'{index:08d}.png' for index in range(4)]


@pytest.fixture(params=['0.1.0', '0.2.0'])
def release(request, tmp_path, monkeypatch):
    """Unpack what a release has stored into the current folder, and return its number."""
    with tarfile.open(HERE / f'{request.param}.tar.xz') as archive:
        archive.extractall(tmp_path, filter='data')
    for path in tmp_path.rglob('*'):
        if path.suffix in ('.json', '.yml'):
            path.write_text(path.read_text().replace(str(PLACE), str(tmp_path)))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    return request.param


def test_a_run(release):
    state = Path('experiments/run/training_states/2.state')
    before = state.read_bytes()
    assert train.main(['-opt', 'run.yml', '--auto_resume', '--force_yml', 'train:total_iter=3']) == 0
    assert state.read_bytes() == before
    resumed = torch.load(state.with_name('3.state'), weights_only=True)
    assert resumed['iter'] == 3
    assert {float(each['step']) for each in resumed['optimizers'][0]['state'].values()} == {2.0}  # of G: once before


def test_stores(release, host_log):
    for name in ('half.lmdb', 'half', 'whole.lmdb'):
        assert main(['data', 'prepare', 'gt', name, '--jobs', '1']) == 0
        store = ClipStore(Path(name))
        for index, frame in enumerate(store.read_frames(store.clips['a'])):
            assert np.array_equal(frame, cv2.imread(f'gt/a/{CLIP[index]}'))
    assert len([line for line in host_log if '2 of them done' in line]) == 2
    assert host_log[-1].startswith('whole.lmdb is complete already')
    assert not [name for name in os.listdir() if 'partial' in name]


def test_an_evaluation(release):
    before = json.loads(Path('evaluation/metrics.json').read_text())['methods']
    results = ['--results', 'ours=gt', 'other=other', '--crop-border', '4', '--skip-frames', '0', '--jobs', '1']
    assert main(['report', 'evaluation']) == 0
    assert main(['evaluate', '--gt', 'gt', *results, '--metrics', 'ssim', 'tof', '--out', 'evaluation']) == 0
    after = json.loads(Path('evaluation/metrics.json').read_text())['methods']
    for method, found in before.items():
        assert after[method]['mean'] == pytest.approx(found['mean'], abs=1e-5)  # tOF 3 rounds differently


def test_a_checkpoint_and_a_half_finished_restoration(release):
    begun = Path('.restored.restoring/frames') / CLIP[0]
    if release != '0.1.0':  # which could not restore
        cv2.imwrite(str(begun), np.zeros((64, 96, 3), np.uint8))
    model = 'experiments/run/models/net_g_2.pth'
    assert main(['restore', 'lq/a', '--model', model, '-o', 'restored', '--segment', '2']) == 0
    assert sorted(os.listdir('restored')) == CLIP
    assert cv2.imread(f'restored/{CLIP[0]}').any() == (release == '0.1.0')


@pytest.mark.parametrize('release', ['0.2.0'], indirect=True)
def test_a_sweep(release, capsys):
    assert main(['sweep', 'run', 'sweep.yml', '--dry-run']) == 0
    assert '0 of 1 runs are left to do' in capsys.readouterr().out
    assert main(['sweep', 'table', 'sweep']) == 0
    assert 'Ours  1     12.' in capsys.readouterr().out


@pytest.mark.parametrize('release', ['0.2.0'], indirect=True)
def test_a_sweep_goes_on_testing_the_weights_that_it_began_with(release):
    """Not the averaged ones, which new sweeps test: its table would have values of both."""
    new = make_plan(read_sweep_file(Path('sweep.yml'), []), Path.cwd()).sweep
    sweep = join_recorded(new)
    assert (new.measure.averaged, sweep.measure.averaged) == (True, False)
    sweep.metrics_file(sweep.cases[0].runs[0]).unlink()

    def restore(file):
        raise InterruptedError(file.read_text())

    with pytest.raises(InterruptedError, match='param_key_g: params\n'):
        measure_run(sweep, 'sweep_Ours_seed0', restore)


@pytest.mark.parametrize('release', ['0.2.0'], indirect=True)
def test_a_survey(release, capsys):
    for answered in (1, 2):
        assert main(['survey', 'table', 'study']) == 0
        assert f'2 participants were invited, {answered} answered' in capsys.readouterr().out
        if answered == 1:
            answer_all(Path('study'), 1)
