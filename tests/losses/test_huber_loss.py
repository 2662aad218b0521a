import re

import numpy as np
import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.losses import HuberLoss, huber, huber_loss


def by_definition(pred, target, delta):
    """Compute equation 3 of the paper directly."""
    d = (pred - target).abs()
    return torch.where(d <= delta, 0.5 * d**2, delta * d - 0.5 * delta**2)


def test_huber_matches_expected_values():
    pred, target = torch.tensor([0.0, 0.005, 0.01, 0.03, -1.0]), torch.zeros(5)
    expected = torch.tensor([0.0, 1.25e-5, 5e-5, 0.01 * 0.03 - 5e-5, 0.01 - 5e-5])
    torch.testing.assert_close(huber(pred, target, 0.01), expected, atol=1e-9, rtol=1e-6)
    torch.testing.assert_close(huber_loss(pred, target, reduction='sum'), expected.sum())


@pytest.mark.parametrize('delta', [0.01, 0.5, 2.0])
@pytest.mark.parametrize('reduction', ['none', 'mean', 'sum'])
def test_huber_loss_matches_definition_and_pytorch(delta, reduction):
    pred, target = torch.randn(2, 3, 4, 5), torch.randn(2, 3, 4, 5)
    reduce = {'none': lambda x: x, 'mean': torch.mean, 'sum': torch.sum}[reduction]
    loss = huber_loss(pred, target, delta=delta, reduction=reduction)
    torch.testing.assert_close(loss, reduce(by_definition(pred, target, delta)))
    torch.testing.assert_close(loss, F.huber_loss(pred, target, delta=delta, reduction=reduction))


def test_huber_loss_builds_from_basicsr_registry():
    from basicsr.losses import build_loss

    loss = build_loss({'type': 'HuberLoss', 'loss_weight': 3.0, 'delta': 0.02, 'reduction': 'sum'})
    assert isinstance(loss, HuberLoss)
    pred, target = torch.rand(2, 3, 8, 8), torch.rand(2, 3, 8, 8)
    torch.testing.assert_close(loss(pred, target), 3 * by_definition(pred, target, 0.02).sum())


def test_elementwise_weights_follow_basicsr_convention():
    pred, target = torch.rand(2, 3, 4, 4), torch.rand(2, 3, 4, 4)
    weight = torch.zeros(2, 1, 4, 4)
    weight[..., :2, :] = 1.0
    kept = by_definition(pred, target, 0.01)[..., :2, :]
    torch.testing.assert_close(HuberLoss()(pred, target, weight), kept.mean())


@pytest.mark.parametrize(
    ('options', 'error', 'message'),
    [
        ({'delta': 0}, ValueError, 'delta must be .*got 0'),
        ({'delta': '1e-2'}, TypeError, '1.0e-2'),
    ],
)
def test_invalid_options_are_rejected(options, error, message):
    with pytest.raises(error, match=message):
        HuberLoss(**options)


@pytest.mark.parametrize('frames', [(), (1,), (5,)])
def test_restored_frame_with_a_time_axis_is_compared_with_its_center_frame(frames):
    gt = torch.rand(2, *frames, 3, 8, 8)
    output = (gt[:, frames[0] // 2] if frames else gt)[:, None] + 0.005
    values = HuberLoss(reduction='none')(output, gt)
    assert values.shape == output.shape
    assert torch.allclose(values, torch.tensor(0.5 * 0.005**2), rtol=1e-3)


@pytest.mark.parametrize(
    ('output', 'gt'),
    [
        ((1, 2, 8, 8), (1, 3, 8, 8)),
        ((2, 8, 8), (2, 1, 8, 8)),
        ((1, 5, 3, 8, 8), (1, 3, 8, 8)),
        ((2, 5, 3, 8, 8), (2, 1, 3, 8, 8)),
        ((2, 2, 3, 8, 8), (2, 3, 8, 8)),
    ],
)
def test_shapes_that_would_compare_the_wrong_values_are_rejected(output, gt):
    with pytest.raises(ValueError, match=re.escape(str(gt))):
        HuberLoss()(torch.rand(output), torch.rand(gt))


@pytest.mark.filterwarnings('ignore:Using a target size')
@pytest.mark.parametrize('shape', [(), (3, 8, 8), (1, 3, 8, 8), (2, 1, 8, 8), (2, 3, 1, 1), (8, 8)])
def test_constant_gray_and_shared_targets_are_broadcast(shape):
    output, gt = torch.rand(2, 3, 8, 8), torch.rand(shape)
    assert HuberLoss()(output, gt) == HuberLoss()(output, gt.expand_as(output))


@pytest.mark.parametrize('dtypes', [(torch.bfloat16, torch.float32), (torch.float32, torch.float64)])
def test_output_and_target_of_different_types_have_a_gradient(dtypes):
    pred, target = (torch.rand(2, 3, 4, 4).to(each) for each in dtypes)
    (gradient,) = torch.autograd.grad(HuberLoss()(pred.requires_grad_(), target), pred)
    torch.testing.assert_close(gradient, *torch.autograd.grad(by_definition(pred, target, 0.01).mean(), pred))


def test_integer_target_is_rejected():
    with pytest.raises(ValueError, match='uint8'):
        HuberLoss()(torch.rand(1, 3, 4, 4), torch.ones(1, 3, 4, 4, dtype=torch.uint8))


@pytest.mark.parametrize('axes', [(), (2,), (1,), (0, 1), (0, 1, 2), (3, 4), (0, 1, 2, 3, 4)], ids=str)
def test_mask_that_broadcasts_gives_the_weighted_mean(axes):
    pred, target = torch.rand(2, 2, 5, 3, 4, 6, dtype=torch.float64) / 20
    weight = torch.rand([1 if axis in axes else side for axis, side in enumerate(pred.shape)], dtype=torch.float64)
    error = (pred - target).abs().numpy()
    distances = np.where(error <= 0.01, error**2 / 2, 0.01 * error - 0.01**2 / 2)
    expected = np.average(distances, weights=np.broadcast_to(weight.numpy(), error.shape))
    assert HuberLoss()(pred, target, weight).item() == pytest.approx(expected, rel=1e-12)


@pytest.mark.parametrize('shape', [(), (6,), (4, 6), (1, 4, 6), (3, 1, 1)], ids=str)
def test_mask_with_fewer_dimensions_is_broadcast(shape):
    (pred, target), weight = torch.rand(2, 2, 3, 4, 6, dtype=torch.float64), torch.rand(shape, dtype=torch.float64)
    expected = np.average(by_definition(pred, target, 0.01), weights=np.broadcast_to(weight.numpy(), pred.shape))
    assert HuberLoss()(pred, target, weight).item() == pytest.approx(expected, rel=1e-12)


def test_list_of_outputs_is_rejected_with_the_cause():
    with pytest.raises(TypeError, match=r'HuberLoss.*got list'):
        HuberLoss()([torch.rand(1, 3, 4, 4)] * 2, torch.rand(1, 3, 4, 4))


def test_mask_whose_samples_would_become_channels_is_rejected():
    with pytest.raises(ValueError, match=r'\(3, 4, 6\)'):
        HuberLoss()(*torch.rand(2, 3, 3, 4, 6), torch.rand(3, 4, 6))


@pytest.mark.parametrize('dtype', [torch.float32, torch.bool])
def test_empty_mask_gives_zero_loss_and_gradient(dtype):
    pred = torch.rand(1, 3, 4, 4, requires_grad=True)
    (loss := HuberLoss()(pred, torch.rand(1, 3, 4, 4), torch.zeros(1, 1, 4, 4, dtype=dtype))).backward()
    assert (loss.item(), pred.grad.count_nonzero().item()) == (0, 0)


def test_large_mask_does_not_overflow_in_float16():
    pred = torch.ones(1, 3, 256, 256, dtype=torch.float16)
    assert HuberLoss(delta=1.0)(pred, 0 * pred, pred).item() == 0.5
