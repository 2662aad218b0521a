"""Only the plugin's, PyTorch's and unchanged BasicSR code is known."""

import importlib.util
import sys
from functools import partial
from pathlib import Path

import basicsr
import pytest
import torch
from basicsr.archs import arch_util
from basicsr.archs.srresnet_arch import MSRResNet
from basicsr.data import paired_image_dataset
from basicsr.models.sr_model import SRModel
from torch import nn
from torch.utils.data import Dataset, Subset

from dlvr_plugin.core.known_code import hash_definitions, is_known_code
from dlvr_plugin.core.registries import REGISTRIES
from dlvr_plugin.core.stock_functions import STOCK_DEFINITIONS


class Own(nn.Module):
    def forward(self, x):
        return x


@pytest.mark.extended
def test_table_has_every_definition_of_the_installed_basicsr():
    sources = (file.read_text(encoding='utf-8') for file in Path(basicsr.__file__).parent.rglob('*.py'))
    found = {digest: name for source in sources for name, _, digest in hash_definitions(source)}
    assert {digest: name for digest, name in found.items() if digest not in STOCK_DEFINITIONS} == {}


@pytest.mark.extended
def test_registered_classes_of_basicsr_and_the_plugin_are_known():
    found = [each for registry in REGISTRIES for _, each in registry]
    ours = [each for each in found if each.__module__.startswith(('basicsr.', 'dlvr_plugin.'))]
    assert [each for each in ours if not is_known_code(each)] == []


@pytest.mark.parametrize(
    'change',
    [
        lambda net: net.body.append(Own()),
        lambda net: net.conv_last.register_forward_hook(lambda *_: None),
        lambda net: net.register_forward_pre_hook(lambda *_: None),
        lambda net: setattr(net, 'forward', lambda x: x),
        lambda net: setattr(net, 'lrelu_of', partial(max, key=lambda x: x)),
        lambda net: setattr(net, '__class__', type('MSRResNet', (MSRResNet,), {'__module__': MSRResNet.__module__})),
        lambda net: setattr(net, 'lrelu', torch.jit.trace(nn.ReLU(), torch.ones(1))),
        pytest.param(lambda net: setattr(net, 'body', torch.compile(net.body)), marks=pytest.mark.slow),
        pytest.param(lambda net: setattr(net, 'forward', torch.compile(net.forward)), marks=pytest.mark.slow),
    ],
)
@pytest.mark.filterwarnings('ignore:.*torch.jit')
def test_stock_network_with_a_part_of_the_user_is_unknown(change):
    net = MSRResNet(num_feat=4, num_block=1)
    nn.utils.spectral_norm(net.conv_first)  # a hook of PyTorch
    assert is_known_code(net)
    change(net)
    assert not is_known_code(net)


@pytest.mark.parametrize(
    ('old', 'new', 'is_known'),
    [
        ('identity = x\n', 'identity = (x)  # a comment\n', True),
        ('def pixel_unshuffle(x, scale)', 'def pixel_unshuffle(x, scale=2)', True),  # the class does not use it
        ('identity + out', 'identity - out', False),
        ('m.weight.data *= scale', 'm.weight.data /= scale', False),  # in a helper function
    ],
)
def test_class_in_a_fork_is_judged_by_its_source(tmp_path, monkeypatch, old, new, is_known):
    source = Path(arch_util.__file__).read_text(encoding='utf-8')
    assert old in source
    (file := tmp_path / 'arch_util.py').write_text(source.replace(old, new), encoding='utf-8')
    spec = importlib.util.spec_from_file_location(arch_util.__name__, file)
    monkeypatch.setitem(sys.modules, spec.name, module := importlib.util.module_from_spec(spec))
    spec.loader.exec_module(module)
    assert is_known_code(module.ResidualBlockNoBN(4)) == is_known


def test_replaced_method_or_helper_makes_a_class_unknown(monkeypatch):
    monkeypatch.setattr(SRModel, 'test', lambda self: None)
    monkeypatch.setattr(paired_image_dataset, 'augment', lambda images, *_: images)
    assert (is_known_code(SRModel), is_known_code(paired_image_dataset.PairedImageDataset)) == (False, False)


@pytest.mark.extended
@pytest.mark.filterwarnings('ignore:torch.meshgrid')
def test_spandrel_network_with_layers_of_einops_is_known():
    assert is_known_code(pytest.importorskip('spandrel.architectures.OmniSR').OmniSR(res_num=1))


def test_wrapper_of_a_custom_dataset_is_unknown():
    assert not is_known_code(Subset(type('Frames', (Dataset,), {})(), [0]))
