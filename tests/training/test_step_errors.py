"""Tests that a failed step is traced to the part that cannot process clips."""

from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.training.step_errors import explaining_step_errors


@pytest.mark.parametrize(
    ('generator', 'advice'), [(nn.Conv2d(3, 3, 1), 'num_frame: 1'), (nn.Identity(), 'VideoRecurrentGANModel')]
)
def test_a_convolution_on_clips_is_traced_to_the_generator_or_the_loss(generator, advice):
    model = SimpleNamespace(lq=torch.zeros(1, 2, 3, 8, 8))

    def step():
        model.output = generator(model.lq)
        nn.Conv2d(3, 3, 1)(model.output)  # as in a VGG loss

    with pytest.raises(InvalidValueError, match=advice), explaining_step_errors(model):
        step()
