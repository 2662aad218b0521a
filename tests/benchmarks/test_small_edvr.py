"""The virtual camera and the pretraining in scripts/bundled_model/edvr_s."""

import importlib
import os
import sys
from dataclasses import replace
from unittest.mock import patch

import cv2
import numpy as np
import pytest
import torch
import yaml
from basicsr.archs.arch_util import flow_warp
from basicsr.archs.edvr_arch import EDVR
from skimage import data

from dlvr_plugin import load_network
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER
from tests.conftest import make_clip
from tests.helpers import REPOSITORY
from tests.warm_python import run_python

FOLDER = REPOSITORY / 'scripts/bundled_model/edvr_s'
with patch.object(sys, 'path', [str(FOLDER), *sys.path]):
    camera, windows, short, training = map(
        importlib.import_module, ('virtual_camera', 'training_windows', 'short_training', 'pixel_training')
    )
NETWORK = {'num_feat': 8, 'deformable_groups': 2, 'num_extract_block': 1, 'num_reconstruct_block': 1}


@pytest.fixture
def material(tmp_path):
    (tmp_path / 'train').mkdir()
    cv2.imwrite(str(tmp_path / 'train/photo.png'), cv2.GaussianBlur(data.astronaut(), (0, 0), 3))
    for part in ('real', 'blurred'):
        make_clip(tmp_path / part / 'clip', 5, (64, 64))
    return tmp_path


def test_pan_equals_a_moving_crop_and_its_blur_is_their_mean_in_linear_light():
    photo = data.astronaut()
    layers = [camera.Layer(photo, 115.5 + 215.5j, velocity=5)]
    np.testing.assert_array_equal(camera.render(layers, 32, 2), photo[200:232, 90:122])
    light = np.mean([photo[200:232, left : left + 32].astype(float) ** 2.2 for left in range(98, 103)], 0)
    np.testing.assert_allclose(camera.expose(layers, 32, 0, 1), light ** (1 / 2.2), atol=0.51)


def test_flow_aligns_the_neighbors_after_augmentation(material):
    source, rng, ratios = windows.TrainingWindows(material, 'sr', 64, 8), np.random.default_rng(0), []
    for lq, _, flow in (source.sample(rng).values() for _ in range(40)):
        aligned = flow_warp(lq, flow.nan_to_num().flip(1).permute(0, 2, 3, 1), padding_mode='border')
        if (moves := flow.norm(dim=1) > 1).any():
            after, before = ((each - lq[2]).abs().mean(1)[moves].median() for each in (aligned, lq))
            ratios.append(after / before)
    assert len(ratios) > 20
    assert np.quantile(ratios, 0.8) < 0.3


def test_slim_network_equals_the_unmodified_class_after_widening():
    slim, full, lq = EDVR(**NETWORK), EDVR(**NETWORK), torch.rand(1, 5, 3, 12, 12)
    short.make_slim(slim)
    short.initialize(slim)
    for name, each in slim.named_parameters():
        if 'conv_offset' in name or 'conv_last' in name:
            torch.nn.init.normal_(each, std=0.5)
    short.load_widening(full, slim.state_dict())
    torch.testing.assert_close(full(lq), slim(lq), atol=1e-4, rtol=0)


@pytest.mark.parametrize('task', ['sr', 'deblur'])
def test_resumed_run_equals_an_uninterrupted_one(material, task):
    network = {'type': 'EDVR', **NETWORK} if task == 'sr' else {'type': 'STRCNN', 'num_feat': 4, 'num_block': 1}
    run = training.Run(
        task=task, network=network, iterations=2, optimizer='Adam', rates=[0.1, 0], batch=1, size=32, typical_speed=2
    )
    whole, resumed, other = (training.PixelTraining(x, material, None, 'cpu') for x in (run, run, replace(run, seed=1)))
    whole.step()
    assert not next(whole.net.parameters()).equal(next(resumed.net.parameters()))
    whole.save(state := material / 'latest.state')
    resumed.resume(state)
    assert whole.step() == resumed.step()
    torch.testing.assert_close(whole.averaged.state_dict(), resumed.averaged.state_dict(), atol=0, rtol=0)
    with pytest.raises(CheckpointError, match='seed'):
        other.resume(state)


@pytest.mark.parametrize('stateless', [True, False])
def test_trained_residual_ovd_still_copies_the_frame_and_equals_the_unmodified_class(material, stateless):
    pilot = training.Run(**yaml.safe_load((FOLDER / 'runs.yml').read_bytes())['deblur_pilot_residual'])
    run = replace(pilot, optimizer='Muon', rates=[0.1, 0.1], batch=1, size=16, stateless=stateless)
    (state := training.PixelTraining(run, material, None, 'cpu')).step()
    net, clip = state.net.requires_grad_(False), torch.rand(1, 5, 3, 8, 12)
    torch.testing.assert_close(training.first_step(net, clip), net.step(clip)[0])
    assert not torch.allclose(net(clip), clip, atol=1e-3)
    net.decoder.m2[2].weight[:, 3:] = net.decoder.m2[2].bias[:] = 0  # removes the learned correction
    torch.testing.assert_close(net(clip), clip)


def test_each_stage_has_one_length_and_new_samples():
    runs = {name: training.Run(**each) for name, each in yaml.safe_load((FOLDER / 'runs.yml').read_bytes()).items()}
    for run in runs.values():
        assert bool(run.iterations) != bool(run.cpu_minutes)
        assert run.start is None or run.seed > runs[run.start].seed


@torch.no_grad()
def test_shipped_pixel_model_beats_bicubic_and_gains_from_its_neighbors():
    assert sum(each.stat().st_size for each in EDVR_FOLDER.iterdir()) < 7e6
    gt = windows.to_frames(np.stack([data.astronaut()[300 + t : 396 + t, 120 + 3 * t : 216 + 3 * t] for t in range(5)]))
    net, lq = load_network('edvr-s-pixel'), windows.downscale(gt)
    bicubic = torch.nn.functional.interpolate(lq[2:3], scale_factor=4, mode='bicubic')
    errors = [(each - gt[2]).square().mean() for each in (net(lq[None]), net(lq[None, [2] * 5]), bicubic)]
    assert type(net) is EDVR
    assert errors[0] < 0.9 * errors[1] < 0.8 * errors[2]


@torch.no_grad()
@pytest.mark.parametrize('name', ['edvr-s-paper', 'edvr-s-learned'])
def test_shipped_fine_tuned_model_adds_detail_for_less_than_2_db(name):
    gt = windows.to_frames(np.stack([data.chelsea()[60 + t : 156 + t, 200 + 3 * t : 296 + 3 * t] for t in range(5)]))
    before, after = (load_network(each)(windows.downscale(gt)[None])[0] for each in ('edvr-s-pixel', name))
    soft, sharp, true = (each.diff(n=2).abs().mean() for each in (before, after, gt[2]))
    assert 1.2 * soft < sharp < 1.2 * true
    assert (after - gt[2]).square().mean() < 10**0.2 * (before - gt[2]).square().mean()


@torch.no_grad()
def test_shipped_deblurring_model_sharpens_a_pan_and_keeps_a_static_shot():
    net, photo = load_network('ovd-s-pixel'), data.astronaut()
    exposures = windows.to_frames(np.stack([photo[80:144, 170 + x : 234 + x] for x in range(30)])).unflatten(0, (5, 6))
    blurred, sharp = exposures[:, :5].mean(1), exposures[2, 2]
    assert (net(blurred[None])[0, 2] - sharp).square().mean() < 0.9 * (blurred[2] - sharp).square().mean()
    static = net(sharp.expand(1, 30, -1, -1, -1))[0]
    assert (static - sharp).abs().mean() < 1 / 255
    assert (static - static[0]).abs().max() < 1 / 255


BUILD = """
import runpy, sys
import build_model
from dlvr_plugin.cli.main import main
name, *short = sys.argv[1:]

def call(words):
    if words[2] == 'dlvr_plugin.cli':
        return main([*words[3:], '--jobs', '1'])
    sys.argv[1:] = *words[3:], *short
    runpy.run_module(words[2], run_name='__main__', alter_sys=True)

build_model.subprocess.call = call
build_model.write_clips(build_model.DATA, build_model.pretraining_of(name), 2)
build_model.build(name, 'cpu')
"""


def build_briefly(tmp_path, name):
    """Return the log and the weights after two iterations."""
    short = ['train:total_iter=2', 'logger:print_freq=1', 'val:metrics:lpips:random_weights=true']
    short += ['train:init_t_iters=1'] * ('paper' in name)
    variables = {'DLVR_ROOT': str(tmp_path), 'PYTHONPATH': f'{FOLDER}{os.pathsep}{REPOSITORY}'}
    done = run_python(['-c', BUILD, name, *short], cwd=tmp_path, env=os.environ | variables)
    assert done.returncode == 0, done.stderr
    return done.stderr, read_weights(tmp_path / f'experiments/{name}/models/net_g_latest.pth')


@pytest.mark.slow
@pytest.mark.parametrize('name', ['edvr-s-learned', 'edvr-s-paper'])
def test_fine_tuning_recipe_trains_all_layers_from_its_own_dataset(tmp_path, name):
    for folder, size in (('train', (256, 256)), ('real/clip', (160, 160)), ('val/clip', (88, 148))):
        make_clip(tmp_path / 'datasets/edvr_s' / folder, 5, size)
    log, trained = build_briefly(tmp_path, name)
    assert ('# lpips' in log, 'percep: ' in log) == (True, True)
    start = load_network('edvr-s-pixel').state_dict()
    assert not any(trained[key].equal(start[key]) for key in ('conv_first.weight', 'conv_last.weight'))
    other_start = f"build_model.bundled_file = lambda _: build_model.OUTPUT / '{name}.safetensors'"
    code = f"import build_model; {other_start}; build_model.build('{name}', 'cpu')"
    done = run_python(['-c', code], cwd=tmp_path, env=os.environ | {'PYTHONPATH': f'{FOLDER}{os.pathsep}{REPOSITORY}'})
    assert 'was trained from other weights' in done.stderr
