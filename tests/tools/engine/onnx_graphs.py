"""Small ONNX graphs and simulated execution providers."""

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from torch import nn

from tests.tools.engine.onnx_exports import open_graph

onnxruntime = pytest.importorskip('onnxruntime')
CUDA, DML, COREML, CPU = (f'{name}ExecutionProvider' for name in ('CUDA', 'Dml', 'CoreML', 'CPU'))


class Upscaler(nn.Module):
    """An x2 network whose skip connection only works for sizes that are divisible by ``stride``."""

    def __init__(self, channels, stride):
        super().__init__()
        self.conv, self.stride = nn.Conv2d(channels, 12, 3, padding=1), stride

    def forward(self, frames):
        features = self.conv(frames.flatten(1, 2) if frames.dim() == 5 else frames)
        if self.stride > 1:
            features = features + F.interpolate(F.avg_pool2d(features, self.stride), scale_factor=self.stride)
        return F.pixel_shuffle(features, 2)


def write_graph(path, shape=(1, 3, 16, 24), *, stride=1, is_fixed=False, dtype=torch.float32):
    torch.manual_seed(0)
    net = Upscaler(int(np.prod(shape[1:-2])), stride).to(dtype)
    axes = {} if is_fixed else {'x': {len(shape) - 2: 'h', len(shape) - 1: 'w'}}
    example = (torch.zeros(shape, dtype=dtype),)
    torch.onnx.export(net, example, str(path), dynamo=False, input_names=['x'], dynamic_axes=axes)
    return path


def random_clip(size, count=4):
    images = np.random.default_rng(0).integers(0, 256, (count, *size, 3), np.uint8)
    return images, torch.from_numpy(images).permute(0, 3, 1, 2) / 255


def run_directly(path, inputs):
    session = open_graph(path)
    return np.concatenate([session.run(None, {'x': each[None].numpy()})[0] for each in inputs])


def fake_providers(monkeypatch, available, broken=()):
    """Simulate execution providers on the CPU, and return the list of the providers that each session requests."""
    requests = []

    class Session(onnxruntime.InferenceSession):
        def __init__(self, path, options, providers, **_):
            requests.append(dict(providers))
            if providers[0][1].get('ModelFormat') in broken:
                raise RuntimeError('unsupported')
            super().__init__(path, options, providers=[CPU])

        def get_providers(self):
            return [name for name in requests[-1] if name not in broken]

    monkeypatch.setattr(onnxruntime, 'InferenceSession', Session)
    monkeypatch.setattr(onnxruntime, 'preload_dlls', lambda: None, raising=False)
    monkeypatch.setattr(onnxruntime, 'get_available_providers', lambda: ['AzureExecutionProvider', *available, CPU])
    return requests
