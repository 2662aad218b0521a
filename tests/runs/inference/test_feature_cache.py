"""Tests that the feature cache does not change the output of a sliding-window network."""

from types import SimpleNamespace

import pytest
import torch

from dlvr_plugin.archs import spec_of
from dlvr_plugin.runs.inference.strategies import WindowCache, cached_windows
from tests.archs.small_edvr import NETWORKS, SMALL, host_forward
from tests.archs.small_edvr import build as build_edvr


def build(**changes):
    arguments = {**SMALL, **changes}
    return build_edvr(**arguments).eval(), spec_of({'type': 'EDVR', **arguments})


def windows(clip, num_frame):
    """Yield every window of a clip (T, C, h, w), with replicate padding at both ends."""
    reach = num_frame // 2
    for t in range(len(clip)):
        yield clip[[min(max(i, 0), len(clip) - 1) for i in range(t - reach, t + reach + 1)]][None]


@torch.no_grad()
@pytest.mark.parametrize('name', [name for name in NETWORKS if name != 'EDVR-M'])
def test_cached_output_matches_uncached_output(name):
    net, spec = build(**NETWORKS[name])
    cache, seen = WindowCache(net, spec.parts, net.forward), []
    clip = torch.rand(7, 3, 32, 48)
    expected = [host_forward(net, window) for window in windows(clip, spec.num_frame)]
    net.feature_extraction.register_forward_hook(lambda module, inputs, output: seen.append(len(inputs[0])))
    for window, restored in zip(windows(clip, spec.num_frame), expected, strict=True):
        torch.testing.assert_close(cache(window), restored, rtol=0, atol=1e-5)
    assert sum(seen) == 7  # the features of each frame are extracted once


@torch.no_grad()
def test_cache_handles_interleaved_clips_of_different_sizes():
    net, spec = build()
    cache = WindowCache(net, spec.parts, net.forward)
    clips = [list(windows(torch.rand(4, 3, *size), 5)) for size in ((16, 16), (16, 16), (20, 12))]
    for window in (each for together in zip(*clips, strict=True) for each in together):
        torch.testing.assert_close(cache(window), host_forward(net, window), rtol=0, atol=1e-5)


def test_cache_is_bypassed_for_batched_input_and_in_training_mode():
    net, spec = build()
    cache = WindowCache(net, spec.parts, net.forward)
    batch = torch.rand(2, 5, 3, 16, 16)
    with torch.no_grad():
        assert torch.equal(cache(batch), net(batch))
    cache(batch[:1]).sum().backward()
    assert net.conv_first.weight.grad is not None


@torch.no_grad()
def test_cached_windows_restores_the_original_forward_on_exit():
    net, spec = build()
    averaged, _ = build()
    averaged.forward = lambda window: window  # simulates a wrapper installed by other code
    wrapped = averaged.forward
    model = SimpleNamespace(net_g=net, net_g_ema=averaged, get_bare_model=lambda net: net)
    with cached_windows(model, spec):
        assert isinstance(net.forward, WindowCache)
        assert isinstance(averaged.forward, WindowCache)
    assert 'forward' not in vars(net)
    assert averaged.forward is wrapped
    with cached_windows(model, None):
        assert 'forward' not in vars(net)
