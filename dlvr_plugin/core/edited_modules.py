"""Unloads the user's modules after an edit, so that the next run in a notebook imports the current code."""

import importlib
import sys
import traceback
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

_loaded: dict[str, tuple[Path, bytes]] = {}  # the file and its content, by module name
_added_paths: set[str] = set()
_requested: dict[Path, Path] = {}  # the file that a relative path referred to when it was loaded


@contextmanager
def watching_imports() -> Iterator[None]:
    """Record the user's modules that are imported in this context, including their own helper modules."""
    before, paths = set(sys.modules), set(sys.path)
    try:
        yield
    except Exception as error:  # Python forgets a module that fails, but the registries would keep its classes
        frames = traceback.walk_tb((error.__cause__ or error).__traceback__)
        _unregister({frame.f_globals.get('__name__', '') for frame, _ in frames} - sys.modules.keys())
        raise
    finally:
        _added_paths.update(set(sys.path) - paths)
        for name in sys.modules.keys() - before:
            file = Path(getattr(sys.modules[name], '__dict__', {}).get('__file__') or '')
            is_library = name.partition('.')[0] in (*sys.stdlib_module_names, 'basicsr', 'dlvr_plugin', 'torch')
            is_library = is_library or bool({'site-packages', 'dist-packages'}.intersection(file.parts))
            if file.suffix == '.py' and not is_library and file.is_file():
                _loaded[name] = file, file.read_bytes()
                if file.is_relative_to(Path.cwd()):
                    _requested[file.relative_to(Path.cwd())] = file.resolve()


def unload_if_edited(names: Collection[str]) -> None:
    """If one recorded file has changed, unload all of them with their registrations, since they import each other."""
    paths = {Path(each) for name in names for each in (name, f'{name.replace(".", "/")}.py', f'{name}/__init__.py')}
    # In another project folder, the requested names can refer to other files.
    if any(path.is_file() and path.resolve() != _requested[path] for path in paths & _requested.keys()):
        sys.path[:] = [each for each in sys.path if each not in _added_paths]
        _added_paths.clear()
    elif all(not file.is_file() or file.read_bytes() == content for file, content in _loaded.values()):
        return
    _unregister(_loaded)
    for name in _loaded:
        sys.modules.pop(name, None)
    _loaded.clear()
    _requested.clear()
    importlib.invalidate_caches()


def _unregister(modules: Collection[str]) -> None:
    registries = getattr(sys.modules.get('dlvr_plugin.core.registries'), 'REGISTRIES', ())
    metrics = getattr(sys.modules.get('dlvr_plugin.metrics.spec'), 'METRICS', {})
    for table in (metrics, *(each._obj_map for each in registries)):
        for name, value in list(table.items()):
            if getattr(value.measure if table is metrics else value, '__module__', None) in modules:
                del table[name]
