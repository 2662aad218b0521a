"""Validation of the weight files in an option file: missing, unreadable, or for a different network."""

import pickle
import re

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.cli.main import main
from tests.helpers import as_host_model, tiny_options, video_test_set
from tests.options.checking import refusal


@pytest.fixture
def weights(clip_root, tmp_path):
    """Options with pretrained weights that match the generator."""
    opt = tiny_options(clip_root)
    path = tmp_path / 'net_g.pth'
    torch.save({'params': build_network(opt['network_g']).state_dict()}, path)
    opt['path']['pretrain_network_g'] = str(path)
    return opt


def test_matching_weights_are_accepted(weights, tmp_path):
    assert refusal(weights) == ''
    state = torch.load(weights['path']['pretrain_network_g'], weights_only=True)['params']
    named = {f'module.{name}': value for name, value in state.items()}
    for content, key in (({'params': named}, 'params_ema'), (state, None), ({'params_ema': state}, 'params_ema')):
        torch.save(content, tmp_path / 'net_g.pth', _use_new_zipfile_serialization=key is not None)
        weights['path']['param_key_g'] = key
        assert refusal(weights) == ''


def test_mismatched_weights_are_rejected_only_with_strict_loading(weights):
    weights['network_g']['num_feat'] = 16
    line = refusal(weights)
    assert line.startswith('path.pretrain_network_g: ')
    assert 'does not match EDVR' in line
    assert all(part in line for part in ('conv_first.weight', '(8, 3, 3, 3)', '(16, 3, 3, 3)'))
    assert len(line) < 500
    weights['path']['strict_load_g'] = False
    assert refusal(weights) == ''  # BasicSR skips the tensors that do not match
    weights['network_g'] = {'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3}
    weights['host_model'] = 'SRModel'
    assert refusal(weights) == ''  # conv_first matches


def test_truncated_checkpoint_and_missing_key_are_reported(weights, tmp_path):
    path = tmp_path / 'net_g.pth'
    content = path.read_bytes()
    path.write_bytes(content[:1000])
    assert 'truncated' in refusal(weights)
    path.write_bytes(content)
    weights['path']['param_key_g'] = 'weights'
    assert re.match(r"path.param_key_g: .* no key 'weights'", refusal(weights))
    assert refusal(weights | {'allow': ['ignored_options']}) == ''  # BasicSR falls back to params
    torch.save({'net': {}}, path)
    assert re.search(r"key 'weights'.*\bnet\b", refusal(weights))


def test_loss_network_weights_are_validated(clip_root, tmp_path):
    opt = tiny_options(clip_root)
    path = tmp_path / 'net_t.pth'
    opt['path']['pretrain_network_t'] = str(path)
    assert [refusal(opt)] == [f'path.pretrain_network_t: {path} does not exist.']
    torch.save({'params': build_network(opt['network_t']).state_dict()}, path)
    assert refusal(opt) == ''
    opt['network_t']['num_feat_classifier'] = 128
    assert 'net_t.pth does not match LossNetT' in refusal(opt)


@pytest.mark.parametrize('network', ['g', 't', 'loss'])
@pytest.mark.parametrize(
    ('content', 'message'),
    [
        (torch.ones(2), 'net.pth is not a checkpoint.*Tensor'),
        ({'params': None}, 'net.pth.*params.*None'),
    ],
)
def test_files_without_weights_are_reported(weights, tmp_path, network, content, message):
    path = tmp_path / 'net.pth'
    torch.save(content, path)
    key = f'path.pretrain_network_{network}'
    if network == 'loss':
        as_host_model(weights)
        weights['train']['perceptual_opt'] = {'type': 'DiscriminativeSpaceLoss', 'path': str(path)}
        key = 'train.perceptual_opt'
    else:
        weights['path'][f'pretrain_network_{network}'] = str(path)
    line = refusal(weights)
    assert line.startswith(key)
    assert re.search(message, line)


def test_loading_cached_lpips_weights_never_executes_code(weights, clip_root, tmp_path, monkeypatch):
    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    path = tmp_path / 'hub' / 'checkpoints' / 'alexnet-owt-7be5be79.pth'
    path.parent.mkdir(parents=True)
    path.write_bytes(f'cbuiltins\nopen\n(V{tmp_path.as_posix()}/executed\nVw\ntR.'.encode())
    weights['datasets']['val'] = video_test_set(clip_root, 3)
    weights['val'] = {'val_freq': 1, 'save_img': False, 'metrics': {'lpips': {'type': 'calculate_lpips'}}}
    line = refusal(weights)
    assert line.startswith('val.metrics.lpips: LPIPS: ')
    assert 'alexnet-owt-7be5be79.pth' in line
    assert 'SHA-256' in line
    words = ['--gt', str(clip_root / 'GT'), '--results', f'x={clip_root / "GT"}', '--metrics', 'lpips', '--jobs', '1']
    assert main(['evaluate', *words]) == 1
    assert not (tmp_path / 'executed').exists()
    pickle.loads(path.read_bytes())
    assert (tmp_path / 'executed').exists()  # confirms that unsafe loading would have run the payload
