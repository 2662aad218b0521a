"""Checkpoints of whole MMagic models, with two generators and a discriminator."""

import pytest
import torch
from basicsr.archs import build_network
from basicsr.models import build_model

from dlvr_plugin.cli.main import main
from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.foreign_names import to_mmagic

NETWORK = {'type': 'RealBasicVSR', 'num_feat': 8, 'num_block': 1, 'num_cleaning_block': 1}
BIAS = 'basicvsr.conv_last.bias'


@pytest.fixture
def weights(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    weights = dict(build_network(NETWORK).state_dict())
    torch.save(content := to_mmagic(weights, 'RealBasicVSR'), 'plain.pth')
    content['state_dict'] |= {'discriminator.conv_0.weight': torch.ones(3), f'generator_ema.{BIAS}': weights[BIAS] + 1}
    torch.save(content, 'gan.pth')
    return weights


@pytest.mark.parametrize(('command', 'shift'), [('export gan.pth', 1), ('blend plain.pth gan.pth --share 0.5 -o', 0.5)])
def test_command_writes_only_the_generator(weights, command, shift):
    assert main([*command.split(), 'out.pth']) == 0
    torch.testing.assert_close(read_weights('out.pth'), weights | {BIAS: weights[BIAS] + shift})


@pytest.mark.parametrize(('key', 'shift'), [('generator', 0), ('generator_ema', 1), ('typo', 1)])
def test_param_key_accepts_mmagics_names(weights, host_log, key, shift):
    opt = {'model_type': 'SRModel', 'is_train': False, 'num_gpu': 0, 'dist': False, 'network_g': NETWORK}
    opt['allow'] = ['ignored_options']
    net = build_model(opt | {'path': {'pretrain_network_g': 'gan.pth', 'param_key_g': key}}).net_g
    assert net.state_dict()[BIAS].equal(weights[BIAS] + shift)
    assert any('has no key' in line for line in host_log) == (key == 'typo')
