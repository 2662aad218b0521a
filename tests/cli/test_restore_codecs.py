"""Tests for ``dlvr restore --codec`` with encoders other than the four standard ones."""

from dataclasses import replace
from fractions import Fraction

import av
import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.video.probe import probe_video
from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.data.video.source import VideoSource
from dlvr_plugin.tools.restoration import pipeline
from dlvr_plugin.tools.restoration.output import Results, VideoOptions, VideoSegments, choose_container
from dlvr_plugin.tools.video_writing.encoder import Encoding, VideoWriter, choose_encoding
from dlvr_plugin.tools.video_writing.encoder_settings import check_quality, encoder_options, find_encoder
from tests.cli.restore_files import assert_same_video, require, write_model, write_video
from tests.tools.restoration.videos import moving_images

TIMES = [0, 3003, 6007, 9009, 3 * 10**8 + 1, 3 * 10**8 + 3004]  # variable frame rate, in ticks of 1/90000 s


@pytest.fixture
def source(tmp_path):
    return VideoSource(tmp_path / write_video(tmp_path / 'in.mp4', (6,)))


@pytest.mark.parametrize(
    ('codec', 'suffix'),
    [
        ('mpeg4', '.mp4'),
        ('mpeg2video', '.mkv'),
        ('libvpx-vp9', '.mkv'),
        ('prores_ks', '.mov'),
        ('dnxhd', '.mov'),
        ('mjpeg', '.mov'),
        ('qtrle', '.mov'),
    ],
)
def test_joined_segments_preserve_colors_and_timestamps(tmp_path, source, codec, suffix):
    require(codec)
    source.info = replace(source.info, time_base=Fraction(1, 90000))
    options, images = VideoOptions(codec=codec), moving_images(len(TIMES), (128, 256))
    target = choose_container(source, tmp_path / 'out', options=options)
    assert target.suffix == suffix
    video = VideoSegments(source, size=(128, 256), target=target, options=options)
    assert not video.has_widened_chroma
    parts = [tmp_path / f'{number}.nut' for number in range(3)]
    for index, (image, pts) in enumerate(zip(images, TIMES, strict=True)):
        video.write(parts[index // 2], image, pts, 3003)
        if index % 2:
            video.end()
    video.join(parts, target)
    frames, tick = list(read_frames(target, num_bits=8)), probe_video(target).time_base
    tolerance = 45 if suffix == '.mkv' else 0  # Matroska rounds to milliseconds
    assert [float(frame.pts * tick * 90000) for frame in frames] == pytest.approx(TIMES, abs=tolerance, rel=0)
    assert min(cv2.PSNR(frame.rgb, image) for frame, image in zip(frames, images, strict=True)) > 34


@pytest.mark.parametrize('codec', ['mpeg4', 'libvpx-vp9', 'prores_ks'])
def test_resumed_job_equals_an_uninterrupted_job(tmp_path, source, monkeypatch, codec):
    require(codec)
    model, write = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), Results.write
    suffix = '.mov' if codec == 'prores_ks' else '.mkv'
    words = ['restore', str(source.path), '--model', model, '--codec', codec, '--segment', '2', '-o']
    whole, resumed = tmp_path / f'whole{suffix}', tmp_path / f'resumed{suffix}'

    def fail_at_frame_3(self, segment, index, image):
        if index == 3:
            raise InvalidValueError('interrupted')
        write(self, segment, index, image)

    with monkeypatch.context() as patch:
        patch.setattr(Results, 'write', fail_at_frame_3)
        assert main([*words, str(resumed)]) == 1
    assert list(tmp_path.glob('.*/000000.done'))
    assert main([*words, str(resumed)]) == main([*words, str(whole)]) == 0
    assert_same_video(whole, resumed)


@pytest.mark.parametrize(
    ('flags', 'expected'),
    [
        (['--codec', 'mpg4'], 'mean mpeg4'),
        (['--codec', 'aac'], "audio encoder 'aac'"),
        (['--codec', 'prores_ks', '--quality', '18'], '--quality 18'),
        (['--codec', 'mpeg4', '--quality', '40'], 'got 40'),
        (['--codec', 'h263'], '192x128'),  # opens at the probe size, but not at the real size
        (['--codec', 'h263', '--preview', '1'], '192x128'),
    ],
)
def test_unusable_encoder_is_rejected_before_the_scan(tmp_path, source, monkeypatch, host_log, flags, expected):
    monkeypatch.setattr(pipeline, 'scan_video', None)
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    assert main(['restore', str(source.path), '--model', model, *flags]) == 1
    assert any(expected in line for line in host_log)
    assert sorted(path.name for path in tmp_path.iterdir()) == ['in.mp4', 'net_g.pth']


def test_matroska_does_not_silently_lose_the_pixel_aspect_ratio(tmp_path, source):
    require('libvpx-vp9')
    source.info, options = replace(source.info, sample_aspect_ratio=Fraction(4, 3)), VideoOptions(codec='vp9')
    assert choose_container(source, tmp_path / 'out', options=options).suffix == '.mp4'
    assert choose_container(source, tmp_path / 'out', options=options, has_square_pixels=True).suffix == '.mkv'
    with pytest.raises(InvalidValueError, match='4/3'):
        VideoSegments(source, size=(32, 48), target=tmp_path / 'out.mkv', options=options)


@pytest.mark.parametrize('name', [f'{a}_{b}' for a in ('h264', 'hevc', 'av1') for b in ('nvenc', 'qsv', 'amf')])
def test_hardware_quality_options_exist_in_ffmpeg(source, name):
    require(name)
    codec = find_encoder(name)
    supported = getattr(codec.create(), 'supported_options', None) or pytest.skip('this PyAV does not list options')
    known = {each.name: each for each in (*supported.generic, *supported.private)}
    options = encoder_options(codec, check_quality(codec, None), pixel_format='nv12', pixels_per_second=1)
    assert options
    for option, value in options.items():
        choices = [each.name for each in known[option].choices]
        assert value in choices or known[option].min <= float(value) <= known[option].max
    deep = replace(source.info, pixel_format='yuv422p10le', bit_depth=10)
    expected = ('yuv420p', 'nv12') if name.startswith('h264') else ('p010le',)
    assert choose_encoding(deep, size=(720, 1280), codec=name).pixel_format in expected


def test_semi_planar_layout_contains_the_same_samples(tmp_path, source):
    planes = []
    for name in ('yuv420p', 'nv12'):
        writer = VideoWriter(tmp_path / name, source.info, size=(32, 48), encoding=Encoding('x264', 'lossless', name))
        writer.write(moving_images(1)[0], 0)
        writer.close()
        with av.open(str(tmp_path / name)) as container:
            planes.append(next(container.decode(video=0)).to_ndarray())
    assert np.array_equal(*planes)


def test_encoder_without_a_quality_scale_gets_a_generous_bit_rate():
    options = encoder_options(find_encoder('h263p'), None, pixel_format='yuv420p', pixels_per_second=1920 * 1080 * 30)
    assert int(options['b']) == pytest.approx(25e6, rel=0.01)
