"""Tests that the import paths of earlier versions still work."""

import importlib
import pickle
import sys
import warnings

import pytest
import torch

import dlvr_plugin
from dlvr_plugin._compat.moved import _SILENT, MODULES, NAMES, PACKAGES
from tests.helpers import REPOSITORY


def offers(module, name):
    try:
        return hasattr(module, name) or importlib.import_module(f'{module.__name__}.{name}') is not None
    except ModuleNotFoundError:
        return False


def test_legacy_public_api_is_still_importable():
    """Check the public names of 0.1.0 (except command, patch and check internals) and the names documented in 0.2.0."""
    gone = []
    with warnings.catch_warnings():
        warnings.simplefilter('ignore')
        for line in (REPOSITORY / 'tests/stored/names.txt').read_text().splitlines():
            place, _, names = line.partition(':')
            module = importlib.import_module(place)
            gone += [f'{place}.{name}' for name in names.split() if not offers(module, name)]
    assert gone == []


def test_deprecated_alias_warns_and_resolves_to_its_replacement(monkeypatch):
    with pytest.warns(FutureWarning, match=r'host.adapt .*host.apply') as warned:
        assert dlvr_plugin.host.adapt is dlvr_plugin.host.apply
    assert warned[0].filename == __file__
    monkeypatch.delitem(sys.modules, 'dlvr_plugin.files', raising=False)
    with pytest.warns(FutureWarning, match=r'dlvr_plugin.files.*core.filesystem.files') as warned:
        from dlvr_plugin.files import write_whole
    assert {each.filename for each in warned} == {__file__}
    assert write_whole is dlvr_plugin.core.filesystem.files.write_atomic


def test_importing_an_unknown_name_still_raises_an_error():
    with pytest.raises(AttributeError, match=r"module 'dlvr_plugin.host' has no attribute 'adopt'"):
        dlvr_plugin.host.adopt  # noqa: B018
    with pytest.raises(ModuleNotFoundError, match=r'dlvr_plugin.filez'):
        importlib.import_module('dlvr_plugin.filez')


def test_deprecated_names_are_not_reused():
    package = REPOSITORY / 'dlvr_plugin'
    for old in MODULES:
        assert not (package / f'{old.replace(".", "/")}.py').exists()
        assert not (package / old.replace('.', '/') / '__init__.py').exists()
    for old in NAMES:
        place, _, name = old.rpartition('.')
        if place not in MODULES and place.partition('.')[0] not in PACKAGES:
            assert name not in vars(importlib.import_module(f'dlvr_plugin.{place}')), f'{old} is defined again'


@pytest.mark.filterwarnings('ignore::FutureWarning')  # of a package that has also moved
@pytest.mark.parametrize('old', [old for old in MODULES if old not in _SILENT])
def test_deprecated_module_warns_and_reexports_moved_names(old, monkeypatch):
    monkeypatch.delitem(sys.modules, f'dlvr_plugin.{old}', raising=False)
    with pytest.warns(FutureWarning, match=f'dlvr_plugin.{old} '):
        module = importlib.import_module(f'dlvr_plugin.{old}')
    for new in MODULES[old].split():
        names = {name for name in vars(importlib.import_module(f'dlvr_plugin.{new}')) if not name.startswith('_')}
        assert all(name in vars(module) or f'{old}.{name}' in MODULES for name in names)


@pytest.mark.filterwarnings('ignore::FutureWarning')
def test_helpers_of_the_earlier_start_check_still_work(monkeypatch):
    importlib.import_module('dlvr_plugin.run_checks.stages')  # as in a run, the new submodules are already imported
    for name in [each for each in sys.modules if each.startswith('dlvr_plugin.evaluation.start')]:
        monkeypatch.delitem(sys.modules, name)
    from dlvr_plugin.evaluation.start import network_fit, step_watch

    explain_by_trial, has_stock_methods = network_fit.explain_by_trial, step_watch.has_stock_methods

    opt, net = {'network_g': {'type': 'Own'}, 'datasets': {'val': {}}, 'scale': 1}, torch.nn.Conv2d(3, 3, 1)
    assert explain_by_trial(opt, 'val', net, torch.rand(1, 3, 8, 8), torch.rand(1, 3, 8, 8)) is None
    assert 'datasets.val' in explain_by_trial(opt, 'val', net, torch.rand(1, 5, 3, 8, 8), None)
    assert not has_stock_methods(type('OwnModel', (), {'test': print})())


def test_star_import_provides_moved_names_and_warns_only_where_they_are_new():
    with pytest.warns(FutureWarning, match='has moved'):
        exec('from dlvr_plugin.inference.loading import *', names := {})
    assert {'load_generator', 'load_network'} <= names.keys()
    exec('from dlvr_plugin.metrics.spec import *', names := {})  # a warning would be an error
    assert 'for_framework' not in names


def test_pickled_matching_loss_loads_without_a_warning(monkeypatch):
    monkeypatch.delitem(sys.modules, 'dlvr_plugin.losses.matching_losses', raising=False)
    found = pickle.loads(b'cdlvr_plugin.losses.matching_losses\nRelationMatchingLoss\n.')
    assert found is dlvr_plugin.losses.RelationMatchingLoss


def test_deprecated_module_does_not_shadow_function(monkeypatch):
    monkeypatch.delitem(sys.modules, 'dlvr_plugin.losses.sequence_loss', raising=False)
    with pytest.warns(FutureWarning):
        from dlvr_plugin.losses.sequence_loss import sequence_loss
    assert dlvr_plugin.losses.sequence_loss is sequence_loss


@pytest.mark.parametrize('package', PACKAGES)
def test_every_module_of_a_moved_package_keeps_its_old_path(package, monkeypatch):
    for file in (REPOSITORY / 'dlvr_plugin/tools' / package).glob('[a-z]*.py'):
        monkeypatch.delitem(sys.modules, old := f'dlvr_plugin.{package}.{file.stem}', raising=False)
        with pytest.warns(FutureWarning, match=f'dlvr_plugin.tools.{package}'):
            found = vars(importlib.import_module(old))
        expected = vars(sys.modules[f'dlvr_plugin.tools.{package}.{file.stem}'])
        assert all(found[name] is value for name, value in expected.items() if not name.startswith('__'))
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module(f'dlvr_plugin.{package}.other')
