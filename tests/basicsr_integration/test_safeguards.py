"""Each safeguard works with both BasicSR's script and ``dlvr train``."""

import signal
import sys

import pytest
import torch
from basicsr.models.edvr_model import EDVRModel

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.runs.evaluation import validation
from dlvr_plugin.train import train_pipeline
from tests.basicsr_integration.stock_runs import stock_options, weights_in
from tests.helpers import tiny_options, video_test_set, write_options
from tests.runs.training.runs import assert_equal, go_back_to


@pytest.fixture
def opt(clip_root):
    opt = tiny_options(clip_root, total_iter=3)
    opt['logger']['save_checkpoint_freq'] = 3
    return opt


@pytest.fixture
def before_call(monkeypatch):
    """Run an action with the arguments of a function, before its first call that meets a condition."""

    def patch(owner, name, condition, action):
        original, actions = getattr(owner, name), [action]

        def call(*args, **kwargs):
            if actions and condition(*args):
                actions.pop()(*args)
            return original(*args, **kwargs)

        monkeypatch.setattr(owner, name, call)

    return patch


def saved_iterations(root):
    return sorted(int(path.stem) for path in root.glob('experiments/tiny/training_states/*.state'))


def logged(host_log, text):
    return lambda *_: any(text in line for line in host_log)


@pytest.mark.extended
@pytest.mark.parametrize('number', [signal.SIGINT, getattr(signal, 'SIGHUP', signal.SIGTERM)])
def test_signal_saves_a_checkpoint_that_resumes_exactly(entry_point, opt, tmp_path, before_call, host_log, number):
    if (handler := signal.getsignal(number)) == signal.SIG_IGN and number.name == 'SIGHUP':
        pytest.skip('the tests run under nohup')
    before_call(EDVRModel, 'feed_data', logged(host_log, 'iter:       1,'), lambda *_: signal.raise_signal(number))
    assert entry_point(opt) == 128 + number
    assert (saved_iterations(tmp_path), signal.getsignal(number)) == ([2], handler)
    assert entry_point(opt, '--auto_resume') == 0
    resumed = weights_in(tmp_path)
    assert entry_point(opt) == 0
    assert_equal(resumed, weights_in(tmp_path))


@pytest.mark.extended
def test_interrupted_validation_is_saved_and_repeated(entry_point, opt, tmp_path, before_call, host_log):
    opt['datasets']['val'] = video_test_set(tmp_path, num_frame=3)
    opt['val'] = {'val_freq': 2, 'save_img': True}
    before_call(validation, 'write_image', lambda *_: True, lambda *_: signal.raise_signal(signal.SIGTERM))
    assert (entry_point(opt), saved_iterations(tmp_path)) == (128 + signal.SIGTERM, [2])
    assert entry_point(opt, '--auto_resume') == 0
    interrupted, last = (len(list(tmp_path.glob(f'experiments/tiny/visualization/{i}/**/*.png'))) for i in (2, 3))
    assert interrupted == last > 1


def test_data_error_saves_the_finished_iterations(entry_point, opt, tmp_path, before_call, host_log):
    def fail(*_):
        raise DataError('frame.png is corrupt.')

    before_call(ClipDataset, '__getitem__', logged(host_log, 'iter:       2,'), fail)
    assert (entry_point(opt), saved_iterations(tmp_path)) == (1, [2])
    assert 'frame.png' in host_log[-1]


@pytest.mark.parametrize('tasks', ['1', '2'])
def test_locked_folder_is_left_alone(entry_point, opt, tmp_path, host_log, monkeypatch, tasks):
    monkeypatch.setenv('SLURM_STEP_NUM_TASKS', tasks)
    (folder := tmp_path / 'experiments/tiny').mkdir(parents=True)
    with FolderLock(lock_beside(folder), folder):
        assert entry_point(opt) == 1
    assert list(folder.parent.rglob('*')) == [folder]
    assert 'in use' in host_log[-1]
    assert ('--launcher slurm' in host_log[-1]) == (tasks == '2')


def test_resuming_applies_changed_options_and_keeps_the_earlier_file(entry_point, opt, tmp_path, host_log):
    opt['logger']['save_checkpoint_freq'] = 1
    assert entry_point(opt) == 0
    earlier = (tmp_path / 'run.yml').read_text()
    opt['train']['optim_g']['lr'], opt['train']['total_iter'] = 0.002, 4
    assert entry_point(opt, '--auto_resume') == 0
    assert logged(host_log, 'train.optim_g.lr: 0.0001 -> 0.002')()
    state = torch.load(tmp_path / 'experiments/tiny/training_states/4.state')
    assert state['optimizers'][0]['param_groups'][0]['lr'] == 0.002
    assert (tmp_path / 'experiments/tiny/run_until_3.yml').read_text().endswith(earlier)
    assert entry_point(opt, '--auto_resume', '-opt', str(tmp_path / 'experiments/tiny/run.yml')) == 0


def test_run_without_a_seed_resumes_exactly(entry_point, opt, tmp_path):
    del opt['manual_seed']
    opt['logger']['save_checkpoint_freq'] = 1
    assert entry_point(opt) == 0
    expected = weights_in(tmp_path, 3)
    go_back_to(tmp_path, 'tiny', 2)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(tmp_path, 3), expected)


@pytest.mark.extended
@pytest.mark.parametrize(
    'changes',
    [{'amp': 'bf16', 'channels_last': True}, {'amp': 'fp16'}, {'grad_clip_g': 1e-9}, {'compile': ['net_g']}],
    ids=str,
)
def test_loop_options_have_the_same_effect(opt, pipeline, tmp_path, monkeypatch, changes):
    monkeypatch.setattr(torch, 'compile', lambda forward: lambda x: forward(x) / 2)
    pipeline(opt, root=tmp_path / 'plain')
    opt['train'].update(changes)
    pipeline(opt)
    train_pipeline(tmp_path / 'dlvr', ['-opt', str(write_options(opt, tmp_path / 'dlvr.yml'))])
    assert_equal(weights_in(tmp_path), weights_in(tmp_path / 'dlvr'))
    with pytest.raises(AssertionError):
        assert_equal(weights_in(tmp_path), weights_in(tmp_path / 'plain'))


def test_sampler_and_optimizer_of_a_fork_are_used(opt, pipeline, monkeypatch):
    calls, script = [], sys.modules['basicsr.train']

    class Sampler(script.EnlargedSampler):
        def __iter__(self):
            calls.append('sampler')
            return super().__iter__()

    def get_optimizer(model, kind, *args, **kwargs):
        calls.append(kind)
        return torch.optim.Adam(*args, **kwargs)

    monkeypatch.setattr(script, 'EnlargedSampler', Sampler)
    monkeypatch.setattr('dlvr_plugin.basicsr_integration.patches.speedups._BASICSR_GET_OPTIMIZER', get_optimizer)
    pipeline(opt)
    assert set(calls) == {'sampler', 'Adam'}


UNPATCHED = """
import sys, basicsr
for file in ('paper.yml', 'loss.yml'):
    sys.argv[1:] = '-opt', file
    basicsr.train_pipeline(file[:-4])
for module in [each for name, each in sys.modules.items() if name.startswith('basicsr')]:
    for owner in (module, *(each for each in vars(module).values() if isinstance(each, type))):
        for each in vars(owner).values():
            assert 'basicsr_integration' not in str(getattr(each, '__code__', '')), each
"""


@pytest.mark.slow
def test_both_methods_train_without_patches(opt, python, tmp_path):
    write_options(opt, tmp_path / 'paper.yml')
    write_options(stock_options(tmp_path, 'SRModel', 'perceptual_opt'), tmp_path / 'loss.yml')
    output = python('-c', UNPATCHED, DLVR_PATCHES='0')
    assert all(name in output for name in ('l_g_content: ', 'l_percep: '))
    assert 'DLVR_PATCHES=0' in next(tmp_path.glob('paper/experiments/tiny/*.log')).read_text()


def test_override_can_add_a_whole_section(entry_point, opt, host_log):
    assert entry_point(opt, '--force_yml', 'train:perceptual_opt={type: AntialiasingLoss, loss_weight: 0.1}') == 0
    assert any('l_g_percep' in line for line in host_log)
