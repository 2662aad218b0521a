"""Kernels for the CPU, and layouts and copies on devices for which the meta device stands in."""

import pytest
import torch
from torch.utils._python_dispatch import TorchDispatchMode

from dlvr_plugin.core import versions
from dlvr_plugin.method.frames import layout
from dlvr_plugin.method.frames.random_shift import ShiftByStep
from dlvr_plugin.method.recipes.extra_terms import fidelity_loss
from dlvr_plugin.method.recipes.texture_network import TextureNetT

needs_meta_kernels = pytest.mark.skipif(torch.__version__ < '2.4', reason='requires the meta kernels of PyTorch 2.4')


class Recorder(TorchDispatchMode):
    def __init__(self):
        super().__init__()
        self.calls = []

    def __torch_dispatch__(self, func, types, args=(), kwargs=None):
        self.calls.append((str(func), args, kwargs or {}))
        return func(*args, **kwargs or {})


@needs_meta_kernels
@pytest.mark.parametrize('channels', [1, 3, 4])
def test_no_backward_kernel_gets_a_channels_last_input(channels):
    clip = torch.empty(2, 1, 32, 32, channels, device='meta').movedim(-1, 2).requires_grad_()
    joint = TextureNetT(num_in_ch=channels).to('meta')(clip.detach(), clip, radius=0)
    loss = sum(each.sum() for each in joint.gen_features) + fidelity_loss(clip, clip.detach()).sum()
    with Recorder() as recorder:
        loss.backward()
    kernels = ('avg_pool2d_backward', 'convolution_backward', 'batch_norm_backward')
    inputs = [args[1] for name, args, _ in recorder.calls if any(kernel in name for kernel in kernels)]
    assert len(inputs) > 10
    assert all(each.stride(1) >= each.stride(-2) > each.stride(-1) for each in inputs)


@pytest.mark.parametrize('size', [(8, 12), (9, 14)])
def test_pooling_without_ceil_mode_gives_the_same_values(size, monkeypatch):
    clip = torch.rand(2, 2, 3, *size)
    expected = torch.nn.functional.avg_pool2d(clip.flatten(0, 1), 4, ceil_mode=True)
    monkeypatch.setattr(layout, '_MATURE', ())
    with Recorder() as recorder:
        found = layout.average_pool(clip, 4, stride=4, ceil_mode=True)
    torch.testing.assert_close(found.flatten(0, 1), expected)
    assert not any(args[4:5] == (True,) for name, args, _ in recorder.calls if 'avg_pool2d' in name)


@needs_meta_kernels
def test_offsets_are_copied_before_their_source_is_freed():
    with Recorder() as recorder:
        ShiftByStep().offsets(16, torch.zeros((), dtype=torch.int64, device='meta'))
    assert [bool(kwargs.get('non_blocking')) for name, _, kwargs in recorder.calls if '_to_copy' in name] == [False]


@pytest.mark.parametrize(('version', 'devices'), [((2, 3), []), ((2, 4), ['cpu']), ((2, 5), ['cpu', 'cuda'])])
def test_fused_adam_is_used_only_where_it_works(version, devices, monkeypatch):
    monkeypatch.setattr(versions, '_TORCH', version)
    assert [name for name in ('cpu', 'cuda', 'mps') if versions.has_fused_adam(torch.device(name))] == devices


@pytest.mark.parametrize('size', [(6, 12), (9, 3)])
def test_cpu_kernels_match_numerical_gradients(size):
    torch.manual_seed(0)
    frames, weight, bias = (torch.randn(shape).double() for shape in ((1, 3, *size), (2, 3, 7, 7), (2,)))
    assert torch.autograd.gradcheck(layout.StemOnCpu.apply, (frames.requires_grad_(), weight, bias))
    assert torch.autograd.gradcheck(layout.BlockMeanOnCpu.apply, (frames, 3))
