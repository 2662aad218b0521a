"""A one-channel output can be compared with gray ground truth that a dataset has loaded as three channels."""

import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.losses import ContentMatchingLoss, HuberLoss, RelationMatchingLoss

pytestmark = pytest.mark.filterwarnings('ignore:Using a target size')


@pytest.mark.parametrize('reduction', ['none', 'mean', 'sum'])
@pytest.mark.parametrize(
    ('shape', 'copies'),
    [((2, 1, 8, 8), (2, 3, 8, 8)), ((2, 4, 1, 8, 8), (2, 4, 3, 8, 8)), ((1, 3, 8, 8), (2, 3, 8, 8))],
)
def test_huber_loss_broadcasts_the_output_over_equal_copies(shape, copies, reduction, host_log):
    output, gt = torch.rand(shape), torch.rand(shape).expand(copies)
    expected = F.huber_loss(output.expand(copies), gt, reduction=reduction, delta=0.01)
    assert torch.equal(HuberLoss(reduction=reduction)(output, gt), expected)
    assert not host_log


@pytest.mark.parametrize('loss', [HuberLoss, ContentMatchingLoss, RelationMatchingLoss])
def test_gray_window_in_three_channels_gives_the_value_of_one_channel(loss, host_log):
    output, gray, criterion = torch.rand(2, 1, 32, 32), torch.rand(2, 3, 1, 32, 32), loss(loss_weight=2.0)
    assert float(criterion(output, gray.repeat(1, 1, 3, 1, 1))) == pytest.approx(float(criterion(output, gray)))
    assert not host_log


@pytest.mark.parametrize('loss', [HuberLoss, ContentMatchingLoss])
def test_color_ground_truth_causes_one_warning(loss, host_log):
    criterion = loss(loss_weight=2.0)
    for _ in range(2):
        criterion(torch.rand(2, 1, 32, 32), torch.rand(2, 3, 32, 32))
    assert ['num_out_ch' in line for line in host_log] == [True]
