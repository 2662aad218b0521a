"""Reads a checkpoint's architecture and custom class imports from an option file."""

from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.options.problems import OptionsError
from dlvr_plugin.options.user_classes import load_classes_of
from dlvr_plugin.options.yaml_reader import read_file


def load_named_classes(flags: Sequence[str], file: Path | None) -> list[str]:
    """Import the user modules given by ``--import`` and by an option file's ``imports`` key, and return their names.

    Importing executes code, so ``file`` must be an option file that the user passed explicitly, never one that was
    discovered automatically next to a checkpoint.
    """
    if file is None:
        load_user_classes(flags)
        return list(flags)
    document = read_file(file)
    load_classes_of(document, flags)
    named = document.value.get('imports')
    return named if isinstance(named, list) else []


def find_network(model: Path, file: Path | None, *, is_described: bool) -> dict[str, object] | None:
    """Read a checkpoint's ``network_g`` options from an option file. Return None if they are not found.

    If ``file`` is None and the checkpoint has no metadata, the option file is located automatically. A .yml file with
    the same name as the checkpoint is tried first, followed by the option file used for training.
    """
    found = file or (None if is_described else _option_file_of(model))
    if found is None:
        return None
    try:
        network = read_file(found).value.get('network_g')
    except OptionsError:
        if file is not None:
            raise
        return None
    if not isinstance(network, dict) or 'type' not in network:
        if file is None:  # an unrelated YAML file next to a folder of weights
            return None
        raise InvalidValueError(f'{file} has no network_g section with a type. Pass the training option file.')
    return network


def _option_file_of(model: Path) -> Path | None:
    own = model.with_suffix('.yml')
    of_run = sorted(model.absolute().parent.parent.glob('*.yml')) if model.absolute().parent.name == 'models' else []
    return own if own.is_file() else of_run[0] if len(of_run) == 1 else None
