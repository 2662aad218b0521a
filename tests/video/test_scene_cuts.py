"""Tests that audio and chapters stay in sync with the frames when only part of a video is written."""

from fractions import Fraction

import av
import numpy as np
import pytest

from dlvr_plugin.video.concat import Cut, join_segments
from dlvr_plugin.video.encoder import SEGMENT_SUFFIX, VideoWriter, choose_encoding
from dlvr_plugin.video.probe import probe_video
from dlvr_plugin.video.reader import read_frames
from tests.video.ffmpeg_videos import ffmpeg

RATE, SOUND_RATE, SIZE = 25, 48000, (32, 48)
FLASHES = (10, 40, 60)  # frame indices in a video of 80 frames


def write_flashes(path, codec):
    """Write a video with a click at the start of each white frame, and a second chapter that starts at frame 32."""
    chapters = path.with_suffix('.chapters')
    parts = ((0, 1280, 'one'), (1280, 3200, 'two'))
    lines = [f'[CHAPTER]\nTIMEBASE=1/1000\nSTART={start}\nEND={end}\ntitle={name}' for start, end, name in parts]
    chapters.write_text('\n'.join([';FFMETADATA1', *lines]))
    white = '+'.join(f'eq(n,{index})' for index in FLASHES)
    loud = '+'.join(f'between(n,{first},{first + 199})' for first in (index * SOUND_RATE // RATE for index in FLASHES))
    frames = f"color=0x101010:s={SIZE[1]}x{SIZE[0]}:r={RATE}:d=3.2,drawbox=c=white:t=fill:enable='{white}'"
    sound = f"aevalsrc='0.9*({loud})':s={SOUND_RATE}:d=3.2:c=mono"
    ffmpeg(
        '-f', 'lavfi', '-i', frames, '-f', 'lavfi', '-i', sound, '-i', str(chapters),
        '-map_metadata', '2', '-c:v', 'libx264', '-pix_fmt', 'yuv420p', '-c:a', codec, str(path),
    )  # fmt: skip
    chapters.unlink()
    return path


def clicks(path):
    """Return the start times of the clicks in seconds."""
    found = []
    with av.open(str(path)) as container:
        for frame in container.decode(audio=0):
            samples = frame.to_ndarray()[0]
            largest = np.iinfo(samples.dtype).max if samples.dtype.kind == 'i' else 1
            loud = np.abs(samples / largest) > 0.4
            found += [frame.pts * frame.time_base + Fraction(int(i), frame.sample_rate) for i in np.flatnonzero(loud)]
    return [
        float(time) for index, time in enumerate(found) if index == 0 or time - found[index - 1] > Fraction(1, RATE)
    ]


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
