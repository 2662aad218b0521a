"""Tests for atomic checkpoint saving, safe loading and concise error messages."""

import os
import pickle
import zipfile

import pytest
import torch
from basicsr.models.base_model import BaseModel
from safetensors.torch import save_file
from torch import nn

from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.version import __version__
from dlvr_plugin.weights.checkpoint import (
    description_in,
    load_weights,
    read_checkpoint,
    read_hashed_checkpoint,
    read_weights,
    write_checkpoint,
)
from tests.helpers import Payload


@pytest.fixture
def model(tmp_path):
    (tmp_path / 'models').mkdir()
    (tmp_path / 'training_states').mkdir()
    path = {name: str(tmp_path / name) for name in ('models', 'training_states')}
    return BaseModel({'num_gpu': 0, 'is_train': True, 'dist': False, 'rank': 0, 'path': path})


@pytest.mark.parametrize('zipped', [True, False])
@pytest.mark.parametrize('environment', [None, 'TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD'])
def test_malicious_checkpoint_is_rejected(model, tmp_path, monkeypatch, zipped, environment):
    if environment:
        monkeypatch.setenv(environment, '1')
    path = tmp_path / 'net.pth'
    torch.save({'params': Payload(tmp_path / 'executed')}, path, _use_new_zipfile_serialization=zipped)
    for read in (lambda: read_checkpoint(path), lambda: model.load_network(nn.Linear(2, 2), path)):
        with pytest.raises(ValueError, match='net.pth cannot be read.*code'):
            read()
    assert not (tmp_path / 'executed').exists()
    with path.open('wb') as file:
        pickle.dump({'params': Payload(tmp_path / 'executed')}, file)
    with pytest.raises(ValueError, match='net.pth cannot be read'):
        read_checkpoint(path)
    assert not (tmp_path / 'executed').exists()
    pickle.loads(path.read_bytes())
    assert (tmp_path / 'executed').exists()  # confirms that an unsafe load does run the payload


def test_wrong_checksum_in_a_compressed_checkpoint_is_detected(tmp_path):
    torch.save({'a': torch.ones(3)}, plain := tmp_path / 'plain.pth')
    with zipfile.ZipFile(plain) as old, zipfile.ZipFile(path := tmp_path / 'net.pth', 'w', zipfile.ZIP_DEFLATED) as new:
        for name in old.namelist():
            new.writestr(name, old.read(name))
        new.getinfo('plain/data/0').CRC ^= 1
    with pytest.raises(CheckpointError, match='net.pth.*corrupt'):
        read_checkpoint(path)


def test_flipped_bit_in_weights_is_detected(tmp_path):
    path = tmp_path / 'net.pth'
    write_checkpoint(path, {'params': {'weight': torch.full((64,), 1.5)}})
    content = bytearray(path.read_bytes())
    content[content.index(torch.full((2,), 1.5).numpy().tobytes()) + 3] ^= 1
    path.write_bytes(content)
    assert not torch.equal(torch.load(path, weights_only=True)['params']['weight'], torch.full((64,), 1.5))
    with pytest.raises(ValueError, match='net.pth.*corrupt'):
        read_checkpoint(path)


def test_tensor_that_a_flipped_bit_marks_as_a_folder_is_detected(tmp_path):
    torch.save({'params': {'weight': torch.arange(6.0)}}, path := tmp_path / 'net.pth')
    content = bytearray(path.read_bytes())
    content[content.rindex(b'net/data/0') - 8] ^= 16  # the external attributes in the central directory
    path.write_bytes(content)
    with pytest.raises(ValueError, match='net.pth.*corrupt'):
        read_checkpoint(path)


def test_failed_write_preserves_previous_file(tmp_path, monkeypatch):
    path = tmp_path / 'net.pth'
    write_checkpoint(path, {'a': torch.ones(3)})
    before = path.read_bytes()

    def full(descriptor):
        raise OSError(28, 'No space left on device')

    monkeypatch.setattr('os.fsync', full)
    with pytest.raises(OSError, match='net.pth.*No space left on device.*--auto_resume'):
        write_checkpoint(path, {'a': torch.zeros(3)})
    assert path.read_bytes() == before
    assert [each.name for each in tmp_path.iterdir()] == ['net.pth']


def test_network_round_trip_and_mismatch_errors(model, tmp_path):
    net, other = nn.Linear(2, 3), nn.Linear(2, 3)
    model.save_network([net, other], 'net_g', -1, param_key=['params', 'params_ema'])
    loaded = nn.Linear(2, 3)
    path = tmp_path / 'models' / 'net_g_latest.pth'
    model.load_network(loaded, path, param_key='params_ema')
    assert torch.equal(loaded.weight, other.weight)
    torch.save({'weights': net.state_dict()}, tmp_path / 'net.pth')
    with pytest.raises(ValueError, match="net.pth.*'params'.*weights"):
        model.load_network(loaded, tmp_path / 'net.pth')
    model.net_g_ema = nn.Linear(4, 3)
    with pytest.raises(ValueError, match=r'Linear: 1 of 2 .* weight is \(3, 2\)') as e:
        model.load_network(model.net_g_ema, path)
    assert 'strict_load_g' not in str(e.value)


@pytest.mark.parametrize(
    ('is_train', 'keys', 'paths', 'asked', 'expected'),
    [
        (False, ['params', 'params_ema'], {}, 'params', 'params_ema'),  # as in validation, inference and export
        (False, ['params', 'params_ema'], {'param_key_g': 'params'}, 'params', 'params'),
        (False, ['params'], {}, 'params', 'params'),
        (False, [None], {}, 'params', None),
        (True, ['params', 'params_ema'], {}, 'params', 'params'),
        (True, ['params', 'params_ema'], {}, 'params_ema', 'params_ema'),
        # The EMA network of a run that starts from pretrained weights.
        (True, [None], {'param_key_g': None}, 'params_ema', None),
        (True, ['state_dict'], {'param_key_g': 'state_dict'}, 'params_ema', 'state_dict'),
    ],
)
def test_load_network_selects_expected_param_key(model, tmp_path, is_train, keys, paths, asked, expected):
    nets = {key: nn.Linear(2, 3) for key in keys}
    weights = {key: net.state_dict() for key, net in nets.items()}
    torch.save(weights.get(None, weights), tmp_path / 'net.pth')
    model.is_train, loaded = is_train, nn.Linear(2, 3)
    model.opt['path'].update(paths)
    model.load_network(loaded, tmp_path / 'net.pth', param_key=asked)
    assert torch.equal(loaded.weight, nets[expected].weight)


def test_training_state_records_networks_and_best_metrics(model, tmp_path):
    model.save_network(nn.Linear(2, 3), 'net_g', 10)
    model.save_network(nn.Linear(2, 3), 'net_g', 'best')
    model.best_metric_results = {'Vid4': {'psnr': {'better': 'higher', 'val': 30.5, 'iter': 5}}}
    model.save_training_state(2, 10)
    state = torch.load(tmp_path / 'training_states/10.state', weights_only=True)
    assert list(state['networks']) == ['net_g_10.pth']
    fresh = BaseModel(model.opt)
    fresh.resume_training(state)
    assert fresh.best_metric_results == model.best_metric_results


def test_load_weights_accepts_only_valid_checkpoints(tmp_path, host_log):
    net, other, path = nn.Linear(2, 3), nn.Linear(2, 3), tmp_path / 'net_t.pth'
    torch.save({'params': {f'module.{name}': value for name, value in net.state_dict().items()}}, path)
    load_weights(other, path)
    assert torch.equal(other.weight, net.weight)

    with pytest.raises(CheckpointError, match='nowhere.pth does not exist'):
        load_weights(net, tmp_path / 'nowhere.pth')
    with pytest.raises(CheckpointError, match='is a (folder|directory)'):
        load_weights(net, tmp_path)
    load_weights(other, path, param_key='params_ema')  # falls back to params, as BasicSR does
    assert 'params_ema does not exist' in host_log[-1]
    torch.save(net.state_dict(), path)
    for key in (None, 'params', 'params_ema'):  # published files are often bare state dicts
        load_weights(nn.Linear(2, 3), path, param_key=key)
    torch.save({'net': net.state_dict()}, path)
    with pytest.raises(CheckpointError, match="'params'.*net.*param_key_"):
        load_weights(net, path)
    torch.save({'params': nn.Linear(4, 4, bias=False).state_dict()}, path)
    with pytest.raises(CheckpointError, match='Linear: 2 of 2 tensors .* 0 are unexpected'):
        load_weights(net, path)
    save_file(net.state_dict(), tmp_path / 'net.safetensors')
    for key in (None, 'params', 'params_ema'):
        load_weights(loaded := nn.Linear(2, 3), tmp_path / 'net.safetensors', param_key=key)
        assert torch.equal(loaded.weight, net.weight)


def test_checkpoint_without_checksums_is_loaded(tmp_path):
    torch.serialization.set_crc32_options(False)
    try:
        torch.save({'params': {'a': torch.arange(3)}}, tmp_path / 'net_g.pth')
    finally:
        torch.serialization.set_crc32_options(True)
    assert read_checkpoint(tmp_path / 'net_g.pth')['params']['a'].tolist() == [0, 1, 2]


@pytest.mark.parametrize('legacy', [False, True])
def test_checkpoint_truncated_at_any_offset_is_rejected(tmp_path, legacy):
    path = tmp_path / 'net_g.pth'
    torch.save({'params': nn.Linear(200, 200).state_dict()}, path, _use_new_zipfile_serialization=not legacy)
    whole = path.read_bytes()
    for length in (*range(0, len(whole), 4001), len(whole) - 1):
        path.write_bytes(whole[:length])
        with pytest.raises(CheckpointError, match='net_g.pth.*truncated'):
            read_checkpoint(path)


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        (torch.ones(3), 'net.pth is not a checkpoint.*Tensor'),
        ([torch.ones(3)], 'net.pth is not a checkpoint.*list'),
        ({'params': [torch.ones(3)]}, 'net.pth.*params.*state dict.*list'),
        ({'params': {0: torch.ones(3)}}, 'net.pth.*params.* 0 is an int'),
        ({'params': {'a': [1, 2]}}, 'net.pth.*params.* a is a list'),
        ({'params': {'a': torch.eye(3).to_sparse()}}, 'net.pth.*params.* a is .*sparse'),
        ({'params': {'a': torch.empty(3, device='meta')}}, 'net.pth.*params.* a is a meta'),
        ({'params': {'a': torch.ones(3, dtype=torch.cfloat)}}, 'net.pth.*params.* a is .*complex'),
    ],
)
def test_file_without_valid_state_dict_is_rejected(tmp_path, content, message):
    torch.save(content, tmp_path / 'net.pth')
    with pytest.raises(CheckpointError, match=message):
        read_weights(tmp_path / 'net.pth')


def test_checkpoint_with_many_tensors_is_loaded(tmp_path):
    torch.save({'params': {f'a.{index}': torch.full((2,), index) for index in range(2000)}}, tmp_path / 'net.pth')
    assert read_weights(tmp_path / 'net.pth')['a.1999'].tolist() == [1999, 1999]


@pytest.mark.parametrize('name', ['net.pth', 'net.safetensors'])
@pytest.mark.posix('FIFOs')
def test_fifo_is_rejected_without_blocking(tmp_path, name):
    os.mkfifo(tmp_path / name)
    with pytest.raises(CheckpointError, match=f'{name}.*FIFO'):
        read_checkpoint(tmp_path / name)


def test_checkpoint_with_wrong_hash_is_rejected(tmp_path):
    path = tmp_path / 'net.pth'
    digest = write_checkpoint(path, {'a': torch.ones(3)})
    content, found = read_hashed_checkpoint(path, expected=digest[:8])
    assert found == digest
    assert content['a'].tolist() == [1, 1, 1]
    with pytest.raises(CheckpointError, match=f'net.pth.*{digest}.*0123'):
        read_hashed_checkpoint(path, expected='0123')


def test_checkpoint_stores_architecture_metadata(model, tmp_path):
    model.opt.update(name='mine', scale=4, network_g={'type': 'EDVR', 'num_feat': 8, 'layers': (1, 2)})
    model.save_network(nn.Linear(2, 3), 'net_g', 5)
    path = tmp_path / 'models/net_g_5.pth'
    network = {'type': 'EDVR', 'num_feat': 8, 'layers': [1, 2]}
    expected = {'version': __version__, 'run': 'mine', 'scale': 4, 'network': network}
    assert description_in(read_checkpoint(path), path) == expected
    assert list(read_weights(path)) == ['weight', 'bias']
    torch.save({'params': {}}, path)  # as written by BasicSR or by an older version
    assert description_in(read_checkpoint(path), path) is None
    torch.save({'params': {}, 'description': 'EDVR'}, path)
    with pytest.raises(CheckpointError, match='net_g_5.pth.*description'):
        description_in(read_checkpoint(path), path)


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        ({'epoch': 1, 'step': 2, 'lr': 0.1, 'generator': {'weight': torch.ones(1)}}, 'weights: generator. .*param_key'),
        ({'epoch': 1, 'options': {'lr': 0.1}}, 'None of its keys'),
        ({'epoch': 1, 'iter': 2, 'optimizers': [], 'schedulers': []}, 'training state.*net_g_2.pth'),
        ({'params': {'a': torch.ones(1)}, 'description': {'network': {'type': 'RRN', 'num_feat': 8}}}, 'num_feat: 8'),
    ],
)
def test_wrong_checkpoint_is_described_by_its_contents(tmp_path, content, message):
    torch.save(content, tmp_path / '2.state')
    with pytest.raises(CheckpointError, match=message):
        load_weights(nn.Linear(2, 3), tmp_path / '2.state')
