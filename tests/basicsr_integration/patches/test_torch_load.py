"""Code that calls ``torch.load`` itself can read checkpoints from before PyTorch 1.6."""

import inspect
import io
import pickle

import pytest
import torch
from torch import nn

from dlvr_plugin.core.errors import CheckpointError
from tests.helpers import Payload, legacy_bytes


@pytest.fixture(autouse=True)
def _unforced(monkeypatch):
    monkeypatch.delenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', raising=False)


@pytest.mark.usefixtures('no_legacy_loader')
def test_paths_and_streams_are_loaded_with_map_location(tmp_path):
    path = tmp_path / 'net.pth'
    path.write_bytes(legacy_bytes(torch.arange(3)) + legacy_bytes([5]))
    assert torch.load(str(path), map_location=lambda storage, loc: storage).tolist() == [0, 1, 2]  # as in BasicSR
    assert torch.load(path, 'meta', weights_only=True).is_meta
    with path.open('rb') as file:
        assert torch.load(file).tolist() == [0, 1, 2]
        assert torch.load(file) == [5]


@pytest.mark.usefixtures('no_legacy_loader')
def test_code_and_truncated_files_are_rejected(tmp_path, monkeypatch):
    payload = legacy_bytes(Payload(tmp_path / 'executed'))
    with pytest.raises(pickle.UnpicklingError, match='open'):
        torch.load(io.BytesIO(payload))
    monkeypatch.setenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', '1')  # as in the dlvr commands
    with pytest.raises(pickle.UnpicklingError, match='open'):
        torch.load(io.BytesIO(payload), weights_only=False)
    assert not (tmp_path / 'executed').exists()
    (tmp_path / 'net.pth').write_bytes(legacy_bytes(torch.ones(3))[:-1])
    with pytest.raises(CheckpointError, match='net.pth.*truncated'):
        torch.load(tmp_path / 'net.pth')


@pytest.mark.filterwarnings('ignore:Environment variable TORCH_FORCE_NO')
@pytest.mark.parametrize('value', ['1', 'True', 'YES'])
def test_unrestricted_calls_still_load_pickled_modules(monkeypatch, value):
    data = legacy_bytes(nn.Linear(2, 3))
    assert torch.load(io.BytesIO(data), weights_only=False).out_features == 3
    assert torch.load(io.BytesIO(data), pickle_module=pickle).out_features == 3
    monkeypatch.setenv('TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD', value)
    try:
        inspect.unwrap(torch.load)(io.BytesIO(data))
    except pickle.UnpicklingError:
        pytest.skip('this PyTorch reads its variables only in lower case')
    assert torch.load(io.BytesIO(data)).out_features == 3


@pytest.mark.usefixtures('no_legacy_loader')
def test_forced_weights_only_call_is_converted_in_any_letter_case(monkeypatch):
    monkeypatch.setenv('TORCH_FORCE_WEIGHTS_ONLY_LOAD', 'True')
    assert torch.load(io.BytesIO(legacy_bytes([5])), weights_only=False) == [5]
