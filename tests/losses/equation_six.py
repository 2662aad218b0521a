"""The terms of the paper's equation 6, computed in float64 from the bundled weights, without the plugin's code."""

import torch
import torch.nn.functional as F
from safetensors.torch import load_file

from tests.helpers import REPOSITORY


def distance(a, b):
    error = (a - b).abs()
    return torch.where(error <= 0.01, error**2 / 2, 0.01 * error - 0.01**2 / 2)


def features(frames):
    weights = load_file(REPOSITORY / 'dlvr_plugin/losses/bundled_t.safetensors')
    for layer in range(4):
        own = {key.removeprefix(f'extractor.{layer}.'): value.double() for key, value in weights.items()}
        kernel = own['conv.weight'][:, :, 0]
        frames = F.conv2d(frames.double(), kernel, own.get('conv.bias'), stride=2, padding=kernel.shape[-1] // 2)
        frames = F.batch_norm(
            frames, *(own[f'norm.{key}'] for key in ('running_mean', 'running_var', 'weight', 'bias'))
        )
        yield frames
        frames = F.leaky_relu(frames, 0.1)


def terms(output, previous, center, following):
    """Return the content, relation and pixel terms for frames (B, 3, H, W)."""
    content = relation = 0
    for restored, truth, *neighbors in zip(*map(features, (output, center, previous, following)), strict=True):
        content += distance(restored, truth).mean() / 4
        relation += sum(distance(distance(restored, each), distance(truth, each)).mean() for each in neighbors) / 8
    return content, relation, distance(output.double(), center).mean()
