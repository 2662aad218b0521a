"""Tests of the trial step that runs before training and must leave no side effects."""

import copy
import random

import pytest
import torch

from dlvr_plugin import train as train_command
from dlvr_plugin.runs.pipelines import training_loop as setup
from tests.helpers import tiny_options, video_test_set, write_options


@pytest.fixture
def run(clip_root, tmp_path, monkeypatch):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))

    def run(**changes):
        opt = tiny_options(clip_root, total_iter=1, init_t_iters=0)
        opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
        opt['val'] = {'val_freq': 1, 'save_img': False, 'metrics': {'tof': {'type': 'calculate_tof'}}}
        opt['train'].update(changes)
        return train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))])

    return run


def everything(training):
    model = training.model
    networks = {name: value.state_dict() for name, value in vars(model).items() if isinstance(value, torch.nn.Module)}
    optimizers = [optimizer.state_dict() for optimizer in model.optimizers]
    flags = [(each.requires_grad, each.grad) for each in model.net_g.parameters()]
    numbers = random.getstate(), torch.random.get_rng_state()
    of_check = {'start_warnings', 'explaining_validation', 'optimize_parameters'}
    attributes = vars(model).keys() - of_check
    return copy.deepcopy((networks, optimizers, flags, numbers, len(attributes)))


@pytest.mark.extended
@pytest.mark.parametrize('changes', [{}, {'amp': 'fp16'}, {'ema_decay': 0.9, 'accum_iter': 2}])
def test_trial_step_leaves_training_state_unchanged(run, monkeypatch, changes):
    seen = []
    try_out = setup.Training.try_out

    def watched(training, *args):
        seen.append(everything(training))
        try_out(training, *args)
        seen.append(everything(training))

    monkeypatch.setattr(setup.Training, 'try_out', watched)
    assert run(**changes) == 0
    before, after = seen
    torch.testing.assert_close(after, before, rtol=0, atol=0, equal_nan=True)


def test_invalid_validation_setup_fails_before_writing_files(clip_root, tmp_path, monkeypatch, host_log):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    opt = tiny_options(clip_root)
    opt['datasets']['val'] = video_test_set(clip_root, num_frame=3)
    metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 40}}
    opt['val'] = {'val_freq': 2, 'save_img': False, 'metrics': metrics}
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'tiny.yml'))]) == 1
    assert 'crop_border' in next(line for line in reversed(host_log) if 'Error' in line)
    assert not (tmp_path / 'root').exists()
