"""Training with BasicSR's models and restoring a clip on a GPU, compared with the CPU."""

import cv2
import numpy as np
import pytest
import torch

from tests.archs.mmagic_reference import REFERENCE, output_of, save_mmagic
from tests.conftest import make_clip  # also applies the patches in the GPU process
from tests.method.calls import assert_near
from tests.models.conftest import model_options, sample, train_on

pytestmark = pytest.mark.slow


def first_step(network_t, bn_statistics, num_gpu):
    """Return the logged losses and the generator's gradient."""
    from basicsr.models import build_model

    opt = {**model_options('VideoRecurrentModel', bn_statistics=bn_statistics), 'num_gpu': num_gpu}
    opt['network_t']['type'] = network_t
    torch.manual_seed(0)
    model = build_model(opt)
    model.net_g.to(memory_format=torch.channels_last)
    assert next(model.net_t.parameters()).is_cuda == bool(num_gpu)
    train_on(model, [sample()], 1, 1)
    return dict(model.get_current_log()), torch.cat([each.grad.cpu().flatten() for each in model.net_g.parameters()])


@pytest.mark.parametrize('settings', [('LossNetT', 'joint'), ('LossNetT', 'per_sequence'), ('TextureNetT', 'joint')])
def test_step_of_the_discriminative_space_model_matches_the_cpu(on_gpu, settings):
    (found, gradient), (expected, expected_gradient) = on_gpu(first_step, *settings, 1), first_step(*settings, 0)
    assert {'l_g_content', 'l_g_relation'} <= found.keys() == expected.keys()
    for name in (name for name in expected if 'acc' not in name):
        assert found[name] == pytest.approx(expected[name], rel=1e-3), name
    assert_near(gradient, expected_gradient, 1e-2)


def restore(folder, device):
    from dlvr_plugin.cli.main import main

    assert main(['restore', str(folder / 'clip'), '--devices', device, '-o', str(folder / device)]) == 0
    return np.stack([cv2.imread(str(path)) for path in sorted((folder / device).glob('*.png'))]).astype(float)


def test_restored_frames_match_the_cpu(on_gpu, tmp_path):
    make_clip(tmp_path / 'clip', 3, (32, 40))
    found, expected = on_gpu(restore, tmp_path, 'cuda'), restore(tmp_path, 'cpu')
    assert found.shape == (3, 128, 160, 3)
    assert np.abs(found - expected).mean() < 0.5  # a GPU may use half precision


def run_checkpoint(path, name):
    from dlvr_plugin.tools.engine.model_files import load_generator

    net = load_generator(path).net.to('cuda')
    return output_of(lambda clip: net(clip.to('cuda')).cpu(), REFERENCE[name])


@pytest.mark.parametrize('name', ['BasicVSRPlusPlus', 'IconVSR', 'RealBasicVSR'])
def test_video_network_matches_mmagic(on_gpu, tmp_path, name):
    found = on_gpu(run_checkpoint, save_mmagic(tmp_path / 'net.pth', name), name)
    assert found == pytest.approx(REFERENCE[name]['output'], abs=2e-3)


def warp(device):
    """Return the result, its gradient and the number of times that the CPU waited for the GPU."""
    from basicsr.archs.arch_util import flow_warp

    from tests.gpu.simulated_device import waits

    x, flow = (each.to(device) for each in (torch.arange(210.0).view(2, 3, 5, 7).sin(), torch.arange(140.0).cos() * 3))
    waits.clear()
    warped = flow_warp(x, flow.requires_grad_().view(2, 5, 7, 2), padding_mode='border')
    count = waits.total()
    return warped.detach().cpu(), torch.autograd.grad(warped.sum(), flow)[0].cpu(), count


def test_flow_warp_matches_basicsr_without_waiting_for_the_gpu(on_gpu):
    torch.testing.assert_close(on_gpu(warp, 'cuda'), warp('cpu'))
