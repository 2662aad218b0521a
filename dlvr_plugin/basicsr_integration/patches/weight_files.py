"""Patches that make BasicSR's networks load their own pretrained weights safely, without executing pickled code."""

import inspect
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torchvision
from basicsr.utils import get_root_logger
from torch import nn

from dlvr_plugin.basicsr_integration.patch import patches
from dlvr_plugin.core.basicsr_api import from_basicsr
from dlvr_plugin.core.wrappers import Function
from dlvr_plugin.weights.checkpoint import check_weights, read_checkpoint, weights_in
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.pretrained import NamedWeights, load_weights, read_file, read_published

EDVRFeatureExtractor = from_basicsr('archs.basicvsr_arch', 'EDVRFeatureExtractor')
DFDNet = from_basicsr('archs.dfdnet_arch', 'DFDNet')
SpyNet = from_basicsr('archs.spynet_arch', 'SpyNet')
SPyNetTOF = from_basicsr('archs.tof_arch', 'SPyNetTOF')
VGGFeatureExtractor = from_basicsr('archs.vgg_arch', 'VGGFeatureExtractor')

vgg_arch = from_basicsr('archs.vgg_arch')

_SET_AFTER_LOADING = ('mean', 'std')  # buffers of SpyNet


@patches(
    'subnetworks load weight files without validating them',
    (SpyNet, '__init__'),
    (EDVRFeatureExtractor, '__init__'),
    (SPyNetTOF, '__init__'),
)
def _load_by_reader(original: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    bound = inspect.signature(original).bind(self, *args, **kwargs)
    path, bound.arguments['load_path'] = bound.arguments.get('load_path'), None
    original(*bound.args, **bound.kwargs)
    if path:
        content = read_checkpoint(path)
        weights = weights_in(with_basicsr_names(content) or content, path)
        weights = {name: value for name, value in weights.items() if name not in _SET_AFTER_LOADING}
        wanted = {name: value for name, value in self.state_dict().items() if name not in _SET_AFTER_LOADING}
        check_weights(weights, wanted, where=str(path), network=type(self).__name__)
        self.load_state_dict(weights, strict=False)


@patches('DFDNet loads its face dictionary without validating it', (DFDNet, '__init__'))
def _validate_dictionary(original: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    read_checkpoint(inspect.signature(original).bind(self, *args, **kwargs).arguments['dict_path'])
    original(self, *args, **kwargs)


@patches(
    "the perceptual loss's VGG unpickles any cached file, which can execute code",
    (VGGFeatureExtractor, '__init__'),
)
def _load_vgg_by_reader(original: Function, self: nn.Module, *args: Any, **kwargs: Any) -> None:
    bound = inspect.signature(original).bind(self, *args, **kwargs)
    bound.apply_defaults()
    with _vgg_from_reader(bound.arguments['vgg_type']):
        original(*bound.args, **bound.kwargs)


def _is_vgg19(found: NamedWeights) -> bool:
    """Return whether the weights have VGG19's last convolution, and no batch norm after the first one."""
    return 'features.34.weight' in found.weights and 'features.1.weight' not in found.weights


@contextmanager
def _vgg_from_reader(name: str) -> Iterator[None]:
    """Patch ``vgg_arch`` to load VGG weights safely, from BasicSR's local file if present or else from torchvision."""
    path, models = vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg

    def build(*, pretrained: bool) -> nn.Module:
        net: nn.Module = getattr(models, name)(weights=None)
        url = torchvision.models.get_model_weights(name)['IMAGENET1K_V1'].url
        found = read_file(path, url) if Path(path).exists() else None
        # BasicSR reads its VGG19 file for every vgg_type, although only VGG19 can load it.
        if found is None or (name != 'vgg19' and _is_vgg19(found)):
            found = NamedWeights(read_published(url), url, True)
        if not found.is_published:
            get_root_logger().warning(f'The {name} weights differ from the published weights: {found.origin}.')
        features = net.get_submodule('features')  # the classifier is not used
        load_weights(features, found, name, lambda weight: f'features.{weight}')
        return net

    vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg = '', SimpleNamespace(**{name: build})  # '' does not exist
    try:
        yield
    finally:
        vgg_arch.VGG_PRETRAIN_PATH, vgg_arch.vgg = path, models


PATCHES = (*_validate_dictionary, *_load_vgg_by_reader, *_load_by_reader)
