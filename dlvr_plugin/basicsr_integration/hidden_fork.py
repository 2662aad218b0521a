"""Detects that an installed BasicSR hides the fork that a user runs."""

import filecmp
import logging
import sys
from functools import cache
from pathlib import Path


@cache
def warn_of_hidden_fork(folder: Path) -> None:
    """Warn if an installed BasicSR, which is one of the plugin's requirements, hides the fork that a user runs."""
    script_folder = _script().parent
    if problem := _describe_hidden(script_folder if script_folder.name == 'basicsr' else folder.resolve() / 'basicsr'):
        # Avoid get_root_logger, because its first call determines whether the run gets a log file.
        logging.getLogger('basicsr').warning(f'dlvr_plugin: {problem}')


def describe_hidden_script() -> str:
    """Return the problem if the running script is inside a fork or beside it, but another BasicSR runs, or ''."""
    script = _script()
    forks = (script.parent / 'basicsr', *(each for each in script.parents[:2] if each.name == 'basicsr'))
    return next(filter(None, map(_describe_hidden, forks)), '') if script.is_file() else ''


def _script() -> Path:
    return Path(getattr(sys.modules['__main__'], '__file__', None) or '.').resolve()


def _describe_hidden(fork: Path) -> str:
    used = [Path(each).resolve() for each in getattr(sys.modules.get('basicsr'), '__path__', ())]
    if not used or fork.resolve() in used or not any(fork.glob('*.py')):
        return ''
    files = [each.relative_to(fork) for each in fork.rglob('*.py') if each.name != 'version.py']
    if not any(filecmp.cmpfiles(fork, used[0], files, shallow=False)[1:]):  # pip has installed a copy of it
        return ''
    return (
        f'{fork} is not used, because BasicSR was imported from {used[0]}. To use your copy, make sure that '
        f'{fork / "__init__.py"} exists, even if empty, and run pip install --no-deps -e {fork.parent}.'
    )
