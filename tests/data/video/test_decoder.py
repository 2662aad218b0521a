"""Tests that compare decoded frames with ffmpeg's conversion and with the standard formulas in float64."""

import itertools
from fractions import Fraction

import av
import av.logging
import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.color import rgb_to_yuv, yuv_to_rgb
from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.reader import count_decodable_frames, read_frames, read_video
from dlvr_plugin.data.video.source import VideoSource
from tests.data.video.ffmpeg_videos import MATRICES, SIZE, ffmpeg, make_video, pictures, read_by_ffmpeg

WEIGHTS = {'smpte170m': (0.299, 0.114), 'bt709': (0.2126, 0.0722), 'bt2020nc': (0.2627, 0.0593)}


def assert_near(frames, expected):
    np.testing.assert_allclose(np.stack(frames).astype(int), expected, rtol=0, atol=1)


def rgb_by_formula(yuv, matrix, is_full_range, depth):
    """Convert code values to R'G'B' in [0, 1] with the published BT.601, BT.709 and BT.2020 equations."""
    red, blue = WEIGHTS[matrix]
    unit = 2 ** (depth - 8)
    luma, *chroma = np.moveaxis(yuv.astype(np.float64), -1, 0)
    y = luma / (2**depth - 1) if is_full_range else (luma - 16 * unit) / (219 * unit)
    cb, cr = ((each - 128 * unit) / ((2**depth - 1) if is_full_range else 224 * unit) for each in chroma)
    r, b = y + 2 * (1 - red) * cr, y + 2 * (1 - blue) * cb
    return np.stack([r, (y - red * r - blue * b) / (1 - red - blue), b], -1).clip(0, 1)


@pytest.mark.parametrize(('matrix', 'is_full_range', 'depth'), itertools.product(WEIGHTS, (False, True), (8, 10, 12)))
def test_color_conversion_matches_standard_formulas(matrix, is_full_range, depth):
    codes = np.random.default_rng(0).integers(0, 2**depth, (64, 64, 3)).astype(np.uint16)
    for num_bits in (8, 16):
        rgb = yuv_to_rgb(
            codes << (16 - depth), matrix=matrix, is_full_range=is_full_range, bit_depth=depth, num_bits=num_bits
        )
        most = 2**num_bits - 1
        error = np.abs(rgb / most - rgb_by_formula(codes, matrix, is_full_range, depth)).max() * most
        assert error < (0.51 if num_bits == 8 else 0.6)
    back = rgb_to_yuv(rgb, matrix=matrix, is_full_range=is_full_range, bit_depth=depth)
    again = rgb_by_formula(back / 2.0 ** (16 - depth), matrix, is_full_range, depth)
    assert np.abs(again * most - rgb).max() < 3


@pytest.mark.parametrize(
    ('matrix', 'color_range', 'pixel_format', 'size'),
    [
        ('bt601', 'tv', 'yuv420p', SIZE),
        ('bt709', 'tv', 'yuv420p', (53, 95)),
        ('bt709', 'tv', 'yuv420p', (54, 95)),
        ('bt709', 'tv', 'yuv420p', (33, 17)),
        ('bt709', 'tv', 'yuv420p', SIZE),
        ('bt709', 'pc', 'yuv422p10le', SIZE),
        ('bt2020', 'tv', 'yuv420p10le', SIZE),
        ('bt2020', 'pc', 'yuv420p', SIZE),
        ('bt601', 'pc', 'yuv422p', SIZE),
        ('bt601', 'tv', 'yuv444p10le', SIZE),
        ('bt709', 'tv', 'yuv444p', SIZE),
    ],
)
def test_decoded_frames_match_ffmpeg(tmp_path, matrix, color_range, pixel_format, size):
    matrix = MATRICES[matrix]
    path = make_video(
        tmp_path / 'a.mkv',
        pictures(3, size),
        pixel_format=pixel_format,
        matrix=matrix,
        color_range=color_range,
        codec=('-c:v', 'libx264', '-qp', '0', '-bf', '2') if size == SIZE else ('-c:v', 'ffv1'),
    )
    info = probe_video(path)
    assert (info.matrix, info.is_full_range, info.pixel_format) == (matrix, color_range == 'pc', pixel_format)
    assert info.chroma_location == 'left' or '444' in pixel_format
    expected = read_by_ffmpeg(path, size, matrix=matrix, color_range=color_range)
    assert_near([frame.rgb for frame in read_frames(path, num_bits=8)], expected)
    whole = next(read_frames(path)).rgb
    assert whole.dtype == (np.uint16 if '10' in pixel_format else np.uint8)
    assert np.abs(whole / np.iinfo(whole.dtype).max * 255 - expected[0]).max() < 1.6
    assert_near([frame[..., ::-1] for frame in read_video(path)], expected)  # used by data prepare and evaluate


@pytest.mark.parametrize(
    ('name', 'codec', 'pixel_format', 'white'),
    [
        ('a.avi', 'rawvideo', 'rgb555le', 255),
        ('a.mov', 'qtrle', 'rgb555be', 255),
        ('a.avi', 'rawvideo', 'pal8', (252, 252, 255)),  # the closest color in ffmpeg's palette
        ('a.mov', 'qtrle', 'gray', 255),
    ],
)
def test_black_and_white_are_exact_in_low_bit_depth_formats(tmp_path, name, codec, pixel_format, white):
    frames = np.zeros((2, 32, 48, 3), np.uint8)
    frames[:, :, 24:] = white
    path = make_video(tmp_path / name, frames, pixel_format=pixel_format, codec=('-c:v', codec), tagged=False)
    for start in (None, 0):
        assert np.array_equal([frame.rgb for frame in read_frames(path, start=start)], frames)


@pytest.mark.parametrize(('lines', 'matrix'), [(718, 'smpte170m'), (720, 'bt709')])
def test_color_matrix_of_untagged_video_is_inferred_from_height(tmp_path, host_log, lines, matrix):
    frames = np.repeat(pictures(1, (lines, 32)), 2, axis=0)
    path = make_video(tmp_path / 'a.mkv', frames, matrix=matrix, tagged=False)
    expected = read_by_ffmpeg(path, (lines, 32), matrix=matrix)
    assert_near([frame.rgb for frame in read_frames(path, num_bits=8)], expected)
    assert len([line for line in host_log if str(path) in line and 'color matrix' in line]) == 1
    assert probe_video(path, untagged='bt2020nc').matrix == 'bt2020nc'


@pytest.mark.parametrize('turn', ['90', '180'])
@pytest.mark.parametrize('mirror', [False, True])
def test_rotation_and_flip_match_ffmpeg(tmp_path, turn, mirror):
    plain = make_video(tmp_path / 'a.mp4', pictures(2), pixel_format='yuv444p')
    path = tmp_path / 'b.mp4'
    ffmpeg('-display_rotation', turn, *(['-display_hflip'] * mirror), '-i', str(plain), '-c', 'copy', str(path))
    size = SIZE[::-1] if turn != '180' else SIZE
    expected = read_by_ffmpeg(path, size, matrix='bt709', turn=True)
    assert (probe_video(path).num_frames, probe_video(path).upright_size) == (2, size)
    assert_near([frame[..., ::-1] for frame in read_video(path)], expected)
    assert np.array_equal(next(read_frames(path)).rgb, next(read_frames(plain)).rgb)


X264, X265 = ('-c:v', 'libx264', '-g', '6'), ('-c:v', 'libx265', '-x265-params', 'log-level=none:keyint=6:open-gop=1')


@pytest.mark.parametrize(
    ('name', 'codec', 'copy'),
    [
        ('a.mp4', X264, None),
        ('a.mkv', (*X264, '-x264-params', 'open-gop=1'), None),
        ('a.mp4', X265, None),
        ('a.ts', X264, None),
        ('a.mpg', ('-c:v', 'mpeg2video', '-bf', '2', '-g', '6'), None),
        ('a.avi', ('-c:v', 'mpeg4', '-bf', '2', '-g', '6'), None),
        ('a.avi', X264, None),  # has no presentation timestamps
        ('a.avi', X264, 'b.mkv'),  # appears to have presentation timestamps, but does not
        ('a.avi', X264, 'b.mp4'),
    ],
)
def test_reading_can_start_at_any_frame(tmp_path, name, codec, copy):
    path = make_video(tmp_path / name, pictures(14), codec=codec)
    if copy:
        ffmpeg('-fflags', '+genpts', '-i', str(path), '-c', 'copy', str(tmp_path / copy))
        path = tmp_path / copy
    whole = list(read_frames(path))
    assert [frame.pts - whole[0].pts for frame in whole] == [
        int(Fraction(index, 25) / whole[0].time_base) for index in range(14)
    ]
    for index in (1, 5, 6, 9, 13):
        rest = list(read_frames(path, start=whole[index].pts))
        assert [frame.pts for frame in rest] == [frame.pts for frame in whole[index:]]
        assert all(np.array_equal(a.rgb, b.rgb) for a, b in zip(rest, whole[index:], strict=True))


@pytest.mark.parametrize('name', ['a.mp4', 'a.mov', 'a.mkv', 'a.webm', 'a.avi', 'a.gif'])
def test_frame_durations_match_variable_frame_rate_source(tmp_path, name):
    codec = {'a.webm': ('libvpx',), 'a.avi': ('mjpeg',), 'a.gif': ('gif', '-final_delay', '200')}.get(
        name, ('libx264',)
    )
    source = '-f', 'lavfi', '-i', 'testsrc=s=96x64:r=1/2:d=8', '-vf', 'setpts=N*N/(TB*0.5)', '-fps_mode', 'vfr'
    ffmpeg(*source, '-c:v', *codec, str(tmp_path / name))
    frames = list(read_frames(tmp_path / name))
    assert [frame.duration * frame.time_base for frame in frames] == [2, 6, 10, 2]


def test_decoder_detects_corrupt_frame_mid_stream(tmp_path):
    path = make_video(tmp_path / 'a.mp4', pictures(12), codec=('-c:v', 'libx264', '-g', '4', '-bf', '0'))
    whole = list(read_frames(path))
    content = bytearray(path.read_bytes())
    position = int(ffmpeg_position(path, 4))
    content[position + 40 : position + 200] = bytes(160)
    path.write_bytes(content)
    with pytest.raises(DataError, match=r'a.mp4 .*0\.160 s.*--allow-cut-videos'):
        list(read_frames(path))
    found = []
    left = list(read_frames(path, on_cut=found.append))
    assert [frame.pts for frame in left] == [frame.pts for frame in whole]
    assert len(found) == 1
    for index in (*range(4), *range(8, 12)):  # the other groups of pictures are unaffected
        assert np.array_equal(left[index].rgb, whole[index].rgb)


def ffmpeg_position(path, index):
    with av.open(str(path)) as container:
        return [packet.pos for packet in container.demux(video=0) if packet.size][index]


def test_decoder_threads_do_not_call_the_python_logger(tmp_path):
    """With the logger enabled, freeing a decoder that is still working can deadlock."""
    path = make_video(tmp_path / 'a.mp4', pictures(6, (64, 96)))
    av.logging.set_level(av.logging.ERROR)  # as importing torchvision 0.21 does
    assert {av.logging.get_level() for _ in read_frames(path)} == {None}


def test_interlaced_video_is_rejected_unless_deinterlaced(tmp_path):
    interlaced = ('-c:v', 'libx264', '-flags', '+ilme+ildct', '-x264-params', 'tff=1')
    path = make_video(tmp_path / 'a.mp4', pictures(6, (64, 96)), codec=interlaced)
    for read in (read_video, read_frames):
        with pytest.raises(DataError, match=r'is interlaced.*0\.000 s.*--deinterlace'):
            next(read(path))
    with pytest.raises(DataError, match='is interlaced'):
        count_decodable_frames(path)
    frames = list(read_frames(path, deinterlace=True))
    assert [frame.pts * frame.time_base for frame in frames] == [Fraction(index, 25) for index in range(6)]


@pytest.mark.parametrize(
    ('name', 'opacity', 'codec', 'is_transparent'),
    [
        ('a.mov', 0.5, ('qtrle', 'argb'), True),
        ('a.mov', 1, ('qtrle', 'argb'), False),
        ('a.avi', 0, ('rawvideo', 'bgra'), False),
        ('a.mov', 1, ('qtrle', 'rgb24'), False),
        ('a.webm', 0.5, ('libvpx-vp9', 'yuva420p'), True),
        ('a.gif', 0, ('gif', 'bgra'), True),
        ('a.gif', 1, ('gif', 'bgra'), False),
    ],
)
def test_transparency_is_detected(tmp_path, name, opacity, codec, is_transparent):
    source = f'color=red@{opacity}:s=32x32:d=0.1,format=rgba'
    with_opaque_bar = 'pad=40:32,split[a][b];[a]palettegen=reserve_transparent=1[p];[b][p]paletteuse'
    more = ('-vf', with_opaque_bar) if codec[0] == 'gif' else ()
    pixel_format = () if codec[0] == 'gif' else ('-pix_fmt', codec[1])
    ffmpeg('-f', 'lavfi', '-i', source, *more, '-c:v', codec[0], *pixel_format, str(tmp_path / name))
    assert VideoSource(tmp_path / name).is_transparent == is_transparent


def test_playlist_files_are_rejected(tmp_path):
    make_video(tmp_path / 'a.ts', pictures(2), codec=('-c:v', 'libx264'))
    (tmp_path / 'b.mp4').write_bytes(b'#EXTM3U\n#EXTINF:1,\na.ts\n#EXT-X-ENDLIST\n')
    (tmp_path / 'c.mkv').write_bytes(b'ffconcat version 1.0\nfile a.ts\n')
    for name in ('b.mp4', 'c.mkv'):
        with pytest.raises(DataError, match='cannot be opened as a video'):
            probe_video(tmp_path / name)


@pytest.mark.parametrize('transfer', ['smpte2084', 'arib-std-b67'])
def test_hdr_tone_mapping_matches_ffmpeg(tmp_path, transfer):
    path, raw = tmp_path / 'a.mkv', ['-f', 'rawvideo', '-s', f'{SIZE[1]}x{SIZE[0]}']
    params = f'log-level=error:lossless=1:colorprim=bt2020:transfer={transfer}:colormatrix=bt2020nc:max-cll=600,200'
    encoded = ['-vf', 'scale=out_color_matrix=bt2020:out_range=tv,format=yuv444p10le', '-c:v', 'libx265']
    encoded += ['-x265-params', params]
    ffmpeg(*raw, '-pix_fmt', 'rgb24', '-i', '-', *encoded, str(path), content=pictures(2).tobytes())
    filters = (
        'zscale=t=linear:npl=100,format=gbrpf32le,zscale=p=bt709,tonemap=hable:desat=0,zscale=t=bt709:m=gbr:r=pc,'
        'format=gbrp,format=rgb24'
    )
    expected = np.frombuffer(ffmpeg('-i', str(path), '-vf', filters, '-f', 'rawvideo', '-'), np.uint8)
    source = VideoSource(path, tonemap=True)
    frames = np.stack([frame.image for frame in source.read()])
    assert (source.info.matrix, source.info.transfer, source.info.primaries) == ('bt709',) * 3
    np.testing.assert_allclose(frames / 257, expected.reshape(frames.shape), rtol=0, atol=2)
