"""Resolves a model argument to a checkpoint path, a bundled model or a downloadable model."""

from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.weights.model_zoo import (
    FINETUNED_MODELS,
    NAMED_MODELS,
    is_downloadable,
    is_model_name,
    resolve_weights,
)

_BUNDLED = Path(__file__).with_name('bundled')
DEFAULT_MODEL = 'footage_sharp'
"""The name of the bundled model that is used by default."""
DEFAULT_X2_MODEL = 'footage_x2'
"""The model that replaces the default if the output is at most twice as large as the input."""
SMOOTH_MODEL = 'footage'
"""The default model of version 0.4."""
PREVIOUS_DEFAULT = 'phone'
"""The default model of versions 0.2 and 0.3."""
EARLIER_MODELS = {'phone': 'phone_edsr', 'photographs': 'photographs_edsr'}
"""Maps a bundled model name to the current name of the model that it referred to in version 0.2."""
DESCRIPTIONS = {
    'footage_sharp': (4, 'Any video: compressed, soft or clean, live action or animation.'),
    'footage': (4, 'The same, with a softer result and no added grain.'),
    'footage_x2': (2, 'Like footage, for 720p and 1080p. The default for outputs of up to 2x.'),
    'phone': (4, 'Compressed video. Recurrent. Adds synthetic grain, which can form a mosaic.'),
    'photographs': (4, 'Clean video without noise or compression. Recurrent, with little flicker.'),
    'phone_edsr': (4, 'The phone model of version 0.2. Single-image.'),
    'photographs_edsr': (4, 'The photographs model of version 0.2. Single-image.'),
}
"""The scale and purpose (at most 76 characters) of each bundled model, in the order that ``dlvr models`` lists them."""


def bundled_models(folder: Path = _BUNDLED) -> dict[str, Path]:
    """Return a mapping from the names of the bundled models to their files."""
    return {path.stem: path for path in sorted(folder.glob('*.safetensors'))}


def is_steady_by_default(name: str) -> bool:
    """Return True if ``dlvr restore`` removes the flicker of a model unless ``--no-steady`` is passed."""
    is_real_esrgan = is_downloadable(name) and NAMED_MODELS[name].option_path is None
    return name in (DEFAULT_MODEL, DEFAULT_X2_MODEL, SMOOTH_MODEL) or is_real_esrgan


def suggest_model(name: str, known: list[str]) -> str:
    """Return a "Did you mean" hint for a model name, ignoring case and preferring the names that start with it."""
    name = name.lower()
    return nearest(name, [each for each in known if each.startswith(name)] or known)


def find_model(name: str = DEFAULT_MODEL, folder: Path = _BUNDLED, *, flag: str = '--model') -> Path:
    """Return the checkpoint file for a path or a model name, downloading the model if necessary.

    A bundled name takes precedence over an existing path, and an existing path over a downloadable name. Errors
    name the command-line ``flag``.

    Raises:
        InvalidValueError: ``name`` is neither a path nor the name of a model.
        DataError: The model cannot be downloaded.
        CheckpointError: The cached file of a downloadable model cannot be read or has the wrong hash.
    """
    bundled = bundled_models(folder)
    if name in bundled:
        return bundled[name]
    if is_model_name(name):
        return resolve_weights(name)
    if Path(name).suffix or '/' in name or Path(name).exists():
        return Path(name)  # the checkpoint reader reports a missing or invalid file
    known = [*bundled, *FINETUNED_MODELS, *NAMED_MODELS]
    raise InvalidValueError(
        f'{flag} {name} is neither a file nor the name of a model.{suggest_model(name, known)} The models are: '
        f'{", ".join(known)}. Run dlvr models for details.'
    )
