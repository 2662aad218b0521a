"""Tests for building a generator from a checkpoint, with and without metadata."""

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models import build_model

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.weights.checkpoint import DESCRIPTION, describe_network, read_checkpoint, write_checkpoint
from tests.archs.network_options import EDVR
from tests.models.conftest import model_options

COMPACT = {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1, 'upscale': 2}


def write(path, network, keys=('params',), **changes):
    nets = {key: build_network(network) for key in keys}
    description = describe_network({'name': 'run', 'scale': 2, 'network_g': network}, 'net_g')
    content = {key: net.state_dict() for key, net in nets.items()}
    write_checkpoint(path, {**content, 'description': description, **changes})
    return nets


def assert_equal(one, other):
    assert one.keys() == other.keys()
    assert all(torch.equal(one[name], other[name]) for name in one)


def test_checkpoint_with_metadata_loads_without_an_option_file(tmp_path):
    path = tmp_path / 'net_g_1.pth'
    nets = write(path, EDVR)
    net, spec, description = load_generator(path)
    assert_equal(net.state_dict(), nets['params'].state_dict())
    assert not net.training
    assert (spec.takes, spec.num_frame, spec.scale) == ('window', 3, 4)
    assert (description['run'], description['scale'], description['network']) == ('run', 2, EDVR)


def test_ema_weights_are_preferred_for_loading_and_export(tmp_path):
    path = tmp_path / 'net_g_1.pth'
    nets = write(path, COMPACT, ('params', 'params_ema'))
    assert_equal(load_generator(path).net.state_dict(), nets['params_ema'].state_dict())
    assert main(['export', str(path)]) == 0
    exported = load_generator(path.with_suffix('.safetensors'))
    assert_equal(exported.net.state_dict(), nets['params_ema'].state_dict())
    assert exported.spec.scale == 2


def test_checkpoint_without_metadata_requires_network_options_unless_it_is_detected(tmp_path):
    path = tmp_path / 'old.pth'
    net = build_network(EDVR)
    torch.save({'params': net.state_dict()}, path)
    assert_equal(load_generator(path).net.state_dict(), net.state_dict())
    torch.save({'params': {**net.state_dict(), 'added.weight': torch.ones(1)}}, path)
    with pytest.raises(CheckpointError, match='old.pth.*option file'):
        load_generator(path)
    for content in ({'params': net.state_dict()}, net.state_dict()):  # nested under a key, and as a plain state dict
        torch.save(content, path)
        loaded = load_generator(path, network=EDVR)
        assert_equal(loaded.net.state_dict(), net.state_dict())
        assert loaded.description == {'network': EDVR}


@pytest.mark.parametrize(
    'network',
    [
        {'type': 'SRVGGNetCompact', 'num_feat': 6, 'num_conv': 3, 'upscale': 2, 'act_type': 'prelu'},
        {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 2, 'upscale': 4, 'act_type': 'relu'},
        *({'type': 'RRDBNet', 'scale': scale, 'num_feat': 6, 'num_block': 2, 'num_grow_ch': 4} for scale in (1, 2, 4)),
    ],
)
def test_real_esrgan_architectures_are_detected_from_their_weights(tmp_path, network):
    net = build_network({**network, 'num_in_ch': 3, 'num_out_ch': 3})
    torch.save({'params_ema': net.state_dict()}, tmp_path / 'x.pth')
    loaded = load_generator(tmp_path / 'x.pth')
    assert_equal(loaded.net.state_dict(), net.state_dict())
    assert loaded.description['network'].items() >= network.items()


@pytest.mark.parametrize(
    ('name', 'weight', 'message'),
    [
        ('x.param', 'a', 'x.param .*ncnn.*safetensors'),
        ('x.pth', 'layers.0.weight', r'x.pth.*layers.0.weight.*--opt'),
    ],
)
def test_unsupported_formats_and_unknown_weights_are_rejected(tmp_path, name, weight, message):
    torch.save({weight: torch.zeros(4, 3, 3, 3)}, tmp_path / name)
    with pytest.raises(CheckpointError, match=f'(?s){message}'):
        load_generator(tmp_path / name)


def test_checkpoint_loads_without_pretrained_submodule_files(tmp_path):
    network = {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}
    path = tmp_path / 'net_g_1.pth'
    nets = {'params': build_network(network).state_dict()}
    description = {'network': {**network, 'spynet_path': 'gone/spynet.pth'}}
    write_checkpoint(path, {**nets, 'description': description})
    assert_equal(load_generator(path).net.state_dict(), nets['params'])


@pytest.mark.parametrize(
    ('description', 'message'),
    [
        ({'network': {'type': 'EDVRR'}}, 'x.pth .*EDVRR.* Did you mean EDVR.*--import'),
        ({'network': {**COMPACT, 'num_feats': 3}}, "SRVGGNetCompact.*'num_feats'"),
        ({'network': {**COMPACT, 'num_feat': 6}}, 'x.pth.*SRVGGNetCompact'),
        ({'network': {'type': 'LossNetT'}}, 'loss network.*LossNetT'),
        ({'network': 'EDVR'}, r'(?=.*description).*x\.pth'),
    ],
)
def test_invalid_or_mismatched_checkpoint_metadata_is_rejected(tmp_path, description, message):
    write(tmp_path / 'x.pth', COMPACT, description=description)
    with pytest.raises(CheckpointError, match=message):
        load_generator(tmp_path / 'x.pth')


def test_exported_generator_and_loss_network_load_as_pretrained_weights(tmp_path):
    opt = model_options()
    opt['path'] = {'models': str(tmp_path), 'training_states': str(tmp_path)}
    trained = build_model(opt)
    trained.save(0, 1)
    for name in ('net_g_1', 'net_t_1'):
        assert (
            read_checkpoint(tmp_path / f'{name}.pth')[DESCRIPTION]['network'] == opt[name[:5].replace('net', 'network')]
        )
        assert main(['export', str(tmp_path / f'{name}.pth')]) == 0
        exported = read_checkpoint(tmp_path / f'{name}.safetensors')[DESCRIPTION]
        assert exported == read_checkpoint(tmp_path / f'{name}.pth')[DESCRIPTION]
    torch.manual_seed(7)
    paths = {f'pretrain_network_{name}': str(tmp_path / f'net_{name}_1.safetensors') for name in ('g', 't')}
    for keys in ({}, {'param_key_g': None, 'param_key_t': None}):
        opt['path'] = {**paths, **keys}
        other = build_model(opt)
        assert_equal(other.net_g.state_dict(), trained.net_g.state_dict())
        assert_equal(other.net_t.state_dict(), trained.net_t.state_dict())
