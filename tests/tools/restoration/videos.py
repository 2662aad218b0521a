"""Tiny networks for each inference strategy, and short synthetic clips to test them on."""

from typing import Any

import cv2
import numpy as np
import torch
from basicsr.archs import build_network
from basicsr.models import build_model
from basicsr.models.sr_model import SRModel

from dlvr_plugin.archs import spec_of
from dlvr_plugin.runs.inference.loading import LoadedGenerator

NETWORKS: dict[str, dict[str, Any]] = {
    'EDVR': {'type': 'EDVR', 'num_feat': 8, 'num_frame': 5, 'deformable_groups': 2, 'num_extract_block': 1}
    | {'num_reconstruct_block': 1},
    'BasicVSR': {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1},
    'FRNet': {'type': 'FRNet', 'num_feat': 8, 'num_block': 1},
    'RRN': {'type': 'RRN', 'num_feat': 4, 'num_block': 1},
    'SteadyNet': {'type': 'SteadyNet', 'num_feat': 4, 'num_block': 1},
    'STRCNN': {'type': 'STRCNN', 'num_feat': 4, 'num_block': 1},
    'SRVGGNetCompact': {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1},
}
FIXED_SIZE_NETWORK = """
import torch
from basicsr.utils.registry import ARCH_REGISTRY
from dlvr_plugin.archs.spec import ArchSpec

@ARCH_REGISTRY.register()
class FixedNet(torch.nn.Module):
    spec = ArchSpec(takes='frame', gives='frame')

    def __init__(self, height: int, width: int):
        super().__init__()
        self.position = torch.nn.Parameter(torch.zeros(height, width))

    def forward(self, x):
        return x + self.position
"""
HOST_MODELS = {'frame': 'SRModel', 'window': 'EDVRModel', 'clip': 'VideoRecurrentModel'}


def host_model_of(network: dict[str, Any], model_type: str | None = None) -> SRModel:
    """Build the BasicSR model that runs a network in test mode."""
    spec = spec_of(network)
    opt = {'name': 'x', 'model_type': model_type or HOST_MODELS[spec.takes], 'scale': spec.scale, 'num_gpu': 0}
    return build_model({**opt, 'dist': False, 'is_train': False, 'network_g': network, 'path': {}, 'val': {}})


def tiny_generator(name: str, seed: int = 0) -> LoadedGenerator:
    """Return a network with seeded random weights that are large enough for each frame to affect its neighbors."""
    torch.manual_seed(seed)
    network = NETWORKS[name]
    net = build_network(network).eval()
    for parameter in net.parameters():
        if not parameter.any():  # such as zero-initialized offsets
            torch.nn.init.normal_(parameter, std=0.1)
    if name == 'STRCNN':  # it has no residual connection to the input, so its output would be black
        torch.nn.init.constant_(net.decoder.m2[-1].bias, 0.5)
    return LoadedGenerator(net, spec_of(network), {'network': network, 'scale': spec_of(network).scale})


def moving_images(count: int, size: tuple[int, int] = (32, 48), seed: int = 0) -> list[np.ndarray]:
    """Return uint8 RGB frames (h, w, 3) of smooth noise that moves by one pixel per frame."""
    noise = np.random.default_rng(seed).integers(0, 256, (size[0] + 8, size[1] + count + 8, 3)).astype(np.uint8)
    texture = cv2.GaussianBlur(noise, (0, 0), 1.5)
    return [np.ascontiguousarray(texture[4 : 4 + size[0], 4 + t : 4 + t + size[1]]) for t in range(count)]
