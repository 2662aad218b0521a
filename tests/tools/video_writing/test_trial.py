"""Tests that every encoder gives the right colors and size, as decoded by a separate ffmpeg program."""

import os
import subprocess
import sys

import av
import numpy as np
import pytest

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.video.source import VideoSource
from dlvr_plugin.tools.restoration.output import VideoOptions, VideoSegments, choose_container
from dlvr_plugin.tools.video_writing.encoder import Encoding, VideoWriter
from tests.cli.restore_files import require, write_model
from tests.data.video.ffmpeg_videos import FLAGS, ffmpeg, make_video
from tests.helpers import REPOSITORY

SIZE = (128, 256)
COLORS = np.array([(0, 178, 65), (254, 0, 0), (16, 16, 16), (235, 235, 235)], np.uint8)
BARS = np.tile(COLORS.repeat(64, axis=0), (3, SIZE[0], 1, 1))
SOURCES = {
    'bt601': {'matrix': 'smpte170m'},
    'bt709': {},
    'full': {'color_range': 'pc'},
    'deep': {'pixel_format': 'yuv422p10le', 'matrix': 'bt2020nc'},
}
CODECS = 'x264 x265 av1 ffv1 prores_ks prores dnxhd mpeg2video mpeg4 libvpx libvpx-vp9 mjpeg qtrle'


@pytest.fixture(scope='module')
def sources(tmp_path_factory):
    folder = tmp_path_factory.mktemp('bars')
    return {name: make_video(folder / f'{name}.mp4', BARS, **options) for name, options in SOURCES.items()}


def color_error(path):
    raw = ffmpeg('-i', str(path), '-vf', f'scale={FLAGS},format=rgb24', '-f', 'rawvideo', '-')
    return np.abs(np.frombuffer(raw, np.uint8).reshape(-1, *SIZE, 3)[:, 64, 32::64].astype(int) - COLORS).max()


def encode(path, folder, suffix=None, **options):
    source, options = VideoSource(path), VideoOptions(**options)
    target = folder / f'out{suffix}' if suffix else choose_container(source, folder / 'out', options=options)
    video = VideoSegments(source, size=SIZE, target=target, options=options)
    for frame in source.read():
        video.write(folder / 'part.nut', *frame)
    video.end()
    video.join([folder / 'part.nut'], target)
    return target, video


@pytest.mark.slow
@pytest.mark.parametrize('name', SOURCES)
@pytest.mark.parametrize(
    ('codec', 'suffix'), [*((each, None) for each in CODECS.split()), ('mpeg4', '.mov'), ('v210', '.mov')]
)
def test_colors_survive_encoding(sources, tmp_path, name, codec, suffix):
    require({'x264': 'libx264', 'x265': 'libx265', 'av1': 'libsvtav1'}.get(codec, codec))
    assert color_error(encode(sources[name], tmp_path, suffix, codec=codec)[0]) <= 3


def test_changes_to_the_pixels_are_reported(sources, tmp_path):
    assert encode(sources['full'], tmp_path, quality=51)[1].changes == ()
    depth, chroma = encode(sources['deep'], tmp_path, pixel_format='yuv420p')[1].changes
    assert '10 to 8' in depth
    assert '4:2:2 to 4:2:0' in chroma


def test_encoder_that_changes_colors_or_pads_frames_is_rejected(sources, tmp_path, monkeypatch):
    write, add_stream = VideoWriter.write, VideoWriter._add_stream
    with monkeypatch.context() as patch:
        patch.setattr(VideoWriter, 'write', lambda self, rgb, *times: write(self, rgb[..., ::-1].copy(), *times))
        with pytest.raises(InvalidValueError, match='colors.*--codec'):
            encode(sources['bt709'], tmp_path)

    def add_padded_stream(self, container):  # as av1_amf does on some cards
        size, self.size = self.size, (self.size[0] + 2, self.size[1])
        stream, self.size = add_stream(self, container), size
        return stream

    monkeypatch.setattr(VideoWriter, '_add_stream', add_padded_stream)
    with pytest.raises(InvalidValueError, match='256x128 pixels into 256x130'):
        encode(sources['bt709'], tmp_path, codec='mpeg4')


def test_hardware_failure_shows_warnings_and_the_size_limit(sources, tmp_path, monkeypatch):
    def refuse(*_):
        av.logging.log(av.logging.WARNING, 'nvenc', 'Width 5120 exceeds 4096')
        av.logging.log(av.logging.ERROR, 'nvenc', 'No capable devices found')
        raise ValueError

    require('h264_nvenc')
    monkeypatch.setattr(VideoWriter, '_add_stream', refuse)
    info, encoding = VideoSource(sources['bt709']).info, Encoding('h264_nvenc', 16, 'yuv420p')
    with pytest.raises(InvalidValueError, match='exceeds 4096.*hevc_nvenc'):
        VideoWriter(tmp_path / 'a.nut', info, size=(2880, 5120), encoding=encoding)


@pytest.mark.slow
def test_x265_encodes_segments_of_one_and_two_frames_with_poisoned_memory(sources, tmp_path):
    """x265 reads uninitialized memory for such segments, and glibc only reads MALLOC_PERTURB_ at start-up."""
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    common = ['restore', str(sources['deep']), '--model', model, '--outscale', '0.5']
    cases = {1: ['--end', '1'], 2: ['--end', '2'], 3: ['--segment', '1']}
    commands = [[*common, *flags, '-o', str(tmp_path / f'{count}.mp4')] for count, flags in cases.items()]
    code = f'from dlvr_plugin.cli.main import main; raise SystemExit(sum(map(main, {commands!r})))'
    subprocess.run([sys.executable, '-c', code], cwd=REPOSITORY, env=os.environ | {'MALLOC_PERTURB_': '1'}, check=True)
    for count in cases:
        assert (
            len(ffmpeg('-i', str(tmp_path / f'{count}.mp4'), '-pix_fmt', 'gray', '-f', 'rawvideo', '-'))
            == count * 64 * 128
        )
