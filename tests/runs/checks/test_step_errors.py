"""Tests that a failed step is traced to the part that cannot process clips."""

import inspect
from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import CombinedLoss
from dlvr_plugin.runs.checks.batch_fit import recording_losses
from dlvr_plugin.runs.checks.loss_inputs import report_broadcasts
from dlvr_plugin.runs.checks.step_errors import explaining_failure


@pytest.mark.parametrize(
    ('generator', 'advice'), [(nn.Conv2d(3, 3, 1), 'num_frame: 1'), (nn.Identity(), 'VideoRecurrentGANModel')]
)
def test_a_convolution_on_clips_is_traced_to_the_generator_or_the_loss(generator, advice):
    model = SimpleNamespace(lq=torch.zeros(1, 2, 3, 8, 8), net_g=generator, opt={'network_g': {}})

    def step():
        model.output = generator(model.lq)
        nn.Conv2d(3, 3, 1)(model.output)  # as in a VGG loss

    with pytest.raises(InvalidValueError, match=advice), explaining_failure(model):
        step()


def test_report_has_the_shapes_and_the_values_of_the_options():
    opt = {'model_type': 'SRModel', 'network_g': {'num_in_ch': 1}, 'datasets': {'train': {'gt_size': 32}}}
    model = SimpleNamespace(lq=torch.zeros(2, 3, 8, 8), gt=torch.zeros(2, 3, 32, 32), net_g=nn.Conv2d(1, 3, 1), opt=opt)
    with pytest.raises(InvalidValueError) as caught, explaining_failure(model):
        model.net_g(model.lq)
    words = ('num_in_ch', 'lq (2, 3, 8, 8)', 'gt (2, 3, 32, 32)', 'datasets.train.gt_size: 32', 'model_type: SRModel')
    assert [word for word in words if word not in str(caught.value)] == []


class Faulty(nn.Module):
    def forward(self, frames):
        return frames + frames[:, :2]


def test_failure_in_a_custom_network_names_its_line():
    model = SimpleNamespace(lq=torch.zeros(1, 3, 8, 8), net_g=nn.Sequential(Faulty()), opt={'network_g': {}})
    with pytest.raises(InvalidValueError) as caught, explaining_failure(model):
        model.net_g(model.lq)
    assert f'Faulty, at {__file__}:{inspect.getsourcelines(Faulty.forward)[1] + 1}' in str(caught.value)
    assert isinstance(caught.value, RuntimeError)  # a user's loop may skip such a batch


def test_failure_in_another_network_is_not_blamed_on_the_discriminator():
    model = SimpleNamespace(lq=torch.zeros(1, 3, 8, 8), net_degrade=Faulty(), opt={'network_d': {}})
    with pytest.raises(RuntimeError) as caught, explaining_failure(model):
        model.net_degrade(model.lq)
    assert not isinstance(caught.value, InvalidValueError)


@pytest.mark.filterwarnings('ignore:Using a target size')
@pytest.mark.parametrize(('shape', 'count'), [((2, 1, 8, 8), 1), ((2, 3, 8, 8), 0)])
def test_broadcast_inside_a_combined_loss_is_reported_once(shape, count):
    model, found = SimpleNamespace(opt={}, cri_pix=CombinedLoss(losses=[CombinedLoss(losses=[nn.L1Loss()])])), []
    report_broadcasts(model, found.append)
    for _ in range(2):
        model.cri_pix(torch.zeros(shape), torch.ones(2, 5, 3, 8, 8))
    assert [each.partition(' gets')[0] for each in found] == ['train.pixel_opt.losses[0].losses[0]: L1Loss'] * count


def test_model_may_reduce_per_sample_values_and_log_its_own_style_loss():
    model = type('Own', (), {})()
    model.cri_perceptual = nn.L1Loss(reduction='none')
    with recording_losses(model):
        values = model.cri_perceptual(torch.tensor([1.0, 2.0]), torch.zeros(2))
        model.log_dict = {'l_percep': values.mean().item(), 'l_style': 0.5}
    with pytest.raises(InvalidValueError, match='reduction'), recording_losses(model):
        model.log_dict['l_percep'], model.log_dict['l_style'] = model.cri_perceptual(values, torch.zeros(2)).tolist()


@pytest.mark.slow
def test_watched_loss_compiles_as_one_graph():
    model = SimpleNamespace(opt={}, cri_pix=nn.L1Loss())
    report_broadcasts(model, print)
    step = torch.compile(lambda x, y: 2 * model.cri_pix(x, y), fullgraph=True, backend='eager')
    with recording_losses(model), explaining_failure(model):
        assert step(torch.zeros(1, 3, 8, 8), torch.ones(1, 3, 8, 8)) == 2
