"""The table of named models, and the handling of arguments that accept a name or a path.

Importing this module does not import PyTorch.
"""

import os
from collections import ChainMap
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.program import project_root
from dlvr_plugin.stored.options import upgrade_weights_path

BASICVSR = 'basicvsr-reds'
LOSS_NETWORK = 'bundled_t'
BASE = 'dlvr_base'
"""The key in the metadata of a safetensors file that names the published model with its remaining layers."""
FINETUNED_FOLDER = Path(__file__).with_name('finetuned')
EDVR_FOLDER = Path(__file__).with_name('edvr_s')
_T_IN_CHECKOUT = Path('dlvr_plugin/losses/bundled_t.safetensors')
OVD_FOLDER = Path(__file__).with_name('ovd_s')
RESTORERS_FOLDER = Path(__file__).with_name('restorers')
# ``network_g`` of the official files whose weights do not determine it.
_NETWORKS = {'edsr-m': {'type': 'EDSR', 'num_in_ch': 3, 'num_out_ch': 3, 'num_feat': 64, 'num_block': 16, 'upscale': 4}}


def is_onnx(path: str | Path) -> bool:
    """Return True if the file extension indicates an ONNX model."""
    return Path(path).suffix.lower() == '.onnx'


def reject_onnx(path: Path) -> None:
    """Raise CheckpointError if a file that must contain PyTorch weights is an ONNX model."""
    if is_onnx(path):
        raise CheckpointError(
            f'{path} is an ONNX model, which only dlvr restore --model can run. PyTorch weights are required here. '
            'Pass the original .pth or .safetensors file, which is usually published with it.'
        )


class BundledModel(NamedTuple):
    """A model whose file, NAME.safetensors, is part of the package."""

    purpose: str  # at most 76 characters, for ``dlvr models``
    scale: int = 4
    folder: Path = RESTORERS_FOLDER
    base: str | None = None  # the downloadable model that provides the layers that are not in the file


class NamedModel(NamedTuple):
    """A model that is downloaded from its publisher."""

    purpose: str  # at most 76 characters, for ``dlvr models``
    scale: int
    url: str
    size: int  # in bytes
    sha256: str  # or its first digits, if only those are published
    author: str
    license: str  # SPDX identifier
    homepage: str
    option_path: Path | None = None  # of an official BasicSR file, as option files specify it


def _real_esrgan(purpose: str, *, scale: int, asset: str, size: int, sha256: str) -> NamedModel:
    homepage = 'https://github.com/xinntao/Real-ESRGAN'
    url = f'{homepage}/releases/download/{asset}'
    return NamedModel(purpose, scale, url, size, sha256, 'Xintao Wang', 'BSD-3-Clause', homepage)


def _basicsr(purpose: str, *, file: str, drive_id: str, size: int, scale: int = 4, sha256: str = '') -> NamedModel:
    url = f'https://drive.usercontent.google.com/download?id={drive_id}&export=download&confirm=t'
    path, homepage = Path('experiments/pretrained_models', file), 'https://github.com/XPixelGroup/BasicSR'
    return NamedModel(purpose, scale, url, size, sha256 or path.stem[-8:], 'BasicSR', 'Apache-2.0', homepage, path)


_BUNDLED_MODELS = {
    'footage_sharp': BundledModel('Any video: compressed, soft or clean, live action or animation.'),
    'footage': BundledModel('The same, with a softer result and no added grain.'),
    'footage_x2': BundledModel('Like footage, for 720p and 1080p. The default for outputs of up to 2x.', scale=2),
    'basicvsr-learned': BundledModel(
        'Clean or lightly compressed video. BasicVSR with LearnedPerceptualLoss.',
        folder=FINETUNED_FOLDER,
        base=BASICVSR,
    ),
    'basicvsr-tuned': BundledModel(
        "Clean video. BasicVSR with the paper's losses and our best settings.",
        folder=FINETUNED_FOLDER,
        base=BASICVSR,
    ),
    'basicvsr-paper': BundledModel(
        "For comparisons. BasicVSR with a shortened variant of the paper's method.",
        folder=FINETUNED_FOLDER,
        base=BASICVSR,
    ),
    'basicvsr-replication': BundledModel(
        "For comparisons. BasicVSR with the paper's method and the paper's settings.",
        folder=FINETUNED_FOLDER,
        base=BASICVSR,
    ),
    'edvr-s-pixel': BundledModel(
        'Clean video. A small EDVR with a pixel loss, to start fine-tuning from.', folder=EDVR_FOLDER
    ),
    'edvr-s-learned': BundledModel('Clean video. The small EDVR with LearnedPerceptualLoss.', folder=EDVR_FOLDER),
    'edvr-s-paper': BundledModel(
        "For comparisons. The small EDVR with a short variant of the paper's method.", folder=EDVR_FOLDER
    ),
    'ovd-s-pixel': BundledModel(
        'Reduces motion blur in clean video, but can fray edges. A small OVD.', scale=1, folder=OVD_FOLDER
    ),
    LOSS_NETWORK: BundledModel(
        "The pretrained loss network T of the paper's losses. Not a restorer.",
        folder=Path(__file__).parents[1] / 'losses',
    ),
}
# Source: https://github.com/OpenModelDB/open-model-database for Real-ESRGAN, and scripts/download_pretrained_models.py
# in BasicSR for its files. Rounded sizes are estimated from the number of parameters.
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
    BASICVSR: _basicsr(
        'The official BasicVSR, trained on REDS with bicubic downsampling.',
        file='BasicVSR/BasicVSR_REDS4-543c8261.pth',
        drive_id='1wLWdz18lWf9Z7lomHPkdySZ-_GV2920p',
        size=25_234_632,
        sha256='543c826113a9efdc971572320a9e259833fc230f843d94f7ef7270c92b5ea4dc',
    ),
    'basicvsr-vimeo-bi': _basicsr(
        'The official BasicVSR, trained on Vimeo-90K with bicubic downsampling.',
        file='BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth',
        drive_id='1ykIu1jv5wo95Kca2TjlieJFxeV4VVfHP',
        size=25_234_632,
        sha256='2a29695a2607a10db193234cae388a2b486862aacf636e0b6f8bc218a9cba401',
    ),
    'basicvsr-vimeo-bd': _basicsr(
        'The official BasicVSR, trained on Vimeo-90K with BD_centered downsampling.',
        file='BasicVSR/BasicVSR_Vimeo90K_BDx4-e9bf46eb.pth',
        drive_id='1baaf4RSpzs_zcDAF_s2CyArrGvLgmXxW',
        size=25_234_632,
        sha256='e9bf46ebb478abfc3002572ae67194f6b99fed5070262d75ec537f9b9df4477e',
    ),
    'edvr-m-reds': _basicsr(
        'The official EDVR-M, trained on REDS with bicubic downsampling.',
        file='EDVR/EDVR_M_x4_SR_REDS_official-32075921.pth',
        drive_id='1dd6aFj-5w2v08VJTq5mS9OFsD-wALYD6',
        size=13_200_000,
    ),
    'edvr-l-deblur': _basicsr(
        'The official EDVR-L, trained on REDS with motion blur.',
        file='EDVR/EDVR_L_deblur_REDS_official-ca46bd8c.pth',
        drive_id='1_ma2tgHscZtkIY2tEJkVdU-UP8bnqBRE',
        size=94_400_000,
        scale=1,
    ),
    'edsr-m': _basicsr(
        'The official EDSR-M, trained on DIV2K with bicubic downsampling.',
        file='EDSR/EDSR_Mx4_f64b16_DIV2K_official-0c287733.pth',
        drive_id='1bCK6cFYU01uJudLgUUe-jgx-tZ3ikOWn',
        size=6_100_000,
    ),
    'spynet': _basicsr(
        'The optical flow network for training BasicVSR from scratch. Not a restorer.',
        file='flownet/spynet_sintel_final-3d2a1287.pth',
        drive_id='1VZz1cikwTRVX7zXoD247DB7n5Tj_LQpF',
        size=5_800_000,
        scale=1,
        sha256='3d2a1287666aa71752ebaedc06999212886ef476f77d691a1b0006107088e714',
    ),
}
MODELS: Mapping[str, BundledModel | NamedModel] = ChainMap[str, Any](NAMED_MODELS, _BUNDLED_MODELS)
"""All models by name, in the order that ``dlvr models`` lists them."""
FINETUNED_MODELS = {name: model.purpose for name, model in _BUNDLED_MODELS.items() if model.base == BASICVSR}
"""The purpose of each model that consists of our reconstruction layers and the official BasicVSR."""


def bundled_file(name: str) -> Path:
    """Return the file of a ``BundledModel``."""
    return _BUNDLED_MODELS[name].folder / f'{name}.safetensors'


def is_downloadable(name: str) -> bool:
    """Return True if a model argument refers to a downloadable model. An existing path takes precedence."""
    return name in NAMED_MODELS and not Path(name).exists()


def is_model_name(path: str | Path) -> bool:
    """Return True if an argument for weights is a name in ``MODELS``. A file takes precedence."""
    return is_downloadable(str(path)) or (upgrade_weights_path(path) in _BUNDLED_MODELS and not os.path.isfile(path))


def resolve_weights(path: str | Path) -> Path:
    """Return the file for a model name, which may start a download (see ``fetch_model``), or for a path.

    Option files may give the bundled T's path in the checkout. Elsewhere, that path refers to the installed file.
    """
    if Path(path) == _T_IN_CHECKOUT and not os.path.lexists(path):
        return Path(__file__).parents[2] / _T_IN_CHECKOUT
    if not is_model_name(path):
        return Path(path)
    return fetch_model(str(path)) if str(path) in NAMED_MODELS else bundled_file(upgrade_weights_path(path))


def portable_path(file: Path) -> Path:
    """Return the name of a bundled model, which also works in other installations. Other paths are not changed."""
    is_bundled = file.stem in _BUNDLED_MODELS and file == bundled_file(file.stem)
    return Path(file.stem) if is_bundled and is_model_name(file.stem) else file


def _official_name(path: str | Path) -> str | None:
    names = {model.option_path.name: name for name, model in NAMED_MODELS.items() if model.option_path}
    return names.get(Path(path).name)


def listed_network(path: str | Path) -> dict[str, Any] | None:
    """Return the ``network_g`` section that the table specifies for a model name or its file, if any."""
    name = str(path) if is_downloadable(str(path)) else _official_name(path)
    return dict(_NETWORKS[name]) if name in _NETWORKS else None


def suggest_model(name: str, known: list[str]) -> str:
    """Return a "Did you mean" hint for a model name, ignoring case and preferring the names that start with it."""
    name = name.lower()
    longer = [each for each in known if name and each.startswith(name)]
    return f' Did you mean {" or ".join(longer)}?' if longer else nearest(name, known)


def advise_on_missing(path: str | Path) -> str:
    """Return a hint, with a leading space, if a missing path is an official file or resembles the name of a model."""
    if (name := _official_name(path)) and (target := NAMED_MODELS[name].option_path):
        return f' To download it to {target.parent}, run: dlvr models --download {name}'
    stem = Path(path).stem
    return suggest_model(stem, list(MODELS)) if stem == str(path) or is_name_with_suffix(path) else ''


def is_name_with_suffix(path: str | Path) -> bool:
    """Return True for a path such as ``edvr-s-pixel.pth``, which users type in place of the model name."""
    stem, suffix = os.path.splitext(str(path).lower())
    return suffix in ('.pt', '.pth', '.safetensors') and not {stem, stem.replace('_', '-')}.isdisjoint(MODELS)


def advise_on_names(path: str | Path) -> str:
    """Return a hint, with a leading space, if missing weights have the form of a name."""
    return ' To list the model names, run: dlvr models' if Path(path).stem == str(path) else ''


def local_file(model: NamedModel) -> Path:
    """Return the model's file in the project if it exists, and otherwise its path in the torch.hub cache."""
    from dlvr_plugin.weights.downloads import cache_folder, cached_path

    if (path := model.option_path) is None:
        return cached_path(model.url)
    return next(filter(os.path.lexists, (path, project_root() / path)), cache_folder() / path.name)


def fetch_model(name: str) -> Path:
    """Log the credit for one of ``NAMED_MODELS``, download it if necessary, and return its verified file.

    Raises:
        DataError: The model cannot be downloaded.
        CheckpointError: The existing file cannot be read or has the wrong hash.
    """
    from dlvr_plugin.weights.downloads import fetch_verified

    _log_credit(name, model := NAMED_MODELS[name])
    return fetch_verified(model.url, model.sha256, local_file(model))


def install_model(name: str) -> Path:
    """Like ``fetch_model``, but also copy an official BasicSR file to the path that option files specify."""
    file, target = fetch_model(name), NAMED_MODELS[name].option_path
    if target is not None and target != file:
        make_folder(target.parent)
        write_atomic(target, file.read_bytes())
    return target or file


@cache
def _log_credit(name: str, model: NamedModel) -> None:
    get_logger().info(f'{name} is by {model.author}, under the {model.license} license: {model.homepage}')
