"""Tests for concatenated recordings with timestamp discontinuities."""

import av
import numpy as np
import pytest

from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.data.video.timestamps import demux
from tests.data.video.ffmpeg_videos import ffmpeg


def times(path):
    """Return the decoding timestamps of the video and audio packets in seconds."""
    found = {'video': [], 'audio': []}
    with av.open(str(path)) as container:
        for packet in demux(container, container.streams):
            if packet.dts is not None:
                found[packet.stream.type].append(float(packet.dts * packet.time_base))
    return np.array(found['video']), np.array(found['audio'])


@pytest.mark.parametrize('audio_seconds', [0.95, 1, 1.08])
@pytest.mark.parametrize(
    ('name', 'arguments'),
    [
        ('a.ts', ('-c:v', 'libx264', '-c:a', 'aac')),
        ('a.ts', ('-c:v', 'libx264', '-bf', '0', '-c:a', 'aac', '-muxdelay', '0', '-map', '1', '-map', '0')),
        ('a.vob', ('-c:v', 'mpeg2video', '-c:a', 'mp2')),
    ],
)
def test_timestamps_are_continuous_across_concatenated_recordings(tmp_path, name, arguments, audio_seconds):
    sources = '-f', 'lavfi', '-i', 'testsrc=s=96x64:r=25:d=1', '-f', 'lavfi', '-i', f'sine=d={audio_seconds}:r=48000'
    part, joined = tmp_path / name, tmp_path / f'joined {name}'
    ffmpeg(*sources, *arguments, str(part))
    joined.write_bytes(3 * part.read_bytes())
    frames, audio = times(joined)
    part_times = times(part)
    assert len(frames) == 75
    steps = np.diff(frames)
    assert steps.min() == pytest.approx(0.04, abs=1e-4)
    assert steps.max() < 0.04 + 0.08 + 2 * 1024 / 48000  # the audio can be longer, and is padded to a whole packet
    assert np.diff(audio).min() > 0
    whole = [frame.pts for frame in read_frames(joined)]
    assert [frame.pts for frame in read_frames(joined, start=whole[40])] == whole[40:]
    assert float((whole[-1] - whole[0]) / 90000) == pytest.approx(frames[-1] - frames[0], abs=1e-4)
    assert audio[-1] - frames[-1] == pytest.approx(part_times[1][-1] - part_times[0][-1], abs=0.1)
