"""Tests that every command judges HDR and interlaced video as ``dlvr restore`` does."""

import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.video.reader import read_video
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.data.video.source import VideoSource
from tests.data.video.field_videos import FILM, FLAGGED, LOSSLESS, NTSC, pull_down, weave, write
from tests.data.video.processing import hdr, prepare


@pytest.mark.parametrize(
    ('frames', 'options', 'flags', 'reading', 'message'),
    [
        (FILM[:16], hdr('arib-std-b67'), '--tonemap', {'tonemap': True}, None),
        (FILM[:16], hdr('smpte2084'), '--tonemap', {'tonemap': True}, None),
        (weave(FILM), FLAGGED, '--deinterlace', {'deinterlace': True}, 'is interlaced'),
        (weave(FILM), FLAGGED, '--double-rate', {'field_mode': 'double'}, 'is interlaced'),
        (pull_down(FILM[:24]), FLAGGED, '--inverse-telecine', {'field_mode': 'telecine'}, 'is interlaced'),
        (FILM[[0] * 16], FLAGGED, '--field-order progressive', {'field_order': 'progressive'}, 'is interlaced'),
        (FILM[:16], FLAGGED, '', {}, None),
    ],
)
def test_prepare_and_clip_reader_read_the_frames_that_restore_reads(
    tmp_path, host_log, frames, options, flags, reading, message
):
    video = write(tmp_path / 'a.mkv', frames, NTSC, *options)
    if message:
        assert prepare(video) == 1
        assert message in host_log[-1]
        assert flags in host_log[-1]
        with pytest.raises(DataError, match=message):
            ClipReader(video, reading=VideoReading()).num_frames('a')
    assert prepare(video, *flags.split()) == 0
    rgb = np.stack([frame.image for frame in VideoSource(video, **reading).read()])
    expected = np.round(rgb / (257 if rgb.dtype == np.uint16 else 1))[..., ::-1]
    for clips in (ClipReader(tmp_path / 'prepared'), ClipReader(video, reading=VideoReading(**reading))):
        assert clips.num_frames('a') == len(expected)
        assert np.array_equal(list(clips.read_frames('a')), expected)


def test_prepare_warns_about_combing_without_flags(tmp_path, host_log):
    assert prepare(write(tmp_path / 'a.avi', weave(FILM), '25', *LOSSLESS)) == 0
    assert sum('--deinterlace' in line for line in host_log) == 1


def test_reader_without_flags_warns_about_hdr(tmp_path, host_log):
    clips = ClipReader(write(tmp_path / 'a.mkv', FILM[:4], '25', *hdr('smpte2084')))
    assert len(list(clips.read_frames('a'))) == clips.num_frames('a') == 4
    assert sum('--tonemap' in line for line in host_log) == 1


def test_prepare_keeps_the_code_values_of_hdr_and_warns(tmp_path, host_log):
    video = write(tmp_path / 'a.mkv', FILM[:16], NTSC, *hdr('smpte2084'))
    assert prepare(video) == 0
    assert any('--tonemap' in line for line in host_log)
    assert np.array_equal(list(ClipReader(tmp_path / 'prepared').read_frames('a')), list(read_video(video)))
