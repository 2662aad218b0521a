"""Tests that held drawings are restored once, and that slow motion and fades are not mistaken for them."""

from itertools import pairwise

import cv2
import numpy as np
import pytest
import torch
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from dlvr_plugin.cli.main import main
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from tests.cli.restore_files import write_frames, write_model
from tests.data.video.ffmpeg_videos import make_video, read_by_ffmpeg
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import tiny_generator

SIZE = (64, 96)
NOISE = cv2.GaussianBlur(np.random.default_rng(0).normal(size=(128, 160)), (0, 0), 2)
TEXTURE = (NOISE / NOISE.std()).astype(np.float32)


def shot(time, *, pan=0.0, zoom=0.0, fade=0.0, contrast=30, brightness=120):
    """Return an RGB frame of a texture. Rates are per frame, in pixels at the border or in gray levels."""
    factor = 1 - zoom * time / 48
    matrix = np.array([[factor, 0, 80 - 48 * factor + pan * time], [0, factor, 64 - 32 * factor]])
    view = cv2.warpAffine(TEXTURE, matrix, SIZE[::-1], flags=cv2.INTER_LANCZOS4 | cv2.WARP_INVERSE_MAP)
    dither = np.random.default_rng(1).uniform(-0.5, 0.5, SIZE)
    gray = np.rint(contrast * view + brightness + fade * time + dither).clip(0, 255).astype(np.uint8)
    return np.dstack([gray] * 3)


def compress(images, folder, crf):
    if crf is None:
        return list(images)
    path = make_video(folder / 'a.mp4', np.stack(images), codec=('-c:v', 'libx264', '-threads', '1', '-crf', str(crf)))
    return list(read_by_ffmpeg(path, SIZE, matrix='bt709').copy())


def bicubic_engine(**options):
    net = torch.nn.Upsample(scale_factor=4, mode='bicubic')
    return Engine(
        LoadedGenerator(net, tiny_generator('SRVGGNetCompact').spec, {}), EngineOptions(steady=0.8, **options)
    )


def steps(frames, kind):
    """Measure the shift, zoom or fade between consecutive gray frames, by a least-squares fit of the change."""
    found = []
    for before, after in pairwise(frames):
        down, right = np.gradient((before + after) / 2)
        rows, columns = np.mgrid[-32:32, -48:48]
        pattern = {'pan': right, 'zoom': -(right * columns + down * rows) / 48, 'fade': np.ones(SIZE)}[kind]
        found.append(((after - before) * pattern).sum() / (pattern**2).sum())
    return np.array(found)


@pytest.mark.slow
@settings(max_examples=20, deadline=None, derandomize=True, database=None, suppress_health_check=list(HealthCheck))
@given(
    kind=st.sampled_from(['pan', 'zoom', 'fade']),
    speed=st.floats(0.05, 1),
    contrast=st.integers(3, 40),
    brightness=st.integers(20, 180),
    crf=st.sampled_from([None, 14, 23, 30]),
    tile=st.sampled_from([0, 64]),
)
@example(kind='pan', speed=0.12, contrast=30, brightness=120, crf=18, tile=0)
@example(kind='pan', speed=0.75, contrast=3, brightness=20, crf=18, tile=0)
@example(kind='fade', speed=0.4, contrast=30, brightness=120, crf=None, tile=64)
def test_motion_is_as_even_as_in_the_input(tmp_path, kind, speed, contrast, brightness, crf, tile):
    images = [shot(time, contrast=contrast, brightness=brightness, **{kind: speed}) for time in range(12)]
    images = compress(images, tmp_path, crf)
    results = restored(bicubic_engine(tile=tile, tile_overlap=8), images)
    for index in range(1, len(images)):
        assert np.array_equal(images[index], images[index - 1]) == torch.equal(results[index], results[index - 1])
    expected = steps([image[..., 1].astype(float) for image in images], kind)
    found = steps(255 * torch.nn.functional.avg_pool2d(results, 4)[:, 1].double().numpy(), kind)
    # Noise biases the fit toward zero, so the filtered frames may be closer to the true speed than the input.
    found, expected = found[3:], expected[3:]
    gain = max(1, found.mean() / max(expected.mean(), 0.2 * speed))
    assert found.std() <= gain * expected.std() + 0.1 * speed
    assert expected.mean() - 0.2 * speed <= found.mean() <= max(expected.mean(), speed) + 0.2 * speed


def animation(**background):
    """Return 18 frames of a disk that moves on threes."""
    return [
        cv2.circle(shot(time, **background), (14 + 12 * (time // 3), 30), 10, (240,) * 3, -1, cv2.LINE_AA)
        for time in range(18)
    ]


def count_reused(images, **options):
    engine = bicubic_engine(**options)
    restorer = engine.restorer(SIZE)
    list(engine.restore(restorer, images, ScenePart(0, len(images), 0, len(images))))
    return restorer.num_reused


def test_compressed_drawings_are_reused_equally_with_tiles_and_after_resuming(tmp_path):
    images = compress(animation(), tmp_path, 16)
    assert sum(np.array_equal(*pair) for pair in pairwise(images)) < 6
    assert 9 <= count_reused(images) == count_reused(images, tile=64, tile_overlap=8) <= 12
    for engine in (bicubic_engine(), bicubic_engine(tile=64, tile_overlap=8)):
        assert torch.equal(restored(engine, images), restored(engine, images, cuts=range(18)))


@pytest.mark.parametrize('background', [{'pan': 0.1}, {'zoom': 0.2}, {'fade': 0.3}])
def test_background_keeps_moving_behind_held_drawings(background):
    assert count_reused(animation(**background)) == 0


def dissolve(time, rate):
    """Return a frame of a dissolve that keeps the mean brightness."""
    first = shot(0).astype(float)
    return np.rint(first + rate * time * (first[::-1, ::-1] - first)).astype(np.uint8)


def with_counter(images, period):
    """Burn a number into the frames that changes every ``period`` frames."""
    return [cv2.putText(each, str(time // period), (70, 56), 0, 0.7, (255,) * 3, 2) for time, each in enumerate(images)]


@pytest.mark.parametrize('period', [2, 4, 9])
@pytest.mark.parametrize('rate', [0.01, 0.02])
def test_slow_dissolve_continues_behind_a_counter(rate, period):
    assert count_reused(with_counter([dissolve(time, rate) for time in range(14)], period)) == 0


def test_slow_compressed_zoom_continues_behind_a_counter(tmp_path):
    images = compress(with_counter([shot(time, zoom=0.06) for time in range(16)], 4), tmp_path, 12)
    assert count_reused(images) == sum(np.array_equal(*pair) for pair in pairwise(images))


def test_repeats_are_found_without_the_pooling_mode_that_is_wrong_on_apple_gpus(monkeypatch, tmp_path):
    pool = torch.nn.functional.avg_pool2d
    monkeypatch.setattr(torch.nn.functional, 'avg_pool2d', lambda maps, side: pool(maps, side))
    assert count_reused(compress(animation(), tmp_path, 16)) >= 9


def test_number_of_reused_frames_is_reported_for_the_whole_job(tmp_path, host_log):
    model, source = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_frames(tmp_path / 'in', animation())
    for share in ('1/2', '2/2'):
        assert main(['restore', source, '--model', model, '--segment', '6', '--share', share]) == 0
    assert any('12 of 18 frames' in line for line in host_log)
