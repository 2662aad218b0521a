"""Tests for the documented properties of the bundled models."""

import itertools
import random
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.metrics import calculate_psnr
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.tools.engine.bundled_models import bundled_models, find_model
from dlvr_plugin.tools.engine.engine import to_image
from dlvr_plugin.weights.lpips_network import load_lpips_network
from dlvr_plugin.weights.model_zoo import MODELS
from tests.cli.restore_files import read_frames, write_frames
from tests.helpers import TEST_DATA, VID4, needs_data
from tests.tools.engine.restoring import engine_of, film, restore, restored

ALEXNET = TEST_DATA / 'weights/alexnet_features.pth'
needs_vid4, needs_lpips = needs_data(VID4), needs_data(ALEXNET)


def read(clip, index):
    truth = cv2.imread(str(sorted((VID4 / clip).glob('*.png'))[index]))[..., ::-1]
    return truth[: len(truth) // 4 * 4, : truth.shape[1] // 4 * 4].astype(np.float32)


def upsample(low):
    return np.clip(imresize(low / 255, 4) * 255, 0, 255).round()


@pytest.fixture(scope='module')
def lpips():
    network = load_lpips_network('alex', weights=ALEXNET, random_weights=False).model.eval()

    def distance(*images):
        inputs = (torch.from_numpy(image.transpose(2, 0, 1)[None] / 127.5 - 1).float() for image in images)
        with torch.inference_mode():
            return network(*inputs).item()

    return distance


def test_bundled_model_names_and_file_sizes_are_as_expected():
    assert set(MODELS) > set(bundled_models()) >= {'phone', 'photographs', 'phone_edsr', 'photographs_edsr'}
    assert find_model() == bundled_models()['footage_sharp']
    assert sum(path.stat().st_size for path in bundled_models().values()) < 7e6


def test_find_model_accepts_names_and_paths(tmp_path):
    (tmp_path / 'small.safetensors').touch()
    assert find_model('small', tmp_path) == tmp_path / 'small.safetensors'
    for name in ('net_g.pth', '../small', 'a/b', '/etc/passwd'):  # paths are returned unchanged
        assert find_model(name, tmp_path) == Path(name)
    with pytest.raises(InvalidValueError, match=r'--model smal .*Did you mean small\?'):
        find_model('smal', tmp_path)


@pytest.mark.parametrize('name', bundled_models())
def test_bundled_model_preserves_solid_colors(name):
    """There must be no grid artifacts or color shifts, either at the corners of the RGB cube or inside it."""
    for colour in itertools.product((0, 63.75, 127.5, 191.25, 255), repeat=3):
        image = np.broadcast_to(np.array(colour) * 257, (24, 24, 3)).astype(np.uint16)
        found = restore(name, image)
        found = found[len(found) // 3 : -len(found) // 3, len(found) // 3 : -len(found) // 3]
        assert np.ptp(found, axis=(0, 1)).max() <= 2, colour
        assert np.abs(found.mean((0, 1)) - colour).max() <= 1, colour


@needs_vid4
@needs_lpips
def test_bundled_photographs_model_outperforms_bicubic_upsampling(lpips):
    gains, ratios = [], []
    for clip in ('calendar', 'city'):
        truths = [read(clip, index) for index in range(11, 16)]
        lows = [np.clip(imresize(truth / 255, 0.25) * 255, 0, 255).round().astype(np.uint8) for truth in truths]
        truth, bicubic, found = truths[-1], upsample(lows[-1]), restore('photographs', *lows)
        gains.append(calculate_psnr(found, truth, crop_border=8) - calculate_psnr(bicubic, truth, crop_border=8))
        ratios.append(lpips(found, truth) / lpips(bicubic, truth))
    assert np.mean(gains) >= 0.5
    assert np.mean(ratios) <= 0.7


@needs_vid4
@needs_lpips
def test_bundled_phone_model_has_lowest_lpips_on_compressed_clips(lpips):
    degradation = RealisticDegradation.from_options({'preset': 'phone'}, scale=4)
    distances = {'bicubic': [], 'photographs': [], 'phone_edsr': [], 'phone': []}
    for seed, clip in enumerate(('calendar', 'city')):
        truths = np.stack([read(clip, index)[144:432, 176:528] for index in range(10, 17)])  # center crop
        frames = torch.from_numpy(truths.transpose(0, 3, 1, 2).copy()) / 255
        lows = [*map(to_image, degradation.draw(random.Random(seed), num_frames=7)(frames)[:6].split(1))]
        distances['bicubic'].append(lpips(upsample(lows[5]), truths[5]))
        for name in ('photographs', 'phone_edsr', 'phone'):
            distances[name].append(lpips(restore(name, *lows), truths[5]))
    means = {name: np.mean(each) for name, each in distances.items()}
    assert means['phone'] <= 0.75 * means['bicubic']
    assert means['phone'] <= 0.98 * means['photographs']
    assert means['phone'] <= 0.95 * means['phone_edsr']


@pytest.mark.parametrize('name', ['phone', 'photographs'])
def test_no_ghosting_after_a_scene_cut(tmp_path, name):
    """A detected cut leaves no trace of the previous scene, and a missed cut leaves almost none."""
    before, after = film('motorcycle', 6), film('rocket', 2)
    words = ['restore', write_frames(tmp_path / 'in', before + after), '--model', name, '-o']
    assert main([*words, str(tmp_path / 'found')]) == 0
    np.testing.assert_array_equal(read_frames(tmp_path / 'found')[6], restore(name, after[0]))
    assert main([*words, str(tmp_path / 'missed'), '--scene-threshold', '0']) == 0
    missed, alone = read_frames(tmp_path / 'missed'), restore(name, *after)
    assert np.abs(missed[7] - alone).mean() < 0.05 * np.abs(missed[5] - alone).mean()


@pytest.mark.parametrize('name', ['phone', 'photographs'])
def test_no_ghosting_after_a_caption_disappears(name):
    flat = np.full((32, 64, 3), (60, 160, 140), np.uint8)
    captioned = cv2.putText(flat.copy(), 'End', (4, 24), cv2.FONT_HERSHEY_SIMPLEX, 0.9, (255, 255, 255), 2)
    assert np.abs(restore(name, captioned, captioned, flat, flat) - flat[0, 0]).max() <= 1


@pytest.mark.parametrize('name', ['phone', 'photographs'])
def test_output_does_not_drift_on_a_long_static_scene(name):
    """The networks were trained on short clips, so check that their per-frame changes do not accumulate."""
    frames = restored(engine_of(name), film('motorcycle', 1) * 200).clamp(0, 1)
    assert (frames[-1] - frames[50]).abs().mean() < 1 / 255


def test_recurrent_model_has_fewer_halo_artifacts_than_single_image_model():
    ground = np.full((512, 768, 3), (40, 150, 160), np.uint8)
    drawn = [cv2.circle(ground.copy(), (200 + 22 * time, 256), 120, (230, 40, 30), -1) for time in range(10)]
    lows = [cv2.resize(frame, (48, 32), interpolation=cv2.INTER_AREA) for frame in drawn]
    truth = cv2.resize(drawn[-1], (192, 128), interpolation=cv2.INTER_AREA)
    ours, single = (calculate_psnr(restore(name, *lows), truth, crop_border=0) for name in ('phone', 'phone_edsr'))
    assert ours > single


def test_recurrent_model_flickers_less_than_single_image_model_on_noisy_input():
    noise = np.random.default_rng(0).normal(0, 3, (12, 32, 40, 1))
    images = [*(film('motorcycle', 1)[0] + noise).clip(0, 255).astype(np.uint8)]
    ours, single = (
        restored(engine_of(name), images)[6:].diff(dim=0).square().mean() for name in ('phone', 'phone_edsr')
    )
    assert ours < 0.5 * single


@pytest.mark.parametrize('name', ['phone', 'photographs'])
def test_interrupted_job_resumes_with_its_original_bundled_model(tmp_path, name):
    """The earlier model finishes one clip and starts another. Only the third clip uses the current model."""
    images = film('motorcycle', 4)
    done, started, _ = (write_frames(tmp_path / 'in' / clip, images[index:]) for index, clip in enumerate('abc'))
    earlier = ['--segment', '1', '--model', f'{name}_edsr', '-o']
    assert main(['restore', done, *earlier, str(tmp_path / 'out/a')]) == 0
    assert main(['restore', started, *earlier, str(tmp_path / 'out/b'), '--share', '1/2']) == 0
    assert not (tmp_path / 'out/b').exists()
    assert main(['restore', str(tmp_path / 'in'), '--segment', '1', '--model', name, '-o', str(tmp_path / 'out')]) == 0
    for clip, model in zip('abc', (f'{name}_edsr', f'{name}_edsr', name), strict=True):
        np.testing.assert_array_equal(read_frames(tmp_path / 'out' / clip)[-1], restore(model, *images[2:]))
