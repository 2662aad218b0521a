"""Tests for exporting checkpoints to safetensors with ``dlvr export``."""

import re
import sys

import pytest
import torch
from safetensors import safe_open
from safetensors.torch import load_file
from torch import nn

from dlvr_plugin.cli.main import main
from tests.cli.restore_files import write_model


@pytest.fixture
def checkpoint(tmp_path):
    torch.manual_seed(0)
    weights, average = nn.Conv2d(3, 4, 3).state_dict(), nn.Conv2d(3, 4, 3).state_dict()
    torch.save({'params': weights, 'params_ema': average}, tmp_path / 'net_g_10.pth')
    return tmp_path / 'net_g_10.pth', weights, average


def test_export_writes_ema_weights_by_default_and_supports_half(checkpoint, tmp_path, capsys):
    path, weights, average = checkpoint
    assert main(['export', str(path)]) == 0
    assert re.search('2 tensors, 112 .*params_ema', capsys.readouterr().out)
    exported = load_file(tmp_path / 'net_g_10.safetensors')
    assert exported.keys() == average.keys()
    assert all(torch.equal(exported[name], average[name]) for name in average)
    assert main(['export', str(path), str(tmp_path / 'new/x.safetensors'), '--param-key', 'params', '--half']) == 0
    half = load_file(tmp_path / 'new/x.safetensors')
    assert all(torch.equal(half[name], weights[name].half()) for name in weights)
    with safe_open(tmp_path / 'new/x.safetensors', 'pt') as file:
        assert file.metadata()['param_key'] == 'params'


def test_failed_export_keeps_the_existing_file(checkpoint, tmp_path, host_log):
    path = checkpoint[0]
    assert main(['export', str(path)]) == 0
    before = (tmp_path / 'net_g_10.safetensors').read_bytes()
    assert main(['export', str(path)]) == 1
    assert 'already exists' in host_log[-1]
    assert main(['export', str(path), '--force', '--param-key', 'weights']) == 1
    assert re.search("'weights'.*params, params_ema", host_log[-1])
    path.write_bytes(path.read_bytes()[:500])
    assert main(['export', str(path), '--force']) == 1
    assert 'truncated' in host_log[-1]
    assert (tmp_path / 'net_g_10.safetensors').read_bytes() == before


def test_malformed_checkpoint_metadata_is_rejected(tmp_path, host_log):
    for network in ({'type': torch.ones(2)}, torch.ones(2)):
        torch.save({'params': {'a': torch.ones(2)}, 'description': {'network': network}}, tmp_path / 'net.pth')
        assert main(['export', str(tmp_path / 'net.pth')]) == 1
        assert all(part in host_log[-1] for part in ('net.pth', 'description'))


def test_tied_weights_are_exported_as_separate_tensors(tmp_path):
    weight = torch.arange(6.0).view(2, 3)
    torch.save({'params': {'a': weight, 'b': weight, 'c': weight.t(), 'd': weight[0]}}, tmp_path / 'net.pth')
    assert main(['export', str(tmp_path / 'net.pth')]) == 0
    written = load_file(tmp_path / 'net.safetensors')
    for name, expected in {'a': weight, 'b': weight, 'c': weight.t(), 'd': weight[0]}.items():
        assert torch.equal(written[name], expected)


@pytest.mark.parametrize(
    ('params', 'message'),
    [
        ({}, 'net.pth.*no weights.*params'),
        ({'a': torch.eye(2).to_sparse()}, 'sparse tensor'),
        ({'a': torch.empty(2, device='meta')}, 'a is a meta'),
        ({'a': torch.ones(1).expand(10**6, 10**6)}, r'net.pth.* 4 bytes .*\(1000000, 1000000\)'),
    ],
)
def test_checkpoint_without_exportable_weights_is_rejected(tmp_path, host_log, params, message):
    torch.save({'params': params}, tmp_path / 'net.pth')
    assert main(['export', str(tmp_path / 'net.pth')]) == 1
    assert re.search(message, host_log[-1])
    assert [path.name for path in tmp_path.iterdir()] == ['net.pth']


def test_unsupported_network_is_reported_before_the_missing_onnx_package(tmp_path, monkeypatch, host_log):
    monkeypatch.setitem(sys.modules, 'onnx', None)
    assert main(['export', write_model(tmp_path / 'net.pth', 'BasicVSR'), '--onnx', str(tmp_path / 'net.onnx')]) == 1
    assert 'dlvr restore' in host_log[-1]
