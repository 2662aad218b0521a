"""Resolves relative paths against the output root, so that a run can load the checkpoints of an earlier run."""

import os
from pathlib import Path
from typing import Any

_FOLDERS = ('experiments', 'results', 'tb_logger')


def resolve_output_paths(opt: dict[Any, Any], root: Path) -> list[str]:
    """Resolve relative paths under ``experiments``, ``results`` and ``tb_logger`` against the output root, in place.

    This allows a training stage to load the outputs of an earlier stage from any working directory. A path is left
    unchanged if the output root is the working directory, or if the file exists only in the working directory.

    Returns:
        A log line for each path that was changed.
    """
    notes: list[str] = []
    if root.resolve() != Path.cwd().resolve():
        _resolve(opt, root.resolve(), '', notes)
    return notes


def _resolve(part: Any, root: Path, key: str, notes: list[str]) -> None:
    for name, value in part.items() if isinstance(part, dict) else enumerate(part):
        place = f'{key}.{name}' if key else str(name)
        if isinstance(value, (dict, list)):
            _resolve(value, root, place, notes)
        elif isinstance(value, str) and len(Path(value).parts) > 1 and Path(value).parts[0] in _FOLDERS:
            resolved = root / value
            if os.path.exists(resolved) or not os.path.exists(value):  # unlike Path.exists, this never raises
                part[name] = str(resolved)
                notes.append(f'{place}: {value} resolves to {resolved}.')
