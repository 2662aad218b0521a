"""Checkpoints that supply only a part of a network."""

from types import SimpleNamespace

import pytest
import torch
from torch import nn

from dlvr_plugin.archs.layers import convert_to_channels_last
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.runs.checks.loaded_tensors import describe_partial_loads, find_wrong_test_weights, record_load


def loaded(*parts, kind=nn.ModuleDict, **options):
    """Return a model in a test whose checkpoint has supplied only the named parts."""
    torch.manual_seed(0)
    net = kind({name: nn.Conv2d(48, 48, 3) for name in ('body', 'spynet', 'edvr')})
    model = SimpleNamespace(net_g=net, get_bare_model=lambda net: net, opt={'is_train': False, 'network_g': options})
    weights = {name: value for name, value in net.state_dict().items() if name.startswith(parts)}
    record_load(model, 'g', net, net.load_state_dict(weights, strict=False), 'net.pth')
    return model


def test_empty_load_is_rejected_after_a_change_of_the_memory_format():
    convert_to_channels_last((model := loaded()).net_g)
    with pytest.raises(CheckpointError, match='0 of the 6'):
        list(describe_partial_loads(model))


def test_part_with_its_own_file_is_not_called_random():
    assert list(find_wrong_test_weights(loaded('body', spynet_path='a.pth', edvr_path='b.pth'))) == []
    ((_, message, _),) = find_wrong_test_weights(loaded('body', spynet_path='a.pth', edvr_path=None))
    assert ('2 of the 4' in message, 'edvr.weight' in message) == (True, True)


@pytest.mark.parametrize(('kind', 'is_known'), [(type('Own', (nn.ModuleDict,), {}), True), (nn.ModuleDict, False)])
def test_code_of_a_user_gets_only_a_warning_for_an_empty_load(kind, is_known):
    assert list(describe_partial_loads(loaded('body', kind=kind), is_known=is_known)) == []
    (warning,) = describe_partial_loads(model := loaded(kind=kind), is_known=is_known)
    assert '0 of the 6' in warning
    nn.init.ones_(model.net_g.body.weight)  # as by a model that loads the weights itself
    assert list(describe_partial_loads(model, is_known=is_known)) == []
