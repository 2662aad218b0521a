"""Round-trip tests in which a video is read, encoded in segments, joined and read again."""

import itertools
import os
import sys
from contextlib import suppress

import av
import cv2
import numpy as np
import psutil
import pytest

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.tools.video_writing.concat import check_container, join_segments
from dlvr_plugin.tools.video_writing.encoder import VideoWriter, choose_encoding
from tests.data.video.ffmpeg_videos import FLAGS, SIZE, ffmpeg, make_video, pictures, planes_by_ffmpeg
from tests.data.video.processing import packets, restore

X264 = ('-c:v', 'libx264', '-qp', '0', '-bf', '2')
KEPT = ('matrix', 'is_full_range', 'transfer', 'primaries', 'chroma_location', 'pixel_format', 'display_matrix')


def described(container):
    """Return the chapters, the stream types and the audio dispositions of a container."""
    chapters = [
        (each['start'] * each['time_base'], each['end'] * each['time_base'], each['metadata'])
        for each in container.chapters()
    ]
    kinds = [stream.type for stream in container.streams if stream.type != 'data']
    return chapters, kinds, [stream.disposition for stream in container.streams.audio]


CASES = [
    ('bt709', 'tv', 'yuv420p', 'x264', '.mp4'),
    ('smpte170m', 'pc', 'yuv422p', 'x264', '.mkv'),
    ('bt2020nc', 'tv', 'yuv420p10le', 'x265', '.mp4'),
    ('bt709', 'tv', 'yuv444p', 'ffv1', '.mkv'),
    ('bt709', 'pc', 'yuv422p10le', 'x264', '.mp4'),
    ('smpte170m', 'tv', 'yuv444p10le', 'x265', '.mov'),
    ('bt2020nc', 'pc', 'yuv420p', 'x265', '.mov'),
]


@pytest.mark.parametrize(('matrix', 'color_range', 'pixel_format', 'codec', 'suffix'), CASES)
def test_lossless_round_trip_preserves_pixels_timestamps_and_tags(
    tmp_path, matrix, color_range, pixel_format, codec, suffix
):
    source = make_video(
        tmp_path / 'a.mp4', pictures(8), pixel_format=pixel_format, matrix=matrix, color_range=color_range
    )
    out = tmp_path / f'out{suffix}'
    before = restore(source, out, codec=codec, quality='lossless')
    after = list(read_frames(out))
    assert [frame.pts * frame.time_base for frame in after] == [frame.pts * frame.time_base for frame in before]
    first, second = probe_video(source), probe_video(out)
    if not (av.__version__.startswith('17.') and suffix == '.mkv'):  # see the limitation in docs/platforms.md
        assert second.frame_rate == 25
    kept = [name for name in KEPT if name != 'chroma_location' or '444' not in pixel_format]
    assert [getattr(first, name) for name in kept] == [getattr(second, name) for name in kept]
    # The written code values must match ffmpeg's conversion of the decoded frames.
    depth = 16 if '10' in pixel_format else 8
    raw = np.stack([frame.rgb for frame in before]).tobytes()
    rgb = ['-f', 'rawvideo', '-pix_fmt', 'rgb48le' if depth == 16 else 'rgb24', '-s', f'{SIZE[1]}x{SIZE[0]}', '-i', '-']
    scale = f'scale=out_color_matrix={matrix}:out_range={color_range}:out_chroma_loc=left:{FLAGS}'
    expected = ffmpeg(*rgb, '-vf', f'{scale},format={pixel_format}', '-f', 'rawvideo', '-', content=raw)
    kind = np.uint16 if depth == 16 else np.uint8
    difference = np.frombuffer(planes_by_ffmpeg(out), kind).astype(int) - np.frombuffer(expected, kind)
    # From 16-bit RGB, libswscale's 10-bit codes are off by up to 3. The exact formulas are tested separately.
    assert np.abs(difference).max() <= (1 if depth == 8 else 4)
    if '444' in pixel_format:  # the only loss is from rounding twice
        original = np.frombuffer(planes_by_ffmpeg(source), kind).astype(int)
        assert np.abs(original - np.frombuffer(planes_by_ffmpeg(out), kind)).max() <= 1


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv'])
def test_variable_frame_rate_and_start_offset_are_preserved(tmp_path, suffix):
    vfr = ('-vf', "setpts='(N+floor(N/3)*2+gt(N,4)*7)/25/TB+0.4/TB'", '-fps_mode', 'passthrough')
    plain = make_video(tmp_path / 'plain.mkv', pictures(12))
    source = tmp_path / f'a{suffix}'
    ffmpeg('-i', str(plain), *vfr, '-c:v', 'libx264', '-qp', '0', '-bf', '2', str(source))
    out = tmp_path / f'out{suffix}'
    before, after = restore(source, out, scale=2), list(read_frames(out))
    assert [frame.pts * frame.time_base for frame in after] == [frame.pts * frame.time_base for frame in before]
    gaps = {b.pts - a.pts for a, b in itertools.pairwise(before)}
    assert len(gaps) >= 3
    assert after[0].rgb.shape == (2 * SIZE[0], 2 * SIZE[1], 3)


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv'])
def test_audio_subtitles_chapters_and_metadata_are_copied(tmp_path, suffix):
    (tmp_path / 'a.srt').write_text('1\n00:00:00,040 --> 00:00:00,160\nHello\n\n')
    (tmp_path / 'a.meta').write_text(
        ';FFMETADATA1\ntitle=A film\n[CHAPTER]\nTIMEBASE=1/1000\nSTART=0\nEND=200\ntitle=One\n'
        '[CHAPTER]\nTIMEBASE=1/1000\nSTART=200\nEND=480\ntitle=Two\n'
    )
    plain = make_video(tmp_path / 'plain.mkv', pictures(12), codec=X264)
    source = tmp_path / f'a{suffix}'
    tones = [part for pitch in (300, 500) for part in ('-f', 'lavfi', '-i', f'sine={pitch}:duration=0.5')]
    ffmpeg(
        '-display_rotation', '90', '-i', str(plain), *tones, '-i', str(tmp_path / 'a.srt'), '-i',
        str(tmp_path / 'a.meta'),
        '-map', '0', '-map', '1', '-map', '2', '-map', '3', '-map_metadata', '4', '-c:v', 'copy', '-c:a', 'aac',
        '-c:s', 'mov_text' if suffix == '.mp4' else 'srt', '-metadata:s:a:1', 'language=fra', '-aspect', '4:1',
        '-disposition:a:1', 'default', str(source),
    )  # fmt: skip
    out = tmp_path / f'out{suffix}'
    restore(source, out, scale=2, codec='x264')
    for kind, number in (('audio', 2), ('subtitle', 1)):
        assert len(packets(source, kind)) == number
        assert packets(out, kind) == packets(source, kind)
    first, second = probe_video(source), probe_video(out)
    assert second.display_matrix == first.display_matrix != None  # noqa: E711
    assert second.sample_aspect_ratio == first.sample_aspect_ratio != 1
    with av.open(str(source)) as before, av.open(str(out)) as after:
        assert after.metadata['title'] == 'A film'
        assert described(after) == described(before)
        assert after.streams.audio[1].language == 'fra'


def test_default_encoding_achieves_high_psnr(tmp_path):
    source = make_video(tmp_path / 'a.mp4', pictures(8), pixel_format='yuv444p')
    for codec in ('x264', 'x265'):
        before = restore(source, tmp_path / 'out.mp4', codec=codec)
        psnr = [cv2.PSNR(a.rgb, b.rgb) for a, b in zip(before, read_frames(tmp_path / 'out.mp4'), strict=True)]
        assert min(psnr) > 36


def test_encoder_rejects_invalid_settings_and_inputs(tmp_path):
    source = make_video(tmp_path / 'a.mkv', pictures(2, (33, 17)), codec=('-c:v', 'ffv1'))
    info = probe_video(source)
    assert choose_encoding(info, size=info.size).pixel_format == 'yuv444p'
    assert choose_encoding(info, size=(66, 34)).pixel_format == 'yuv420p'
    for choice, message in (
        ({'pixel_format': 'yuv420p'}, 'yuv420p .*17x33.*x264'),
        ({'quality': 52}, 'quality .*51 .*x264, got 52'),
        ({'codec': 'av1', 'quality': 'lossless'}, 'av1'),
    ):
        with pytest.raises(InvalidValueError, match=message):
            choose_encoding(info, size=info.size, **choice)
    encoding = choose_encoding(info, size=info.size)
    with pytest.raises(InvalidValueError, match=r'extension .*got \.gif'):
        check_container(info, tmp_path / 'a.gif', encoding)
    writer = VideoWriter(tmp_path / 's.nut', info, size=info.size, encoding=encoding)
    frame = next(read_frames(source)).rgb
    writer.write(frame, 40)
    with pytest.raises(InvalidValueError, match='40 ticks after 40 ticks'):
        writer.write(frame, 40)
    with pytest.raises(InvalidValueError, match=r'shape .*\(32, 17, 3\)'):
        writer.write(frame[1:], 80)
    writer.close()
    assert not list(tmp_path.glob('*.partial'))
    (tmp_path / 'out.mkv').write_bytes(b'before')
    with pytest.raises(DataError, match='s.nut overlaps'):
        join_segments([tmp_path / 's.nut', tmp_path / 's.nut'], info, tmp_path / 'out.mkv')
    assert (tmp_path / 'out.mkv').read_bytes() == b'before'
    assert not list(tmp_path.glob('.*.partial'))


def test_oversized_frame_error_suggests_outscale_or_frame_output(tmp_path):
    info = probe_video(make_video(tmp_path / 'in.mkv', pictures(1)))
    size = (32, 20_000)
    with pytest.raises(InvalidValueError, match=r'20000x32 pixels.*--outscale.*--write frames'):
        VideoWriter(tmp_path / 'segment.nut', info, size=size, encoding=choose_encoding(info, size=size))
    assert [path.name for path in tmp_path.iterdir()] == ['in.mkv']


@pytest.mark.skipif(sys.platform != 'linux', reason='requires the Linux scheduler interface')
def test_av1_encoder_leaves_no_thread_at_real_time_priority(tmp_path):
    """SVT-AV1 raises the priority only for root, so this test cannot fail for other users."""
    ffmpeg('-f', 'lavfi', '-i', 'testsrc2=s=64x64:r=25:d=0.2', '-c:v', 'libx264', str(tmp_path / 'in.mp4'))
    info, policy = probe_video(tmp_path / 'in.mp4'), os.sched_getscheduler(0)
    encoding = choose_encoding(info, size=info.size, codec='av1')
    writer = VideoWriter(tmp_path / 'out.nut', info, size=info.size, encoding=encoding)
    writer.write(np.zeros((64, 64, 3), np.uint8), info.start)
    policies = set()
    for thread in psutil.Process().threads():
        with suppress(ProcessLookupError):
            policies.add(os.sched_getscheduler(thread.id))
    writer.close()
    assert policies == {policy}
