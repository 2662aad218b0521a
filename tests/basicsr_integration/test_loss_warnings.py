"""The wrapper of ``BaseModel.__init__`` in forks without registries never changes whether a model can be built."""

import inspect

import pytest

from dlvr_plugin.basicsr_integration.patches import loss_warnings


@pytest.mark.parametrize('train', [{}, ['a', 'list'], 3])
def test_constructor_accepts_options_of_any_form(monkeypatch, train):
    class BaseModel:
        def __init__(self, *, config):
            self.opt = config

    monkeypatch.setattr(loss_warnings, 'from_basicsr', lambda *names: BaseModel)
    loss_warnings.install.__wrapped__()
    assert list(inspect.signature(BaseModel).parameters) == ['config']
    assert BaseModel(config={'is_train': True, 'train': train}).opt['train'] == train
