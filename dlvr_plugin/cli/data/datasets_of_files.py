"""Reads the dataset sections of an option file, for commands that only inspect data."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.program import project_root
from dlvr_plugin.options.locations import find_existing_lmdbs, resolve_output_paths
from dlvr_plugin.options.yaml_reader import load_classes_of, read_file
from dlvr_plugin.runs.checks.option_values import check_types, is_training, refuse


def read_datasets(path: Path, imports: Sequence[str] = ()) -> Iterator[tuple[str, int, dict[str, Any]]]:
    """Yield the phase, scale and options of each dataset in an option file, parsed the same way as for training."""
    opt = read_data_options(path, imports)
    for phase, dataset in opt['datasets'].items():
        yield phase, opt.get('scale', 1), dataset


def read_data_options(path: Path, imports: Sequence[str] = ()) -> dict[str, Any]:
    """Return the options of a file, with validated dataset sections.

    Missing keys, and problems in other sections of the file, are ignored.

    Raises:
        OptionsError: The file is not an option file, or a dataset section has an invalid key or value.
        DataError: The file has no ``datasets`` section.
        UserModuleError: A module in ``imports`` cannot be loaded.
    """
    document = read_file(path)
    load_classes_of(document, imports)
    resolve_output_paths(document.value, project_root())
    find_existing_lmdbs(document.value)
    if not isinstance(document.value.get('datasets'), dict):
        raise DataError(f'{path} is not an option file, because it has no datasets section.')
    opt, problems = check_types(document.value, is_train=is_training(document.value))
    refuse(document, [each for each in problems if each.key[0] in ('datasets', 'scale') and not each.is_missing])
    return {**opt, 'is_train': is_training(document.value)}
