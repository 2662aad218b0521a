"""Tests for ClipDataset augmentations: flips, color changes, moving first frames and palindromes."""

import itertools
import random

import pytest
import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data import ClipDataset, Degradation
from tests.data.conftest import draw, options, read_frame


def aligned_sample(dataset, seed):
    """Return a sample after asserting that its low-quality frames match its ground truth."""
    item = draw(dataset, 0, seed)
    pooled = torch.nn.functional.avg_pool2d(item['gt'], 4)
    assert (pooled - item['lq']).abs().mean() < 0.03
    return item


def test_flips_and_reversal_keep_lq_and_gt_aligned(clip_root):
    dataset = ClipDataset(options(clip_root, use_hflip=True, use_rot=True, random_reverse=True, dataroot_lq=None))
    seen = set()
    for seed in range(40):
        item = aligned_sample(dataset, seed)
        seen.add(tuple(item['gt'][0, 0, 0, :3].tolist()))
    assert len(seen) > 8


def place_of(crop, image):
    """Return the (row, column) position of a crop (3, h, w) within an image (3, H, W)."""
    height, width = crop.shape[1:]
    places = image.unfold(1, height, 1).unfold(2, width, 1)  # (3, rows, columns, h, w)
    rows, columns = torch.nonzero((places == crop[:, None, None]).all(-1).all(-1).all(0), as_tuple=True)
    return int(rows[0]), int(columns[0])


@pytest.mark.parametrize('degradation', ['BD', 'BI'])
def test_synthetic_motion_shifts_crop_by_integer_gt_pixels(clip_root, degradation):
    made = options(clip_root, dataroot_lq=None, degradation=degradation, num_frame=5, moving_first_frame=1)
    dataset = ClipDataset(made)
    whole = read_frame(clip_root / 'GT/000/00000001.png')
    steps = set()
    for seed in range(4):
        item = draw(dataset, 1, seed)
        places = [place_of(frame, whole) for frame in item['gt']]
        steps |= {(b[0] - a[0], b[1] - a[1]) for a, b in itertools.pairwise(places)}
        for (row, column), lq in zip(places, item['lq'], strict=True):
            # Degrade the image from the crop's subpixel offset, then compare the corresponding region.
            part = whole[:, row % 4 :, column % 4 :]
            part = part[:, : part.shape[1] // 4 * 4, : part.shape[2] // 4 * 4]
            expected = Degradation(type=degradation)(part[None, None])[0]
            top, left = row // 4, column // 4
            torch.testing.assert_close(lq, expected[:, top : top + 8, left : left + 8], rtol=0, atol=1.01 / 255)
            assert (lq - expected[:, top : top + 8, left : left + 8]).abs().mean() < 1e-4
    assert any(row % 4 or column % 4 for row, column in steps)
    assert max(max(map(abs, step)) for step in steps) == 4


def test_synthetic_motion_shifts_precomputed_lq_by_integer_pixels(clip_root):
    dataset = ClipDataset(options(clip_root, moving_first_frame=1, moving_first_frame_step=8))
    gt, lq = (read_frame(clip_root / root / '000/00000001.png') for root in ('GT', 'X4'))
    moved = set()
    for seed in range(6):
        item = draw(dataset, 1, seed)
        places = [place_of(frame, lq) for frame in item['lq']]
        assert [place_of(frame, gt) for frame in item['gt']] == [(4 * row, 4 * column) for row, column in places]
        moved |= {b[1] - a[1] for a, b in itertools.pairwise(places)}
    assert moved == {-2, -1, 0, 1, 2}


def test_synthetic_motion_augmentation_respects_probability(clip_root):
    dataset = ClipDataset(options(clip_root, moving_first_frame=0.3))
    random.seed(0)
    still = [len(set(dataset._choose_frames(dataset.clips['000'], 0))) == 1 for _ in range(1000)]
    assert 250 < sum(still) < 350


def test_color_augmentation_is_same_for_lq_and_gt(clip_root):
    changes = {'color_jitter': {'brightness': 0.3, 'hue': 0.1}, 'permute_channels': True, 'dataroot_lq': None}
    dataset = ClipDataset(options(clip_root, **changes))
    means = set()
    for seed in range(10):
        item = aligned_sample(dataset, seed)
        means.add(tuple(item['gt'].mean((0, 2, 3)).tolist()))
    assert len(means) == 10


def test_synthetic_motion_is_incompatible_with_motion_blur(clip_root):
    with pytest.raises(InvalidValueError, match='clips.moving_first_frame.*motion_blur'):
        ClipDataset(options(clip_root, scale=1, dataroot_lq=None, moving_first_frame=0.3))


def test_palindrome_appends_reversed_frames(clip_root):
    clip, both = (draw(ClipDataset(options(clip_root, palindrome=each)), 3, seed=2) for each in (False, True))
    for name in ('lq', 'gt'):
        assert torch.equal(both[name][:3], clip[name])
        assert torch.equal(both[name][3:], clip[name][[1, 0]])
    with pytest.raises(InvalidValueError, match='clips.palindrome.*gt_frames'):
        ClipDataset(options(clip_root, palindrome=True, gt_frames='middle'))
