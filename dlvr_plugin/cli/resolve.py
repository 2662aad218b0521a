"""Parsing of ``NAME=DIR`` arguments, which map method names to result folders."""

from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.arguments import split_named_path
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH


def parse_results(items: Sequence[str]) -> dict[str, Path]:
    """Parse ``NAME=DIR`` arguments into a dictionary. The folders need not exist."""
    folders: dict[str, Path] = {}
    for item in items:
        name, folder = split_named_path(item)
        if '=' not in item:
            raise InvalidValueError(f'--results: expected NAME=DIR, such as ours=results/ours, got {item!r}.')
        if not name.strip() or not folder:
            raise InvalidValueError(f'--results: empty {"folder" if name.strip() else "name"} in {item!r}.')
        if name.strip() in folders:
            raise InvalidValueError(f'--results: duplicate name {name.strip()!r}. Use a unique name for each folder.')
        if name.strip() == GROUND_TRUTH:
            raise InvalidValueError(
                f'--results: the name {GROUND_TRUTH} is reserved for the ground truth. Choose a different name.'
            )
        folders[name.strip()] = Path(folder)
    return folders
