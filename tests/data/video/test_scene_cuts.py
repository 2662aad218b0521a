"""Tests that audio and chapters stay in sync with the frames when only part of a video is written."""

import av
import pytest

from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.tools.video_writing.concat import Cut, join_segments
from dlvr_plugin.tools.video_writing.encoder import SEGMENT_SUFFIX, VideoWriter, choose_encoding
from tests.data.video.flashes import FLASHES, RATE, SIZE, clicks, write_flashes


@pytest.mark.parametrize(('suffix', 'codec'), [('.mkv', 'flac'), ('.mp4', 'aac'), ('.mov', 'pcm_f32le')])
def test_audio_and_chapters_stay_in_sync_in_trimmed_video(tmp_path, suffix, codec):
    source = write_flashes(tmp_path / f'in{suffix}', codec)
    info, frames = probe_video(source), list(read_frames(source))
    assert [round(time * RATE) for time in clicks(source)] == list(FLASHES)
    encoding = choose_encoding(info, size=SIZE)
    part = tmp_path / f'part{SEGMENT_SUFFIX}'
    writer = VideoWriter(part, info, size=SIZE, encoding=encoding)
    for frame in frames[31:55]:
        writer.write(frame.rgb, frame.pts, frame.duration)
    writer.close()
    out = tmp_path / f'out{suffix}'
    clock = info.time_base
    join_segments([part], info, out, Cut(frames[31].pts * clock, frames[55].pts * clock))
    joined = list(read_frames(out))
    assert len(joined) == 24
    assert joined[0].pts == 0
    flashes = [float(frame.pts * frame.time_base) for frame in joined if frame.rgb.mean() > 128]
    assert flashes == pytest.approx([9 / RATE], abs=0.001)
    assert clicks(out) == pytest.approx(flashes, abs=0.002)
    with av.open(str(out)) as container:
        assert float(container.duration / av.time_base) == pytest.approx(24 / RATE, abs=0.03)
        chapters = [(each['metadata']['title'], each['start'] * each['time_base']) for each in container.chapters()]
    assert [name for name, _ in chapters] == ['one', 'two']
    assert [float(time) for _, time in chapters] == pytest.approx([0, 0.04], abs=0.001)
