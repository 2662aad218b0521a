"""A sweep never shows or reuses scores whose weights, frames or test set have changed."""

import json
import logging
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.sweep.curves import read_checkpoints
from dlvr_plugin.tools.sweep.results import read_results, result_of
from dlvr_plugin.tools.sweep.run_state import next_step
from dlvr_plugin.tools.sweep.sweep_folder import read_sweep
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.helpers import make_lq

RUN = Path('experiments/s_Ours_seed0')
COMMON = """
name: base
model_type: SRModel
scale: 4
num_gpu: 0
network_g: {type: SRVGGNetCompact, num_feat: 4, num_conv: 1, upscale: 4}
path: {}
"""
TRAIN = """
datasets:
  train: {name: t, type: ClipDataset, dataroot_gt: train, num_frame: 1, gt_frames: middle, gt_size: 16,
          io_backend: {type: disk}, num_worker_per_gpu: 0, batch_size_per_gpu: 1}
train:
  optim_g: {type: Adam, lr: 0.001}
  scheduler: {type: MultiStepLR, milestones: [9], gamma: 0.5}
  total_iter: 2
  pixel_opt: {type: L1Loss}
logger: {print_freq: 1, save_checkpoint_freq: 1, use_tb_logger: false}
"""
TEST = 'datasets: {test: {name: t, type: ClipTestDataset, dataroot_gt: gt, dataroot_lq: lq, num_frame: 1}}'
SWEEP = """
name: s
base: train.yml
seeds: [0]
options: {train.optim_g.lr: 0.001, train.total_iter: 2}
cases: {Ours: {}}
measure: {test: test.yml, metrics: [psnr], checkpoints: last}
"""


def run_here(sweep, case, run, environment):
    """Replace ``RunProcess``, to avoid starting Python for each step."""
    for action, words in (('training', ['train']), ('measuring', [])):
        if (step := next_step(sweep, case, run)) and step.action == action:
            assert main([*words, *step.command[3:]]) == 0
    assert next_step(sweep, case, run) is None
    return SimpleNamespace(poll=lambda: 0, activity=str)


@pytest.fixture(autouse=True)
def _workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    monkeypatch.setattr('dlvr_plugin.tools.sweep.scheduler.RunProcess', run_here)
    monkeypatch.setattr('dlvr_plugin.tools.sweep.scheduler._POLL_SECONDS', 0)
    for name, text in (('train', COMMON + TRAIN), ('test', COMMON + TEST), ('s', SWEEP)):
        Path(f'{name}.yml').write_text(text)
    for root in ('train', 'gt'):
        make_clip(Path(root, 'a'), 5, (32, 32))
    make_lq(Path('gt'), Path('lq'))


def score(changes='', name='s'):
    assert dlvr(f'sweep run s.yml --force_yml name={name} {changes}') == 0
    return result_of(read_results(read_sweep(f'sweeps/{name}')).cases['Ours'].of_seed(0))['mean']['psnr']


def test_log_of_a_test_is_closed_so_that_windows_can_replace_its_folder():
    score()
    files = [getattr(each, 'baseFilename', '') for each in logging.getLogger('basicsr').handlers]
    assert not any('test_s_Ours' in file for file in files)


def as_earlier_release():
    for file in Path('sweeps').rglob('stages.json'):
        file.write_text(
            json.dumps({key: each for key, each in json.loads(file.read_text()).items() if key != 'inputs'})
        )


def replace_weights():
    shutil.copy(RUN / 'models/net_g_1.pth', RUN / 'models/net_g_latest.pth')


def replace_frame(root):
    first, second, *_ = sorted(Path(root).rglob('*.png'))[2:]
    shutil.copy(second, first)


CHANGES = {
    'weights': replace_weights,
    'gt': lambda: replace_frame('gt'),
    'frames': lambda: replace_frame('results'),
    'new clip': lambda: [shutil.copytree(f'{root}/a', f'{root}/b') for root in ('gt', 'lq')],
    'lq': lambda: replace_frame('lq'),
    'later training': lambda: (RUN / 'train_s_29990101_000000.log').touch(),
}


@pytest.mark.parametrize('deleted', [RUN, RUN / 'training_states'])
def test_retrained_run_gets_the_score_of_its_new_weights(deleted):
    old = score('measure:checkpoints=all')
    shutil.rmtree(deleted)
    changes = 'measure:checkpoints=all options:train.total_iter=1'
    assert score(changes) == score(changes, 'fresh') != old
    sweep = read_sweep('sweeps/s')
    assert list(read_checkpoints(sweep, sweep.cases)) == ['Ours@1']


@pytest.mark.parametrize(
    ('change', 'is_old'),
    [(name, is_old) for is_old in (False, True) for name in CHANGES if name != ('lq' if is_old else 'later training')],
)
def test_changed_input_hides_the_score_until_it_is_recomputed(host_log, change, is_old):
    old = score()
    if is_old:
        as_earlier_release()
    CHANGES[change]()
    assert dlvr('sweep table s') == 1
    assert 'outdated' in host_log[-2]
    assert (score() != old) == (change in ('weights', 'gt', 'lq'))


@pytest.mark.parametrize('is_old', [False, True])
def test_copied_inputs_and_deleted_frames_leave_a_sweep_finished(is_old):
    old = score()
    if is_old:
        as_earlier_release()
    shutil.rmtree('results')
    for folder in ('experiments', 'gt', 'lq'):
        shutil.copytree(shutil.move(folder, f'{folder}_old'), folder, copy_function=shutil.copy)
    Path('gt/a/Thumbs.db').touch()
    assert score() == old
    assert not Path('results').exists()
    replace_frame('lq')
    assert dlvr('sweep table s') == 1


@pytest.mark.parametrize(('root', 'named'), [('gt/a', 'single images'), ('gt', 'skip_frames')])
def test_unsuitable_test_set_is_rejected_before_training(host_log, root, named):
    Path('test.yml').write_text(COMMON + TEST.replace('gt, dataroot_lq: lq', root))
    assert dlvr('sweep run s.yml --dry-run --force_yml measure:metrics=[tof]') == 1
    assert named in host_log[-1]


@pytest.mark.slow
@pytest.mark.parametrize('is_prerequisite', [True, False])
def test_run_from_earlier_starting_weights_stops_the_sweep(host_log, is_prerequisite):
    stage = 'before: {pre: {base: train.yml, seeds: shared}}\n'
    weights = '{pre}/models/net_g_latest.pth' if is_prerequisite else 'start.pth'
    if not is_prerequisite:
        score(name='first')
        shutil.copy('experiments/first_Ours_seed0/models/net_g_1.pth', weights)
    text = SWEEP.replace('Ours: {}', f"Ours: {{options: {{path.pretrain_network_g: '{weights}'}}}}")
    Path('s.yml').write_text(text + stage * is_prerequisite)
    assert score() == score()
    if is_prerequisite:
        shutil.rmtree('experiments/s_pre_shared')
    else:
        shutil.copy('experiments/first_Ours_seed0/models/net_g_2.pth', weights)
        assert dlvr('sweep table s') == 1
    assert dlvr('sweep run s.yml') == 1
    assert all(part in host_log[-1] for part in (RUN.name, 'started from', 'allow: [changed_options]'))
    shutil.rmtree(RUN)
    assert score() == score()
