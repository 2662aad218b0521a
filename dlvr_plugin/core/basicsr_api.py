"""Access to the names and the source code of BasicSR, which forks remove or modify.

Modules that must be importable with any fork use these functions instead of importing BasicSR's classes directly.
"""

import ast
import functools
import hashlib
import importlib
import inspect
import logging
import sys
from types import CodeType
from typing import Any, ClassVar, NoReturn

from dlvr_plugin.core.errors import UserError


def hash_syntax(source: str) -> str:
    """Return 16 hexadecimal digits that are the same on every supported version of Python.

    >>> hash_syntax('f("a",)  # comment') == hash_syntax("f('a')") != hash_syntax("f('b')")
    True
    """
    return hashlib.sha256(ascii(_as_lists(_parse(source))).encode()).hexdigest()[:16]


@functools.lru_cache(maxsize=1024)
def keys_read_in(source: str, modules: frozenset[str] = frozenset()) -> frozenset[str]:
    """Return the strings and attributes with which code can look up an option. Keys that it only writes are excluded.

    So are the attributes of modules, such as ``torch.channels_last``. ``modules`` has those imported outside the code.

    >>> sorted(keys_read_in("log['a'] = opt.get('c')  # opt['d']"))
    ['c']
    """
    nodes = [node for statement in _parse(source) for node in ast.walk(statement)]
    ignored: set[ast.AST | None] = set()
    for node in nodes:
        if isinstance(node, ast.Subscript) and isinstance(node.ctx, ast.Store):
            ignored.add(node.slice)
        elif isinstance(node, ast.Call):
            ignored.add(node.func)
            if getattr(node.func, 'attr', getattr(node.func, 'id', '')) in ('print', 'debug', 'info', 'warning'):
                ignored.update(ast.walk(node))  # printing an option does not apply it
        elif isinstance(node, (ast.Expr, ast.JoinedStr)):
            ignored.update(ast.iter_child_nodes(node))
    values = (node.value for node in nodes if isinstance(node, ast.Constant) and node not in ignored)
    # As in cfg.freeze_g. A single word would also match modules, such as torch.amp.
    fields = [node for node in nodes if isinstance(node, ast.Attribute) and '_' in node.attr and node not in ignored]
    imported = (each.asname or each.name for node in nodes if isinstance(node, ast.Import) for each in node.names)
    others = {'self', 'torch', *modules, *imported}
    names = (node.attr for node in fields if getattr(node.value, 'id', '') not in others)
    return frozenset(value for value in (*values, *names) if isinstance(value, str))


@functools.lru_cache
def without_comments(source: str) -> str:
    """Return code in a standard format, without its comments and docstrings."""
    module = ast.Module(_parse(source), [])
    for node in ast.walk(module):
        if isinstance(body := getattr(node, 'body', None), list):
            body[:] = [each for each in body if not _is_text(each)]
    return ast.unparse(module)


def _parse(source: str) -> list[ast.stmt]:
    """Parse code at any indentation. A fragment, such as the line of a lambda, gives no statements."""
    is_indented = source.startswith((' ', '\t'))  # dedenting fails if a comment or a string starts further left
    try:
        statements: list[Any] = ast.parse('if True:\n' * is_indented + source).body
    except SyntaxError:
        return []
    return statements[0].body if is_indented else statements


def _is_text(node: Any) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def _as_lists(node: Any) -> Any:
    """Convert a tree to plain values. Unlike ``ast.dump``, omit the empty fields, which differ between versions."""
    if isinstance(node, list):
        return [_as_lists(each) for each in node if not _is_text(each)]
    if isinstance(node, ast.JoinedStr):  # Python 3.12 adds empty strings to format specifications
        return ['JoinedStr', *_as_lists([each for each in node.values if getattr(each, 'value', None) != ''])]
    if not isinstance(node, ast.AST):
        return node
    fields = ((name, _as_lists(value)) for name, value in ast.iter_fields(node))
    return [type(node).__name__, *((name, value) for name, value in fields if value not in (None, []))]


class MissingInBasicSRError(UserError, ImportError):
    """Raised when a feature requires a class or function that is missing from the installed BasicSR."""


class Missing:
    """Base class for placeholders that stand in for missing BasicSR classes. Instantiating one raises an error."""

    missing_name: ClassVar[str]

    def __new__(cls, *args: Any, **kwargs: Any) -> NoReturn:  # noqa: D102
        user = 'This feature' if Missing in cls.__bases__ else cls.__name__
        raise MissingInBasicSRError(
            f'{user} requires {cls.missing_name}, which is missing from the installed BasicSR. Copy it from BasicSR '
            '1.4.2 into your fork, or install basicsr==1.4.2.'
        )


@functools.cache
def from_basicsr(module: str, name: str = '') -> Any:
    """Return a BasicSR module or one of its attributes, or a ``Missing`` placeholder if the fork does not have it.

    >>> from_basicsr('archs.edvr_arch', 'EDVR').__name__
    'EDVR'
    >>> is_missing(from_basicsr('archs.edvr_arch', 'Other'))
    True
    """
    path = f'basicsr.{module}'
    try:
        found = importlib.import_module(path)
    except ModuleNotFoundError as error:
        if (error.name or '').partition('.')[0] != 'basicsr':  # BasicSR is installed, but a dependency is missing
            raise
    else:
        if not name or hasattr(found, name):
            return getattr(found, name) if name else found
    return type(name or module, (Missing,), {'missing_name': f'{path}.{name}'.rstrip('.')})


def is_missing(value: Any) -> bool:
    """Return True if a value is a placeholder returned by ``from_basicsr``."""
    return isinstance(value, type) and issubclass(value, Missing)


def get_logger() -> logging.Logger:
    """Return BasicSR's root logger, or a plain logger named ``basicsr`` if the program has not imported BasicSR."""
    get_root_logger = getattr(sys.modules.get('basicsr.utils'), 'get_root_logger', None)
    logger: logging.Logger = get_root_logger() if get_root_logger else logging.getLogger('basicsr')
    return logger


def hash_source(function: Any) -> str:
    """Return the hash of a function's syntax tree, or an empty string if it has no source.

    For a wrapped function, the source of the innermost function is used.
    """
    code = function if isinstance(function, CodeType) else getattr(inspect.unwrap(function), '__code__', None)
    return '' if code is None else _hash_code(code, code.co_filename)


@functools.cache
def _hash_code(code: CodeType, file: str) -> str:
    try:
        return hash_syntax(inspect.getsource(code))
    except OSError:
        return ''


@functools.cache
def source_of(definition: Any) -> str:
    """Return the source of a class, function or module, or an empty string if it is not available."""
    try:
        return inspect.getsource(definition)
    except (OSError, TypeError):
        return ''
