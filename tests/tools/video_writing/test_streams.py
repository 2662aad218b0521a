"""Tests for copying, re-encoding and dropping non-video streams, and for the start and end times of the output."""

from fractions import Fraction

import av
import pytest

from dlvr_plugin.data.video.reader import read_frames
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.data.video.flashes import FLASHES, clicks, write_flashes
from tests.data.video.processing import packets, restore

PICTURE = ('-f', 'lavfi', '-i', 'testsrc2=s=64x48:r=25:d=0.6')
TONE = ('-f', 'lavfi', '-i', 'sine=d=0.6:r=48000')


@pytest.fixture(scope='module')
def film(tmp_path_factory):
    """Create an MP4 with two audio tracks."""
    path = tmp_path_factory.mktemp('film') / 'film.mp4'
    ffmpeg(*PICTURE, *TONE, *TONE, '-map', '0', '-map', '1', '-map', '2', '-c:v', 'libx264', '-c:a', 'aac', str(path))
    return path


def with_stream(film, path, kind):
    """Write a transport stream with an extra stream of a type that ffmpeg can copy but not generate."""
    clock = Fraction(1, 90000)
    with av.open(str(film)) as source, av.open(str(path), 'w') as target:
        copies = {each.index: target.add_stream_from_template(each, opaque=True) for each in source.streams}
        extra = target.add_mux_stream(kind) if kind == 'dvb_teletext' else target.add_data_stream(kind)
        extra.time_base = clock
        for number, packet in enumerate(source.demux()):
            if packet.dts is not None:
                packet.stream = copies[packet.stream.index]
                target.mux(packet)
            if number % 10 == 0:
                more = av.Packet(b'ID3\x04\0\0\0\0\0\x0aTXXX123456')
                more.stream, more.time_base, more.pts, more.dts = extra, clock, number * 900, number * 900
                target.mux(more)
    return path


def make_source(film, folder, kind):
    """Create a source video with a stream that the output containers do not support."""
    if kind == 'dvd_nav_packet':
        path = folder / 'a.vob'
        ffmpeg(*PICTURE, *TONE, *TONE, '-map', '0', '-map', '1', '-map', '2', '-c:v', 'mpeg2video', '-c:a', 'ac3',
               '-f', 'dvd', str(path))  # fmt: skip
    elif kind == 'apac':  # spatial audio from phones, in addition to a regular audio track
        path = folder / 'a.mov'
        content = film.read_bytes()
        at = content.rindex(b'mp4a')
        path.write_bytes(content[:at] + b'apac' + content[at + 4 :].replace(b'esds', b'free', 1))
    else:
        path = with_stream(film, folder / 'a.ts', kind)
    return path


@pytest.mark.parametrize(
    ('kind', 'name', 'suffix'),
    [
        ('timed_id3', 'data stream 3 (timed_id3)', '.mp4'),
        ('klv', 'data stream 3 (klv)', '.mkv'),
        ('dvb_teletext', 'subtitle stream 3 (unknown codec)', '.mov'),
        ('dvb_teletext', 'subtitle stream 3 (unknown codec)', '.mkv'),
        ('dvd_nav_packet', 'data stream 0 (dvd_nav_packet)', '.mp4'),
        ('apac', 'audio stream 2 (unknown codec, SoundHandler)', '.mov'),
        ('apac', 'audio stream 2 (unknown codec, SoundHandler)', '.mkv'),
    ],
)
def test_unsupported_stream_is_dropped_and_reported(film, tmp_path, kind, name, suffix):
    source, out = make_source(film, tmp_path, kind), tmp_path / f'out{suffix}'
    before = restore(source, out, changes=(f'{name} is dropped',))
    assert len(list(read_frames(out))) == len(before) == 15
    assert len(packets(out, 'audio')) == (1 if kind == 'apac' else 2)


@pytest.mark.parametrize(('suffix', 'empty'), [('.mp4', {0x101}), ('.mkv', {0x102}), ('.mov', {0x101, 0x102})])
def test_empty_audio_stream_is_dropped(film, tmp_path, suffix, empty):
    source, out = tmp_path / 'a.ts', tmp_path / f'out{suffix}'
    ffmpeg('-i', str(film), '-map', '0', '-c', 'copy', str(source))
    content = source.read_bytes()
    parts = [content[at : at + 188] for at in range(0, len(content), 188)]
    source.write_bytes(b''.join(part for part in parts if (part[1] & 0x1F) << 8 | part[2] not in empty))
    changes = tuple(f'audio stream {each - 0x100} (aac) is dropped' for each in sorted(empty))
    assert len(restore(source, out, changes=changes)) == 15
    with av.open(str(out)) as container:
        assert len(container.streams.audio) == 2 - len(empty)


@pytest.mark.parametrize(('suffix', 'codec'), [('.mp4', 'aac'), ('.mkv', 'flac')])
def test_unsupported_audio_is_reencoded_and_stays_in_sync(tmp_path, suffix, codec):
    source, out = tmp_path / 'a.wmv', tmp_path / f'out{suffix}'
    ffmpeg('-i', str(write_flashes(tmp_path / 'a.mkv', 'flac')), '-c:v', 'copy', '-c:a', 'wmav2', str(source))
    before = restore(source, out, changes=(f'audio stream 1 (wmav2) is re-encoded as {codec.upper()}',))
    times = [float(frame.pts * frame.time_base) for frame in before]
    with av.open(str(out)) as container:
        assert container.streams.audio[0].codec_context.name == codec
    flashes = [float(frame.pts * frame.time_base) for frame in read_frames(out) if frame.rgb.mean() > 128]
    assert flashes == pytest.approx([times[index] for index in FLASHES], abs=0.002)
    assert clicks(out) == pytest.approx(clicks(source), abs=0.002)


@pytest.mark.parametrize(
    ('before', 'after', 'change'),
    [('a.mp4', 'out.mkv', '(mov_text) is re-encoded as SRT'), ('a.mkv', 'out.mov', '(srt) is re-encoded as MOV TEXT')],
)
def test_text_subtitles_are_converted_between_containers(tmp_path, before, after, change):
    source, out, text = tmp_path / before, tmp_path / after, tmp_path / 'a.srt'
    text.write_text('1\n00:00:00,040 --> 00:00:00,200\n<i>Hello</i>\n\n2\n00:00:00,240 --> 00:00:00,400\nThere\n\n')
    codec = 'mov_text' if source.suffix == '.mp4' else 'srt'
    ffmpeg(*PICTURE, '-i', str(text), '-c:v', 'libx264', '-c:s', codec, '-map', '0', '-map', '1', str(source))
    restore(source, out, changes=(f'subtitle stream 1 {change}',))
    assert ffmpeg('-i', str(out), '-f', 'srt', '-') == ffmpeg('-i', str(source), '-f', 'srt', '-')


@pytest.mark.parametrize('codec', ['pcm_u8', 'pcm_s24le'])
@pytest.mark.parametrize('suffix', ['.mp4', '.mkv', '.mov'])
def test_pcm_audio_without_channel_layout_is_preserved_losslessly(tmp_path, codec, suffix):
    source, out = tmp_path / 'a.avi', tmp_path / f'out{suffix}'
    ffmpeg(*PICTURE, *TONE, '-ac', '2', '-c:v', 'mjpeg', '-c:a', codec, str(source))
    restore(source, out)
    wanted, found = (
        ffmpeg('-i', str(path), '-map', '0:a', '-f', 's32le', '-c:a', 'pcm_s32le', '-') for path in (source, out)
    )
    assert found == wanted


def test_very_short_audio_packets_keep_their_timestamps_in_matroska(tmp_path):
    source = tmp_path / 'a.mkv'
    ffmpeg(*PICTURE, *TONE, '-ac', '2', '-c:v', 'libx264', '-c:a', 'truehd', '-strict', '-2', str(source))
    restore(source, tmp_path / 'out.mkv')
    assert packets(tmp_path / 'out.mkv', 'audio') == packets(source, 'audio')


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv', '.mov'])
def test_broadcast_timestamps_are_shifted_to_start_at_first_frame(film, tmp_path, suffix):
    source, out = tmp_path / 'a.ts', tmp_path / f'out{suffix}'
    ffmpeg('-i', str(film), '-c', 'copy', '-output_ts_offset', '50000', str(source))
    before = restore(source, out)
    with av.open(str(source)) as container:
        audio_offset = float(container.streams.audio[0].start_time / 90000 - before[0].pts / 90000)
    first = next(read_frames(out))
    assert float(first.pts * first.time_base) == pytest.approx(0, abs=0.03 if suffix == '.mkv' else 0)
    with av.open(str(out)) as container:
        assert float(container.duration / av.time_base) == pytest.approx(0.6, abs=0.05)
    assert packets(out, 'audio')[0][0][1] - first.pts * first.time_base == pytest.approx(audio_offset, abs=0.002)


@pytest.mark.parametrize(('codec', 'suffix'), [('x264', '.mp4'), ('x264', '.mkv'), ('x265', '.mov'), ('av1', '.mp4')])
def test_duration_of_last_frame_is_preserved(tmp_path, codec, suffix):
    source, out = tmp_path / 'a.gif', tmp_path / f'out{suffix}'
    ffmpeg(*PICTURE, '-vf', 'fps=10', '-final_delay', '300', str(source))
    before = restore(source, out, codec=codec)
    assert before[-1].duration == 300
    with av.open(str(out)) as container:
        assert float(container.duration / av.time_base) == pytest.approx(3.5, abs=0.01)
    if suffix != '.mkv':  # Matroska stores only the total duration
        last = list(read_frames(out))[-1]
        assert last.duration * last.time_base == 3


def test_av1_encoder_treats_quality_zero_as_highest_quality(film, tmp_path):
    sizes = []
    for quality in (0, 1, 35):
        restore(film, tmp_path / 'out.mkv', codec='av1', quality=quality)
        sizes.append(sum(len(packet) for packet, _ in packets(tmp_path / 'out.mkv', 'video')[0]))
    assert sizes == sorted(sizes, reverse=True)
    assert len(set(sizes)) == 3


@pytest.mark.parametrize('suffix', ['.mp4', '.mov'])
def test_output_has_color_tags_if_source_is_untagged(tmp_path, suffix):
    source, out = tmp_path / 'a.avi', tmp_path / f'out{suffix}'
    ffmpeg(*PICTURE, '-c:v', 'mpeg4', str(source))
    restore(source, out, codec='x264' if suffix == '.mov' else 'ffv1')
    form = b'nclc' if suffix == '.mov' else b'nclx'
    assert b'colr' + form + b'\0\6\0\6\0\6' in out.read_bytes()  # BT.601


def film_with(extra, folder):
    """Create a video with a cover art stream or a font attachment. Return its path and the added content."""
    extra_file = folder / ('cover.png' if extra == 'cover' else 'font.ttf')
    if extra == 'cover':
        ffmpeg(*PICTURE, '-frames:v', '1', str(extra_file))
        ffmpeg(*PICTURE, '-i', str(extra_file), '-map', '0', '-map', '1', '-c:v:0', 'libx264', '-c:v:1', 'copy',
               '-disposition:v:1', 'attached_pic', str(folder / 'a.mp4'))  # fmt: skip
        return folder / 'a.mp4', extra_file.read_bytes()
    extra_file.write_bytes(b'letters')
    # ffmpeg names the attachment after the part of the path that follows the last forward slash, even on Windows.
    added = '-attach', extra_file.as_posix(), '-metadata:s:t', 'mimetype=font/ttf'
    ffmpeg(*PICTURE, '-c:v', 'libx264', *added, str(folder / 'a.mkv'))
    return folder / 'a.mkv', b'letters'


def read_extra(path):
    """Return the content and MIME type of a video's cover art or attachment."""
    with av.open(str(path)) as container:
        (extra,) = [stream for stream in container.streams if stream.index > 0]
        if extra.type == 'attachment':
            return extra.data, extra.mimetype
        assert extra.disposition & av.stream.Disposition.attached_pic
        return next(bytes(packet) for packet in container.demux([extra])), f'image/{extra.codec_context.name}'


@pytest.mark.parametrize(
    ('extra', 'suffix', 'kind', 'dropped'),
    [
        ('cover', '.mp4', 'image/png', None),
        ('cover', '.mkv', 'image/png', None),
        ('font', '.mkv', 'font/ttf', None),
        ('font', '.mp4', None, 'attachment stream 1 (font.ttf)'),
        ('font', '.mov', None, 'attachment stream 1 (font.ttf)'),
        ('cover', '.mov', None, 'cover stream 1 (png)'),
    ],
)
def test_muxer_copies_attachments_and_cover_art_when_supported(tmp_path, extra, suffix, kind, dropped):
    (source, content), out = film_with(extra, tmp_path), tmp_path / f'out{suffix}'
    restore(source, out, changes=(f'{dropped} is dropped',) if dropped else ())
    assert len(list(read_frames(out))) == 15
    if kind:
        assert read_extra(out) == (content, kind)
    if suffix == '.mkv':
        restore(out, tmp_path / 'again.mkv')
        assert read_extra(tmp_path / 'again.mkv') == (content, kind)
