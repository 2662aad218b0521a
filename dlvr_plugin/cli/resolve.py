"""Resolves arguments that name the results of methods, custom classes and the architecture of a checkpoint."""

from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.evaluation.evaluation_file import GROUND_TRUTH
from dlvr_plugin.inference.loading import check_kind
from dlvr_plugin.options.problems import OptionsError
from dlvr_plugin.options.user_classes import load_classes_of
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.weights.checkpoint import description_in, read_checkpoint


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


def find_network(model: Path, file: Path | None) -> dict[str, object] | None:
    """Return ``network_g`` of an option file; None where there is none, and where the checkpoint says it.

    Without a file, it is the one beside the checkpoint, of its name, or that of its run.
    """
    found = file or _option_file_of(model)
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
    check_kind(model)
    if description_in(read_checkpoint(model), model) is not None:
        return None
    own = model.with_suffix('.yml')
    of_run = sorted(model.absolute().parent.parent.glob('*.yml')) if model.absolute().parent.name == 'models' else []
    return own if own.is_file() else of_run[0] if len(of_run) == 1 else None
