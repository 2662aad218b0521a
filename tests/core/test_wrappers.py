import inspect
import pickle
from copy import deepcopy

import pytest

from dlvr_plugin.core.wrappers import with_arguments, wrap


class Counter:
    count = 0

    def step(self, amount=1):
        self.count += amount


def doubling(original, amount, /, *args, **kwargs):
    return original(2 * amount, *args, **kwargs)


@pytest.mark.parametrize('clone', [deepcopy, lambda each: pickle.loads(pickle.dumps(each))])
def test_copy_of_an_object_runs_its_own_method(clone):
    counter = Counter()
    counter.step = wrap(wrap(counter.step, doubling), doubling)
    copy = clone(counter)
    copy.step(1)
    counter.step(amount=10)
    assert (copy.count, counter.count) == (1, 40)
    assert inspect.signature(counter.step) == inspect.signature(Counter().step)


@pytest.mark.parametrize(
    ('function', 'args', 'kwargs', 'expected'),
    [
        (lambda x, /, **others: (x, others), (1,), {'x': 3}, (2, {'x': 3})),
        (lambda renamed, *, original: (renamed, original), (), {'renamed': 1, 'original': 3}, (2, 3)),
        (lambda *values: values, (1, 3), {}, (2, 3)),
        (lambda *, x: x, (), {'x': 1}, 1),
        (lambda x=1, y=2: (x, y), (), {'y': 3}, (1, 3)),
    ],
)
def test_wrapper_accepts_every_kind_of_parameter(function, args, kwargs, expected):
    assert wrap(function, doubling)(*args, **kwargs) == expected


def test_only_the_named_one_of_variable_arguments_is_replaced():
    assert with_arguments(lambda *values: values, (1, 2), {}, **{'0': 5, '': 6})() == (5, 2)
