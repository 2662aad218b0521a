"""Tests for reading and writing ICC profiles and for the conversion to sRGB."""

import cv2
import numpy as np
from PIL import Image

from dlvr_plugin.data.clips.images import read_profile, read_software, to_srgb, write_png
from tests.data.clips.color_profiles import SRGB, SWAPPED

"""An sRGB profile with the red and blue primaries swapped."""


def test_png_profile_and_software_tag_round_trip(tmp_path):
    image = np.random.default_rng(0).integers(0, 2**16, (5, 7, 3)).astype(np.uint16)
    write_png(tmp_path / 'a.png', image, profile=SWAPPED, software='dlvr 1')
    write_png(tmp_path / 'b.png', image)
    for name, profile, software in (('a.png', SWAPPED, 'dlvr 1'), ('b.png', None, None)):
        assert np.array_equal(cv2.imread(str(tmp_path / name), cv2.IMREAD_UNCHANGED), image)
        assert (read_profile(tmp_path / name), read_software(tmp_path / name)) == (profile, software)
    Image.new('CMYK', (4, 4)).save(tmp_path / 'c.jpg', icc_profile=SRGB.replace(b'RGB ', b'CMYK', 1))
    assert read_profile(tmp_path / 'c.jpg') is None  # not an RGB profile


def test_to_srgb_converts_only_valid_non_srgb_profiles():
    red = np.zeros((2, 2, 3), np.uint8)
    red[..., 0] = 200
    assert np.abs(to_srgb(red, SWAPPED).astype(int) - red[..., ::-1]).max() <= 1
    assert np.abs(to_srgb(red.astype(np.uint16) * 257, SWAPPED).astype(int) - red[..., ::-1]).max() <= 1
    for profile in (None, SRGB, b'nonsense'):
        assert to_srgb(red, profile) is red
