"""Tests that a failed step is traced to the part that cannot process clips."""

import inspect
from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import CombinedLoss
from dlvr_plugin.runs.checks.step_errors import explaining_step_errors, report_broadcasts


@pytest.mark.parametrize(
    ('generator', 'advice'), [(nn.Conv2d(3, 3, 1), 'num_frame: 1'), (nn.Identity(), 'VideoRecurrentGANModel')]
)
def test_a_convolution_on_clips_is_traced_to_the_generator_or_the_loss(generator, advice):
    model = SimpleNamespace(lq=torch.zeros(1, 2, 3, 8, 8), opt={})

    def step():
        model.output = generator(model.lq)
        nn.Conv2d(3, 3, 1)(model.output)  # as in a VGG loss

    with pytest.raises(InvalidValueError, match=advice), explaining_step_errors(model):
        step()


def test_advice_for_a_single_image_network_names_only_missing_options():
    opt = {'model_type': 'SRModel', 'datasets': {'train': {'type': 'ClipDataset', 'num_frame': 1}}}
    model = SimpleNamespace(lq=torch.zeros(2, 1, 3, 8, 8), opt=opt)
    with (
        pytest.raises(InvalidValueError, match='Set datasets.train.gt_frames: middle.$'),
        explaining_step_errors(model),
    ):
        nn.Conv2d(3, 3, 1)(model.lq)


class Faulty(nn.Module):
    def forward(self, frames):
        return frames + frames[:, :2]


def test_failure_in_a_custom_network_names_its_line():
    model = SimpleNamespace(lq=torch.zeros(1, 3, 8, 8), net_g=nn.Sequential(Faulty()), opt={'network_g': {}})
    with pytest.raises(InvalidValueError) as caught, explaining_step_errors(model):
        model.net_g(model.lq)
    assert f'Faulty, at {__file__}:{inspect.getsourcelines(Faulty.forward)[1] + 1}' in str(caught.value)
    assert isinstance(caught.value, RuntimeError)  # a user's loop may skip such a batch


def test_failure_in_another_network_is_not_blamed_on_the_discriminator():
    model = SimpleNamespace(gt=torch.zeros(1, 3, 8, 8), net_degrade=Faulty(), opt={'network_d': {}})
    with pytest.raises(RuntimeError) as caught, explaining_step_errors(model):
        model.net_degrade(model.gt)
    assert not isinstance(caught.value, InvalidValueError)


@pytest.mark.filterwarnings('ignore:Using a target size')
@pytest.mark.parametrize(('shape', 'count'), [((2, 1, 8, 8), 1), ((2, 3, 8, 8), 0)])
def test_broadcast_inside_a_combined_loss_is_reported_once(shape, count):
    model, found = SimpleNamespace(cri_pix=CombinedLoss(losses=[CombinedLoss(losses=[nn.L1Loss()])])), []
    report_broadcasts(model, found.append)
    for _ in range(2):
        model.cri_pix(torch.zeros(shape), torch.ones(2, 5, 3, 8, 8))
    assert [each.partition(' gets')[0] for each in found] == ['train.pixel_opt.losses[0].losses[0]: L1Loss'] * count


def test_model_may_reduce_per_sample_values_and_log_its_own_style_loss():
    model = type('Own', (), {})()
    model.cri_perceptual = nn.L1Loss(reduction='none')
    with explaining_step_errors(model):
        values = model.cri_perceptual(torch.tensor([1.0, 2.0]), torch.zeros(2))
        model.log_dict = {'l_percep': values.mean().item(), 'l_style': 0.5}
    with pytest.raises(InvalidValueError, match='reduction'), explaining_step_errors(model):
        model.log_dict['l_percep'], model.log_dict['l_style'] = model.cri_perceptual(values, torch.zeros(2)).tolist()


@pytest.mark.slow
def test_watched_loss_compiles_as_one_graph():
    model = SimpleNamespace(cri_pix=nn.L1Loss())
    report_broadcasts(model, print)
    step = torch.compile(lambda x, y: 2 * model.cri_pix(x, y), fullgraph=True, backend='eager')
    with explaining_step_errors(model):
        assert step(torch.zeros(1, 3, 8, 8), torch.ones(1, 3, 8, 8)) == 2
