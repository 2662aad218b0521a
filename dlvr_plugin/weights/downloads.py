"""Downloads files into the torch.hub cache, and verifies them by their SHA-256."""

import os
import socket
import ssl
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlparse

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.platforms import rename

_DOWNLOAD_TIMEOUT = 30.0  # seconds without data before a download fails


def cache_folder() -> Path:
    """Return the folder in which torch.hub caches downloaded weights."""
    if (hub := sys.modules.get('torch.hub')) is not None:
        return Path(hub.get_dir()) / 'checkpoints'
    # The location that PyTorch documents. Importing it would delay the list of models by seconds.
    home = os.getenv('TORCH_HOME', os.path.join(os.getenv('XDG_CACHE_HOME', '~/.cache'), 'torch'))
    return Path(home, 'hub', 'checkpoints').expanduser()


def cached_path(url: str) -> Path:
    """Return the path at which torch.hub caches the file downloaded from ``url``."""
    path = Path(urlparse(url).path)
    # On the Hugging Face Hub, all models have this file name, in OWNER/MODEL/resolve/COMMIT.
    return cache_folder() / (
        f'{path.parts[-4]}.safetensors' if path.match('*/resolve/*/model.safetensors') else path.name
    )


def fetch_verified(url: str, sha256: str, path: Path | None = None) -> Path:
    """Return the verified file for ``url``, and download it first if necessary. ``path`` defaults to the cache.

    Raises:
        DataError: The file cannot be downloaded.
        CheckpointError: The existing file cannot be read or has the wrong hash. It is left unchanged.
    """
    path = path or cached_path(url)
    download_if_missing(url, sha256, path)
    verify_cached(url, sha256, path)
    return path


def verify_cached(url: str, sha256: str, path: Path | None = None) -> None:
    """Raise CheckpointError if the file for ``url`` cannot be read, or its SHA-256 does not start with ``sha256``."""
    path = path or cached_path(url)
    with explaining_bad_cache(url, path):
        if not (found := hash_file(path, error=CheckpointError)).startswith(sha256):
            raise CheckpointError(f'SHA-256 mismatch for {path}: got {found}, expected {sha256}.')


def download_file(url: str, path: Path, digest: str | None = None) -> None:
    """Download a file with a timeout, if its SHA-256 starts with ``digest``. Raises torch.hub's errors."""
    import torch

    before = socket.getdefaulttimeout()
    socket.setdefaulttimeout(_DOWNLOAD_TIMEOUT)  # torch.hub has no timeout of its own
    try:
        torch.hub.download_url_to_file(url, str(path), digest, progress=sys.stderr.isatty())
    finally:
        socket.setdefaulttimeout(before)


def download_if_missing(url: str, digest: str, path: Path) -> None:
    """Download a file into the cache atomically, if its SHA-256 starts with ``digest``. Existing files are kept."""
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
        reason, fix = str(error), 'Try again.'
        if isinstance(error, RuntimeError):  # torch.hub's error for a hash mismatch
            reason = f'the file is incomplete or was altered: {error}'
            fix = 'Try again later, because a server such as Google Drive may have reached its daily quota.'
        elif isinstance(getattr(error, 'reason', None), ssl.SSLCertVerificationError):
            reason = f"Python cannot verify the server's certificate: {error}"
            fix = 'On macOS, run "Install Certificates.command". Otherwise, set SSL_CERT_FILE to root certificates.'
        raise DataError(
            f'Failed to download {path.name} ({reason}). {fix} You can also download {url} in a browser or on another '
            f'machine, and copy the file to {path}.'
        ) from error


@contextmanager
def explaining_bad_cache(url: str, path: Path) -> Iterator[None]:
    """Add the fix to any CheckpointError about the cached file for ``url``."""
    try:
        yield
    except CheckpointError as error:
        raise CheckpointError(
            f'{error} The cached file is corrupt or does not match the official {path.name}. Move or '
            f'delete it to download a new copy from {url}.'
        ) from error
