"""Every extra term keeps its strength under a mask, and ignores the masked pixels."""

import pytest
import skimage.data
import torch
from hypothesis import example, given, settings
from hypothesis import strategies as st

from dlvr_plugin.method.frames.antialiasing import alias_penalty
from dlvr_plugin.method.recipes.builtin import RECIPES

TERMS = {term.function.__name__: term.function for recipe in RECIPES.values() for term in recipe.terms.values()}
TARGET = torch.tensor(skimage.data.chelsea()[:64, 100:228]).permute(2, 0, 1)[None, None] / 255
OUTPUT = TARGET + 0.05 + 0.08 * torch.randn(4, 4, generator=torch.Generator().manual_seed(0)).repeat(16, 32)


@pytest.mark.parametrize('name', TERMS)
@settings(max_examples=12, deadline=None, derandomize=True, database=None)
@example(missing=0.3, hole=1, border=0, scale=1.0, seed=0)
@given(
    missing=st.floats(0, 0.3),
    hole=st.sampled_from([1, 2, 8]),
    border=st.integers(0, 64),
    scale=st.floats(0.01, 100),
    seed=st.integers(0, 99),
)
def test_mask_keeps_the_strength_and_hides_its_pixels(name, missing, hole, border, scale, seed):
    mask = torch.rand(64 // hole, 128 // hole, generator=torch.Generator().manual_seed(seed)) >= missing
    mask = (mask.repeat_interleave(hole, 0).repeat_interleave(hole, 1) & (torch.arange(128) >= border)).expand_as(
        TARGET
    )
    term, output = TERMS[name], OUTPUT.masked_fill(~mask, 7).requires_grad_()
    value = term(output, TARGET * mask, weight=scale * mask).mean()
    assert 0.6 < value / term(OUTPUT, TARGET).mean() < 1.35
    assert not torch.autograd.grad(value, output)[0][~mask].any()


def test_interlaced_mask_neither_hides_a_pattern_nor_counts_as_one():
    rows = (torch.arange(64.0)[:, None] % 2).expand_as(TARGET)
    for term in TERMS.values():
        assert term(OUTPUT, TARGET, weight=rows).mean() > 0.4 * term(OUTPUT, TARGET).mean(), term
    noisy = TARGET + 0.08 * torch.randn(64, 128)
    assert alias_penalty(noisy, TARGET, weight=rows) < 0.05 * alias_penalty(OUTPUT, TARGET)


@pytest.mark.parametrize('name', TERMS)
@pytest.mark.parametrize('low', [0.001, 0.1])
def test_small_weights_keep_the_strength(name, low):
    weight = (torch.rand(64, 128) >= 0.3).float().clamp_min(low).expand_as(TARGET)
    assert 0.6 < TERMS[name](OUTPUT, TARGET, weight=weight).mean() / TERMS[name](OUTPUT, TARGET).mean() < 1.35
