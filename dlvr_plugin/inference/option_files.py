"""Finds the architecture and the custom classes of a checkpoint in an option file."""

from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.options.problems import OptionsError
from dlvr_plugin.options.user_classes import load_classes_of
from dlvr_plugin.options.yaml_reader import read_file


def load_named_classes(flags: Sequence[str], file: Path | None) -> list[str]:
    """Load classes of users by ``--import`` and the ``imports`` of an option file, and return the modules' names.

    The file is one that the command names: one that is found beside a checkpoint runs no code.
    """
    if file is None:
        load_user_classes(flags)
        return list(flags)
    document = read_file(file)
    load_classes_of(document, flags)
    named = document.value.get('imports')
    return named if isinstance(named, list) else []


def find_network(model: Path, file: Path | None, *, is_described: bool) -> dict[str, object] | None:
    """Return ``network_g`` of an option file; None where there is none, and where the checkpoint says it.

    Without a file, it is the one beside the checkpoint, of its name, or that of its run.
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
        if file is None:  # a file of another program, beside a folder of weights
            return None
        raise InvalidValueError(f'{file} has no section network_g with a type. Give the option file of the training.')
    return network


def _option_file_of(model: Path) -> Path | None:
    own = model.with_suffix('.yml')
    of_run = sorted(model.absolute().parent.parent.glob('*.yml')) if model.absolute().parent.name == 'models' else []
    return own if own.is_file() else of_run[0] if len(of_run) == 1 else None
