"""Tests for ``dlvr restore --steady``, ``val.steady``, repeated frames and ``--fp16``."""

import numpy as np
import pytest
import torch

from dlvr_plugin.cli.main import main, parse
from dlvr_plugin.cli.restore_flags import read_options
from dlvr_plugin.ops.steady import steady_step
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_image, to_tensor
from tests.cli.restore_files import read_frames, write_frames, write_model
from tests.helpers import write_options
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import NETWORKS, moving_images, tiny_generator

NAME = 'SRVGGNetCompact'


def expected_frames(images, strength=0.8):
    net, state, results = tiny_generator(NAME).net, None, []
    for image in images:
        result, state = steady_step(net, to_tensor(image), state, strength=strength)
        results.append(to_image(result))
    return np.array(results, int)


@pytest.fixture
def model(tmp_path):
    return write_model(tmp_path / 'net_g.pth', NAME)


@pytest.mark.parametrize(('words', 'strength'), [(['--steady'], 0.8), (['--steady-strength', '0.4'], 0.4)])
def test_filter_continues_across_segments_and_restarts_at_a_cut(tmp_path, model, words, strength):
    scenes = moving_images(17), [image // 4 for image in moving_images(16, seed=1)]
    source = write_frames(tmp_path / 'in', [*scenes[0], *scenes[1]])
    assert main(['restore', source, '--model', model, '--segment', '4', *words]) == 0
    expected = np.concatenate([expected_frames(scene, strength) for scene in scenes])
    assert np.abs(read_frames(tmp_path / 'in_x4') - expected).max() <= 1


@pytest.mark.parametrize('tile', [0, 32])
def test_resuming_from_a_saved_state_is_bit_exact(tile):
    images = [moving_images(4)[index] for index in (0, 1, 1, 1, 2, 3)]
    engine = Engine(tiny_generator(NAME), EngineOptions(steady=0.8, tile=tile, tile_overlap=8))
    assert torch.equal(restored(engine, images), restored(engine, images, cuts=range(6)))


def test_test_command_applies_the_same_filter_to_each_clip(tmp_path, model, monkeypatch):
    clips = {'a': moving_images(4), 'b': moving_images(3)}
    for name, images in clips.items():
        write_frames(tmp_path / 'LQ' / name, images)
    dataset = {'name': 'set', 'type': 'ClipTestDataset', 'dataroot_lq': str(tmp_path / 'LQ'), 'num_frame': 1}
    opt = {'name': 'run', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'network_g': NETWORKS[NAME]}
    opt |= {'datasets': {'test': dataset}, 'path': {'pretrain_network_g': model, 'results_root': 'results'}}
    monkeypatch.chdir(tmp_path)
    file = write_options({**opt, 'val': {'save_img': True, 'steady': True}}, tmp_path / 'test.yml')
    assert main(['test', '-opt', str(file)]) == 0
    for name, images in clips.items():
        folder = tmp_path / 'results/run/visualization/set' / name
        for path in folder.iterdir():
            path.rename(path.with_stem(path.stem.removesuffix('_run')))
        assert np.abs(read_frames(folder) - expected_frames(images)).max() <= 1


@pytest.mark.parametrize('steady', [0.0, 0.8])
def test_held_frames_are_restored_once(steady):
    generator, drawings, calls = tiny_generator(NAME), moving_images(3), []
    generator.net.register_forward_hook(lambda *_: calls.append(1))
    engine = Engine(generator, EngineOptions(steady=steady))
    held = restored(engine, [drawing.copy() for drawing in drawings for _ in range(3)])
    assert len(calls) == 3
    assert torch.equal(held, restored(engine, drawings).repeat_interleave(3, 0))


def test_flag_is_suggested_once_and_only_for_single_image_models_on_video(tmp_path, model, host_log):
    sources = [write_frames(tmp_path / name, moving_images(2)) for name in 'ab']
    recurrent = write_model(tmp_path / 'rrn.pth', 'RRN')
    for words in ([*sources], [*sources, '--no-steady'], [*sources, '--model', recurrent], [f'{sources[0]}/f0.png']):
        own = [] if '--model' in words else ['--model', model]
        assert main(['restore', *words, *own, '--force']) == 0
        assert ' '.join(host_log).count('--steady') == 1


@pytest.mark.parametrize(('words', 'strength'), [([], 0.8), (['--no-steady'], 0)])
def test_downloadable_models_are_steadied_by_default(words, strength):
    assert read_options(parse(['restore', 'a.mp4', '--model', 'realesr-general', *words])).engine.steady == strength


@pytest.mark.parametrize(
    ('words', 'message'),
    [
        (['--steady', '--model', 'ovd-s-pixel'], '--steady'),
        (['--steady-strength', '80'], '80'),
        (['--steady-strength', 'nan'], 'nan'),
        (['--no-steady', '--steady-strength', '0.5'], '--no-steady'),
        (['--fp16', '--bf16'], '--fp16'),
    ],
)
def test_invalid_flags_are_rejected(tmp_path, host_log, words, message):
    assert main(['restore', write_frames(tmp_path / 'in', moving_images(2)), *words]) == 1
    assert message in ' '.join(host_log)


def test_fp16_is_close_to_float32_and_overflow_names_the_flag(tmp_path, host_log):
    images, generator = moving_images(2), tiny_generator(NAME)
    half, full = (restored(Engine(generator, EngineOptions(fp16=each)), images) for each in (True, False))
    assert 0 < (half - full).abs().max() < 0.005
    weights = {name: 1000 * value for name, value in generator.net.state_dict().items()}
    torch.save({'params': weights}, tmp_path / 'large.pth')
    source = write_frames(tmp_path / 'in', images)
    assert main(['restore', source, '--model', str(tmp_path / 'large.pth'), '--fp16', '--steady']) == 1
    assert 'without --fp16' in ' '.join(host_log)
