"""Installed by ``dlvr register``: an import hook that loads dlvr_plugin when a program imports BasicSR.

This file is copied into site-packages and imported by a ``.pth`` file every time Python starts, so it only imports
``sys`` at module level. It does nothing if the plugin has been uninstalled. Run ``dlvr register --remove`` to delete
the hook, or set ``DLVR_REGISTER=0`` to disable it for a single command.
"""

import sys

TYPE_CHECKING = False  # importing typing would slow down the start of Python
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import ModuleType
    from typing import Any

is_loading = False
"""True while the hook imports the plugin ahead of BasicSR. The plugin then postpones its registration."""

has_loaded = False
"""True if the hook, and not an import in the program, has loaded the plugin."""


class _Finder:
    """A meta path finder that wraps the loader of ``basicsr``. Calling ``find_spec`` does not load the plugin."""

    def find_spec(self, name: str, path: 'Any' = None, target: 'Any' = None) -> 'ModuleSpec | None':
        if name != 'basicsr' or 'dlvr_plugin' in sys.modules:
            return None
        import os
        from importlib.util import find_spec

        if os.environ.get('DLVR_REGISTER') == '0' or getattr(find_spec('dlvr_plugin'), 'origin', None) is None:
            return None
        others = (each for each in sys.meta_path if each is not self and hasattr(each, 'find_spec'))
        spec = next(filter(None, (each.find_spec(name, path, target) for each in others)), None)
        if spec is not None and spec.loader is not None:  # forks without __init__.py have no loader
            spec.loader = _Loader(spec.loader)  # type: ignore[assignment]
        return spec


class _Loader:
    """A loader that imports the plugin, runs BasicSR's original loader, and then registers the plugin's classes."""

    def __init__(self, loader: 'Any') -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> 'Any':
        return getattr(self._loader, name)

    def exec_module(self, module: 'ModuleType') -> None:
        module.__loader__ = module.__spec__.loader = self._loader  # type: ignore[union-attr]
        is_ready = _attempt(_import_plugin)
        self._loader.exec_module(module)
        if is_ready:
            _attempt(sys.modules['dlvr_plugin'].register)


def _import_plugin() -> None:
    global is_loading, has_loaded
    is_loading = True
    try:
        __import__('dlvr_plugin').host.repair_imports()
    finally:
        is_loading = False
    has_loaded = True


def _attempt(step: 'Any') -> bool:
    """Call ``step`` and return True on success. Errors are only printed, so a broken plugin cannot break BasicSR."""
    try:
        step()
    except Exception as error:
        sys.stderr.write(
            f'dlvr_plugin could not be loaded, so BasicSR runs without it: {error!r}. For details, run '
            f'python -c "import dlvr_plugin". To stop loading it, run dlvr register --remove.\n'
        )
        return False
    return True


if __name__ == '_dlvr_plugin_hook':
    sys.meta_path.insert(0, _Finder())
