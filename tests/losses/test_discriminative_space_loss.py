import pytest
import torch
from basicsr.archs import build_network
from basicsr.losses import build_loss
from skimage import data
from torchvision.transforms.functional import gaussian_blur

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.losses import DiscriminativeSpaceLoss, FeatureMatching, LearnedPerceptualLoss


@pytest.fixture
def trained_t(tmp_path):
    net = LossNetT()
    net.extract(torch.rand(2, 3, 3, 64, 64))  # update the running statistics
    path = tmp_path / 'net_t.pth'
    torch.save({'params': net.state_dict()}, path)
    return net.eval(), path


def test_clip_loss_includes_content_and_relation_terms(trained_t):
    net, path = trained_t
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path), 'relation_weight': 7.0, 'random_shift': 0})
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
    assert not any(p.requires_grad or p.grad is not None for p in loss.net_t.parameters())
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
    loss = build_loss({'type': 'DiscriminativeSpaceLoss', 'path': str(path), 'random_shift': 2, 'flips': False})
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


def test_state_with_the_narrower_classifier_of_an_earlier_bundled_t_loads():
    saved, loss = LossNetT(num_feat_classifier=64).state_dict(prefix='net_t.'), DiscriminativeSpaceLoss()
    loss.load_state_dict(saved)
    torch.testing.assert_close(loss.state_dict(), saved, atol=0, rtol=0)


def test_bundled_t_also_fits_a_narrower_classifier():
    narrow = DiscriminativeSpaceLoss(path='bundled_t', network_t={'type': 'LossNetT', 'num_feat_classifier': 64})
    whole, pair = DiscriminativeSpaceLoss(), torch.rand(2, 1, 3, 32, 32)
    assert narrow(*pair) == whole(*pair)
    assert narrow.net_t.classifier[1].weight.equal(whole.net_t.classifier[1].weight[:64])
    with pytest.raises(CheckpointError, match='network_t'):
        DiscriminativeSpaceLoss(path='bundled_t', network_t={'type': 'LossNetT', 'num_feat': [4, 4, 4, 4]})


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


def save_network(path, network, *, is_recorded=True):
    description = {'description': {'network': network}} if is_recorded else {}
    torch.save({'params': build_network(network).state_dict(), **description}, path)
    return str(path)


@pytest.mark.parametrize(
    'network',
    [
        {'type': 'TextureNetT'},
        {'type': 'LossNetT', 'num_feat': [4, 8], 'num_feat_classifier': 4, 'negative_slope': 0.3, 'norm': 'sync'},
    ],
)
def test_architecture_is_read_from_the_checkpoint(tmp_path, network):
    path, pair = save_network(tmp_path / 'net_t.pth', network), torch.rand(2, 1, 3, 32, 32)
    explicit = DiscriminativeSpaceLoss(path=path, network_t={**network, 'norm': 'batch'})
    assert DiscriminativeSpaceLoss(path=path)(*pair)[0] == explicit(*pair)[0] > 0


@pytest.mark.parametrize(
    ('network', 'is_recorded', 'network_t', 'message'),
    [
        ({'type': 'TextureNetT'}, False, None, 'does not match LossNetT.*network_t'),
        ({'type': 'TextureNetT'}, True, {'num_feat': [4]}, 'type: TextureNetT.*network_t'),
        ({'type': 'MSRResNet', 'num_feat': 4, 'num_block': 1}, True, None, 'MSRResNet.*not a loss network.*net_t_'),
    ],
)
def test_checkpoint_of_another_network_is_explained(tmp_path, network, is_recorded, network_t, message):
    path = save_network(tmp_path / 'net.pth', network, is_recorded=is_recorded)
    with pytest.raises(CheckpointError, match=message):
        DiscriminativeSpaceLoss(path=path, network_t=network_t)


@pytest.mark.parametrize('param_key', ['params', None])
def test_states_are_not_mistaken_for_a_loss_network(tmp_path, param_key):
    state = LearnedPerceptualLoss().state_dict()
    torch.save(state, tmp_path / 'criterion.pth')
    torch.save(
        {'epoch': 0, 'iter': 4, 'optimizers': [], 'schedulers': [], 'losses': {'a': state}}, tmp_path / '4.state'
    )
    for name, message in (('4.state', 'training state.*net_t_'), ('criterion.pth', 'LearnedPerceptualLoss.*net_t_')):
        with pytest.raises(CheckpointError, match=message):
            DiscriminativeSpaceLoss(path=str(tmp_path / name), param_key=param_key)


@pytest.mark.parametrize('dtypes', [(torch.bfloat16, torch.float32), (torch.float32, torch.float64)])
def test_frames_of_another_type_are_converted_to_the_type_of_t(dtypes):
    criterion, (output, gt) = DiscriminativeSpaceLoss(random_shift=0), (torch.rand(1, 3, 32, 32).to(x) for x in dtypes)
    loss = criterion(output.requires_grad_(), gt)
    assert loss == criterion(output.float(), gt.float())
    assert torch.autograd.grad(loss, output)[0].any()


def test_owner_of_a_frozen_loss_converts_to_channels_last():
    criterion, frames = DiscriminativeSpaceLoss(), torch.rand(2, 1, 3, 32, 32)
    expected = criterion(*frames).item()
    torch.nn.ModuleList([criterion]).to('cpu', torch.float64, memory_format=torch.channels_last)
    loss = criterion(*frames)
    assert (loss.item(), loss.dtype) == (pytest.approx(expected), torch.float64)


@pytest.mark.parametrize('train_t', [False, True])
def test_integer_ground_truth_is_rejected(train_t):
    with pytest.raises(ValueError, match='uint8'):
        DiscriminativeSpaceLoss(train_t=train_t)(torch.rand(1, 3, 32, 32), torch.ones(1, 3, 32, 32, dtype=torch.uint8))
