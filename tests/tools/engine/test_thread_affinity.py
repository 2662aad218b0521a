"""Tests that the inference runtimes do not pin threads to cores, which other processes may need."""

import pytest
import torch

from dlvr_plugin.tools.engine import openvino_backend
from dlvr_plugin.tools.engine.onnx_export import OnnxStep, build_graph, check_graph
from tests.tools.restoration.videos import tiny_generator


def test_export_is_verified_with_the_threads_of_pytorch(monkeypatch):
    onnxruntime, threads = pytest.importorskip('onnxruntime'), []
    run = onnxruntime.InferenceSession.run

    def record(session, *args):
        threads.append(session.get_session_options().intra_op_num_threads)  # 0 pins one thread to each core
        return run(session, *args)

    monkeypatch.setattr(onnxruntime.InferenceSession, 'run', record)
    step = OnnxStep(tiny_generator('SRVGGNetCompact'))
    check_graph(step, build_graph(step, None), [(16, 24)])
    assert threads == [torch.get_num_threads()]


def test_openvino_does_not_pin_threads():
    pytest.importorskip('openvino')
    network = openvino_backend.make(tiny_generator('SRVGGNetCompact'))
    assert network._request.get_compiled_model().get_property('ENABLE_CPU_PINNING') is False
