import lpips
import pytest
import torch
import torchvision
from basicsr.losses import build_loss

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError


@pytest.fixture
def weights(tmp_path):
    torch.manual_seed(1)
    torch.save(torchvision.models.squeezenet1_1(weights=None).state_dict(), tmp_path / 'squeeze.pth')
    return tmp_path / 'squeeze.pth'


def make(file, **changes):
    return build_loss({'type': 'LPIPSLoss', 'net': 'squeeze', 'weights': str(file), **changes})


def frames(*shape, seed=0):
    return torch.rand(*shape, generator=torch.Generator().manual_seed(seed))


def test_loss_and_gradient_match_lpips_package(weights, monkeypatch):
    def build(pretrained=True, **_):
        network = torchvision.models.SqueezeNet('1_1')
        network.load_state_dict(torch.load(weights))
        return network

    loss = make(weights, loss_weight=0.5)
    monkeypatch.setattr(torchvision.models, 'squeezenet1_1', build)  # avoid the download
    reference = lpips.LPIPS(net='squeeze', version='0.1', verbose=False)
    output, gt = frames(2, 3, 48, 40, seed=1).requires_grad_(), frames(2, 3, 48, 40, seed=2)
    found, style = loss(output, gt)
    expected = 0.5 * reference(2 * output - 1, 2 * gt - 1).mean()
    assert style is None
    torch.testing.assert_close(found, expected)
    gradients = [torch.autograd.grad(value, output)[0] for value in (found, expected)]
    torch.testing.assert_close(*gradients)
    assert gradients[0].abs().max() > 0


def test_clip_loss_is_mean_of_frame_losses(weights):
    loss = make(weights)
    output, gt = frames(2, 3, 3, 40, 40, seed=1), frames(2, 3, 3, 40, 40, seed=2)
    single = [loss(output[:, t], gt[:, t])[0] for t in range(3)]
    torch.testing.assert_close(loss(output, gt)[0], torch.stack(single).mean())


def test_lpips_network_is_frozen_and_dropout_is_disabled(weights):
    loss = make(weights).train()
    assert not any(parameter.requires_grad for parameter in loss.parameters())
    output, gt = frames(1, 3, 40, 40, seed=1), frames(1, 3, 40, 40, seed=2)
    assert torch.equal(loss(output, gt)[0], loss(output, gt)[0])


def test_warning_is_logged_for_custom_backbone_weights(weights, host_log):
    make(weights)
    assert any('LPIPSLoss' in message and str(weights) in message for message in host_log)


@pytest.mark.parametrize(
    ('changes', 'error', 'message'),
    [
        ({'net': 'resnet'}, InvalidValueError, 'net must be .*resnet'),
        ({'random_weights': True}, InvalidValueError, 'not both'),
        ({'weights': 'none.pth'}, CheckpointError, 'none.pth does not exist'),
    ],
)
def test_invalid_options_are_rejected(weights, changes, error, message):
    with pytest.raises(error, match=message):
        make(weights, **changes)


def test_random_shift_samples_every_crop_offset(weights):
    output, gt = frames(1, 3, 42, 40, seed=1), frames(1, 3, 42, 40, seed=2)
    loss, whole = make(weights, random_shift=2), make(weights)
    places = [(slice(top, top + 40), slice(left, left + 38)) for top in (0, 1) for left in (0, 1)]
    expected = {float(whole(output[..., rows, columns], gt[..., rows, columns])[0]) for rows, columns in places}
    assert {float(loss(output, gt)[0]) for _ in range(30)} == expected
