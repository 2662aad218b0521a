"""Utilities for loading the LPIPS network and verifying its pretrained weights."""

import hashlib
import inspect
import warnings
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple, get_args

import torch
import torchvision
from torch import Tensor, nn

from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.weights.checkpoint import read_hashed_checkpoint
from dlvr_plugin.weights.pretrained import (
    NamedWeights,
    check_one_source,
    load_weights,
    missing_published,
    read_file_or_published,
)

LPIPS_NETS: tuple[LpipsNet, ...] = get_args(LpipsNet)

# Pretrained torchvision weights for each backbone.
_BACKBONES = {
    'alex': torchvision.models.AlexNet_Weights.IMAGENET1K_V1,
    'vgg': torchvision.models.VGG16_Weights.IMAGENET1K_V1,
    'squeeze': torchvision.models.SqueezeNet1_1_Weights.IMAGENET1K_V1,
}
# SHA-256 of the tensor values of torchvision's backbones, to recognize them in other files. The VGG digest is unknown.
_BACKBONE_DIGESTS = {
    'alex': '276812cc7430109e87ad2847e4409809bf867956c8a5e9621ae88a1bfcb08e76',
    'squeeze': '484b045b3823f9900484f8b4314b505fca65e3bb5fdd840c0add8848e1fccd7b',
}
# SHA-256 of the LPIPS v0.1 linear layers that ship with the lpips package.
_LINEAR_DIGESTS = {
    'alex': 'df73285e35b22355a2df87cdb6b70b343713b667eddbda73e1977e0c860835c0',
    'vgg': 'a78928a0af1e5f0fcb1f3b9e8f8c3a2a5a3de244d830ad5c1feddc79b8432868',
    'squeeze': '4a5350f23600cb79923ce65bb07cbf57dca461329894153e05a1346bd531cf76',
}


class LpipsNetwork(NamedTuple):
    """An LPIPS network together with a description of where its weights were loaded from."""

    model: Any  # lpips.LPIPS in evaluation mode, with frozen weights
    origin: str  # human-readable source of the backbone weights
    is_published: bool
    is_random: bool


def load_lpips_network(
    net: LpipsNet = 'alex', *, weights: str | Path | None = None, random_weights: bool = False
) -> LpipsNetwork:
    """Build the LPIPS v0.1 network.

    Args:
        net: Backbone architecture.
        weights: Path to the backbone weights, a state dict in torchvision's format. If None, torchvision's pretrained
            weights are loaded from the cache or downloaded.
        random_weights: Use seeded random weights instead of pretrained weights. The result is not a valid LPIPS score.

    Raises:
        DataError: The weights cannot be downloaded.
        CheckpointError: The weights file is missing or corrupt, or the cached file is not the published one.
        InvalidValueError: The backbone is unknown, or both ``weights`` and ``random_weights`` are set.

    Source: Zhang et al., The unreasonable effectiveness of deep features as a perceptual metric, and the lpips package.
    """
    import lpips  # slow to import, and absent from a partial installation

    if net not in LPIPS_NETS:
        raise InvalidValueError(f'The LPIPS backbone (net) must be one of {", ".join(LPIPS_NETS)}, got {net!r}.')
    check_one_source('LPIPS', weights, random_weights)
    found = None if random_weights else _read_backbone(net, weights or None)
    # The lpips package would initialize and discard the backbone's classifier, which takes up to 500 MB.
    skips_init = found is not None and hasattr(torch.device, '__enter__')  # since PyTorch 2.0
    with seeded_on_cpu(0), warnings.catch_warnings(), torch.device('meta') if skips_init else nullcontext():
        # The lpips package builds its backbone with an argument that torchvision has deprecated.
        warnings.filterwarnings('ignore', category=UserWarning, module='torchvision')
        model = lpips.LPIPS(net=net, version='0.1', pnet_rand=True, pretrained=False, verbose=False)
    if skips_init:
        model.to_empty(device=torch.empty(0).device)
        model.scaling_layer = lpips.ScalingLayer()  # its constants are not in the weight files
    _load_linear_layers(model, net)
    origin, is_published = 'random, seed 0: not LPIPS', False
    if found is not None:
        # The lpips backbone names its layers sliceK.N.*, whereas torchvision uses features.N.*.
        load_weights(model.net, found, 'LPIPS', lambda name: 'features.' + name.split('.', 1)[1])
        origin, is_published = found.origin, found.is_published
    return LpipsNetwork(model.requires_grad_(False).eval(), origin, is_published, random_weights)


def missing_lpips_weights(net: LpipsNet = 'alex') -> str | None:
    """Return a notice that the backbone weights need to be downloaded, or None if they are already cached."""
    return missing_published(_BACKBONES[net].url, 'LPIPS') if net in LPIPS_NETS else None


def _read_backbone(net: LpipsNet, path: str | Path | None) -> NamedWeights:
    return read_file_or_published(
        path,
        _BACKBONES[net].url,
        label='LPIPS',
        argument='--lpips-weights',
        is_known=lambda weights: _digest_of(weights) == _BACKBONE_DIGESTS.get(net),
    )


def _digest_of(weights: Mapping[str, Tensor]) -> str:
    """Return the SHA-256 of a backbone's convolution weights, sorted by name."""
    digest = hashlib.sha256()
    for name in sorted(name for name in weights if name.startswith('features.')):
        digest.update(weights[name].detach().cpu().contiguous().numpy().tobytes())
    return digest.hexdigest()


def _load_linear_layers(model: nn.Module, net: LpipsNet) -> None:
    """Load the learned LPIPS v0.1 linear layers that ship with the lpips package."""
    path = Path(inspect.getfile(type(model))).parent / 'weights' / 'v0.1' / f'{net}.pth'
    content, _ = read_hashed_checkpoint(path, expected=_LINEAR_DIGESTS[net])
    model.load_state_dict(content, strict=False)
