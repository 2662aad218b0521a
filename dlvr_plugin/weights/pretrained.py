"""Utilities for downloading, verifying and safely loading pretrained weights through the torch.hub cache."""

import os
import socket
import ssl
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple
from urllib.parse import urlparse

import torch
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, DataError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.regular_files import hash_open, open_regular
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.retries import with_retries
from dlvr_plugin.weights.checkpoint import read_hashed_checkpoint, weights_in

# Full SHA-256 of torchvision and DISTS files. Other files are checked only against the eight digits in their names,
# which can be forged with enough effort. No code from a file is executed in either case.
_DIGESTS = {
    'alexnet-owt-7be5be79.pth': '7be5be791159472b1fbf3c69796f7cb30dca7ad8466c2df70058c37116cdee02',
    'vgg16-397923af.pth': '397923af8e79cdbb6a7127f12361acd7a2f83e06b05044ddf496e83de57a5bf0',
    'squeezenet1_1-b8a52dc0.pth': 'b8a52dc049b60e4b6ab68ad0df457362afab8b6304b2febdc1650a5dab4d7e7b',
    'DISTS_weights-f5e65c96.pth': 'f5e65c96230b7f6ca995691647d482237e4cab8a50c5c4a5784f219ef0748218',
}

_DOWNLOAD_TIMEOUT = 30.0  # seconds without data before a download fails


def cache_folder() -> Path:
    """Return the folder in which torch.hub caches downloaded weights."""
    return Path(torch.hub.get_dir()) / 'checkpoints'


def cached_path(url: str) -> Path:
    """Return the path at which torch.hub caches the file downloaded from ``url``."""
    path = Path(urlparse(url).path)
    # On the Hugging Face Hub, all models have this file name, in OWNER/MODEL/resolve/COMMIT.
    return cache_folder() / (
        f'{path.parts[-4]}.safetensors' if path.match('*/resolve/*/model.safetensors') else path.name
    )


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
    _download_if_missing(url, digest)
    with _explaining_bad_cache(url):
        content, _ = read_hashed_checkpoint(path, expected=digest)
    return weights_in(content, path, None)


def fetch_verified(url: str, sha256: str) -> Path:
    """Return the cached file for ``url`` after verifying its full SHA-256, downloading it first if necessary.

    Raises:
        DataError: The file cannot be downloaded.
        CheckpointError: The cached file cannot be read or has the wrong hash. It is left unchanged.
    """
    _download_if_missing(url, sha256)
    verify_cached(url, sha256)
    return cached_path(url)


def verify_cached(url: str, sha256: str) -> None:
    """Raise CheckpointError if the cached file for ``url`` cannot be read or does not have the given SHA-256."""
    path = cached_path(url)
    with _explaining_bad_cache(url), open_regular(path, error=CheckpointError) as file:
        if (found := hash_open(file)) != sha256:
            raise CheckpointError(f'SHA-256 mismatch for {path}: got {found}, expected {sha256}.')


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

    Args:
        network: Network to load the weights into.
        found: Weights to load.
        label: Network name to show in error messages.
        name_of: Function that maps a parameter name to the corresponding key in the weights file.

    Raises:
        CheckpointError: A tensor is missing or has the wrong shape.
    """
    state = {}
    for name, value in network.state_dict().items():
        source = name_of(name)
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


def download_file(url: str, path: Path, digest: str | None = None) -> None:
    """Download a file with a timeout and retries, if its SHA-256 starts with ``digest``. Raises torch.hub's errors."""
    with _socket_timeout(_DOWNLOAD_TIMEOUT):
        with_retries(lambda: torch.hub.download_url_to_file(url, str(path), digest, progress=sys.stderr.isatty()))


def _download_if_missing(url: str, digest: str) -> None:
    """Download a file into the cache atomically, if its SHA-256 starts with ``digest``. Existing files are kept."""
    path = cached_path(url)
    if os.path.lexists(path):
        return
    get_logger().info(f'Downloading {url}')
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        staging = TemporaryDirectory(prefix=f'.{path.name}.', suffix='.partial', dir=path.parent)
    except OSError as error:
        raise DataError(
            f'Cannot download {url} to {path.parent} ({error.strerror}). Set TORCH_HOME to a writable folder.'
        ) from error
    try:
        # torch.hub would overwrite a file that appears during the download, and on Windows not even atomically.
        with staging as folder:
            download_file(url, staged := Path(folder) / path.name, digest)
            if not os.path.lexists(path):
                rename(staged, path)
    except (OSError, HTTPException, RuntimeError) as error:
        if isinstance(getattr(error, 'reason', None), ssl.SSLCertVerificationError):
            raise DataError(
                f"Failed to download {path.name}, because Python cannot verify the server's certificate ({error}). "
                'With Python from python.org on macOS, run "Install Certificates.command" in its Applications folder. '
                "Otherwise, set SSL_CERT_FILE to a file of root certificates, including your proxy's if you use one. "
                f'You can also download {url} in a browser and copy the file to {path}.'
            ) from error
        # torch.hub reports both a truncated and a different file as a hash mismatch, with a RuntimeError.
        reason = f'the file is incomplete or was altered: {error}' if isinstance(error, RuntimeError) else error
        raise DataError(
            f'Failed to download {path.name} ({reason}). Try again, or download {url} on a machine with internet '
            f'access and copy the file to {path}.'
        ) from error


@contextmanager
def _explaining_bad_cache(url: str) -> Iterator[None]:
    """Add the fix to any CheckpointError about the cached file for ``url``."""
    try:
        yield
    except CheckpointError as error:
        raise CheckpointError(
            f'{error} The cached file is corrupt or does not match the official {cached_path(url).name}. Move or '
            f'delete it to download a new copy from {url}.'
        ) from error


@contextmanager
def _socket_timeout(seconds: float) -> Iterator[None]:
    """Set a timeout for sockets opened inside the context. By default, torch.hub would wait forever."""
    before = socket.getdefaulttimeout()
    socket.setdefaulttimeout(seconds)
    try:
        yield
    finally:
        socket.setdefaulttimeout(before)
