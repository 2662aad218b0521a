"""Tests of the ``dlvr restore`` flags with an ONNX model."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from tests.tools.engine.onnx_graphs import CUDA, fake_providers, random_clip, run_directly, write_graph


@pytest.fixture
def clip(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_graph(tmp_path / 'net.onnx')
    images, frames = random_clip((20, 28), 1)
    cv2.imwrite('in.png', images[0, ..., ::-1])
    return frames


def test_restore_runs_on_a_gpu_that_pytorch_does_not_have(clip, monkeypatch):
    expected = (run_directly('net.onnx', clip)[0].clip(0, 1) * 255).round().transpose(1, 2, 0)
    requests = fake_providers(monkeypatch, [CUDA])
    assert main(['restore', 'in.png', '--model', 'net.onnx', '--devices', 'cuda:7']) == 0
    assert [each[CUDA]['device_id'] for each in requests] == ['7']
    np.testing.assert_array_equal(cv2.imread('in_x2.png')[..., ::-1], expected)


@pytest.mark.parametrize(
    'flag', ['--bf16', '--fp16', '--compile', '--engine openvino', '--opt in.png', '--blend in.png', '--devices gpu']
)
def test_flags_that_need_pytorch_are_rejected(clip, host_log, capsys, flag):
    assert main(f'restore in.png --model net.onnx {flag}'.split()) == 1
    assert flag.split()[0] in ''.join(host_log) + capsys.readouterr().err
