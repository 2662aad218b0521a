"""Tests that every command judges HDR and interlaced video as ``dlvr restore`` does."""

import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.data.video.source import VideoSource
from tests.cli.restore_files import write_model
from tests.data.video.field_videos import FILM, FLAGGED, LOSSLESS, NTSC, pull_down, weave, write
from tests.data.video.processing import hdr, prepare

MARKED = ('-c:v', 'libx264', '-qp', '0', '-vf', 'setfield=tff')  # only the container says that it is interlaced


@pytest.mark.parametrize(
    ('frames', 'options', 'flags', 'reading', 'message'),
    [
        (FILM[:16], hdr('arib-std-b67'), '--tonemap', {'tonemap': True}, None),
        (FILM[:16], hdr('smpte2084'), '', {'tonemap': True}, None),
        (weave(FILM), MARKED, '--deinterlace', {'deinterlace': True}, 'is interlaced'),
        (FILM[[0] * 16], MARKED, '--field-order progressive', {'field_order': 'progressive'}, 'is interlaced'),
        (FILM[:16], MARKED, '', {}, None),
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


def test_tone_mapped_dataset_is_recognized_with_and_without_the_flag_and_the_source(tmp_path):
    video = write(tmp_path / 'a.mkv', FILM[:16], NTSC, *hdr('smpte2084'))
    assert prepare(video) == prepare(video) == prepare(video, '--tonemap') == 0
    video.unlink()
    assert prepare(video) == 0


@pytest.mark.parametrize('flags', [(), ('--preview', '1')])
def test_restore_rejects_video_that_only_its_container_marks_as_interlaced(tmp_path, host_log, flags):
    video = write(tmp_path / 'a.mkv', weave(FILM[:8]), NTSC, *MARKED)
    words = ['restore', str(video), '--model', write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), *flags]
    assert main(words) == 1
    assert 'its container' in host_log[-1]
    assert main([*words, '--field-order', 'progressive']) == 0
