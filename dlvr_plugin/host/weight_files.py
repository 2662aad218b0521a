"""Weights that networks of BasicSR load by themselves: read as all others, and never executed."""

import inspect
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torchvision
from basicsr.utils import get_root_logger
from torch import nn

from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.host.repair import Function, mends
from dlvr_plugin.weights.checkpoint import check_weights, read_checkpoint, read_weights
from dlvr_plugin.weights.pretrained import NamedWeights, load_weights, read_file, read_published

EDVRFeatureExtractor = from_basicsr('archs.basicvsr_arch', 'EDVRFeatureExtractor')
DFDNet = from_basicsr('archs.dfdnet_arch', 'DFDNet')
SpyNet = from_basicsr('archs.spynet_arch', 'SpyNet')
SPyNetTOF = from_basicsr('archs.tof_arch', 'SPyNetTOF')
VGGFeatureExtractor = from_basicsr('archs.vgg_arch', 'VGGFeatureExtractor')

vgg_arch = from_basicsr('archs.vgg_arch')

_SET_AFTER_LOADING = ('mean', 'std')  # buffers of SpyNet


@mends(
    'parts of networks load a file of weights that nobody has looked at',
    (SpyNet, '__init__', '79812c4f67e6a0f6'),
    (EDVRFeatureExtractor, '__init__', '350f3066d6bd4b4f'),
    (SPyNetTOF, '__init__', '5dd472559ea99ba3'),
)
def _load_by_reader(host_init: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    bound = inspect.signature(host_init).bind(self, *args, **kwargs)
    path, bound.arguments['load_path'] = bound.arguments.get('load_path'), None
    host_init(*bound.args, **bound.kwargs)
    if path:
        weights = read_weights(path)
        wanted = {name: value for name, value in self.state_dict().items() if name not in _SET_AFTER_LOADING}
        check_weights(weights, wanted, where=str(path), network=type(self).__name__)
        self.load_state_dict(weights, strict=False)


@mends('the dictionary of faces is a file that nobody has looked at', (DFDNet, '__init__', 'b8e628efffe21925'))
def _look_at_dictionary(host_init: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    read_checkpoint(inspect.signature(host_init).bind(self, *args, **kwargs).arguments['dict_path'])
    host_init(self, *args, **kwargs)


@mends(
    'the VGG of the perceptual loss loads whatever lies in the cache, and runs it',
    (VGGFeatureExtractor, '__init__', 'f6afd3078e613de9'),
)
def _load_vgg_by_reader(host_init: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    bound = inspect.signature(host_init).bind(self, *args, **kwargs)
    bound.apply_defaults()
    with _vgg_from_reader(bound.arguments['vgg_type']):
        host_init(*bound.args, **bound.kwargs)


@contextmanager
def _vgg_from_reader(name: str) -> Iterator[None]:
    """Let the module build the network with weights that were read here: its own file's, or the published ones."""
    path, models = vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg

    def build(*, pretrained: bool) -> nn.Module:
        net: nn.Module = getattr(models, name)(weights=None)
        url = torchvision.models.get_model_weights(name)['IMAGENET1K_V1'].url
        if Path(path).exists():
            found = read_file(path, url)
            if not found.is_published:
                get_root_logger().warning(f'{name} has weights that are not the published ones: {found.origin}.')
        else:
            found = NamedWeights(read_published(url), url, True)
        features = net.get_submodule('features')  # all that is used
        load_weights(features, found, name, lambda weight: f'features.{weight}')
        return net

    vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg = '', SimpleNamespace(**{name: build})  # '' does not exist
    try:
        yield
    finally:
        vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg = path, models


REPAIRS = (*_look_at_dictionary, *_load_vgg_by_reader, *_load_by_reader)
