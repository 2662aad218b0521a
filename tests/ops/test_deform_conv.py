import math
from functools import partial

import pytest
import torch
import torchvision
from torch import Tensor

from dlvr_plugin.ops import deform_conv
from dlvr_plugin.ops.deform_conv import modulated_deform_conv

sampled_deform_conv = partial(modulated_deform_conv, sampled=True)


def make_tensors(
    size,
    *,
    batch=2,
    channels=8,
    out_channels=6,
    kernel=(3, 3),
    groups=1,
    offset_groups=2,
    dtype=torch.float64,
    **places,
) -> dict[str, Tensor]:
    """Return random arguments with non-integer offsets that point both inside and outside the image."""
    stride, padding, dilation = (
        places.get(name, default) for name, default in (('stride', 1), ('padding', 0), ('dilation', 1))
    )
    out = [
        (length + 2 * pad - step * (width - 1) - 1) // move + 1
        for length, width, move, pad, step in zip(size, kernel, *map(_pair, (stride, padding, dilation)), strict=True)
    ]
    num_positions = offset_groups * math.prod(kernel)
    offset = torch.randn(batch, 2 * num_positions, *out, dtype=dtype) * max(size) / 3
    offset += ((offset - offset.round()).abs() < 0.01) * 0.05
    tensors = {
        'x': torch.randn(batch, channels, *size, dtype=dtype),
        'offset': offset,
        'weight': torch.randn(out_channels, channels // groups, *kernel, dtype=dtype),
        'bias': torch.randn(out_channels, dtype=dtype),
        'mask': torch.rand(batch, num_positions, *out, dtype=dtype),
    }
    return {name: tensor.requires_grad_() for name, tensor in tensors.items()}


def _pair(value):
    return (value, value) if isinstance(value, int) else value


def run(function, tensors, **places):
    """Return the output and the gradients of a weighted sum that gives each output element a different weight."""
    out = function(**tensors, **places)
    factors = torch.linspace(-1, 1, out.numel(), dtype=out.dtype).view_as(out)
    return {
        'out': out.detach(),
        **dict(zip(tensors, torch.autograd.grad((out * factors).sum(), tensors.values()), strict=True)),
    }


def assert_equals_torchvision(tensors, tolerance=1e-9, **places):
    expected = run(lambda x, **others: torchvision.ops.deform_conv2d(input=x, **others), tensors, **places)
    for name, result in run(sampled_deform_conv, tensors, **places).items():
        scale = expected[name].abs().max().clamp(min=1)
        assert ((result - expected[name]).abs().max() / scale) < tolerance, name


CASES = {
    'EDVR': ((12, 15), {'padding': 1}),
    'stride': ((11, 14), {'stride': 2, 'padding': 1}),
    'per-axis settings': ((13, 10), {'stride': (2, 1), 'padding': (0, 2), 'dilation': (1, 3)}),
    'groups': ((9, 9), {'padding': 1, 'groups': 2, 'offset_groups': 4}),
    'more weight groups than offset groups': ((9, 8), {'padding': 1, 'groups': 2, 'offset_groups': 1}),
    '1x1 kernel': ((5, 7), {'kernel': (1, 1)}),
    'long kernel': ((9, 12), {'kernel': (1, 5), 'padding': (0, 2)}),
    'one pixel': ((1, 1), {'padding': 1}),
    'one row': ((1, 16), {'padding': 1}),
}


@pytest.mark.parametrize(('dtype', 'tolerance'), [(torch.float32, 1e-4), (torch.float64, 1e-9)])
@pytest.mark.parametrize('case', CASES)
def test_deform_conv_matches_torchvision(case, dtype, tolerance):
    size, settings = CASES[case]
    places = {name: settings[name] for name in ('stride', 'padding', 'dilation') if name in settings}
    tensors = make_tensors(size, dtype=dtype, **settings)
    assert_equals_torchvision(tensors, tolerance, **places)
    del tensors['mask'], tensors['bias']
    assert_equals_torchvision(tensors, tolerance, **places)


@pytest.mark.parametrize('scale', [0.1, 5.0, 30.0, 1e30], ids=['inside', 'border', 'outside', 'far outside'])
def test_deform_conv_matches_torchvision_for_small_and_large_offsets(scale):
    tensors = make_tensors((10, 12), padding=1)
    with torch.no_grad():
        tensors['offset'].copy_(torch.rand_like(tensors['offset']).add_(0.01).mul_(scale))
    assert_equals_torchvision(tensors, padding=1)


@pytest.mark.parametrize('device_types', [frozenset(), frozenset({'cpu'})], ids=['torchvision', 'sampled'])
@pytest.mark.parametrize('bad', [math.nan, math.inf, -math.inf])
def test_non_finite_offsets_produce_zero_samples(bad, device_types, monkeypatch):
    monkeypatch.setattr(deform_conv, 'SAMPLED_ON', device_types)
    tensors = make_tensors((8, 9), padding=1, dtype=torch.float32)
    place = (1, 4, 3, 5)  # vertical offset of group 0, kernel position 2
    with torch.no_grad():
        tensors['offset'][place] = bad
    results = run(modulated_deform_conv, tensors, padding=1)
    with torch.no_grad():
        tensors['offset'][place] = 0
        tensors['mask'][1, 2, 3, 5] = 0
    expected = run(modulated_deform_conv, tensors, padding=1)
    for name in ('out', 'x', 'weight', 'bias'):
        torch.testing.assert_close(results[name], expected[name])
    assert results['offset'][place] == 0
    assert all(result.isfinite().all() for result in results.values())


def test_chunk_size_does_not_affect_result(monkeypatch):
    tensors = make_tensors((8, 9), batch=5, padding=1)
    expected = run(sampled_deform_conv, tensors, padding=1)
    per_sample = 8 * 9 * 8 * 9
    for chunk in (1, 2 * per_sample):
        monkeypatch.setattr(deform_conv, '_CHUNK_ELEMENTS', chunk)
        for name, result in run(sampled_deform_conv, tensors, padding=1).items():
            torch.testing.assert_close(result, expected[name], rtol=1e-12, atol=1e-12, msg=name)


@pytest.mark.parametrize('dtype', [torch.bfloat16, torch.float16])
def test_half_precision_is_close_to_float32(dtype):
    tensors = make_tensors((12, 40), padding=1, dtype=torch.float32)
    expected = run(sampled_deform_conv, tensors, padding=1)
    halves = {
        name: tensor.detach().to(tensor.dtype if name == 'offset' else dtype).requires_grad_()
        for name, tensor in tensors.items()
    }
    results = run(sampled_deform_conv, halves, padding=1)
    assert results['out'].dtype == dtype
    for name, result in results.items():
        difference = (result.float() - expected[name]).abs().mean() / expected[name].abs().mean()
        assert difference < (0.02 if dtype == torch.bfloat16 else 0.004), name


def test_deform_conv_compiles_without_graph_breaks(monkeypatch):
    monkeypatch.setattr(torchvision.ops, 'deform_conv2d', None)  # compiled code must also use grid sampling
    tensors = make_tensors((8, 9), padding=1, dtype=torch.float32)
    explained = torch._dynamo.explain(modulated_deform_conv)(**tensors, padding=1)
    assert explained.graph_break_count == 0
    compiled = torch.compile(modulated_deform_conv, backend='aot_eager', fullgraph=True)
    expected = run(sampled_deform_conv, tensors, padding=1)
    for name, result in run(compiled, tensors, padding=1).items():
        torch.testing.assert_close(result, expected[name], msg=name)


@pytest.mark.parametrize('bad', [math.nan, math.inf, -math.inf, 3e9])
def test_offsets_that_reach_torchvision_fit_into_int32(monkeypatch, bad):
    seen = []
    monkeypatch.setattr('torchvision.ops.deform_conv2d', lambda x, offset, *_: seen.append(offset))
    offset = torch.full((1, 18, 4, 4), bad)
    modulated_deform_conv(torch.rand(1, 2, 4, 4), offset, torch.rand(2, 2, 3, 3), padding=1, sampled=False)
    assert 2**15 < seen[0].abs().min() <= seen[0].abs().max() < 2**30
