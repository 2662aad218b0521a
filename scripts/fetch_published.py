"""Download the pretrained weights used in options/published and verify their SHA-256 hash.

The hash covers the tensors rather than the file, so the same weights are also accepted in a different file format or
with alternative layer names. Loading the weights never executes code from the downloaded files.
"""

import argparse
import hashlib
import sys
import tempfile
from collections.abc import Callable, Mapping
from http.client import HTTPException
from pathlib import Path
from typing import NamedTuple

from torch import Tensor

from dlvr_plugin.core.errors import CheckpointError, DataError, UserError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.method.recipes.backbone_network import RESNET18_URL
from dlvr_plugin.tools.conversion.published_weights import convert
from dlvr_plugin.weights.checkpoint import checkpoint_bytes, read_weights
from dlvr_plugin.weights.downloads import download_file


class Published(NamedTuple):
    """A published model: its download URLs, a function that loads its weights, and their expected SHA-256 hash."""

    urls: list[str]
    read: Callable[[Path], dict[str, Tensor]]
    sha256: str
    suffix: str = '_x4'  # of the saved file's name


def read_imdn(path: Path) -> dict[str, Tensor]:
    """Load IMDN weights from a checkpoint whose layers are either numbered (as in the official release) or named."""
    numbered = {'head': 'model.0', 'blocks': 'model.1.sub', 'tail': 'model.1.sub.8', 'up': 'model.2'}
    weights = {}
    for name, value in read_weights(path).items():
        layer, _, rest = name.partition('.')
        weights[f'{numbered.get(layer, layer)}.{rest}'] = value
    return weights


_RRN = (
    'https://github.com/MediaTek-NeuroPilot/mai22-real-time-video-sr/raw/f49d6f56f7eb8f86fcbacdb22487f5638766ab87'
    '/snapshot/mobile_rrn_64/ckpt-150'
)
_IMDN = 'https://github.com/ofsoundof/NTIRE2022_ESR/raw/e95ba4a4916bb13d6348f7ee172827e2452e8a31/model_zoo'
_PCARN = 'https://github.com/nmhkahn/PCARN-pytorch/raw/dde2b7c6f1f26370222468677f992a77095bf62f/checkpoints'
PUBLISHED = {
    'imdn': Published(
        [f'{_IMDN}/imdn_baseline.pth'],
        read_imdn,
        'c4a2a86cf50ea65a62ef8ab3f9804f9a45a45d07e7dbf75f3035ac91a546ac67',
    ),
    'pcarn_m_l1': Published(
        [f'{_PCARN}/PCARN-M-L1.pth'], read_weights, 'fea04553518dfa0d9185ffb285cb504d81272530c5f5324d0fb5df3d23633221'
    ),
    'pcarn_m_gan': Published(
        [f'{_PCARN}/PCARN-M.pth'], read_weights, 'ea1a9e8bd23d11286ac4b7d1582740360e4262bd691b7e6739c966f1f6827e88'
    ),
    'resnet18': Published(
        [RESNET18_URL],
        read_weights,
        'fd91e3155459b3725ac31edbf883df081c234e740863be08dd58f6444ff23aea',
        suffix='',
    ),
    'rrn': Published(
        [f'{_RRN}.index', f'{_RRN}.data-00000-of-00001'],
        lambda path: convert('RRN', path).weights,
        '5f52fa5c7ca07053c3df7e5c1f1ceb892f3deb8d7a728c670bab56102a1cf3ff',
    ),
}


def digest(weights: Mapping[str, Tensor]) -> str:
    """Return the SHA-256 hash of the tensor names and float32 values, sorted by name."""
    parts = (name.encode() + weights[name].detach().float().numpy().tobytes() for name in sorted(weights))
    return hashlib.sha256(b''.join(parts)).hexdigest()


def download(urls: list[str], folder: Path) -> Path:
    """Download the files into a folder and return the path of the first file."""
    for url in urls:
        try:
            download_file(url, folder / Path(url).name)
        except (OSError, HTTPException) as error:
            raise DataError(
                f'Failed to download the weights ({error}). Download {" and ".join(urls)} manually and pass the path '
                'with --file.'
            ) from error
    return folder / Path(urls[0]).name


def read_checked(published: Published, path: Path, remedy: str) -> dict[str, Tensor]:
    """Load weights and verify their hash. If it differs, raise CheckpointError with ``remedy`` as the suggested fix."""
    weights = published.read(path)
    if (found := digest(weights)) != published.sha256:
        raise CheckpointError(
            f'{path} does not contain the published weights: expected SHA-256 {published.sha256}, got {found}. {remedy}'
        )
    return weights


def fetch(published: Published, target: Path, file: Path | None = None) -> None:
    """Download the published weights, or load them from ``file``, and save them to ``target``.

    If ``target`` already exists, it is verified instead of being overwritten.

    Raises:
        CheckpointError: If the weights in ``target``, ``file`` or the downloaded file do not have the expected hash.
        DataError: If the download fails.
    """
    if target.exists():
        read_checked(published, target, 'Move or delete this file and try again.')
        if file is None:
            return
    with tempfile.TemporaryDirectory() as folder:
        source = file or download(published.urls, Path(folder))
        weights = read_checked(published, source, 'Pass a copy of the published weights with --file.')
    if not target.exists():
        make_folder(target.parent)
        write_atomic(target, checkpoint_bytes({'params': weights}))


def main() -> None:
    """Fetch the weights of the network specified on the command line."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('network', type=str.lower, choices=PUBLISHED, help='pretrained network to download')
    parser.add_argument(
        '--file',
        type=Path,
        help='read the weights from this local file instead of downloading them (for TensorFlow, pass the .index file)',
    )
    args = parser.parse_args()
    target = Path(f'experiments/pretrained_models/{args.network}{PUBLISHED[args.network].suffix}.pth')
    try:
        fetch(PUBLISHED[args.network], target, args.file)
    except UserError as error:
        sys.exit(f'error: {error}')
    print(f'Verified the published weights in {target}.')


if __name__ == '__main__':
    main()
