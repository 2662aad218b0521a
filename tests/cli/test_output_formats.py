"""An output has the format that its extension promises, or the command names the real format."""

from pathlib import Path

import pytest
import torch

from dlvr_plugin.tools.engine.model_files import load_model
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.tools.engine.onnx_exports import COMPACT, open_graph, save


@pytest.fixture(autouse=True)
def _workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    save(Path('net.pth'), COMPACT)


@pytest.mark.parametrize('name', ['a.onnx', 'a.ONNX'])
def test_onnx_target_is_onnx_and_replaces_a_misnamed_export(name):
    assert dlvr(f'export net.pth --safetensors {name}') == dlvr(f'export net.pth {name} --force') == 0
    assert open_graph(name).get_inputs()[0].name == 'frame'


@pytest.mark.parametrize('name', ['a.pth', 'a.pt', 'a.ckpt'])
def test_pytorch_target_is_a_checkpoint_that_is_replaced_only_if_unchanged(name):
    assert [dlvr(f'export net.pth {name} {flags}') for flags in ('--half', '', '--force')] == [0, 1, 0]
    torch.testing.assert_close(load_model(Path(name)).generator.net.state_dict(), torch.load('net.pth')['params'])
    torch.save({**torch.load(name), 'note': 'edited'}, name)
    assert dlvr(f'export net.pth {name} --force') == 1


@pytest.mark.parametrize(
    ('command', 'kind'),
    [
        ('export net.pth a.engine', 'safetensors'),
        ('data prepare gt a.h5 --jobs 1', 'a folder of PNG'),
        ('data check gt --fix a.csv --jobs 1', 'plain text'),
        ('evaluate --gt gt --results a=gt --jobs 1 --out a.CSV', 'a folder'),
        ('options table --out a.html', 'Markdown'),
        ('data prepare gt a.lmdb --jobs 1', None),
        ('data prepare gt sigma1.5 --jobs 1', None),
    ],
)
def test_other_extension_gets_a_warning_with_the_real_format(host_log, command, kind):
    make_clip(Path('gt/a'), 5, (32, 32))
    assert dlvr(command) == 0
    assert [kind in line for line in host_log if 'is written as' in line] == [True] * bool(kind)
