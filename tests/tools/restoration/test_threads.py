"""Tests for the background threads: ordering, queue limits, error propagation and shutdown."""

import threading
import time

import pytest

from dlvr_plugin.tools.restoration.threads import done_behind, made_ahead


@pytest.mark.parametrize('error', [None, ValueError, KeyError])
def test_prefetching_is_bounded_and_cleans_up_its_thread(error):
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
            if error is KeyError:  # an error in the consumer
                raise error
            assert list(taken) == list(range(1, 100))

    if error is None:
        take()
    else:
        with pytest.raises(error):
            take()
    assert closed == [True]
    assert threading.active_count() == before


def test_background_queue_skips_remaining_calls_after_an_error():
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
