"""Tests that a diverged step is never applied, and that the run then stops or rolls back as configured."""

import math
import re
import shutil

import pytest
import torch
from basicsr.utils.registry import DATASET_REGISTRY

from dlvr_plugin import train as train_command
from dlvr_plugin.archs import LossNetT
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.runs.training.updates import BalanceMonitor
from tests.helpers import as_adversarial, as_host_model, tiny_options, write_options
from tests.runs.training.runs import finish, start_together


class DatasetWithNaN(ClipDataset):
    """A dataset in which one frame of one sample is NaN."""

    def __getitem__(self, index):
        sample = super().__getitem__(index)
        if sample['key'] == '001/00000002':
            sample[self.opt['nan_in']][0] = math.nan
        return sample


DATASET_REGISTRY.register(DatasetWithNaN)


@pytest.fixture
def run(clip_root, tmp_path, monkeypatch, host_log):
    """Return a function that trains with option overrides and returns the exit code, log and experiment folder."""
    root = tmp_path / 'root'
    monkeypatch.setenv('DLVR_ROOT', str(root))

    def train(total_iter=6, dataset=None, model_type='DiscriminativeSpaceModel', **options):
        shutil.rmtree(root, ignore_errors=True)  # BasicSR's archive names collide within the same second
        opt = tiny_options(clip_root, total_iter=total_iter, init_t_iters=1)
        if model_type == 'AdversarialModel':
            as_adversarial(opt)
        opt['train'].update(options)
        opt['datasets']['train'].update(dataset or {})
        opt['logger']['save_checkpoint_freq'] = 2
        code = train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))])
        return code, '\n'.join(host_log), root / 'experiments' / 'tiny'

    return train


def assert_checkpoints_are_finite(folder):
    paths = list(folder.glob('models/net_*.pth'))
    for path in paths:
        for value in torch.load(path, weights_only=True)['params'].values():
            assert value.isfinite().all(), path
    return paths


@pytest.mark.parametrize(
    ('nan_in', 'model_type'),
    [('lq', 'DiscriminativeSpaceModel'), ('gt', 'DiscriminativeSpaceModel'), ('gt', 'AdversarialModel')],
)
def test_nan_sample_stops_run_and_is_reported(run, nan_in, model_type):
    """The NaN sample occurs at some point in the first epoch, which has 10 iterations."""
    code, log, folder = run(total_iter=10, dataset={'type': 'DatasetWithNaN', 'nan_in': nan_in}, model_type=model_type)
    assert code == 1
    found = re.search(r'iteration (\d+) .*001/00000002.*loss is NaN.*net_', log)
    assert found, log[-800:]
    assert len(list((folder / 'training_states').iterdir())) == (int(found[1]) - 1) // 2
    assert_checkpoints_are_finite(folder)


def spoil_gradient(monkeypatch, letter, times, at_step=4):
    """Set a network's gradient to NaN ``times`` times, starting at step ``at_step``."""
    from dlvr_plugin.runs.training.updates import GuardedUpdates

    prepare, state = GuardedUpdates._prepare, {'steps': 0, 'left': times}

    def spoilt(self, parameters, of, max_norm, scaler):
        state['steps'] += of == letter
        if of == letter and state['steps'] >= at_step and state['left']:
            state['left'] -= 1
            parameters[0].grad.fill_(math.nan)
        prepare(self, parameters, of, max_norm, scaler)

    monkeypatch.setattr(GuardedUpdates, '_prepare', spoilt)


@pytest.mark.parametrize('letter', ['g', 't'])
def test_non_finite_gradient_stops_run(run, monkeypatch, letter):
    spoil_gradient(monkeypatch, letter, times=1)
    code, log, folder = run()
    assert code == 1
    assert f'gradient of net_{letter}' in log
    assert 'train.divergence.policy: rollback' in log
    assert assert_checkpoints_are_finite(folder)


@pytest.mark.parametrize(
    ('letter', 'model_type'),
    [('g', 'DiscriminativeSpaceModel'), ('t', 'AdversarialModel')],
)
def test_rollback_recovers_from_non_finite_gradient(run, monkeypatch, letter, model_type):
    spoil_gradient(monkeypatch, letter, times=1)
    code, log, folder = run(divergence={'policy': 'rollback'}, model_type=model_type)
    assert code == 0
    assert re.search(r'Rolling back to iteration \d.*1 of 3', log)
    state = torch.load(folder / 'training_states/6.state', weights_only=True)
    assert (state['iter'], state['rollbacks']) == (6, 1)
    assert_checkpoints_are_finite(folder)


def test_run_stops_after_max_rollbacks(run, monkeypatch):
    spoil_gradient(monkeypatch, 't', times=10)
    code, log, _ = run(divergence={'policy': 'rollback', 'max_rollbacks': 2})
    assert code == 1
    assert log.count('Rolling back to iteration') == 2
    assert 'rolled back 2 times' in log


def test_rollback_without_checkpoint_stops_run(run, monkeypatch):
    spoil_gradient(monkeypatch, 't', times=2, at_step=1)  # the trial step and the first real step
    code, log, _ = run(divergence={'policy': 'rollback'})
    assert code == 1
    assert 'no checkpoint' in log


def test_exploding_deformable_offsets_stop_run(run, monkeypatch):
    from basicsr.archs.arch_util import DCNv2Pack

    build = DCNv2Pack.__init__

    def explode(self, *args, **kwargs):
        build(self, *args, **kwargs)
        torch.nn.init.constant_(self.conv_offset.bias, 300)

    monkeypatch.setattr(DCNv2Pack, '__init__', explode)
    code, log, _ = run()
    assert code == 1
    assert re.search(r'iteration 2 .* 30\d pixels.*train.divergence.max_offset.*100', log)
    assert run(divergence={'max_offset': 400.0})[0] == 0
    assert run(divergence={'max_offset': None})[0] == 0


def test_gradients_are_clipped(run):
    code, log, folder = run(grad_clip_g=1e-6, optim_g={'type': 'Adam', 'lr': 1e-3, 'eps': 1.0})
    assert code == 0
    norms = [float(value) for value in re.findall(r'grad_norm_g: (\S+)', log)]
    assert norms
    assert min(norms) > 1e-5
    moment = sum(
        float(value['exp_avg'].square().sum())
        for value in torch.load(folder / 'training_states/6.state', weights_only=True)['optimizers'][0][
            'state'
        ].values()
    )
    assert moment**0.5 < 1e-6  # Adam's first moment averages the clipped gradients


@pytest.mark.parametrize(
    ('accuracies', 'advice'),
    [
        ((1.0, 1.0), 'saturated'),
        ((1.0, 0.0), 'collapsed'),
        ((0.0, 1.0), 'collapsed'),
        ((0.5, 0.51), 'chance'),
        ((0.8, 0.7), None),
    ],
)
def test_degenerate_loss_network_accuracy_triggers_warning(accuracies, advice):
    monitor = BalanceMonitor(patience=100)
    logs = dict(zip(('t_acc_real', 't_acc_fake'), accuracies, strict=True))
    early = [monitor.advice(iteration, logs) for iteration in range(10, 101, 10)]
    assert early == [None] * 10
    last = monitor.advice(110, logs)
    assert (advice in last) if advice else last is None
    assert monitor.advice(120, logs) is None  # the warning is not repeated immediately
    assert monitor.advice(5, {'l_pix': 1.0}) is None


@pytest.mark.parametrize(('init_t_iters', 'warnings'), [(6, 0), (4, 0), (3, 1)])
def test_saturation_is_reported_only_for_the_alternating_phase(run, monkeypatch, init_t_iters, warnings):
    class PerfectT(BalanceMonitor):
        def advice(self, current_iter, log, **flags):
            self.patience = 2
            return super().advice(current_iter, {'t_acc_real': 1.0, 't_acc_fake': 1.0}, **flags)

    monkeypatch.setattr('dlvr_plugin.runs.training.safeguards.BalanceMonitor', PerfectT)
    code, log, _ = run(init_t_iters=init_t_iters)
    assert (code, log.count('T has saturated')) == (0, warnings)


def test_loss_network_features_stay_finite_in_fp16():
    """Batch norm's sum of squares would overflow fp16, but PyTorch accumulates it in float32."""
    torch.manual_seed(0)
    net = LossNetT()
    with torch.autocast('cpu', dtype=torch.float16):
        features = net.extract(torch.rand(1, 3, 3, 64, 64))
    assert all(feature.isfinite().all() for feature in features)


UNEQUAL_RANKS = """
import torch
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.utils.registry import MODEL_REGISTRY

@MODEL_REGISTRY.register()
class UnequalRanks(VideoBaseModel):
    def optimize_parameters(self, current_iter):
        if self.opt['rank'] == 0 and current_iter == 2:
            {action}
        super().optimize_parameters(current_iter)

    def dist_validation(self, *args):
        print('Validated')
"""


def run_unequal_ranks(clip_root, root, action, entry):
    (module := clip_root / 'unequal.py').write_text(UNEQUAL_RANKS.format(action=action))
    as_host_model(opt := tiny_options(clip_root, total_iter=3))
    opt['datasets']['train']['gt_frames'] = 'middle'
    opt['datasets'].pop('val', None)
    opt.update(model_type='UnequalRanks', imports=[str(module)], val={'val_freq': 99, 'save_img': False})
    if entry == 'dlvr':
        del opt['val']
    codes = [finish(each) for each in start_together(opt, root, number=2, ENTRY_POINT=entry)]
    return codes, [(root / f'{rank}.log').read_text() for rank in (0, 1)]


@pytest.mark.slow
@pytest.mark.posix('fork')
def test_all_ranks_report_a_divergence_that_only_one_has_seen(clip_root, tmp_path):
    codes, logs = run_unequal_ranks(clip_root, tmp_path / 'root', 'self.cri_pix(self.gt * torch.nan, self.gt)', 'dlvr')
    assert codes == [1, 1]
    assert all('diverged at iteration 2' in each for each in logs), logs


@pytest.mark.slow
@pytest.mark.posix('fork')
def test_model_may_validate_on_only_one_rank(clip_root, tmp_path):
    action = 'self.validation(torch.utils.data.DataLoader([0]), current_iter, None, False)'
    codes, logs = run_unequal_ranks(clip_root, tmp_path / 'root', action, 'script')
    assert (codes, ['Validated' in each for each in logs]) == ([0, 0], [True, False]), logs
