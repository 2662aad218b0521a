"""Helpers that resolve sweep and case names passed on the command line."""

from pathlib import Path

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.names import nearest, why_not_a_folder
from dlvr_plugin.core.project_root import project_root
from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.tools.sweep.sweep_folder import FILE_NAME, Sweep, read_sweep


def find_sweep(text: str) -> Sweep:
    """Load an existing sweep given its folder (``sweeps/NAME``), its sweep file, or its name."""
    path = Path(text)
    if path.is_dir() and (path / FILE_NAME).exists():
        return read_sweep(path)
    if not path.is_file():
        return _read_named(text)
    if path.name == FILE_NAME:
        return read_sweep(path.parent)
    name = read_file(path).value.get('name')
    if not isinstance(name, str):
        raise DataError(
            f'{path} is not a sweep file: the "name" key is missing. Pass the same file as for dlvr sweep run.'
        )
    return _read_named(name)


def check_case(sweep: Sweep, name: str, argument: str) -> str:
    """Return the title of the case with the given name or label, or raise InvalidValueError if there is none."""
    cases = sweep.named_cases
    if name not in cases:
        raise InvalidValueError(
            f'{argument}: sweep {sweep.name} has no case {name!r}. Available cases: '
            f'{", ".join(repr(case.title) for case in sweep.cases)}.{nearest(name, cases)}'
        )
    return cases[name].title


def _read_named(name: str) -> Sweep:
    sweeps = project_root() / 'sweeps'
    folder = sweeps / name
    if why_not_a_folder(name) or not (folder / FILE_NAME).exists():
        known = [path.parent.name for path in sorted(sweeps.glob(f'*/{FILE_NAME}'))]
        available = f'Sweeps in {sweeps}: {", ".join(known)}.{nearest(name, known)}'
        raise DataError(
            f'Sweep {name!r} does not exist. {available if known else f"No sweeps were found in {sweeps}."} '
            'Pass a sweep folder (sweeps/NAME), a sweep file or a sweep name. To start a new sweep, use '
            'dlvr sweep run FILE.'
        )
    return read_sweep(folder)
