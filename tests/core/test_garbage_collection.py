"""Tests that loading the package does not change the garbage collector state of other programs."""

import gc
import sys
from types import SimpleNamespace

import pytest

from dlvr_plugin import register
from dlvr_plugin.core.program import freeze_objects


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


@pytest.mark.parametrize(('version', 'reports_leaks'), [(None, False), ('3.8.0', False), ('3.10.0+git1a', True)])
def test_objects_are_unfrozen_at_exit_if_triton_reports_leaks(monkeypatch, version, reports_leaks):
    handlers = []
    monkeypatch.setitem(sys.modules, 'triton', version and SimpleNamespace(__version__=version))
    monkeypatch.setattr(gc, 'freeze', lambda: None)
    monkeypatch.setattr('atexit.register', handlers.append)
    freeze_objects()
    assert handlers == [gc.unfreeze] * reports_leaks
