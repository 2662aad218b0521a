from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Literal

import pytest

from dlvr_plugin.core.declarations import NOT_EMPTY, NoOption, Range, check_arguments, check_fields
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError


@dataclass
class Declared:
    radius: Annotated[int, Range(minimum=0)] = 1


@dataclass(frozen=True, kw_only=True)
class Options:
    count: Annotated[int, Range(minimum=1, maximum=9)] = 3
    weight: Annotated[float, Range(above=0, below=1)] = 0.5
    limit: Annotated[float, Range(above=0)] | None = None
    mode: Literal['a', 'b'] = 'a'
    layers: Sequence[Annotated[int, Range(minimum=1)]] = (1, 2)
    flag: bool = False
    name: str = 'x'
    anything: dict | None = None
    root: Path = 'x'
    sizes: Annotated[Sequence[int], NOT_EMPTY] = (1,)
    inner: Declared | None = None
    scale: Annotated[int, NoOption()] = 4


@pytest.mark.parametrize(
    'values',
    [
        {},
        {'limit': 3},
        {'limit': 0.1, 'weight': 0.99, 'layers': [3], 'anything': {1: 2}, 'mode': 'b'},
        {'root': Path('x'), 'inner': {'radius': -1}},  # nested sections are validated when they are parsed
        {'inner': Declared()},
    ],
)
def test_valid_field_values_pass_validation(values):
    check_fields(Options(**values))


@pytest.mark.parametrize(
    ('values', 'kind', 'message'),
    [
        ({'count': 0}, InvalidValueError, 'train.count must be an integer .*at least 1 .*at most 9, got 0 '),
        ({'count': 1.0}, InvalidTypeError, 'train.count must be an integer.*, got 1.0 '),
        ({'count': True}, InvalidTypeError, 'train.count must be an integer.*, got true '),
        ({'weight': 1}, InvalidValueError, 'train.weight must be .*above 0 .*below 1, got 1 '),
        ({'weight': '1e-4'}, InvalidTypeError, r"train.weight must be a number.*, got '1e-4'.*1\.0e-4"),
        ({'weight': float('nan')}, InvalidValueError, 'train.weight .*got nan'),
        ({'limit': -1}, InvalidValueError, 'train.limit .*above 0 or ~, got -1 '),
        ({'mode': 'c'}, InvalidValueError, "train.mode .*a, b, got 'c' "),
        ({'layers': 3}, InvalidTypeError, 'train.layers must be a list.*, got 3 '),
        ({'layers': [1, 0]}, InvalidValueError, r'train.layers\[1\] .*at least 1, got 0 '),
        ({'flag': 1}, InvalidTypeError, 'train.flag must be true or false, got 1 '),
        ({'name': None}, InvalidTypeError, 'train.name must be a string, got ~ '),
        ({'root': 3}, InvalidTypeError, 'train.root must be a path, got 3 '),
        ({'sizes': []}, InvalidValueError, r'train.sizes .*empty.*, got \[\]'),
        ({'inner': 'text'}, InvalidTypeError, "train.inner must be a section or ~, got 'text'"),
    ],
)
def test_validation_error_includes_field_name(values, kind, message):
    with pytest.raises(kind, match=message):
        check_fields(Options(**values), 'train')


def test_constructor_arguments_are_validated():
    class Loss:
        def __init__(self, *, weight: Annotated[float, Range(minimum=0)] = 1.0, other=None) -> None:
            check_arguments(type(self), {'weight': weight, 'other': other})

    Loss(weight=2, other='anything')
    with pytest.raises(InvalidValueError, match='^weight .*at least 0, got -1 '):
        Loss(weight=-1)
