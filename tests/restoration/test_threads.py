"""Threads beside the main one: order, bounds, errors and ends."""

import threading
import time

import pytest

from dlvr_plugin.restoration.threads import done_behind, made_ahead


@pytest.mark.parametrize('error', [None, ValueError, KeyError])
def test_items_are_made_ahead_but_not_without_bound(error):
    before, made, closed = threading.active_count(), [], []

    def items():
        try:
            for index in range(100):
                made.append(index)
                yield index
            if error is ValueError:
                raise error
        finally:
            closed.append(True)

    def take():
        with made_ahead(items(), 3) as taken:
            assert next(taken) == 0
            time.sleep(0.3)
            assert 3 <= len(made) <= 6
            if error is KeyError:  # of the one who takes
                raise error
            assert list(taken) == list(range(1, 100))

    if error is None:
        take()
    else:
        with pytest.raises(error):
            take()
    assert closed == [True]
    assert threading.active_count() == before


def test_nothing_is_done_after_an_error():
    done = []

    def work(item):
        time.sleep(0.001)
        if item == 5:
            raise OSError(28, 'No space left on device')
        done.append(item)

    with pytest.raises(OSError, match='No space'), done_behind(2) as do:  # noqa: PT012
        for index in range(1000):
            do(work, index)
    assert done == list(range(5))
