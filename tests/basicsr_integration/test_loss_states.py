"""The wrappers that save and restore T keep the signatures and the results of a fork's methods."""

import inspect

import pytest
import torch

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.basicsr_integration.patches import loss_states
from tests.method.calls import pair


def fork_model(folder, resume, base=object):
    class Model(base):
        def __init__(self):
            self.opt, self.cri_pix = {'path': {'training_states': folder}}, LearnedPerceptualLoss(recipe='texture')

        def save_training_state(self, step, *, original=None, wrapper=None):
            torch.save({'iter': step}, folder / f'{step}.state')
            return original, wrapper

        resume_training = resume

    loss_states.install(Model)
    return Model


@pytest.mark.parametrize(
    ('resume', 'call'),
    [
        (lambda self, state: 7, lambda method, state: method(state=state)),
        (lambda self, opt, resume_state: 7, lambda method, state: method({'name': 'run'}, state)),
        (lambda self, state, original: 7, lambda method, state: method(state, original=True)),
        (lambda self, state: state.clear() or 7, lambda method, state: method(state)),
    ],
)
def test_t_is_restored_through_a_changed_signature(tmp_path, resume, call):
    kind = fork_model(tmp_path, resume)
    saved, resumed = kind(), kind()
    saved.cri_pix(*pair())
    assert saved.save_training_state(step=1, original=2, wrapper=3) == (2, 3)
    assert inspect.signature(kind.resume_training) == inspect.signature(resume)
    assert call(resumed.resume_training, torch.load(tmp_path / '1.state', weights_only=True)) == 7
    assert resumed.cri_pix.steps == 1
    assert vars(resumed).keys() == {'opt', 'cri_pix'}


@pytest.mark.parametrize('calls_base', [False, True])
def test_method_that_takes_a_path_restores_t_or_warns(tmp_path, host_log, calls_base):
    base = fork_model(tmp_path, lambda self, state: None)

    def resume(self, path):
        if calls_base:
            base.resume_training(self, torch.load(path, weights_only=True))
        return path

    saved, resumed = base(), fork_model(tmp_path, resume, base)()
    saved.cri_pix(*pair())
    saved.save_training_state(1)
    assert resumed.resume_training(tmp_path / '1.state') == tmp_path / '1.state'
    assert resumed.cri_pix.steps == calls_base
    assert sum('T restarts' in line for line in host_log) == (not calls_base)


def test_model_without_a_state_folder_saves_with_a_warning(tmp_path, host_log):
    model = fork_model(tmp_path, lambda self, state: None)()
    model.opt = {}
    assert model.save_training_state(1, original=2) == (2, None)
    assert ['T was not saved' in line for line in host_log] == [True]
