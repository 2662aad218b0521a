"""Tests that loading the package does not change the garbage collector state of other programs."""

import gc

import pytest

from dlvr_plugin import register


@pytest.mark.parametrize('is_enabled', [True, False])
@pytest.mark.parametrize(('started', 'freezes'), [('mine.py', 0), ('dlvr', 1), ('-m dlvr_plugin.train', 1)])
def test_gc_freeze_is_called_only_for_dlvr_commands(monkeypatch, request, started, freezes, is_enabled):
    calls = []
    monkeypatch.setattr('sys.orig_argv', ['python', *started.split()])
    monkeypatch.setattr(gc, 'freeze', lambda: calls.append(1))
    request.addfinalizer(gc.enable)
    if not is_enabled:
        gc.disable()
    register()
    assert (gc.isenabled(), len(calls)) == (is_enabled, freezes)
