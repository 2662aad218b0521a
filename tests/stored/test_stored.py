"""Backward compatibility tests: files created by earlier releases with ``make.py`` can still be loaded and resumed."""

import json
import os
import re
import tarfile
from hashlib import sha256
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin import train
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.filesystem.outputs import MANIFEST
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from dlvr_plugin.tools.sweep.cases import make_plan
from dlvr_plugin.tools.sweep.measure_run import measure_run
from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
from dlvr_plugin.tools.sweep.sweep_file import read_sweep_file
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from dlvr_plugin.weights.model_zoo import is_model_name, resolve_weights
from tests.stored.make import PLACE, answer_all

HERE = Path(__file__).parent
CLIP = [f'{index:08d}.png' for index in range(4)]
RELEASES = tuple(f'0.{number}.0' for number in range(1, 13))


@pytest.fixture(params=RELEASES)
def release(request, tmp_path, monkeypatch):
    """Extract the archive of a release into the working directory and return the version number."""
    with tarfile.open(HERE / f'{request.param}.tar.xz') as archive:
        archive.extractall(tmp_path, filter='data')
    for path in tmp_path.rglob('*'):
        if path.suffix in ('.json', '.yml'):
            old = path.read_bytes()
            new = old.replace(PLACE.as_posix().encode(), tmp_path.as_posix().encode())
            path.write_bytes(new)
            if (manifest := path.with_name(MANIFEST)).exists():  # a new path must not count as a user's edit
                manifest.write_text(manifest.read_text().replace(sha256(old).hexdigest(), sha256(new).hexdigest()))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    return request.param


def test_old_training_state_can_be_resumed(release):
    state = Path('experiments/run/training_states/2.state')
    before = state.read_bytes()
    assert train.main(['-opt', 'run.yml', '--auto_resume', '--force_yml', 'train:total_iter=3']) == 0
    assert state.read_bytes() == before
    resumed = torch.load(state.with_name('3.state'), weights_only=True)
    assert resumed['iter'] == 3
    assert {float(each['step']) for each in resumed['optimizers'][0]['state'].values()} == {2.0}  # 1 old + 1 new G step


def test_data_prepare_resumes_legacy_datasets(release, host_log):
    for name in ('half.lmdb', 'half', 'whole.lmdb'):
        assert main(['data', 'prepare', 'gt', name, '--jobs', '1']) == 0
        store = ClipStore(Path(name))
        for index, frame in enumerate(store.read_frames(store.clips['a'])):
            assert np.array_equal(frame, cv2.imread(f'gt/a/{CLIP[index]}'))
    assert len([line for line in host_log if re.search(r'\b2 [a-z ]*(done|already)', line)]) == 2
    assert re.match(r'whole\.lmdb .*already', host_log[-1])
    assert not [name for name in os.listdir() if 'partial' in name]


def test_old_evaluation_results_can_be_loaded_and_reproduced(release):
    before = json.loads(Path('evaluation/metrics.json').read_text())['methods']
    results = ['--results', 'ours=gt', 'other=other', '--crop-border', '4', '--skip-frames', '0', '--jobs', '1']
    results += ['--tof-crop', 'none'] * (release in RELEASES[:11])  # these releases did not apply the border to tOF
    assert main(['report', 'evaluation']) == 0
    assert main(['evaluate', '--gt', 'gt', *results, '--metrics', 'ssim', 'tof', '--out', 'evaluation']) == 0
    after = json.loads(Path('evaluation/metrics.json').read_text())['methods']
    for method, found in before.items():
        assert after[method]['mean'] == pytest.approx(found['mean'], abs=1e-5)  # tOF version 3 rounds differently
    assert bool(list(Path('evaluation').glob('*_kept*'))) <= (release in RELEASES[:3])  # they had no manifest


def test_old_units_are_read_with_their_current_wording(release):
    assert read_evaluation('evaluation')['metrics']['tof']['unit'] == 'pixels per frame'


def test_checkpoint_restores_and_interrupted_job_resumes_or_is_left_alone(release, host_log):
    first_frame = Path('.restored.restoring/frames') / CLIP[0]
    if release != '0.1.0':  # 0.1.0 had no restore command
        cv2.imwrite(str(first_frame), np.zeros((64, 96, 3), np.uint8))
    words = ['restore', 'lq/a', '--model', 'experiments/run/models/net_g_2.pth', '-o', 'restored', '--segment', '2']
    is_resumed = release in RELEASES[8:]  # the plans of 0.9 and 0.10 are those of 0.11
    if release != '0.1.0' and not is_resumed:
        assert (main(words), first_frame.exists()) == (1, True)
        assert 'start again' in host_log[-1]
        words.append('--force')
    assert main(words) == 0
    assert sorted(os.listdir('restored')) == CLIP
    assert cv2.imread(f'restored/{CLIP[0]}').any() != is_resumed


@pytest.mark.parametrize('release', ['0.11.0'], indirect=True)
@pytest.mark.parametrize('weights', ['phone', 'dlvr_plugin/inference/bundled/phone.safetensors'])
def test_run_that_started_from_a_removed_model_resumes(release, weights):
    Path('run.yml').write_text(Path('run.yml').read_text().replace('zeros.pth', weights))
    assert train.main(['-opt', 'run.yml', '--auto_resume', '--force_yml', 'train:total_iter=3']) == 0
    assert Path('experiments/run/training_states/3.state').exists()


@pytest.mark.parametrize('release', RELEASES[1:], indirect=True)
def test_finished_sweep_from_older_release_is_not_rerun(release, capsys):
    assert main(['sweep', 'run', 'sweep.yml', '--dry-run']) == 0
    assert '0 of 1 runs' in capsys.readouterr().out
    assert main(['sweep', 'table', 'sweep']) == 0
    assert 'Ours  1     12.' in capsys.readouterr().out


@pytest.mark.parametrize('release', ['0.4.0'], indirect=True)
def test_adding_a_label_to_a_finished_sweep_repeats_nothing(release, capsys):
    Path('sweep.yml').write_text(Path('sweep.yml').read_text().replace('Ours: {}', 'Ours: {label: Learned}'))
    assert main(['sweep', 'run', 'sweep.yml', '--only', 'Learned', '--dry-run']) == 0
    assert '0 of 1 runs' in capsys.readouterr().out
    assert main(['sweep', 'run', 'sweep.yml']) == 0
    assert main(['sweep', 'table', 'sweep']) == 0
    assert 'Learned  1     12.' in capsys.readouterr().out


@pytest.mark.parametrize('release', ['0.2.0'], indirect=True)
def test_legacy_sweep_evaluates_non_ema_weights(release):
    """New sweeps evaluate the EMA weights. Switching an old sweep over would mix both kinds of results in its table."""
    new = make_plan(read_sweep_file(Path('sweep.yml'), []), Path.cwd()).sweep
    sweep = join_recorded(new)
    assert (new.measure.averaged, sweep.measure.averaged) == (True, False)
    sweep.metrics_file(sweep.cases[0].runs[0]).unlink()

    def restore(file):
        raise InterruptedError(file.read_text())

    with pytest.raises(InterruptedError, match='param_key_g: params\n'):
        measure_run(sweep, 'sweep_Ours_seed0', restore)


@pytest.mark.extended
@pytest.mark.parametrize('release', RELEASES[1:], indirect=True)
def test_legacy_user_study_can_be_resumed(release, capsys):
    for answered in (1, 2):
        assert main(['survey', 'table', 'study']) == 0
        assert re.search(rf'\b2 invited\D+{answered}\b', capsys.readouterr().out)
        if answered == 1:
            answer_all(Path('study'), 1)


def test_former_path_of_a_bundled_model_still_names_it():
    former = '/site-packages/dlvr_plugin/inference/bundled/footage.safetensors'
    assert resolve_weights(former) == resolve_weights('footage')
    assert is_model_name(former)


@pytest.mark.parametrize('release', ['0.11.0'], indirect=True)
def test_sweep_keeps_the_recipe_that_layers_has_selected(release):
    overrides = 'Ours: {}, New: {options: {train.perceptual_opt: {type: LearnedPerceptualLoss, layers: [1, 2]}}}'
    Path('sweep.yml').write_text(Path('sweep.yml').read_text().replace('Ours: {}', overrides))
    for _ in range(2):  # the first pass records the sweep in the current format
        write_sweep(sweep := join_recorded(make_plan(read_sweep_file(Path('sweep.yml'), []), Path.cwd()).sweep))
        assert sweep.cases[1].runs[0].options['train']['perceptual_opt']['recipe'] == 'pointwise'
