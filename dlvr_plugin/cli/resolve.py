"""Resolves ``NAME=DIR`` arguments, which name the results of several methods."""

from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.evaluation.evaluation_file import GROUND_TRUTH


def parse_results(items: Sequence[str]) -> dict[str, Path]:
    """Read folders by name from ``NAME=DIR`` each; all after the first ``=`` is the folder, which need not exist."""
    folders: dict[str, Path] = {}
    for item in items:
        name, equals, folder = item.partition('=')
        if not equals:
            raise InvalidValueError(f'--results: expected NAME=DIR, such as ours=results/ours, got {item!r}.')
        if not name.strip() or not folder:
            raise InvalidValueError(f'--results: the {"folder" if name.strip() else "name"} is empty in {item!r}.')
        if name.strip() in folders:
            raise InvalidValueError(f'--results: two folders have the name {name.strip()!r}. Give each its own.')
        if name.strip() == GROUND_TRUTH:
            raise InvalidValueError(
                f'--results: the name {GROUND_TRUTH} stands for the ground truth. Choose another one.'
            )
        folders[name.strip()] = Path(folder)
    return folders
