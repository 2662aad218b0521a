"""Tests that a failed step is traced to the part that cannot process clips."""

from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.evaluation.start.step_errors import explaining_step_errors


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
