"""Tests for the documented properties of the bundled models."""

import itertools
from pathlib import Path

import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.tools.engine.bundled_models import bundled_models, find_model
from dlvr_plugin.weights.model_zoo import MODELS
from tests.cli.restore_files import read_frames, write_frames
from tests.tools.engine.restoring import film, restore


def test_bundled_model_names_and_file_sizes_are_as_expected():
    assert set(MODELS) > set(bundled_models()) == {'footage', 'footage_sharp', 'footage_x2'}
    assert find_model() == bundled_models()['footage_sharp']
    assert sum(path.stat().st_size for path in bundled_models().values()) < 7e6


def test_find_model_accepts_names_and_paths(tmp_path):
    (tmp_path / 'small.safetensors').touch()
    assert find_model('small', tmp_path) == tmp_path / 'small.safetensors'
    for name in ('net_g.pth', '../small', 'a/b', '/etc/passwd'):  # paths are returned unchanged
        assert find_model(name, tmp_path) == Path(name)
    with pytest.raises(InvalidValueError, match=r'--model smal .*Did you mean small\?'):
        find_model('smal', tmp_path)


@pytest.mark.parametrize('name', bundled_models())
def test_bundled_model_preserves_solid_colors(name):
    """There must be no grid artifacts or color shifts, either at the corners of the RGB cube or inside it."""
    for colour in itertools.product((0, 63.75, 127.5, 191.25, 255), repeat=3):
        image = np.broadcast_to(np.array(colour) * 257, (24, 24, 3)).astype(np.uint16)
        found = restore(name, image)
        found = found[len(found) // 3 : -len(found) // 3, len(found) // 3 : -len(found) // 3]
        assert np.ptp(found, axis=(0, 1)).max() <= 2, colour
        assert np.abs(found.mean((0, 1)) - colour).max() <= 1, colour


def test_no_ghosting_after_a_scene_cut(tmp_path):
    before, after = film('motorcycle', 6), film('rocket', 2)
    words = ['restore', write_frames(tmp_path / 'in', before + after), '--model', 'footage', '-o']
    assert main([*words, str(tmp_path / 'found')]) == 0
    np.testing.assert_array_equal(read_frames(tmp_path / 'found')[6], restore('footage', after[0]))
