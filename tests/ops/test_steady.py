"""Tests for flicker removal, on synthetic scenes whose flicker-free restoration is known."""

import cv2
import numpy as np
import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.ops.steady import block_means, is_repeat, steady_step
from dlvr_plugin.tools.engine.engine import to_tensor
from tests.tools.restoration.videos import moving_images


def upscale(frame, scale=4):
    return F.interpolate(frame, scale_factor=scale, mode='bicubic').clamp(0, 1)


def filtered(frames, network=upscale, strength=0.8):
    state, results = None, []
    for frame in frames:
        result, state = steady_step(network, frame, state, strength=strength)
        results.append(result)
    return torch.cat(results)


def test_flicker_is_at_least_halved_in_a_pan_and_texture_is_preserved():
    frames = [to_tensor(image) for image in moving_images(10)]
    torch.manual_seed(0)
    outputs = [
        upscale(frame) + 0.02 * F.interpolate(torch.randn(1, 1, 64, 96), scale_factor=2, mode='bicubic')
        for frame in frames
    ]
    plain = torch.cat(outputs)
    steady = filtered(frames, lambda _: outputs.pop(0))

    def flicker(clip):  # the content moves left by four output pixels per frame
        return (clip[5:, ..., 8:-12] - clip[4:-1, ..., 12:-8]).square().mean()

    assert flicker(steady) < 0.5 * flicker(plain)
    assert steady[-1].diff().diff().std() > 0.8 * plain[-1].diff().diff().std()


def test_large_frames_are_filtered_in_a_fast_pan():
    noise = cv2.GaussianBlur(np.random.default_rng(0).normal(0, 1, (601, 700)), (0, 0), 6)
    scene = torch.from_numpy(0.5 + 0.15 * noise / noise.std()).float().expand(1, 3, -1, -1)
    frames = [scene[..., start : start + 611] for start in (0, 14)]
    offsets = [0.004, -0.004]
    steady = filtered(frames, lambda frame: frame + offsets.pop(0))
    assert (steady[1] - frames[1])[..., :-30].abs().mean() < 0.001


def subtitle(time):
    image = np.full((40, 96, 3), 90, np.uint8)
    return cv2.putText(image, 'Where' if time < 5 else 'No', (4 + time % 2, 28), 0, 0.8, (255, 255, 255), 2)


def faint_line(time):
    return cv2.line(np.full((40, 96, 3), 120, np.uint8), (90 - 9 * time, 0), (85 - 9 * time, 40), (105, 105, 105))


def fast_object(time):
    return cv2.circle(np.full((40, 96, 3), 60, np.uint8), (8 + 15 * time, 20), 6, (220, 200, 40), -1)


@pytest.mark.parametrize('draw', [subtitle, faint_line, fast_object])
def test_previous_content_leaves_no_ghost_on_the_background(draw):
    images = [draw(time) for time in range(6)]
    is_near_content = cv2.dilate((images[-1] != images[-1][0, 0]).any(2).astype(np.uint8), np.ones((7, 7)))
    is_background = torch.from_numpy(is_near_content == 0).repeat_interleave(4, 0).repeat_interleave(4, 1)
    frames = [to_tensor(image) for image in images]
    assert (filtered(frames)[-1] - upscale(frames[-1])[0])[:, is_background].abs().max() < 1.5 / 255


def test_fade_does_not_lag():
    frames = [to_tensor(moving_images(1)[0]) * (1 - 0.03 * time) for time in range(12)]
    assert abs(filtered(frames)[-1].mean() - frames[-1].mean()) < 3 / 255


@pytest.mark.parametrize(('size', 'scale'), [((1, 1), 4), ((5, 7), 1), ((9, 3), 3)])
def test_any_frame_size_and_scale_is_supported(size, scale):
    frames = [torch.full((1, 3, *size), value) for value in (0.2, 0.8)]
    expected = torch.full((3, size[0] * scale, size[1] * scale), 0.8)
    torch.testing.assert_close(filtered(frames, lambda frame: upscale(frame, scale))[-1], expected)


def test_infinite_output_is_not_hidden():
    frames = [to_tensor(image) for image in moving_images(2)]
    assert filtered(frames, lambda frame: upscale(frame) / 0).isinf().flatten(1).any(1).all()


def test_compression_noise_is_a_repeat_but_a_small_real_change_is_not():
    image = cv2.GaussianBlur(subtitle(0), (0, 0), 0.7)  # only OpenCV 5 draws text with antialiasing
    compressed = cv2.imdecode(cv2.imencode('.jpg', image, [cv2.IMWRITE_JPEG_QUALITY, 95])[1], cv2.IMREAD_COLOR)
    assert (compressed != image).any()
    assert is_repeat(to_tensor(compressed), to_tensor(image))
    with_dot = image.copy()
    with_dot[20:22, 90:92] = 255
    assert not is_repeat(to_tensor(with_dot), to_tensor(image))
    assert not is_repeat(to_tensor(subtitle(1)), to_tensor(image))


@pytest.mark.parametrize('scale', [2, 3, 4])
def test_opencv_path_matches_the_pytorch_path_for_other_devices(monkeypatch, scale):
    frames = [to_tensor(image) for image in moving_images(4, (31, 45))]
    fast = filtered(frames, lambda frame: upscale(frame, scale))
    monkeypatch.setattr('dlvr_plugin.ops.steady._suits_opencv', lambda _: False)
    assert 0 < (fast - filtered(frames, lambda frame: upscale(frame, scale))).abs().max() < 1 / 255


@pytest.mark.parametrize('size', [(1, 1), (8, 16), (13, 22)])
def test_block_means_include_partial_blocks(size):
    maps = torch.rand(2, 3, *size)
    torch.testing.assert_close(block_means(maps, 8), torch.nn.functional.avg_pool2d(maps, 8, ceil_mode=True))
