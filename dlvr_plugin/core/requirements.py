"""Explanations for the errors of a partial installation (``pip install --no-deps``)."""

import re
from contextlib import suppress
from importlib import metadata

from dlvr_plugin.core.errors import with_causes

_RENAMED = {'annotated_types': 'pydantic', 'cv2': 'opencv-python', 'PIL': 'pillow', 'yaml': 'pyyaml'}
_SAME = 'av basicsr colorama filelock lmdb lpips matplotlib numpy psutil pydantic safetensors spandrel torch tqdm'
PACKAGES = {**_RENAMED, **{name: name for name in (*_SAME.split(), 'torchvision')}}
"""The required packages, by the name under which they are imported."""
MISSING_WANDB = 'logger.wandb.project is set, but wandb is not installed. Run pip install wandb, or set it to ~.'


def explain_missing_package(error: BaseException | None) -> str:
    """Return the package and its installation command if an error or its cause is a missing requirement, or else ''."""
    for cause in with_causes(error):
        # The error of a worker process has only its text.
        match = re.search(r"No module named '(\w+)'", str(cause)) if isinstance(cause, ModuleNotFoundError) else None
        if match and match[1] == 'wandb':
            return MISSING_WANDB
        if match and (name := PACKAGES.get(match[1])):
            return f'This requires {name}, which is not installed. Run: pip install "{_requirements().get(name, name)}"'
    return ''


def explain_other_versions() -> str:
    """Return the installed packages whose versions the ``dlvr`` commands do not support, and the fix, or else ''."""
    found = {}
    for name, text in _requirements().items():
        with suppress(ModuleNotFoundError):  # includes PackageNotFoundError
            from packaging.requirements import Requirement

            if not Requirement(text).specifier.contains(version := metadata.version(name), prereleases=True):
                found[f'{name} {version}'] = f'"{text}"'
    if not found:
        return ''
    return (
        f'dlvr does not support the installed {", ".join(found)}. To replace them, run: pip install '
        f"{' '.join(found.values())}. To keep them, use BasicSR's own scripts."
    )


def _requirements() -> dict[str, str]:
    """Return the requirements in ``setup.py`` by package name, or nothing if the plugin is not installed."""
    with suppress(metadata.PackageNotFoundError):
        named = ((re.split(r'[^\w-]', each)[0], each) for each in metadata.requires('dlvr_plugin') or ())
        return {name: text for name, text in named if ';' not in text and name in PACKAGES.values()}
    return {}
