"""MMagic's checkpoints are recognized, give MMagic's output, can be fine-tuned, and convert back."""

from collections import defaultdict
from pathlib import Path

import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from basicsr.models.base_model import BaseModel
from torch.testing import assert_close

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.weights.checkpoint import read_checkpoint, read_weights
from tests.archs.mmagic_reference import REFERENCE, output_of, prefixed, save_mmagic, weights_of
from tests.archs.network_options import EDVR, ICON, RRDB
from tests.basicsr_integration.conftest import pipeline as pipeline
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.helpers import Payload, read_options


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def load_for_test(net, path, **paths):
    BaseModel({'num_gpu': 0, 'is_train': False, 'path': paths}).load_network(net, path, True, *paths.values())
    return net


@pytest.mark.parametrize('name', REFERENCE)
def test_output_matches_mmagic_and_the_weights_convert_back(name):
    case, loaded = REFERENCE[name], load_generator(save_mmagic('mm.pth', name))
    assert loaded.spec.arch == name.split()[0]
    assert output_of(loaded.net, case) == pytest.approx(case['output'], abs=2e-4)
    assert dlvr('convert MMagic mm.pth own.pth') == dlvr('convert to-MMagic own.pth back.pth') == 0
    assert_close(read_weights('own.pth'), dict(loaded.net.state_dict()))
    back = torch.load('back.pth')['state_dict']
    for owner in ('generator.', 'generator_ema.')[: 1 + (name == 'RealBasicVSR')]:
        assert_close({key: back[key] for key in back if key.startswith(owner)}, prefixed(owner, weights_of(case)))


def test_realbasicvsr_cleans_repeatedly_like_mmagic():
    case, net = REFERENCE['RealBasicVSR'], load_generator(save_mmagic('mm.pth', 'RealBasicVSR')).net
    for net.refine_threshold, key in ((1.5, 'refined'), (255, 'output')):
        assert output_of(net, case) == pytest.approx(case[key], abs=2e-4)


LAYOUTS = {
    'bare': lambda best, _: best,
    'bare model': lambda best, _: prefixed('module.generator.', best) | {'module.step_counter': torch.ones(1)},
    'GAN': lambda best, other: {
        'state_dict': prefixed('generator.', other)
        | prefixed('generator_ema.module.', best)
        | prefixed('discriminator.', other)
    },
    'EMAHook': lambda best, other: {
        'state_dict': prefixed('generator.', best),
        'ema_state_dict': prefixed('module.generator.', other),
    },
    'objects': lambda best, _: {
        'state_dict': prefixed('generator.', best),
        'meta': {'seed': np.int64(1), 'cfg': defaultdict(list, a=[Path('b')])},
        'message_hub': [np.arange(3), Payload(Path('executed')), BaseModel.save, {1}],
    },
}


@pytest.mark.extended
@pytest.mark.parametrize('zipped', [True, False])
@pytest.mark.parametrize('layout', LAYOUTS)
def test_each_layout_gives_the_ema_weights_without_executing_code(layout, zipped, monkeypatch):
    monkeypatch.setenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', '1')
    best, expected = weights_of(REFERENCE['EDVR']), load_generator(save_mmagic('plain.pth', 'EDVR'))
    content = LAYOUTS[layout](best, {name: value + 1 for name, value in best.items()})
    torch.save(content, 'mm.pth', _use_new_zipfile_serialization=zipped)
    assert_close(load_generator('mm.pth').net.state_dict(), expected.net.state_dict())
    for paths in ({}, {'param_key_g': 'state_dict'}, {'param_key_g': None}):
        net = load_for_test(build_network(expected.description['network']), 'mm.pth', **paths)
        assert_close(net.state_dict(), expected.net.state_dict())
    assert not Path('executed').exists()


def test_object_among_the_weights_is_rejected():
    torch.save({'meta': {}, 'state_dict': {'weight': Payload(Path('executed'))}}, 'mm.pth')
    with pytest.raises(CheckpointError, match='never executed'):
        read_checkpoint('mm.pth')
    assert not Path('executed').exists()


def test_custom_network_keeps_mmagics_names():
    first, second = (torch.nn.ModuleDict({'pcd_alignment': torch.nn.Linear(2, 2)}) for _ in range(2))
    torch.save({'state_dict': first.state_dict()}, 'own.pth')
    assert_close(load_for_test(second, 'own.pth').state_dict(), first.state_dict())


def test_flow_network_loads_from_mmagics_file():
    flow = {key[7:]: value for key, value in weights_of(REFERENCE['BasicVSR']).items() if key.startswith('spynet.')}
    torch.save(flow, 'spynet.pth')
    expected = load_generator(save_mmagic('mm.pth', 'BasicVSR')).net.spynet
    assert_close(build_network({'type': 'SpyNet', 'load_path': 'spynet.pth'}).state_dict(), expected.state_dict())


@pytest.mark.parametrize(
    ('kind', 'network', 'message'),
    [
        ('MMagic', EDVR, 'convert to-MMagic'),
        ('to-MMagic', RRDB, 'unsupported network'),
        ('to-MMagic', ICON, 'num_feat: 16'),
        ('to-MMagic', {**EDVR, 'with_predeblur': True}, 'with_predeblur'),
    ],
)
def test_impossible_conversion_is_explained(kind, network, message, host_log):
    torch.save({'params': build_network(network).state_dict()}, 'own.pth')
    assert dlvr(f'convert {kind} own.pth out.pth') == 1
    assert message in host_log[-1]


@pytest.mark.slow
@pytest.mark.parametrize('method', ['learned-loss', 'paper'])
@pytest.mark.parametrize('name', REFERENCE)
def test_checkpoint_alone_is_enough_to_fine_tune_and_restore(name, method, pipeline, monkeypatch):
    monkeypatch.setattr('dlvr_plugin.runs.checks.start_crops._NUM_PAIRS', 1)
    start = load_generator(save_mmagic('mm.pth', name))
    make_clip(Path('gt/a'), 7, [256 if 'PlusPlus' in name else 144] * 2)
    degradation = 'BI' if start.spec.scale == 4 else 'motion_blur'
    flags = f'--method {method} --degradation {degradation} --val-clips a'
    assert dlvr(f'options new o --gt gt --finetune mm.pth {flags}') == 0
    shorter = ['train:total_iter=2', 'datasets:train:batch_size_per_gpu=1', 'datasets:train:num_worker_per_gpu=0']
    shorter += [f'datasets:train:num_frame={start.spec.num_frame or max(start.spec.min_frames, 3)}', 'num_gpu=0']
    pipeline(
        read_options(next(Path('o').glob('1_*'))),
        '--force_yml',
        *shorter,
        *['train:init_t_iters=1'] * (method == 'paper'),
    )

    tuned = next(Path('experiments').glob('*/models/net_g_latest.pth'))
    before, after = start.net.state_dict(), read_weights(tuned)
    changed = {key.removeprefix('basicvsr.').split('.')[0] for key in before if not before[key].equal(after[key])}
    assert name == 'EDVR' or changed - {'fusion', 'reconstruction'} == {'upconv1', 'upconv2', 'conv_hr', 'conv_last'}
    assert 'conv_last' in changed
    make_clip(Path('lq'), 2, (22, 30))
    assert dlvr(f'restore lq --model {tuned} --tile 0 -o restored.mp4') == 0
    assert dlvr(f'convert to-MMagic {tuned} back.pth') == 0
