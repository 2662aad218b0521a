"""Tests that the OpenVINO backend matches PyTorch."""

from unittest.mock import Mock

import pytest
import torch

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine import openvino_backend
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, to_tensor
from dlvr_plugin.tools.engine.onnx_export import OnnxStep
from tests.helpers import REPOSITORY
from tests.tools.restoration.videos import moving_images, tiny_generator
from tests.warm_python import run_python

pytest.importorskip('openvino')


def test_single_image_network_matches_pytorch_at_any_size():
    generator = tiny_generator('SRVGGNetCompact')
    found = openvino_backend.make(generator)
    for size in ((16, 24), (31, 17)):
        frame = torch.rand(1, 3, *size)
        with torch.no_grad():
            torch.testing.assert_close(found.restore(frame), generator.net(frame), rtol=0, atol=1e-5)


@torch.no_grad()
@pytest.mark.parametrize('name', ['FRNet', 'RRN', 'SteadyNet'])
def test_recurrent_network_propagates_hidden_state_between_frames(name):
    """Include dark and black frames, whose hidden state can look like the initial all-zero state."""
    generator = tiny_generator(name)
    found, step = openvino_backend.make(generator), getattr(generator.net, generator.spec.step)
    state = expected_state = None
    for image, light in zip(moving_images(4), (1, 0.9, 0, 1), strict=True):
        frame = light * to_tensor(image)
        restored, state = found.step(frame, state)
        expected, expected_state = step(frame, expected_state)
        torch.testing.assert_close(restored, expected, rtol=0, atol=1e-4)
    for one, other in zip(state, expected_state, strict=True):
        torch.testing.assert_close(one, other, rtol=0, atol=1e-4)


def test_openvino_graph_is_rejected_if_output_differs_from_pytorch(monkeypatch):
    real = OnnxStep.forward
    openvino_backend.make(tiny_generator('SRVGGNetCompact'))
    calls = []

    def forward(self, *inputs):  # makes the traced graph differ from the network
        calls.append(1)
        return real(self, *inputs) + (0.1 if len(calls) == 1 else 0)

    monkeypatch.setattr(OnnxStep, 'forward', forward)
    with pytest.raises(UserError, match='SRVGGNetCompact differs'):
        openvino_backend.make(tiny_generator('SRVGGNetCompact'))


@pytest.mark.parametrize('name', ['SRVGGNetCompact', 'FRNet'])
def test_engine_output_is_the_same_with_openvino_and_pytorch(name):
    images, part = moving_images(5), ScenePart(0, 5, 0, 5)
    expected, found = (
        [*engine.restore(engine.restorer((32, 48)), images, part)]
        for runtime in ('torch', 'openvino')
        for engine in [Engine(tiny_generator(name), EngineOptions(runtime=runtime))]
    )
    torch.testing.assert_close(torch.cat(found), torch.cat(expected), rtol=0, atol=1e-4)


def test_unsupported_network_falls_back_to_pytorch_only_in_auto_mode():
    EngineOptions(runtime='auto')
    Engine(tiny_generator('EDVR'), EngineOptions(runtime='auto'))
    with pytest.raises(UserError, match='EDVR.*--engine torch'):
        Engine(tiny_generator('EDVR'), EngineOptions(runtime='openvino'))


def test_auto_runtime_uses_pytorch_if_openvino_would_be_slower(monkeypatch):
    made = []
    monkeypatch.setattr(openvino_backend, 'make', lambda generator: made.append(generator.spec.arch) or Mock())
    for name, runtime in (('SteadyNet', 'auto'), ('RRN', 'auto'), ('SteadyNet', 'openvino')):
        Engine(tiny_generator(name), EngineOptions(runtime=runtime))
    assert made == ['RRN', 'SteadyNet']


def test_freeing_network_in_another_thread_does_not_break_signal_handling():
    code = """
import signal, subprocess, threading
from dlvr_plugin.tools.engine import openvino_backend
from tests.tools.restoration.videos import tiny_generator
signal.signal(signal.SIGCHLD, lambda *_: None)
kept = [openvino_backend.make(tiny_generator('SRVGGNetCompact'))]
thread = threading.Thread(target=kept.clear)
thread.start()
thread.join()
subprocess.run(['true'], check=True)
"""
    assert run_python(['-c', code], cwd=REPOSITORY).returncode == 0
