"""``AntialiasingLoss`` has three terms of ``LearnedPerceptualLoss``, and fits both of BasicSR's loss options."""

import pytest
import torch
from basicsr.losses import build_loss

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import AntialiasingLoss
from tests.method.calls import assert_near, pair, seeded_loss


@pytest.mark.parametrize('shape', [(2, 3, 24, 33), (1, 2, 3, 24, 33)])
@pytest.mark.parametrize('options', [{}, {'grid_period': 3, 'fidelity_weight': 2, 'grid_weight': 1, 'alias_weight': 9}])
def test_loss_is_the_part_of_the_learned_loss_that_its_three_weights_control(shape, options):
    output, target = pair(*shape)
    without = seeded_loss(fidelity_weight=0, grid_weight=0, alias_weight=0)(output, target)
    expected, found = seeded_loss(**options)(output, target) - without, AntialiasingLoss(**options)(output, target)
    assert_near(found, expected, 1e-4)
    assert_near(*(torch.autograd.grad(each, output)[0] for each in (found, expected)), 1e-3)


def test_loss_adds_l1_and_unpacks_like_a_perceptual_loss_under_autocast():
    output, target = pair(2, 3, 24, 24)
    with torch.autocast('cpu', torch.bfloat16):
        loss, style = build_loss({'type': 'AntialiasingLoss', 'loss_weight': 3, 'l1_weight': 2})(output, target)
    assert style is None
    assert_near(loss, 3 * AntialiasingLoss()(output, target) + 6 * torch.nn.L1Loss()(output, target), 1e-6)


@pytest.mark.parametrize('shapes', [[(1, 3, 16, 32)] * 2, [(3, 32, 32)] * 2, [(2, 3, 32, 32), (1, 3, 32, 32)]])
def test_unsupported_shapes_are_rejected(shapes):
    with pytest.raises(InvalidValueError, match=str(shapes[0])):
        AntialiasingLoss()(*map(torch.zeros, shapes))


@pytest.mark.parametrize(('name', 'value'), [('grid_period', 1), ('grid_period', 18), ('l1_weight', -1)])
def test_arguments_out_of_range_are_rejected(name, value):
    with pytest.raises(InvalidValueError, match=name):
        AntialiasingLoss(**{name: value})


def test_window_gives_the_loss_of_its_center_frame():
    output, window, loss = torch.rand(2, 3, 32, 32), torch.rand(2, 5, 3, 32, 32), AntialiasingLoss(l1_weight=1.0)
    assert loss(output, window) == loss(output, window[:, 2]) == loss(output[:, None], window)


def test_error_names_the_shape_of_the_whole_window():
    with pytest.raises(InvalidValueError, match=r'\(2, 5, 1, 32, 32\)'):
        AntialiasingLoss()(torch.rand(2, 3, 32, 32), torch.rand(2, 5, 1, 32, 32))
