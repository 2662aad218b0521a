"""The search for the losses that a model holds."""

import gc
from collections import deque
from types import SimpleNamespace

import pytest
from torch import nn

from dlvr_plugin.weights.held_losses import modules_of


@pytest.mark.parametrize(
    ('container', 'grow'),
    [
        (deque(range(3000)), lambda each: each.append(0)),
        (dict.fromkeys(range(3000)), lambda each: each.update({len(each): None})),
        (SimpleNamespace(**dict.fromkeys(map(str, range(3000)))), lambda each: setattr(each, str(len(vars(each))), 0)),
    ],
    ids=['deque', 'dict', 'attributes'],
)
def test_search_tolerates_a_container_that_another_thread_changes(container, grow):
    """A garbage collection stands in for the thread, because it can interrupt the same statements."""
    model = SimpleNamespace(writer=container, loss=nn.L1Loss())
    thresholds = gc.get_threshold()
    gc.callbacks.append(lambda *_: grow(container))
    gc.set_threshold(1, 10**6, 10**6)
    try:
        found = dict(modules_of(model))
    finally:
        gc.set_threshold(*thresholds)
        gc.callbacks.pop()
    assert found == {'loss': model.loss}
