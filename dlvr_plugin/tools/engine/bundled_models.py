"""The default models of ``dlvr restore``, and its ``--model`` argument."""

from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.weights.model_zoo import (
    MODELS,
    NAMED_MODELS,
    RESTORERS_FOLDER,
    is_downloadable,
    is_model_name,
    resolve_weights,
    suggest_model,
)

DEFAULT_MODEL = 'footage_sharp'
"""The name of the bundled model that is used by default."""
DEFAULT_X2_MODEL = 'footage_x2'
"""The model that replaces the default if the output is at most twice as large as the input."""


def bundled_models(folder: Path = RESTORERS_FOLDER) -> dict[str, Path]:
    """Return a mapping from the names of the bundled models to their files."""
    return {path.stem: path for path in sorted(folder.glob('*.safetensors'))}


def is_steady_by_default(name: str) -> bool:
    """Return True if ``dlvr restore`` removes the flicker of a model unless ``--no-steady`` is passed."""
    is_real_esrgan = is_downloadable(name) and NAMED_MODELS[name].option_path is None
    return name in (DEFAULT_MODEL, DEFAULT_X2_MODEL, 'footage') or is_real_esrgan


def find_model(name: str = DEFAULT_MODEL, folder: Path = RESTORERS_FOLDER, *, flag: str = '--model') -> Path:
    """Return the checkpoint file for a path or a model name, downloading the model if necessary.

    Unlike in ``resolve_weights``, the models in ``folder`` take precedence over a file of the same name, so that no
    file can replace a default model. Errors name the command-line ``flag``.

    Raises:
        InvalidValueError: ``name`` is neither a path nor the name of a model.
        DataError: The model cannot be downloaded.
        CheckpointError: The cached file of a downloadable model cannot be read or has the wrong hash.
    """
    bundled = bundled_models(folder)
    if name in bundled:
        return bundled[name]
    if is_model_name(name) or Path(name).suffix or '/' in name or Path(name).exists():
        return resolve_weights(name)  # the checkpoint reader reports a missing or invalid file
    known = list({**MODELS, **bundled})
    raise InvalidValueError(
        f'{flag} {name} is neither a file nor the name of a model.{suggest_model(name, known)} The models are: '
        f'{", ".join(known)}. Run dlvr models for details.'
    )
