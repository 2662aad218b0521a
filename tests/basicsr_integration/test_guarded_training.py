"""Under BasicSR's training script, the safeguards keep the signatures and the results of a fork's methods."""

import inspect
from types import MethodType

import pytest
import torch
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import MODEL_REGISTRY

from dlvr_plugin.basicsr_integration.scripts.guarded_training import GuardedTraining
from dlvr_plugin.core.random_state import mix_seeds
from dlvr_plugin.core.shared_generator import shared_generator
from tests.basicsr_integration.stock_runs import image_options

pytestmark = pytest.mark.extended

WRAPPED = ('validation', 'save', 'get_current_log', 'resume_training')
WRAPPED += ('update_learning_rate', 'feed_data', 'optimize_parameters')


class ForkModel(SRModel):
    def validation(self, loader, step, writer, save_img=True, extra=None):
        return step, save_img, extra

    def save(self, *args, best=False, **kwargs):
        super().save(*args, **kwargs)
        return best

    def resume_training(self, saved):
        if saved != 'own':
            super().resume_training(saved)
        return 'resumed'

    def optimize_parameters(self, step):
        super().optimize_parameters(step)
        self.check(step)


def test_methods_keep_their_signatures_and_results(pipeline, tmp_path, monkeypatch):
    attach, checked = GuardedTraining.attach, []

    def attach_and_expose(training, model, loaders):
        attach(training, model, loaders)

        def check(step):
            for name in WRAPPED:
                original = MethodType(getattr(ForkModel, name), model)
                assert inspect.signature(getattr(model, name)) == inspect.signature(original), name
            assert model.validation(loaders[0], step, None) == (step, True, None)
            assert model.validation(writer=None, step=step, loader=loaders[0], save_img=False) == (step, False, None)
            assert model.validation(loaders[0], step, None, extra=5) == (step, True, 5)
            assert [model.save(0, 77), model.save(0, current_iter=-1, best=True)] == [False, True]
            assert model.resume_training(saved='own') == 'resumed'
            (tmp_path / 'experiments/tiny/training_states/77.state').unlink()
            checked.append(step)

        model.check = check

    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'ForkModel', ForkModel)
    monkeypatch.setattr(GuardedTraining, 'attach', attach_and_expose)
    opt = image_options(tmp_path) | {'model_type': 'ForkModel'}
    opt['train']['pixel_opt'] = {'type': 'HuberLoss'}
    opt['logger']['save_checkpoint_freq'] = 99
    pipeline(opt)
    opt['train']['total_iter'] = 2
    pipeline(opt, '--auto_resume')
    assert checked == [1, 2]


def test_feed_data_and_the_step_continue_the_same_random_streams(entry_point, tmp_path, monkeypatch):
    samples = []

    def sample():
        if generator := shared_generator():  # not in the validation or in the trial step
            samples.append([torch.rand(()).item(), torch.rand((), generator=generator).item()])

    class SamplingModel(SRModel):
        def feed_data(self, data):
            sample()
            super().feed_data(data)

        def optimize_parameters(self, current_iter):
            sample()
            super().optimize_parameters(current_iter)

    monkeypatch.setitem(MODEL_REGISTRY._obj_map, 'SamplingModel', SamplingModel)
    opt = image_options(tmp_path) | {'model_type': 'SamplingModel'}
    opt['train'].update(pixel_opt={'type': 'HuberLoss'}, total_iter=2)
    assert entry_point(opt) == 0
    streams = [torch.Generator().manual_seed(mix_seeds(0, 0, iteration, 0, 1)) for iteration in (1, 2)]
    assert samples == [[torch.rand((), generator=each).item()] * 2 for each in streams for _ in range(2)]
    assert shared_generator() is None
