"""Tests of behavior that all generators share: stepwise inference, gradients, sizes, errors and specs."""

from typing import NamedTuple

import pytest
import torch
from basicsr.archs import build_network
from torch import nn

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import InvalidValueError
from tests.archs.network_options import GENERATORS

RGB_ONLY = ('SteadyNet', 'FootageNet')
RECURRENT = [name for name in GENERATORS if spec_of(GENERATORS[name]).is_recurrent]


class Built(NamedTuple):
    net: nn.Module
    spec: object
    name: str


def build(name, **arguments):
    network = {**GENERATORS[name], **arguments}
    return Built(build_network(dict(network)).eval(), spec_of(network), network['type'])


def shape_of(spec, size, num_frames=4, channels=3, batch=2):
    number = {'frame': (), 'window': (spec.num_frame,), 'clip': (num_frames,)}[spec.takes]
    return (batch, *number, channels, *size)


def windows_of(clip, step_frames):
    """Return the input of each step: a frame, or a window padded by repeating the first and last frames."""
    if step_frames == 1:
        return clip.unbind(1)
    radius, last = step_frames // 2, clip.shape[1] - 1
    places = torch.arange(clip.shape[1])[:, None] + torch.arange(-radius, radius + 1)
    return [clip[:, each] for each in places.clamp(0, last)]


def restore_by_steps(net, spec, clip):
    restored, state = [], None
    for frames in windows_of(clip, spec.step_frames):
        result, state = getattr(net, spec.step)(frames, state)
        restored.append(result)
    return torch.stack(restored, dim=1)


@pytest.mark.extended
@pytest.mark.parametrize('with_gradients', [True, False])
@pytest.mark.parametrize('size', [(16, 24), (13, 19), (9, 30)], ids=str)
@pytest.mark.parametrize('name', RECURRENT)
def test_whole_clip_forward_matches_frame_by_frame_inference(name, size, with_gradients):
    net, spec, _ = build(name)
    clip = 0.8 * torch.rand(2, 1, 3, *size) + 0.2 * torch.rand(2, 12, 3, *size)  # SteadyNet forgets unrelated frames
    with torch.set_grad_enabled(with_gradients):
        whole, steps = net(clip), restore_by_steps(net, spec, clip)
    assert whole.shape == (2, 12, 3, spec.scale * size[0], spec.scale * size[1])
    torch.testing.assert_close(whole, steps, rtol=0, atol=1e-5)
    # Each frame depends on earlier frames.
    assert (net(clip[:, 6:8])[:, 1] - whole[:, 7]).abs().max() > 1e-6


@pytest.mark.parametrize('name', GENERATORS)
def test_gradients_match_finite_differences(name):
    """Check directional derivatives through the whole clip, along random directions in the weights and the input."""
    net, spec, _ = build(name, num_feat=8)
    net.double()
    inputs = [torch.rand(shape_of(spec, (11, 12), 3), dtype=torch.float64, requires_grad=True), *net.parameters()]
    restored = net(inputs[0])
    factors = torch.randn_like(restored)
    gradients = torch.autograd.grad((restored * factors).sum(), inputs)
    assert all(gradient.abs().max() > 0 for gradient in gradients)
    for _ in range(3):
        directions = [torch.randn_like(each) * each.detach().abs().mean() for each in inputs]
        if name == 'SteadyNet':  # its flow depends on the input but is not differentiable
            directions[0].zero_()
        expected = sum((one * other).sum() for one, other in zip(gradients, directions, strict=True))
        values = []
        for step in (1e-7, -1e-7):
            with torch.no_grad():
                for each, direction in zip(inputs, directions, strict=True):
                    each += step * direction
                values.append((net(inputs[0]) * factors).sum())
                for each, direction in zip(inputs, directions, strict=True):
                    each -= step * direction
        torch.testing.assert_close((values[0] - values[1]) / 2e-7, expected, rtol=1e-4, atol=1e-5)


@torch.no_grad()
def test_burn_in_prepends_warmup_frames_only_in_training_mode():
    net, clips = build('SteadyNet', burn_in=5).net, torch.rand(2, 1, 3, 9, 9) + 0.1 * torch.rand(2, 3, 3, 9, 9)
    clips = 0.3 * clips  # low contrast, so that evaluation mode does not drop any history
    expected = net(clips[:1]), net(clips[:, [1, 0, 1, 2, 1, 0, 1, 2]])[1:, 5:]
    torch.testing.assert_close(net.train()(clips), torch.cat(expected))


@torch.no_grad()
@pytest.mark.parametrize('name', GENERATORS)
def test_arch_spec_matches_actual_input_and_output_shapes(name):
    net, spec, arch = build(name)
    assert spec.arch == arch
    assert spec.multiple == 1
    for size in ((spec.smallest, spec.smallest), (spec.smallest + 5, spec.smallest + 10)):
        restored = net(torch.rand(shape_of(spec, size, spec.min_frames)))
        number = (spec.min_frames,) if spec.gives == 'clip' else ()
        assert restored.shape == (2, *number, 3, *(spec.scale * side for side in size))
    assert (spec.step is None) is not spec.is_recurrent


@torch.no_grad()
@pytest.mark.parametrize('name', GENERATORS)
def test_samples_in_a_batch_are_independent(name):
    net, spec, _ = build(name)
    samples = torch.rand(shape_of(spec, (16, 17)))
    torch.testing.assert_close(net(samples)[1:], net(samples[1:]), rtol=0, atol=1e-5)


@torch.no_grad()
@pytest.mark.parametrize('name', [name for name in GENERATORS if not name.startswith(RGB_ONLY)])
def test_num_in_ch_sets_number_of_input_channels(name):
    net, spec, arch = build(name, num_in_ch=1)
    assert net(torch.rand(shape_of(spec, (9, 9), channels=1))).shape[-3] == 1
    with pytest.raises(InvalidValueError, match=f'{arch} .*got 3 .*num_in_ch'):
        net(torch.rand(shape_of(spec, (9, 9))))


@pytest.mark.parametrize('name', GENERATORS)
def test_input_with_wrong_rank_is_rejected(name):
    net, spec, arch = build(name)
    takes = r'frames \(B, C, h, w\), got 5' if spec.takes == 'frame' else r'clips \(B, T, C, h, w\), got 4'
    with pytest.raises(InvalidValueError, match=f'{arch} .*{takes}'):
        net(torch.rand((1, 3, 16, 16) if spec.takes != 'frame' else (1, 2, 3, 16, 16)))


@pytest.mark.parametrize('name', RECURRENT)
def test_empty_clip_is_rejected(name):
    net, _, arch = build(name)
    with pytest.raises(InvalidValueError, match=f'{arch} .*at least 1 frame'):
        net(torch.rand(1, 0, 3, 16, 16))


@pytest.mark.parametrize('num_frames', [0, 4, 6])
def test_window_of_wrong_length_is_rejected(num_frames):
    message = f'.*5 frames, got {num_frames}'
    with pytest.raises(InvalidValueError, match=f'DBN {message}'):
        build('DBN').net(torch.rand(1, num_frames, 3, 16, 16))
    with pytest.raises(InvalidValueError, match=f'STRCNN {message}'):
        build('STRCNN').net.step(torch.rand(1, num_frames, 3, 16, 16))


def test_frames_below_minimum_size_are_rejected():
    net, border = build('FRNet').net, build('STRCNN as ESTRNN').net
    for call, shape, smallest in (
        (net, (1, 2, 3, 8, 7), 8),
        (net.step, (1, 3, 7, 8), 8),
        (border, (1, 2, 3, 8, 9), 9),
        (border.step, (1, 5, 3, 9, 8), 9),
    ):
        with pytest.raises(InvalidValueError, match=f'{smallest}x{smallest}.*got {shape[-2]}x{shape[-1]}'):
            call(torch.rand(shape))


@torch.no_grad()
@pytest.mark.parametrize('name', RECURRENT)
def test_recurrent_state_with_mismatched_size_is_rejected(name):
    net, spec, arch = build(name)
    number = () if spec.step_frames == 1 else (spec.step_frames,)
    _, state = net.step(torch.rand(2, *number, 3, 16, 16))
    for shape in ((2, *number, 3, 16, 20), (1, *number, 3, 16, 16)):
        with pytest.raises(InvalidValueError, match=f'{arch}: .*state=None'):
            net.step(torch.rand(shape), state)


@pytest.mark.parametrize('name', GENERATORS)
def test_bfloat16_autocast_gives_finite_gradients(name):
    net, spec, _ = build(name)
    net.train()
    clip = torch.rand(shape_of(spec, (12, 13), 2))
    with torch.autocast('cpu', torch.bfloat16):
        restored = net(clip)
    restored.float().square().mean().backward()
    gradients = [each.grad for each in net.parameters() if each.grad is not None]
    assert gradients
    assert all(each.isfinite().all() for each in gradients)
