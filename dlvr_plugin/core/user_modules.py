"""Imports the user's modules that register custom classes, and imports them again after an edit.

Modules are specified on the command line (``--import``), in an option file (``imports``), or by an installed package
(entry point group ``dlvr_plugin.classes``). Importing a module executes it, so load only modules that you trust.
"""

import argparse
import importlib
import importlib.util
import logging
import os
import re
import sys
import traceback
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from importlib import metadata
from pathlib import Path
from types import ModuleType, TracebackType

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.names import nearest

_loaded: dict[str, tuple[Path, bytes]] = {}  # the file and its content, by module name
_added_paths: set[str] = set()
_requested: dict[Path, Path] = {}  # the file that a relative path referred to when it was loaded
ENTRY_POINT_GROUP = 'dlvr_plugin.classes'
_MOST_FRAMES = 8  # the maximum number of traceback frames to show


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


class UserModuleError(UserError, ImportError):
    """Raised when a user module does not exist or cannot be imported."""


def add_import_flag(parser: argparse._ActionsContainer) -> None:
    """Add the repeatable ``--import MODULE`` flag to a parser. Its values are stored in ``args.imports``."""
    parser.add_argument(
        '--import',
        dest='imports',
        action='append',
        default=[],
        metavar='MODULE',
        help='name or file path of a Python module that registers custom classes; can be repeated',
    )


def load_user_classes(names: Sequence[str] = ()) -> None:
    """Load the installed entry points, then import modules by name (``package.archs``) or path (``dir/my_archs.py``).

    Modules are imported again only after an edit. The file's folder (or the current folder, for a module name) is
    appended to ``sys.path``, so that worker processes can also import the module.

    Raises:
        UserModuleError: A module does not exist, fails during import, or registers a name that is already taken.
    """
    for entry_point in metadata.entry_points(group=ENTRY_POINT_GROUP):
        _load_entry_point(entry_point)
    if names:
        unload_if_edited(names)
    for name in names:
        with watching_imports():
            module = _load_file(Path(name).expanduser()) if _is_path(name) else _load_module(name)
        logging.getLogger('basicsr').info(f'Loaded module {name} from {getattr(module, "__file__", None)}.')


def _is_path(name: str) -> bool:
    return name.endswith('.py') or os.sep in name or name.startswith('~')


def _load_entry_point(entry_point: metadata.EntryPoint) -> None:
    package = entry_point.dist.name if entry_point.dist is not None else 'an installed package'
    what = f'{entry_point.value} (a {ENTRY_POINT_GROUP} entry point of {package})'
    try:
        entry_point.load()
    except Exception as error:
        raise _import_error(error, what) from error


def _load_module(name: str) -> ModuleType:
    if not re.fullmatch(r'[^\W\d]\w*(\.[^\W\d]\w*)*', name):
        raise UserModuleError(f'{name!r} is not a valid module name. Pass a name such as my_archs, or a file path.')
    _add_to_path(Path.cwd())
    try:
        return importlib.import_module(name)
    except ModuleNotFoundError as error:
        if error.name is None or not f'{name}.'.startswith(f'{error.name}.'):
            raise _import_error(error, name) from error  # the module exists, but one of its imports is missing
        raise UserModuleError(
            f'Cannot find module {name}: {error}.{nearest(name, [each.stem for each in Path.cwd().glob("*.py")])} It '
            f'must be installed, in the current folder {Path.cwd()}, or on PYTHONPATH. For a file in another folder, '
            f'pass its path, such as folder/{name.rpartition(".")[-1]}.py.'
        ) from error
    except Exception as error:
        raise _import_error(error, name) from error


def _load_file(path: Path) -> ModuleType:
    file = path.resolve()
    if file.is_dir() and (file / '__init__.py').is_file():
        file = file / '__init__.py'
    if not file.is_file() or file.suffix != '.py':
        what = 'is not a Python file (.py)' if path.exists() else 'does not exist'
        raise UserModuleError(f'{path} {what}. Relative paths are resolved from the current folder, {Path.cwd()}.')
    for module in list(sys.modules.values()):
        known = str(getattr(module, '__file__', None))
        if known.endswith(file.name) and Path(known).resolve() == file:
            return module
    is_package = file.name == '__init__.py'
    name, folder = (file.parent.name, file.parent.parent) if is_package else (file.stem, file.parent)
    if not name.isidentifier():
        raise UserModuleError(
            f'{path}: {name} is not a valid module name. Rename it using only letters, digits and underscores.'
        )
    _add_to_path(folder)
    # This process and its workers import the module by name, so the name must not resolve to a different module.
    spec = importlib.util.find_spec(name) if name != '__main__' else None
    if spec is None or spec.origin is None or Path(spec.origin).resolve() != file:
        other = f' ({spec.origin})' if spec is not None else ''
        raise UserModuleError(f'{path}: the name {name} conflicts with another Python module{other}. Rename your file.')
    try:
        return importlib.import_module(name)
    except Exception as error:
        raise _import_error(error, str(path)) from error


def _add_to_path(folder: Path) -> None:
    """Append a folder to ``sys.path``, which worker processes inherit."""
    if str(folder) not in sys.path:
        sys.path.append(str(folder))
        importlib.invalidate_caches()


def _import_error(error: Exception, what: str) -> UserModuleError:
    """Wrap an exception from importing a user module, including the relevant part of its traceback."""
    own = _skip_importing(error.__traceback__)
    text = ''.join(traceback.format_exception(type(error), error, own, limit=-_MOST_FRAMES)).rstrip()
    if 'already registered' in str(error):
        text += '\nRename one of the two classes. In a notebook, restart the kernel after you move a class.'
    return UserModuleError(f'{what} cannot be imported:\n{text}')


def _skip_importing(found: TracebackType | None) -> TracebackType | None:
    """Skip the leading traceback frames that belong to this file or to Python's import machinery."""
    ours = (__file__, importlib.__file__, metadata.__file__)
    while found is not None:
        file = found.tb_frame.f_code.co_filename
        if file not in ours and not file.startswith('<frozen importlib'):
            return found
        found = found.tb_next
    return None
