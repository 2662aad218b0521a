"""Tests that the inference engine matches ``dlvr test``, regardless of how a video is split or tiled."""

from dataclasses import replace
from itertools import pairwise

import cv2
import numpy as np
import pytest
import torch
from basicsr.data import build_dataset

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.runs.evaluation.validation_frames import restore_frames
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, resize, to_image, to_tensor
from dlvr_plugin.tools.engine.tiling import spans
from tests.models.conftest import TinyImageNet
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import NETWORKS, host_model_of, moving_images, tiny_generator


def as_test_command(generator, images, folder, padding):
    """Restore RGB images as ``dlvr test`` does, with a BasicSR model and a test dataset."""
    network = generator.description['network']
    spec = spec_of(network)
    (folder / 'LQ/a').mkdir(parents=True)
    for index, image in enumerate(images):
        assert cv2.imwrite(str(folder / f'LQ/a/{index:08d}.png'), image[..., ::-1])
    model = host_model_of(network)
    model.net_g.load_state_dict(generator.net.state_dict())
    num_frame = {'frame': 1, 'window': spec.num_frame, 'clip': -1}[spec.takes]
    section = {'name': 'set', 'type': 'ClipTestDataset', 'phase': 'test', 'scale': spec.scale, 'num_frame': num_frame}
    dataset = build_dataset({**section, 'dataroot_lq': str(folder / 'LQ'), 'padding': padding})
    return [
        frame.result[..., ::-1]
        for frame in restore_frames(model, dataset, list(range(len(dataset))), with_previous=False)
    ]


# Deformable convolution and optical flow are slow on CPUs.
MOSTLY_FAST = [pytest.param(name, marks=[pytest.mark.slow] * (name in ('BasicVSR', 'EDVR'))) for name in NETWORKS]


@pytest.mark.parametrize(
    ('name', 'padding'),
    [
        *((name, 'replicate') for name in NETWORKS),
        *(('EDVR', how) for how in ('reflection', 'reflection_circle', 'circle')),
    ],
)
def test_inference_engine_matches_test_command_output(tmp_path, name, padding):
    generator, images = tiny_generator(name), moving_images(8, (33, 47))
    expected = as_test_command(generator, images, tmp_path, padding)
    found = restored(Engine(generator, EngineOptions(padding=padding)), images)
    for frame, image in zip(found.split(1), expected, strict=True):
        assert np.abs(to_image(frame).astype(int) - image).max() <= 1
    assert np.std(expected) > 2  # not a flat gray image


@pytest.mark.parametrize('tile', [0, 48])
@pytest.mark.parametrize('name', MOSTLY_FAST)
def test_splitting_a_scene_does_not_change_the_output(name, tile):
    engine = Engine(tiny_generator(name), EngineOptions(chunk_frames=3, chunk_overlap=2, tile=tile, tile_overlap=8))
    images = moving_images(9, (32, 70))
    cuts = [3, 6] if engine.way == 'chunks' else [1, 4, 5, 8]
    assert torch.equal(restored(engine, images, cuts=cuts), restored(engine, images))


@pytest.mark.parametrize('name', MOSTLY_FAST)
def test_scenes_are_restored_independently(name):
    engine = Engine(tiny_generator(name), EngineOptions(chunk_frames=4, chunk_overlap=1))
    one, other = moving_images(6), moving_images(2, seed=1)
    apart = torch.cat([restored(engine, one), restored(engine, other)])
    assert torch.equal(restored(engine, one + other, scenes=[0, 6, 8]), apart)


@pytest.mark.parametrize('name', MOSTLY_FAST)
def test_strength_blends_output_with_upscaled_input(name):
    images = moving_images(7, (33, 47))
    none, half, full = (
        restored(
            Engine(tiny_generator(name), EngineOptions(strength=strength, chunk_frames=4, chunk_overlap=1)), images
        )
        for strength in (0, 0.5, 1)
    )
    inputs = torch.cat([resize(to_tensor(image), none.shape[-2:]) for image in images])
    torch.testing.assert_close(none, inputs)
    torch.testing.assert_close(half, (inputs + full) / 2)


def test_wrong_scale_in_the_arch_spec_is_rejected():
    generator = tiny_generator('SRVGGNetCompact')
    engine = Engine(generator._replace(spec=replace(generator.spec, scale=1)))
    with pytest.raises(InvalidValueError, match='128x192 .*scale 1.*32x48'):
        restored(engine, moving_images(1))


@pytest.mark.slow
def test_bfloat16_output_is_float32_and_close_to_full_precision():
    images = moving_images(3)
    for name in ('EDVR', 'FRNet', 'SRVGGNetCompact'):
        exact, near = (
            restored(Engine(tiny_generator(name), EngineOptions(bf16=bf16)), images) for bf16 in (False, True)
        )
        assert near.dtype == torch.float32
        assert 0 < (exact - near).abs().max() < 0.1


def test_image_tensor_round_trip_for_8_and_16_bit():
    image = np.random.default_rng(0).integers(0, 65536, (4, 6, 3)).astype(np.uint16)
    assert np.array_equal(to_image(to_tensor(image), 16), image)
    assert np.array_equal(to_image(to_tensor(image), 8), np.round(image / 257).astype(np.uint8))
    assert to_tensor(np.array([[[255, 0, 51]]], np.uint8)).flatten().tolist() == pytest.approx([1, 0, 0.2])


def test_missing_arch_spec_and_invalid_options_are_rejected():
    with pytest.raises(InvalidValueError, match='TinyImageNet .*ArchSpec'):
        Engine(LoadedGenerator(TinyImageNet(), None, {}))
    with pytest.raises(InvalidValueError, match='chunk_frames'):
        EngineOptions(chunk_frames=0)
    with pytest.raises(InvalidTypeError, match='tile'):
        EngineOptions(tile='large')


@pytest.mark.parametrize('length', [1, 64, 65, 80, 97, 200, 331])
def test_tile_spans_are_aligned_and_cover_the_full_length(length):
    found = spans(length, 64, 16)
    assert found[0][0] == 0
    assert found[-1][1] == length
    assert all(start % 16 == 0 for start, _ in found)
    assert all(later[0] <= earlier[1] - 32 for earlier, later in pairwise(found))


@pytest.mark.parametrize('name', ['SRVGGNetCompact', 'FRNet', 'STRCNN'])
def test_tiled_output_matches_untiled_output(name):
    images = moving_images(3, (50, 90))
    generator = tiny_generator(name)
    whole = restored(Engine(generator), images)
    tiled = restored(Engine(generator, EngineOptions(tile=64, tile_overlap=20)), images)
    assert tiled.shape == whole.shape
    assert (tiled.clamp(0, 1) - whole.clamp(0, 1)).abs().max() < 2 / 255


def test_tiling_rejects_tile_size_too_small_for_overlap():
    engine = Engine(tiny_generator('FRNet'), EngineOptions(tile=64, tile_overlap=32))
    with pytest.raises(InvalidValueError, match='at least 80 pixels'):
        engine.restorer((200, 200))
