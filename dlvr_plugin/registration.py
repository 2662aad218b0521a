"""Registers the plugin's architectures, datasets, losses, metrics and models with BasicSR."""

import logging
import sys
from functools import cache
from pathlib import Path

from dlvr_plugin import host
from dlvr_plugin.core.program import garbage_collection_paused

HOOK_MODULE = '_dlvr_plugin_hook'
"""The name under which ``dlvr register`` installs ``basicsr_scripts/import_hook.py``."""


@garbage_collection_paused()
def register() -> None:
    """Make ``basicsr`` importable, and register the plugin's classes. Calling it again has no effect.

    Nothing is registered if BasicSR is not installed, or if it is a fork without registries.
    """
    host.repair_imports()  # before anything imports basicsr
    from dlvr_plugin.core.registries import HAS_REGISTRIES

    _warn_of_hidden_fork(Path.cwd())
    if not HAS_REGISTRIES:
        return
    from dlvr_plugin import archs, basicsr_scripts, data, losses, metrics, models  # noqa: F401
    from dlvr_plugin.data import framework_datasets

    host.restore_moved_names()
    framework_datasets.install()
    basicsr_scripts.install()
    host.apply_in_spawned_worker()


def is_basicsr_loading() -> bool:
    """Return True if BasicSR is still being imported, in which case registration would cause a circular import.

    This happens while the import hook loads the plugin, or when a BasicSR fork imports one of the plugin's losses.
    """
    if getattr(sys.modules.get(HOOK_MODULE), 'is_loading', False):
        return True
    submodules = (module for name, module in list(sys.modules.items()) if name.startswith('basicsr.'))
    return any(getattr(getattr(module, '__spec__', None), '_initializing', False) for module in submodules)


@cache
def _warn_of_hidden_fork(folder: Path) -> None:
    """Warn if a local BasicSR fork, next to the script or in the current folder, is shadowed by another install."""
    used = [Path(each).resolve() for each in getattr(sys.modules.get('basicsr'), '__path__', ())]
    script_folder = Path(getattr(sys.modules['__main__'], '__file__', None) or '.').resolve().parent
    forks = [each for each in (script_folder, folder.resolve() / 'basicsr') if each.name == 'basicsr' and each.is_dir()]
    if not used or not forks or forks[0] in used or not any(forks[0].glob('*.py')):
        return
    advice = f'set PYTHONPATH={forks[0].parent} or install the fork with pip install -e'
    if not (forks[0] / '__init__.py').is_file():
        advice = f'create the empty file {forks[0] / "__init__.py"}, and {advice}'
    # Avoid get_root_logger, because its first call determines whether the run gets a log file.
    logging.getLogger('basicsr').warning(
        f'dlvr_plugin: {forks[0]} is not used, because BasicSR was imported from {used[0]}. To use your copy, {advice}.'
    )
