"""Tests that scanning a video gives the same result no matter how often it is interrupted."""

from fractions import Fraction
from types import SimpleNamespace

import numpy as np
import pytest

from dlvr_plugin.data.video.source import TimedImage
from dlvr_plugin.tools.restoration import scan
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from dlvr_plugin.tools.restoration.scan import Position, scan_video


class Stop(BaseException):
    """Simulates an interruption of the scan."""


@pytest.mark.parametrize('wanted', [{}, {'start': Position(frame=3), 'end': Position(seconds=Fraction(15))}])
def test_interrupted_scan_resumes_with_the_same_result(tmp_path, monkeypatch, wanted):
    rng = np.random.default_rng(0)
    levels = np.repeat([20, 200, 90, 160, 40], 4) + rng.integers(0, 40, 20)  # scenes that flicker
    frames = [TimedImage(np.full((8, 8, 3), level, np.uint8), 10 * index, 10) for index, level in enumerate(levels)]
    source = SimpleNamespace(
        path='video',
        time_base=Fraction(1, 10),
        read=lambda start=None: iter(frames[(start or 0) // 10 :]),
    )
    expected = scan_video(source, **wanted)
    assert len(expected.scenes) >= 3
    monkeypatch.setattr(scan, '_PART_SECONDS', -1.0)  # save progress after every frame
    assert scan_video(source, **wanted) == expected
    journal, parameters = RestoreJournal(tmp_path / 'out'), {'input': 'video'}
    (tmp_path / '.out.restoring').mkdir()
    num_stops = 0

    def stop(part):
        journal.write_scan(parameters, part)
        raise Stop

    while True:
        try:
            assert scan_video(source, **wanted, begun=journal.read_scan(parameters), on_part=stop) == expected
            break
        except Stop:
            num_stops += 1
    assert num_stops == len(expected.times)
    assert journal.read_scan({'input': 'another'}) is None
