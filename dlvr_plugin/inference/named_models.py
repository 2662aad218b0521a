"""Well-known community models that are downloaded by name. Importing this module does not import PyTorch."""

from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.core.basicsr_api import get_logger


class NamedModel(NamedTuple):
    """A single-image model that is downloaded from its publisher."""

    purpose: str  # at most 76 characters, for ``dlvr models``
    scale: int
    url: str
    size: int  # in bytes
    sha256: str
    author: str
    license: str  # SPDX identifier
    homepage: str


def _real_esrgan(purpose: str, *, scale: int, asset: str, size: int, sha256: str) -> NamedModel:
    homepage = 'https://github.com/xinntao/Real-ESRGAN'
    url = f'{homepage}/releases/download/{asset}'
    return NamedModel(purpose, scale, url, size, sha256, 'Xintao Wang', 'BSD-3-Clause', homepage)


# Source: the addresses, sizes, hashes and licenses are from https://github.com/OpenModelDB/open-model-database.
NAMED_MODELS = {
    'realesr-general': _real_esrgan(
        'Noisy or compressed live-action video. Denoises strongly.',
        scale=4,
        asset='v0.2.5.0/realesr-general-x4v3.pth',
        size=4_885_111,
        sha256='8dc7edb9ac80ccdc30c3a5dca6616509367f05fbc184ad95b731f05bece96292',
    ),
    'realesr-general-wdn': _real_esrgan(
        'Live-action video. Denoises less, and preserves more texture and grain.',
        scale=4,
        asset='v0.2.5.0/realesr-general-wdn-x4v3.pth',
        size=4_885_111,
        sha256='1641f8c4464b9f097c9fdda5589273713f67cf59f3d909e0bd688f0cee269dca',
    ),
    'realesr-anime': _real_esrgan(
        'Animation. Fast: half the computation of realesr-general.',
        scale=4,
        asset='v0.2.5.0/realesr-animevideov3.pth',
        size=2_504_012,
        sha256='b8a8376811077954d82ca3fcf476f1ac3da3e8a68a4f4d71363008000a18b75d',
    ),
    'realesr-anime-x2': _real_esrgan(
        'Animation that is already large. As fast as realesr-anime.',
        scale=2,
        asset='v0.2.3.0/RealESRGANv2-animevideo-xsx2.pth',
        size=2_419_014,
        sha256='27985aa2198711ecd72f9bb274ec7b164e018fc9ce2933daaa7c7ab36a2bd3fe',
    ),
    'realesrgan-x4plus': _real_esrgan(
        'Photographs and live action. Large: 15x the computation of realesr-general.',
        scale=4,
        asset='v0.1.0/RealESRGAN_x4plus.pth',
        size=67_040_989,
        sha256='4fa0d38905f75ac06eb49a7951b426670021be3018265fd191d2125df9d682f1',
    ),
    'realesrgan-x2plus': _real_esrgan(
        'Photographs and live action. Large: 4x the computation of realesr-general.',
        scale=2,
        asset='v0.2.1/RealESRGAN_x2plus.pth',
        size=67_061_725,
        sha256='49fafd45f8fd7aa8d31ab2a22d14d91b536c34494a5cfe31eb5d89c2fa266abb',
    ),
}


def is_downloadable(name: str) -> bool:
    """Return True if a model argument refers to a downloadable model. An existing path takes precedence."""
    return name in NAMED_MODELS and not Path(name).exists()


def fetch_model(name: str) -> Path:
    """Log the credit for one of ``NAMED_MODELS``, download it if necessary, and return its verified file.

    Raises:
        DataError: The model cannot be downloaded.
        CheckpointError: The cached file cannot be read or has the wrong hash.
    """
    from dlvr_plugin.weights.pretrained import fetch_verified

    model = NAMED_MODELS[name]
    get_logger().info(f'{name} is by {model.author}, under the {model.license} license: {model.homepage}')
    return fetch_verified(model.url, model.sha256)
