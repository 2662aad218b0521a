import pytest
import torch
from basicsr.losses import build_loss
from skimage import data
from torchvision.transforms.functional import gaussian_blur

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.losses import FeatureMatching


@pytest.fixture
def trained_t(tmp_path):
    net = LossNetT()
    net.extract(torch.rand(2, 3, 3, 64, 64))  # update the running statistics
    path = tmp_path / 'net_t.pth'
    torch.save({'params': net.state_dict()}, path)
    return net.eval(), path


def test_clip_loss_includes_content_and_relation_terms(trained_t):
    net, path = trained_t
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path), 'relation_weight': 7.0}).train()
    output, gt = torch.rand(1, 4, 3, 64, 64, requires_grad=True), torch.rand(1, 4, 3, 64, 64)
    value, style = loss(output, gt)
    content, relation = FeatureMatching(relation_weight=7.0)(net.extract(output), net.extract(gt))
    torch.testing.assert_close(value, content + relation)
    assert style is None
    value.backward()
    assert output.grad.abs().sum() > 0


def test_loss_network_is_frozen(trained_t):
    net, path = trained_t
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path)}).train()
    output = torch.rand(1, 3, 64, 64, requires_grad=True)
    loss(output, torch.rand(1, 3, 64, 64))[0].backward()
    assert not any(p.requires_grad or p.grad is not None for p in loss.parameters())
    for name, value in net.state_dict().items():
        assert torch.equal(value, loss.net_t.state_dict()[name]), name


def test_single_frames_skip_relation_loss_and_log_once(trained_t, host_log):
    net, path = trained_t
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path)})
    output, gt = torch.rand(2, 3, 64, 64), torch.rand(2, 3, 64, 64)
    value, _ = loss(output, gt)
    loss(output, gt)
    content, _ = FeatureMatching(radius=0)(net.extract(output[:, None]), net.extract(gt[:, None]))
    torch.testing.assert_close(value, content)
    assert sum('relation loss' in message for message in host_log) == 1


def test_random_shift_crops_output_and_ground_truth_at_same_offset(trained_t):
    net, path = trained_t
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path), 'random_shift': 2})
    output, gt = torch.rand(2, 3, 64, 64), torch.rand(2, 3, 64, 64)
    value, _ = loss(output, gt)
    parts = [slice(start, start + 62) for start in (0, 1)]
    expected = []
    for rows in parts:
        for columns in parts:
            features = (net.extract(frames[:, None, :, rows, columns]) for frames in (output, gt))
            expected.append(FeatureMatching(radius=0)(*features)[0])
    assert any(torch.allclose(value, each) for each in expected)
    assert not all(torch.allclose(value, each) for each in expected)


def test_bundled_loss_network_penalizes_blur_more_than_brightness_shift():
    loss = build_loss({'type': 'DiscriminativeSpaceLoss'})
    gt = torch.from_numpy(data.stereo_motorcycle()[0][200:328, 300:428]).permute(2, 0, 1)[None] / 255
    blurred = gaussian_blur(gt, 7, 1.5)
    assert loss(gt, gt)[0] == 0
    assert loss(blurred, gt)[0] > 2 * loss(gt + (blurred - gt).abs().mean(), gt)[0] > 0
    with pytest.raises(InvalidValueError, match='network_t.*path'):
        build_loss({'type': 'DiscriminativeSpaceLoss', 'network_t': {'type': 'LossNetT'}})


def test_loss_weight_scales_the_loss_and_can_be_changed():
    output, gt = torch.rand(2, 1, 3, 32, 32)
    unit, _ = build_loss({'type': 'DiscriminativeSpaceLoss'})(output, gt)
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'loss_weight': 0.5})
    assert loss(output, gt)[0] == unit / 2
    loss.loss_weight = 0.25
    assert loss(output, gt)[0] == unit / 4


def test_swapped_arguments_are_rejected():
    output, gt = torch.rand(1, 3, 32, 32, requires_grad=True), torch.rand(1, 3, 32, 32)
    with pytest.raises(InvalidValueError, match='swapped'):
        build_loss({'type': 'DiscriminativeSpaceLoss'})(gt, output)


def test_unknown_argument_is_rejected_with_the_valid_ones():
    with pytest.raises(TypeError, match=r'DiscriminativeSpaceLoss .*weigth.*content_weight'):
        build_loss({'type': 'DiscriminativeSpaceLoss', 'weigth': 0.5})
