"""Loads and verifies the pretrained networks of the losses and metrics, including LPIPS."""

import hashlib
import inspect
import warnings
from collections.abc import Callable, Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NamedTuple, get_args
from urllib.parse import urlparse

import torch
import torchvision
from torch import Tensor, nn

from dlvr_plugin.core.choices import LpipsNet
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError, UserError
from dlvr_plugin.core.random_state import seeded_on_cpu
from dlvr_plugin.weights.checkpoint import read_hashed_checkpoint, weights_in
from dlvr_plugin.weights.downloads import cached_path, download_if_missing, explaining_bad_cache

# Full SHA-256 of torchvision and DISTS files. Other files are checked only against the eight digits in their names,
# which can be forged with enough effort. No code from a file is executed in either case.
_DIGESTS = {
    'alexnet-owt-7be5be79.pth': '7be5be791159472b1fbf3c69796f7cb30dca7ad8466c2df70058c37116cdee02',
    'vgg16-397923af.pth': '397923af8e79cdbb6a7127f12361acd7a2f83e06b05044ddf496e83de57a5bf0',
    'squeezenet1_1-b8a52dc0.pth': 'b8a52dc049b60e4b6ab68ad0df457362afab8b6304b2febdc1650a5dab4d7e7b',
    'DISTS_weights-f5e65c96.pth': 'f5e65c96230b7f6ca995691647d482237e4cab8a50c5c4a5784f219ef0748218',
}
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


def published_digest(url: str) -> str:
    """Return the expected SHA-256 for a weights URL. If the full hash is unknown, use the prefix in the file name.

    >>> published_digest('https://download.pytorch.org/models/vgg19-dcbb9e9d.pth')
    'dcbb9e9d'
    """
    name = Path(urlparse(url).path)
    return _DIGESTS.get(name.name, name.stem.rsplit('-', 1)[-1])


def read_published(url: str) -> Mapping[str, Tensor]:
    """Load published weights from the cache, downloading them first if necessary.

    Raises:
        DataError: The weights cannot be downloaded.
        CheckpointError: The cached file cannot be read or has the wrong hash.
    """
    path, digest = cached_path(url), published_digest(url)
    download_if_missing(url, digest, path)
    with explaining_bad_cache(url, path):
        content, _ = read_hashed_checkpoint(path, expected=digest)
    return weights_in(content, path, None)


class NamedWeights(NamedTuple):
    """A state dict together with a description of where it was loaded from."""

    weights: Mapping[str, Tensor]  # keyed by the names in the published file
    origin: str  # human-readable source of the weights
    is_published: bool


def read_file_or_published(
    path: str | Path | None,
    url: str,
    *,
    label: str,
    argument: str,
    is_known: Callable[[Mapping[str, Tensor]], bool] = lambda weights: False,
) -> NamedWeights:
    """Load weights from a local file, or fall back to the official pretrained weights.

    Args:
        path: Path to the weights file. If None, the official weights are loaded from the cache or downloaded.
        url: URL of the official weights.
        label: Network name to show in error messages.
        argument: Command-line flag that error messages suggest for passing a weights file.
        is_known: Predicate that recognizes the official weights from a state dict if the file hash differs.

    Raises:
        DataError: The weights cannot be downloaded.
        CheckpointError: The file is missing or corrupt, or the cached file has the wrong hash.
    """
    if path is not None:
        return read_file(path, url, is_known)
    try:
        return NamedWeights(read_published(url), cached_path(url).name, True)
    except UserError as error:
        raise type(error)(
            f'{label}: {error} Alternatively, pass a weights file with {argument} FILE, or set weights: FILE in the '
            'option file.'
        ) from error


def read_file(
    path: str | Path, url: str, is_known: Callable[[Mapping[str, Tensor]], bool] = lambda weights: False
) -> NamedWeights:
    """Load weights from a local file and check whether they match the official weights at ``url``.

    The weights match if the file has the expected hash or if ``is_known`` returns True for the state dict.
    """
    content, digest = read_hashed_checkpoint(path)
    weights = weights_in(content, Path(path), None)
    is_published = digest.startswith(published_digest(url)) or is_known(weights)
    origin = f'{path} (SHA-256 {digest[:8]})'
    if not is_published:
        origin += f', not the published {cached_path(url).name}'
    return NamedWeights(weights, origin, is_published)


def load_weights(
    network: nn.Module, found: NamedWeights, label: str, name_of: Callable[[str], str] = lambda name: name
) -> None:
    """Load weights into a network, ignoring any extra tensors.

    ``name_of`` maps a parameter name to its key in the weights file. ``label`` names the network in errors.

    Raises:
        CheckpointError: A tensor is missing or has the wrong shape.
    """
    state = {}
    for name, value in network.state_dict().items():
        source = name_of(name)
        if name.endswith('num_batches_tracked') and source not in found.weights:
            state[name] = value  # files from before PyTorch 0.4.1 lack this counter, and inference does not use it
            continue
        if source not in found.weights or found.weights[source].shape != value.shape:
            raise CheckpointError(
                f'The {label} weights from {found.origin} are missing the tensor {source} with shape '
                f'{tuple(value.shape)}.'
            )
        state[name] = found.weights[source]
    network.load_state_dict(state)


def missing_published(url: str, label: str) -> str | None:
    """Return a notice that the pretrained weights need to be downloaded, or None if they are already cached."""
    cached = cached_path(url)
    if cached.exists():
        return None
    return f'{label} needs {url}, which is not in {cached.parent} yet. It will be downloaded on first use.'


def check_one_source(label: str, weights: str | Path | None, random_weights: bool) -> None:
    """Raise an error if both a weights file and random weights are requested."""
    if weights and random_weights:
        raise InvalidValueError(f'{label} accepts either a weights file or random weights, not both.')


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
