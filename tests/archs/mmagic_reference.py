"""Checkpoints with MMagic's layer names, and samples of the output that MMagic computes from them.

``mmagic_reference.json`` was recorded with MMagic 1.2 and the compiled operators of MMCV 2.1, using these functions.
"""

import json
import math
import zlib
from pathlib import Path

import numpy as np
import torch

REFERENCE = json.loads(Path(__file__).with_suffix('.json').read_bytes())


def noise(name, shape):
    return torch.from_numpy(np.random.RandomState(zlib.crc32(name.encode())).rand(*shape)).float()


def weights_of(case):
    """Return the generator's state dict, with nonzero values in every layer."""
    weights = {}
    for layer, shape in case['layers'].items():
        weights[f'{layer}.weight'] = (noise(layer, shape) - 0.5) * 3 / math.sqrt(math.prod(shape[1:]))
        weights[f'{layer}.bias'] = (noise(f'{layer}.bias', shape[:1]) - 0.5) / 5
    return weights | {name: torch.tensor(values).view(1, 3, 1, 1) for name, values in case['buffers'].items()}


@torch.no_grad()
def output_of(net, case):
    output = net(noise('clip', case['input'])).flatten()
    return output[(noise('places', [24]) * len(output)).long()].tolist()


def prefixed(prefix, weights):
    return {prefix + name: value for name, value in weights.items()}


def save_mmagic(path, name):
    torch.save({'meta': {'iter': 1}, 'state_dict': prefixed('generator.', weights_of(REFERENCE[name]))}, path)
    return path
