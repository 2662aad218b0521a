"""Tests for video compression, compared with the ffmpeg command line and with known results."""

from typing import get_args

import av
import numpy as np
import pytest
import torch

from dlvr_plugin.core.choices import RealisticCodec
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.realistic.video_codecs import VideoCompression, quality_range
from dlvr_plugin.data.video.color import FrameDecoder, FrameEncoder
from tests.data.video.ffmpeg_videos import ffmpeg, pictures

CODECS = get_args(RealisticCodec)
MIDDLE = {'h264': 28, 'h265': 28, 'mpeg2': 8, 'mpeg4': 8, 'vp9': 40}
# Equivalent ffmpeg command-line arguments for each codec.
FFMPEG = {
    'h264': '-c:v libx264 -preset veryfast -x264-params cpu-independent=1 -crf {quality}',
    'h265': '-c:v libx265 -preset superfast -crf {quality} '
    '-x265-params log-level=none:pools=none:frame-threads=1:sao=1:cutree=0',
    'mpeg2': '-c:v mpeg2video -flags +bitexact -qmin {quality} -qmax {quality} -b:v 0',
    'mpeg4': '-c:v mpeg4 -flags +bitexact -qmin {quality} -qmax {quality} -b:v 0',
    'vp9': '-c:v libvpx-vp9 -deadline realtime -cpu-used 8 -crf {quality} -b:v 0',
}


def clip(number=7, size=(64, 80)):
    """Return a clip (T, 3, h, w) of smooth moving noise, quantized to multiples of 1/255."""
    return torch.from_numpy(pictures(number, size)).permute(0, 3, 1, 2).float() / 255


def psnr(first, second):
    return float(-10 * torch.log10((first - second).square().mean()))


def num_bits(compression, frames):
    return 8 * sum(packet.size for packet in compression.encode(frames))


def through_ffmpeg(frames, codec, *, quality, gop, b_frames):
    """Encode and decode frames with the ffmpeg program. Only the color conversion is done by dlvr_plugin."""
    height, width = frames.shape[-2:]
    layout = {'matrix': 'smpte170m', 'is_full_range': False, 'chroma_location': 'left'}
    encoder, decoder = FrameEncoder(pixel_format='yuv420p', **layout), FrameDecoder(num_bits=8, **layout)
    planes = b''.join(encoder(image).to_ndarray().tobytes() for image in frames.permute(0, 2, 3, 1).numpy())
    raw = ['-f', 'rawvideo', '-pix_fmt', 'yuv420p', '-s', f'{width}x{height}', '-r', '25', '-i', '-']
    how = [*FFMPEG[codec].format(quality=quality).split(), '-threads', '1', '-g', str(gop)]
    how += [] if codec == 'vp9' else ['-bf', str(b_frames)]
    video = ffmpeg(*raw, *how, '-f', 'nut', '-', content=planes)
    back = ffmpeg('-i', '-', '-f', 'rawvideo', '-pix_fmt', 'yuv420p', '-fps_mode', 'passthrough', '-', content=video)
    codes = np.frombuffer(back, np.uint8).reshape(-1, height * 3 // 2, width)
    images = [decoder(av.VideoFrame.from_ndarray(each, format='yuv420p')) for each in codes]
    return torch.from_numpy(np.stack(images)).permute(0, 3, 1, 2).float() / 255


@pytest.mark.parametrize('codec', CODECS)
def test_compression_matches_ffmpeg_with_same_settings(codec):
    frames = clip()
    settings = {'quality': MIDDLE[codec], 'gop': 5, 'b_frames': 2}
    ours = VideoCompression(codec=codec, **settings)(frames)
    theirs = through_ffmpeg(frames, codec, **settings)
    assert ours.shape == frames.shape
    assert psnr(ours, frames) < 45  # the compression is lossy
    torch.testing.assert_close(ours, theirs, rtol=0, atol=1.01 / 255)


@pytest.mark.parametrize('codec', CODECS)
def test_lower_quality_reduces_psnr_and_size(codec):
    frames = clip(5)
    best, worst = quality_range(codec)
    made = [VideoCompression(codec=codec, quality=int(q)) for q in np.linspace(best, worst, 5)[1:]]
    quality, bits = [psnr(each(frames), frames) for each in made], [num_bits(each, frames) for each in made]
    assert quality == sorted(quality, reverse=True)
    assert bits == sorted(bits, reverse=True)
    assert quality[0] > quality[-1] + 6


@pytest.mark.slow
@pytest.mark.parametrize('codec', CODECS)
@pytest.mark.parametrize('bits_per_pixel', [0.4, 1.0])
def test_bit_rate_is_close_to_target(codec, bits_per_pixel):
    noise = torch.randn(150, 3, 64, 80, generator=torch.Generator().manual_seed(0))
    frames = torch.cat([clip(15), clip(15).flip(0)] * 5) + 0.04 * noise  # noise costs bits in every frame
    bits = num_bits(VideoCompression(codec=codec, bits_per_pixel=bits_per_pixel, gop=50, b_frames=2), frames)
    assert bits / frames[:, 0].numel() == pytest.approx(bits_per_pixel, rel=0.25)


@pytest.mark.parametrize('codec', CODECS)
@pytest.mark.parametrize(('gop', 'b_frames', 'number'), [(1, 2, 3), (4, 3, 9), (250, 8, 9), (12, 2, 1)])
def test_compression_preserves_frame_order_and_count(codec, gop, b_frames, number):
    levels = torch.arange(number) * 0.08 + 0.1
    frames = levels[:, None, None, None].expand(-1, 3, 32, 48)
    result = VideoCompression(codec=codec, quality=MIDDLE[codec], gop=gop, b_frames=b_frames)(frames)
    torch.testing.assert_close(result.mean(dim=(1, 2, 3)), levels, rtol=0, atol=0.02)


@pytest.mark.parametrize('codec', CODECS)
def test_encoder_respects_gop_and_b_frame_settings(codec):
    frames = clip(9)
    for b_frames in (0, 2) if codec != 'vp9' else (0,):
        packets = VideoCompression(codec=codec, quality=MIDDLE[codec], gop=4, b_frames=b_frames).encode(frames)
        is_in_order = [packet.pts for packet in packets] == sorted(packet.pts for packet in packets)
        assert is_in_order == (b_frames == 0)
        if b_frames == 0:
            assert [packet.is_keyframe for packet in packets] == [index % 4 == 0 for index in range(9)]


@pytest.mark.parametrize('codec', CODECS)
@pytest.mark.parametrize('size', [(17, 33), (16, 16), (1, 5), (63, 40)])
def test_compression_preserves_odd_and_tiny_frame_sizes(codec, size):
    frames = clip(3, size)
    result = VideoCompression(codec=codec, quality=quality_range(codec)[0] + 2)(frames)
    assert result.shape == frames.shape
    assert psnr(result, frames) > 27


@pytest.mark.parametrize('codec', CODECS)
@pytest.mark.parametrize('color', [(255, 0, 0), (0, 255, 0), (0, 0, 255), (255, 255, 255), (0, 0, 0), (200, 120, 40)])
def test_compression_preserves_flat_colors(codec, color):
    frames = (torch.tensor(color) / 255)[:, None, None].expand(2, 3, 32, 32)
    result = VideoCompression(codec=codec, quality=quality_range(codec)[0])(frames)
    torch.testing.assert_close(result, frames, rtol=0, atol=3 / 255)


def test_input_is_clamped_and_output_is_quantized_to_8_bits():
    frames = clip(2) * 2 - 0.5
    compress = VideoCompression(codec='h264', quality=20)
    result = compress(frames)
    codes = result * 255
    torch.testing.assert_close(codes, codes.round(), rtol=0, atol=1e-4)
    assert torch.equal(result, compress(frames.clamp(0, 1)))


@pytest.mark.parametrize(
    ('wrong', 'error', 'text'),
    [
        ({'quality': 52}, InvalidValueError, 'quality.*51.*h264.*got 52'),
        ({'quality': 1, 'codec': 'mpeg2'}, InvalidValueError, 'quality.*2.*31.*mpeg2.*got 1'),
        ({'quality': 20, 'bits_per_pixel': 0.1}, InvalidValueError, 'quality.*bits_per_pixel'),
        ({}, InvalidValueError, 'quality.*bits_per_pixel'),
        ({'quality': 20, 'b_frames': 9}, InvalidValueError, 'b_frames.*8.*got 9'),
        ({'quality': 20, 'codec': 'h266'}, InvalidValueError, 'codec.*h264, h265'),
    ],
)
def test_invalid_compression_settings_are_rejected(wrong, error, text):
    with pytest.raises(error, match=text):
        VideoCompression(**{'codec': 'h264', **wrong})
