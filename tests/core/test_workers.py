"""Worker processes that load dataset items."""

import gc
import weakref

import pytest

from dlvr_plugin.core.platforms import FORKS_WORKERS
from dlvr_plugin.core.workers import load_items


class Collecting:
    """A dataset whose only item is True if a watched object survives a garbage collection."""

    def __init__(self, watched=None):
        self.cycle, self.watched = self, watched

    def __len__(self):
        return 1

    def __getitem__(self, index):
        gc.collect()
        return self.watched() is not None


@pytest.mark.skipif(not FORKS_WORKERS, reason='requires forked workers')
def test_worker_does_not_free_garbage_of_its_parent(request):
    """Freeing an inherited video decoder would block the worker."""
    gc.disable()
    request.addfinalizer(gc.enable)
    garbage = weakref.ref(Collecting())
    assert list(load_items(Collecting(garbage), 1)) == [True]
