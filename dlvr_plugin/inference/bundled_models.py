"""Resolves a model argument to a checkpoint path or one of the bundled models."""

from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest

_BUNDLED = Path(__file__).with_name('bundled')
DEFAULT_MODEL = 'phone'
"""The name of the bundled model that is used by default."""
EARLIER_MODELS = {'phone': 'phone_edsr', 'photographs': 'photographs_edsr'}
"""Maps a bundled model name to the current name of the model that it referred to in version 0.2."""


def bundled_models(folder: Path = _BUNDLED) -> dict[str, Path]:
    """Return a mapping from the names of the bundled models to their files."""
    return {path.stem: path for path in sorted(folder.glob('*.safetensors'))}


def find_model(name: str = DEFAULT_MODEL, folder: Path = _BUNDLED) -> Path:
    """Return the checkpoint file for a path or the name of a bundled model.

    Raises:
        InvalidValueError: ``name`` is neither a path nor the name of a bundled model.
    """
    bundled = bundled_models(folder)
    if name in bundled:
        return bundled[name]
    if Path(name).suffix or '/' in name or Path(name).exists():
        return Path(name)  # the checkpoint reader reports a missing or invalid file
    raise InvalidValueError(
        f'--model {name} is neither a file nor the name of a bundled model. The bundled models are: '
        f'{", ".join(bundled)}.{nearest(name, bundled)}'
    )
