import colorsys
import random

import numpy as np
import pytest
import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.transforms import ColorJitter, draw_walk, permute_channels


def frames(height=8, width=8, seed=0):
    return torch.rand(2, 3, height, width, generator=torch.Generator().manual_seed(seed))


def jitter(seed=0, **spreads):
    random.seed(seed)
    return ColorJitter(**spreads)(frames(2, 2, 1), frames())


def drawn(seed):
    """Return the uniform samples that determine brightness, contrast, saturation and hue for a seed."""
    random.seed(seed)
    return [random.random() for _ in range(4)]


def gray_of(clip):
    return (clip * torch.tensor([0.2989, 0.587, 0.114])[:, None, None]).sum(1, keepdim=True)


@pytest.mark.parametrize(
    ('change', 'place', 'center_of'),
    [
        ('brightness', 0, lambda clip: 0),
        ('contrast', 1, lambda clip: gray_of(frames()).mean()),  # LQ also uses the ground-truth mean
        ('saturation', 2, gray_of),
    ],
)
@pytest.mark.parametrize('seed', range(3))
def test_color_jitter_matches_reference_formula(seed, change, place, center_of):
    factor = 0.6 + 0.8 * drawn(seed)[place]
    for found, before in zip(jitter(seed, **{change: 0.4}), (frames(2, 2, 1), frames()), strict=True):
        center = center_of(before)
        torch.testing.assert_close(found, (center + factor * (before - center)).clamp(0, 1), rtol=0, atol=1e-4)


@pytest.mark.parametrize('seed', range(3))
def test_hue_jitter_matches_hsv_rotation(seed):
    angle = 0.6 * drawn(seed)[3] - 0.3
    _, gt = jitter(seed, hue=0.3)
    for before, after in zip(
        frames().movedim(1, -1).reshape(-1, 3).tolist(), gt.movedim(1, -1).reshape(-1, 3).tolist(), strict=True
    ):
        hue, saturation, value = colorsys.rgb_to_hsv(*before)
        assert after == pytest.approx(colorsys.hsv_to_rgb((hue + angle) % 1, saturation, value), abs=1e-4)


def test_color_jitter_varies_with_seed():
    found = {round(float(jitter(seed, brightness=0.9, contrast=0.9)[1].sum()), 3) for seed in range(20)}
    assert len(found) == 20


@pytest.mark.parametrize(
    ('options', 'error', 'message'),
    [
        ({'hue': 0.6}, InvalidValueError, r'jitter.hue.*0\.5'),
        ({'gamma': 1}, InvalidValueError, 'jitter.*brightness.*gamma'),
        (0.2, InvalidValueError, 'jitter.*section.*got 0.2'),
    ],
)
def test_invalid_color_jitter_options_are_rejected(options, error, message):
    with pytest.raises(error, match=message):
        ColorJitter.from_options(options, 'jitter')


def test_channel_permutation_is_same_for_lq_and_gt():
    seen = set()
    for seed in range(40):
        random.seed(seed)
        lq, gt = permute_channels(frames(2, 2, 1), frames())
        order = [next(k for k in range(3) if torch.equal(gt[:, c], frames()[:, k])) for c in range(3)]
        assert sorted(order) == [0, 1, 2]
        assert torch.equal(lq, frames(2, 2, 1)[:, order])
        seen.add(tuple(order))
    assert len(seen) == 6


def test_random_walk_stays_in_bounds_and_uses_all_step_sizes():
    random.seed(0)
    places = draw_walk(5000, 4, largest_step=4, last=40)
    assert min(places) == 0
    assert max(places) == 40
    steps = np.diff(places)
    assert set(steps.tolist()) == set(range(-4, 5))
    assert {place % 4 for place in draw_walk(200, 8, largest_step=10, last=42, unit=4)} == {0}
    assert max(np.abs(np.diff(draw_walk(500, 8, largest_step=10, last=42, unit=4)))) == 8
    assert draw_walk(3, 0, largest_step=4, last=0) == [0, 0, 0, 0]
