"""Tests for the first pass over a video."""

from fractions import Fraction
from types import SimpleNamespace

import numpy as np
import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.video.source import TimedImage
from dlvr_plugin.tools.restoration.scan import Position, Scan, scan_video

LEVELS = np.repeat([20, 200, 40], 4)
FRAMES = [TimedImage(np.full((8, 6, 3), level, np.uint8), 50 + 10 * index, 10) for index, level in enumerate(LEVELS)]
SOURCE = SimpleNamespace(path='video', time_base=Fraction(1, 10), read=lambda: iter(FRAMES))


def test_scan_finds_the_scenes_and_times_of_the_requested_range():
    assert scan_video(SOURCE) == Scan((8, 6), [0, 4, 8, 12], list(range(50, 170, 10)), 10)
    part = scan_video(SOURCE, start=Position(frame=2), end=Position(seconds=Fraction(7)))
    assert part == Scan((8, 6), [0, 2, 5], list(range(70, 120, 10)), 10)


def test_start_after_the_last_frame_is_rejected():
    with pytest.raises(InvalidValueError, match='--start.* 12 frames'):
        scan_video(SOURCE, start=Position(frame=12))
