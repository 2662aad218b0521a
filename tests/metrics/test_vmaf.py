from importlib import import_module

import cv2
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.metrics.vmaf import find_ffmpeg, vmaf

vmaf_module = import_module('dlvr_plugin.metrics.vmaf')  # the exported function shadows the module name


@pytest.fixture(autouse=True)
def _needs_ffmpeg():
    try:
        find_ffmpeg()
    except DataError as error:
        pytest.skip(str(error))


def test_vmaf_decreases_with_blur(moving):
    truth = moving(1, 0)
    little, much = ([cv2.GaussianBlur(frame, (0, 0), sigma) for frame in truth] for sigma in (0.6, 2))
    for best, better, worse in zip(vmaf(truth, truth), vmaf(little, truth), vmaf(much, truth), strict=True):
        assert 100 >= best > better > worse >= 0


def test_mismatched_or_single_frame_clips_are_rejected(moving):
    frames = moving(1, 0)
    with pytest.raises(ValueError, match=r'got 4 frames.* and 3 '):
        vmaf(frames, frames[1:])
    with pytest.raises(ValueError, match='at least two frames, got 1 '):
        vmaf(frames[:1], frames[:1])
    with pytest.raises(ValueError, match=r'\(96, 128\) and \(95, 128\)'):
        vmaf([frames[0], frames[1][1:]], frames[:2])


def test_missing_ffmpeg_error_suggests_a_package(monkeypatch):
    monkeypatch.setattr(vmaf_module.shutil, 'which', lambda name: None)
    monkeypatch.setitem(__import__('sys').modules, 'imageio_ffmpeg', None)
    with pytest.raises(DataError, match='pip install imageio-ffmpeg'):
        find_ffmpeg.__wrapped__()
