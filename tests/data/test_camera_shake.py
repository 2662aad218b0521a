"""Tests for motion blur from camera shake."""

import json
import random

import numpy as np
import pytest
import torch
from scipy import ndimage

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.clips.store_writer import changed_settings
from dlvr_plugin.data.preparation.build import describe_store
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.degradation import StoredCopy


def chain(seed=0, num_frames=40, **options):
    degradation = RealisticDegradation.from_options({'preset': 'camera_shake', **options}, scale=1)
    return degradation.draw(random.Random(seed), num_frames=num_frames)


def test_blur_matches_the_mean_of_images_shifted_along_the_path():
    drawn, frames = chain(first=None), torch.rand(1, 3, 40, 40)
    shifted = [ndimage.shift(frames[0].numpy(), (0, -y, -x), order=1) for y, x in drawn.stages[0].path(7)]
    difference = drawn(frames, first=7)[0].numpy() - np.mean(shifted, axis=0)
    assert np.abs(difference[:, 8:-8, 8:-8]).max() < 0.51 / 255


@pytest.mark.parametrize('length', [(0, 0), (3, 14), (200, 200)])
def test_blur_preserves_brightness_and_position(length):
    for seed in range(5):
        kernel = chain(seed, shake={'length': length}).stages[0].kernel(seed)
        assert kernel.sum() == pytest.approx(1, abs=1e-5)
        assert ndimage.center_of_mass(kernel) == pytest.approx((len(kernel) // 2,) * 2, abs=1e-3)


def test_paths_cover_the_range_of_lengths_and_change_smoothly():
    paths = np.array([[chain(seed).stages[0].path(frame) for frame in range(20)] for seed in range(20)])
    lengths = np.linalg.norm(np.diff(paths, axis=2), axis=3).sum(2)
    assert 2.9 < lengths.min() < 4 < 13 < lengths.max() < 14
    between_frames, between_clips = (np.abs(np.diff(paths, axis=axis)).mean() for axis in (1, 0))
    assert 0 < between_frames < 0.3 * between_clips


def test_blur_is_constant_without_change():
    stage = chain(change=0).stages[0]
    np.testing.assert_array_equal(stage.kernel(0), stage.kernel(30))


def test_chunks_match_the_whole_clip():
    drawn, frames = chain(), torch.rand(6, 3, 20, 20)
    assert torch.equal(drawn(frames)[4:], drawn(frames[4:], first=4))


def test_excessive_length_is_rejected():
    with pytest.raises(InvalidValueError, match=r'shake\.length.*200'):
        chain(shake={'length': [3, 5000]})


@pytest.mark.parametrize('preset', ['phone', 'camera_shake'])
def test_description_without_a_shake_entry_has_the_same_settings(tmp_path, preset):
    """Datasets up to version 0.11 omit an unused entry, and are reused only if their settings match."""
    copy = StoredCopy(degradation=RealisticDegradation.from_options({'preset': preset}, scale=1))
    description = describe_store(tmp_path / 'a', tmp_path / 'b', Processing(degradation=copy))
    stored = json.dumps(description).replace('"shake": null, ', '').replace(', "shake": null', '')
    assert ('"shake"' in stored) == (preset == 'camera_shake')
    (tmp_path / '.prepare.json').write_text(stored)
    assert changed_settings(tmp_path, description) == {}
