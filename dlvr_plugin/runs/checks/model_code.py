"""Rules out that a model calls a loss later in its run, which observing its first steps cannot do.

A loss that starts late needs code that refers to it. Whatever hides such a reference counts as one.
"""

import ast
import inspect
import re
import textwrap
from collections.abc import Iterable, Iterator
from functools import cached_property, partial, partialmethod
from types import FunctionType, MethodType
from typing import Any

from torch import nn

from dlvr_plugin.core.basicsr_api import source_of
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.method.trainer_support.calls import callers
from dlvr_plugin.weights.held_losses import modules_of

_SETUP = ('__init__', 'init_training_settings')
_BUILDER = re.compile(r'(build|make|create|get|init)\w*(loss|criteri)\w*|loss_(registry|module)', re.IGNORECASE)


class ModelCode:
    """The names that the methods of a model and the running script refer to. None of their code is called.

    Attributes:
        of_others: The attributes that custom methods read from other objects than the model.
    """

    def __init__(self, model: Any) -> None:
        self._model, self.of_others = model, set[str]()
        self._names: set[str] = set()  # the variables, attributes and strings of the code that can run after the setup
        self._of_setup: set[str] = set()  # the same for the setup
        self._passes_options = False
        self._is_opaque = isinstance(model, nn.Module)  # it can loop over its submodules
        methods, hidden = list[Any](), set[str]()
        for members in map(vars, type(model).__mro__):
            functions = {name: each for name, member in members.items() if (each := self._function_of(member))}
            methods += functions.values()
            # An overridden method runs only if a subclass refers to it.
            reads = [
                self._read(each, is_setup=name in _SETUP) for name, each in functions.items() if name not in hidden
            ]
            hidden = hidden.union(functions).difference(*reads)
        added = [each for each in map(self._function_of, vars(model).values()) if each and each not in methods]
        self._is_opaque |= not all(map(is_known_code, added)) or bool(self._names & {*_SETUP, '__dict__'})
        for module, frame in callers():
            if not module.startswith('dlvr_plugin.'):
                self._names.update(frame.f_code.co_names)

    def may_call(self, loss: nn.Module) -> bool:
        """Return False if no code reads an attribute of the model that holds the loss."""
        paths = [path for path, each in modules_of(self._model) if each is loss]
        if self._is_opaque or not paths:
            return True
        for name in self._names & vars(self._model).keys():
            found = (path for path, each in modules_of({name: vars(self._model)[name]}) if each is loss)
            # A path that leads back through the model, such as that of a bound method, needs the model's attribute.
            if any(not re.fullmatch(rf'\w+\..+\.{re.escape(paths[0])}', path) for path in found):
                return True
        return self.may_read(paths[0].partition('.')[0])

    def may_read(self, attribute: str) -> bool:
        """Return False if no code reads the attribute after the setup."""
        return self._is_opaque or attribute in self._names

    @property
    def may_build_late(self) -> bool:
        """Whether any code may build a loss after the setup."""
        return self._is_opaque or any(map(_BUILDER.fullmatch, self._names))

    def may_build(self, words: Iterable[str]) -> bool:
        """Return False if no code builds a loss after the setup, or has one of the words, such as an option's key."""
        return self.may_build_late or self._passes_options or not (self._names | self._of_setup).isdisjoint(words)

    def _function_of(self, member: Any) -> Any:
        """Return the function behind a method or a property, or None. Collect the names of its custom decorators."""
        while isinstance(member, (property, cached_property, partial, partialmethod, MethodType, classmethod)):
            member = next(getattr(member, name) for name in ('fget', 'func', '__func__') if hasattr(member, name))
        while isinstance(member, FunctionType) and hasattr(member, '__wrapped__'):
            if not member.__globals__.get('__name__', '').startswith('dlvr_plugin.'):
                self._names.update(member.__code__.co_names)
            member = member.__wrapped__
            member = getattr(member, '__func__', member)
        return member if isinstance(member, FunctionType) else None

    def _read(self, function: Any, *, is_setup: bool) -> set[str]:
        """Collect the names of a method, and return those that it may look up in a base class."""
        is_known = is_known_code(function)
        try:
            (tree,) = ast.parse(textwrap.dedent(source_of(function))).body
        except (SyntaxError, ValueError):  # there is no source, or the lines are not a whole statement
            self._is_opaque |= not is_known
            return set()
        parents = {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}
        nested = [each for each in parents if isinstance(each, (ast.FunctionDef, ast.Lambda))]
        self._names.update(word for part in (nested if is_setup else [tree]) for word in _words_in(part))
        if is_setup:
            self._of_setup.update(_words_in(tree))
        own, inherited = function.__code__.co_varnames[:1], set[str]()
        self._is_opaque |= not is_known and bool(function.__code__.co_flags & inspect.CO_VARARGS) and own != ('self',)
        for node, parent in parents.items():
            if _is_call(node, 'super') and isinstance(parent, ast.Attribute):
                inherited.add(parent.attr)
            elif is_known:
                continue
            elif _is_call(node, 'super'):
                self._is_opaque = True
            elif isinstance(node, ast.Name) and node.id in own:
                self._is_opaque |= not _names_attribute(parent)
            elif isinstance(node, ast.Attribute) and not (isinstance(node.value, ast.Name) and node.value.id in own):
                self.of_others.add(node.attr)
            elif isinstance(node, ast.Attribute) and node.attr == 'opt' and not is_setup:
                self._passes_options |= _is_argument(node, parents)
        return inherited


def _words_in(tree: ast.AST) -> Iterator[str]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value
        elif isinstance(node, (ast.Name, ast.Attribute)) and isinstance(node.ctx, ast.Load):
            yield node.id if isinstance(node, ast.Name) else node.attr


def _is_call(node: ast.AST, *names: str) -> bool:
    return isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in names


def _names_attribute(use: Any) -> bool:
    """Return False if an expression that contains ``self`` lets other code, or a computed name, reach the model."""
    is_constant = _is_call(use, 'getattr', 'hasattr') and isinstance(use.args[1], ast.Constant)
    return is_constant or isinstance(use, ast.Attribute) or _is_call(use, 'super')


def _is_argument(node: ast.AST, parents: dict[ast.AST, ast.AST]) -> bool:
    """Return True if a function gets the options or their section ``train``, from which it could build any loss."""
    parent = parents[node]
    if isinstance(parent, ast.Subscript) and getattr(parent.slice, 'value', None) == 'train':
        parent = parents[parent]
    return isinstance(parent, (ast.Call, ast.keyword))
