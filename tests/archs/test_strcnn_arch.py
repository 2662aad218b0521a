"""Tests that STRCNN matches ESTRNN's implementation, with and without its border handling."""

import pytest
import torch

from dlvr_plugin.archs import STRCNN
from dlvr_plugin.core.errors import InvalidValueError
from tests.archs.fingerprints import assert_fingerprint, frames, with_formula_weights


@torch.no_grad()
@pytest.mark.parametrize(
    ('border', 'expected'),
    [
        ('kept', [-0.038942, 0.075890, 0.060793, 0.060763, -0.075220]),
        ('blended', [-0.042230, 0.075286, 0.061343, 0.060833, -0.076375]),
    ],
)
def test_output_matches_reference_values(border, expected):
    """The expected mean, standard deviation and three elements were computed from ESTRNN's layer table."""
    net, clip = with_formula_weights(STRCNN(border=border)), frames(1, 7, 3, 32, 48)
    restored, state = [], None
    for index in range(3):
        result, state = net.step(clip[:, index : index + 5], state)
        restored.append(result)
    assert_fingerprint(torch.stack(restored, dim=1), (1, 3, 3, 32, 48), expected)


def test_state_dict_matches_estrnn_names_and_shapes():
    with torch.device('meta'):
        net, ours, plain = STRCNN(border='kept'), STRCNN(), STRCNN(batch_norm=False)
    convs = [f'{part}.{index}' for part in ('encoder.m1', 'decoder.m2') for index in (0, 2)] + ['dtb.filter']
    convs += ['decoder.f.0']
    branches = [f'{part}.{index}.main_branch' for part in ('encoder.m2', 'decoder.m1') for index in range(4)]
    convs += [f'{branch}.{layer}' for branch in branches for layer in (0, 3)]
    names = {f'{conv}.{kind}' for conv in convs for kind in ('weight', 'bias')}
    assert set(plain.state_dict()) == names | {'dtb.beta'}
    norm_keys = ('weight', 'bias', 'running_mean', 'running_var', 'num_batches_tracked')
    names |= {f'{branch}.{layer}.{kind}' for branch in branches for layer in (1, 4) for kind in norm_keys}
    assert set(net.state_dict()) == names
    assert set(ours.state_dict()) == names | {'dtb.beta'}
    assert [sum(each.numel() for each in one.parameters()) for one in (net, ours)] == [926_083, 926_084]
    assert net.encoder.m1[0].weight.shape == (64, 15, 5, 5)
    assert net.decoder.m2[0].weight.shape == (64, 64, 4, 4)


@torch.no_grad()
def test_blending_weight_is_clamped_between_0_and_1():
    dtb = STRCNN(num_feat=2, num_block=0).dtb
    torch.nn.init.zeros_(dtb.filter.weight)
    torch.nn.init.zeros_(dtb.filter.bias)
    for beta, expected in ((0.0, 0.0), (0.25, 0.25), (-1.0, 0.0), (3.0, 1.0)):
        dtb.beta.fill_(beta)
        assert torch.equal(dtb(torch.ones(1, 2, 4, 4), torch.zeros(1, 2, 4, 4)), torch.full((1, 2, 4, 4), expected))


def test_odd_num_feat_is_rejected():
    with pytest.raises(InvalidValueError, match='num_feat must be even, got 5'):
        STRCNN(num_feat=5)
