"""Separates known code, which a check may call an extra time, from a user's code, which a check may only observe.

A user's code can keep a state, compile itself for the first shapes that it gets, or follow other conventions than
BasicSR's. Names and modules do not identify it, because forks edit the classes inside their own ``basicsr`` folder.
"""

import ast
import functools
import inspect
import linecache
import sys
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any

from torch import nn
from torch.utils.data import Dataset

from dlvr_plugin.core.basicsr_api import hash_syntax
from dlvr_plugin.core.stock_functions import STOCK_DEFINITIONS

# What the classes of BasicSR, the plugin and spandrel are built from.
_LIBRARIES = {*sys.stdlib_module_names, 'torch', 'torchvision', 'numpy', 'scipy', 'tqdm', 'spandrel', 'einops'}
_COMPILERS = ('torch._dynamo', 'torch.jit', 'torch.fx', 'torch.export')  # their objects run other code


def is_known_code(thing: object) -> bool:
    """Return True if a class, function or instance is the plugin's, PyTorch's, or BasicSR's by its source hash.

    A class includes its base classes and its current methods, and BasicSR's code includes the helpers that it names.
    An instance includes the functions and datasets in its attributes. An ``nn.Module`` also includes its submodules
    and hooks, and is unknown if it is compiled. The networks and losses of a BasicSR model are not part of the model.

    >>> own = type('OwnReLU', (nn.ReLU,), {'__module__': 'my_project'})
    >>> is_known_code(nn.Sequential(nn.ReLU())), is_known_code(nn.Sequential(own()))
    (True, False)
    """
    pending, seen = [thing], {}
    try:
        while pending:
            if id(each := pending.pop()) not in seen:
                seen[id(each)] = each  # keeps it alive, so that its id is not reused
                if (parts := _parts_of(each)) is None:
                    return False
                pending += parts
    except Exception:  # as for a class without a file, or a proxy object
        return False
    return True


def _parts_of(thing: Any) -> list[Any] | None:
    """Return the other code that something runs, or None if it is unknown itself."""
    if isinstance(thing, (type, FunctionType)):
        return _parts_of_definition(thing)
    if inspect.ismethod(thing):
        return [thing.__func__, *[thing.__self__] * isinstance(thing.__self__, nn.Module)]
    held = list(getattr(thing, '__dict__', {}).values())
    if isinstance(thing, functools.partial):
        held += [thing.func, *thing.args, *thing.keywords.values()]
    for each in tuple(held):  # submodules and hooks are stored in dicts
        held += each.values() if isinstance(each, dict) else each if isinstance(each, (list, tuple)) else ()
    parts = (each for each in held if callable(each) or isinstance(each, Dataset))
    return [type(thing), *(each for each in parts if isinstance(thing, nn.Module) or not isinstance(each, nn.Module))]


def _parts_of_definition(definition: Any) -> list[Any] | None:
    is_class = isinstance(definition, type)
    # functools.wraps copies __module__, but not the globals.
    module = str(definition.__module__ if is_class else definition.__globals__.get('__name__'))
    package = module.partition('.')[0]
    if is_class:
        members = (getattr(each, '__func__', each) for each in vars(definition).values())
        methods = [each for each in members if callable(each) and package not in _LIBRARIES]
        parts = [*definition.__bases__, *methods]
    else:
        parts = [definition.__wrapped__] if hasattr(definition, '__wrapped__') else []
    if package in _LIBRARIES or package == 'dlvr_plugin':
        return None if module.startswith(_COMPILERS) else parts
    if is_class:
        names = vars(sys.modules[module])
        is_listed = package == 'basicsr' and names.get(definition.__name__) is definition
        return parts if is_listed and definition.__name__ in _stock_lines(names['__file__']) else None
    code = definition.__code__
    if not any(code.co_firstlineno in lines for lines in _stock_lines(code.co_filename).values()):
        return None
    return [*parts, *filter(callable, map(definition.__globals__.get, _names_in(code)))]


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from _names_in(each)


def hash_definitions(source: str) -> Iterator[tuple[str, range, str]]:
    """Yield the name, the line numbers and the ``hash_syntax`` of each top-level class and function of a module."""
    lines = source.split('\n')
    for node in ast.parse(source).body:
        if isinstance(node, (ast.ClassDef, ast.FunctionDef)):
            first, last = min(each.lineno for each in (node, *node.decorator_list)), node.end_lineno or 0
            yield node.name, range(first, last + 1), hash_syntax('\n'.join(lines[first - 1 : last]))


@functools.cache
def _stock_lines(file: str) -> dict[str, range]:
    """Return the line numbers of the definitions in a file that equal BasicSR's. The last one of a name counts."""
    found = {name: (lines, digest) for name, lines, digest in hash_definitions(''.join(linecache.getlines(file)))}
    return {name: lines for name, (lines, digest) in found.items() if digest in STOCK_DEFINITIONS}
