"""SpandrelNet: networks of single images as people share them, which the package spandrel finds by their weights."""

import functools
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs.spec import ArchSpec, NetworkSpec
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.core.registries import ARCH_REGISTRY, register_in
from dlvr_plugin.weights.checkpoint import key_to_restore_with, read_checkpoint, weights_in

_EXAMPLE = 'network_g:\n  type: EDVR\n  num_feat: 64'
_LUMA = (0.299, 0.587, 0.114)  # BT.601
_SHARED = ('_parameters', '_buffers', '_modules', '_non_persistent_buffers_set')


def _of_file(name: str) -> Callable[[Mapping[str, Any]], int]:
    """Return what reads a fact of the network out of the file that options name."""

    def find(arguments: Mapping[str, Any]) -> int:
        path = Path(arguments['path'])
        changed = path.stat().st_mtime_ns if path.exists() else 0  # the reader says what is wrong with it
        fact: int = getattr(_spec_in(path, changed), name)
        return fact

    return find


@register_in(ARCH_REGISTRY)
class SpandrelNet(nn.Module):
    """A network of single images that spandrel finds by a file of weights: SPAN, DAT, ESRGAN and others.

    Its weights have the names that they have in the file's own program, so that programs that read the one read what is
    trained of it, too.

    A one-channel network restores the luma of RGB frames. Their chroma is upscaled with bicubic interpolation.

    Args:
        path: Any file with weights of the network (.pth, .safetensors), from which it starts.

    Raises:
        CheckpointError: The file cannot be read, or holds no network that spandrel knows and that takes frames.
    """

    spec = ArchSpec(
        takes='frame',
        gives='frame',
        scale=_of_file('scale'),
        multiple=_of_file('multiple'),
        smallest=_of_file('smallest'),
    )
    network_spec: NetworkSpec
    _takes_luma: bool
    _inner: nn.Module
    _call: Callable[[nn.Module, Tensor], Tensor]

    def __init__(self, *, path: str) -> None:
        super().__init__()
        self._take(_find(_read(Path(path)), Path(path)))

    @classmethod
    def of_weights(cls, weights: Mapping[str, Tensor], path: Path) -> 'SpandrelNet':
        """Return the network of weights that were read; errors as those of the class."""
        net = cls.__new__(cls)
        nn.Module.__init__(net)
        net._take(_find(weights, path))
        return net

    def _take(self, found: Any) -> None:
        inner = found.model
        for name in _SHARED:  # the network's own, and no module around it, which would change the names of weights
            self.__dict__[name] = inner.__dict__[name]
        self.__dict__['_inner'] = inner
        self.__dict__['_call'] = found._call_fn  # what is public does not learn
        self.__dict__['_takes_luma'] = found.input_channels == 1
        self.__dict__['network_spec'] = _spec_of(found)

    def train(self, mode: bool = True) -> 'SpandrelNet':
        """Set the mode."""
        self._inner.training = mode
        return super().train(mode)

    def forward(self, frame: Tensor) -> Tensor:
        """Restore frames (B, 3, h, w), RGB in [0, 1]; returns (B, 3, H, W)."""
        network = self._network()
        if not (self._takes_luma and frame.shape[1] == 3):
            return self._call(network, frame)
        luma = (frame * frame.new_tensor(_LUMA).view(3, 1, 1)).sum(1, keepdim=True)
        chroma = F.interpolate(frame - luma, scale_factor=float(self.network_spec.scale or 1), mode='bicubic')
        return self._call(network, luma) + chroma

    def _network(self) -> nn.Module:
        """Return the wrapped network. In a ``DataParallel`` replica, it is rebuilt around the replica's weights."""
        if not getattr(self, '_is_replica', False):
            return self._inner
        replica = self._inner._replicate_for_data_parallel()
        replica.__dict__.update({name: self.__dict__[name] for name in _SHARED})
        replica.__dict__.update(self.__dict__.get('_former_parameters', {}))  # replicas store these as attributes
        return replica


def _read(path: Path) -> dict[str, Tensor]:
    content = read_checkpoint(path)
    return weights_in(content, path, key_to_restore_with(content, path))


def _find(weights: Mapping[str, Tensor], path: Path) -> Any:
    """Return spandrel's description of the network that weights belong to."""
    import spandrel  # which takes seconds

    try:
        found = spandrel.MAIN_REGISTRY.load(dict(weights))
    except Exception as error:  # a file that looks like one of its networks may fail in any way
        first = ', '.join(f'{name} {tuple(value.shape)}' for name, value in list(weights.items())[:3])
        raise CheckpointError(
            f'{path} does not say which network it holds, and spandrel knows none with such weights: '
            f'{first or "there are none"}. Name it by --opt FILE.yml: the option file that it was trained with, or one '
            f'with its network_g alone, such as\n{_EXAMPLE}'
        ) from error
    name, takes = found.architecture.name, ''
    if not isinstance(found, spandrel.ImageModelDescriptor):
        takes = 'a mask beside the image'
    elif (found.input_channels, found.output_channels) not in ((3, 3), (1, 1)):
        takes = f'{found.input_channels} channel(s) and returns {found.output_channels}, not RGB or grayscale'
    elif found.size_requirements.square:
        takes = 'square images alone'
    if takes:
        raise CheckpointError(f'{path} holds {name}, which takes {takes}. No frames can be restored by it.')
    return found


def _spec_of(found: Any) -> NetworkSpec:
    needs = found.size_requirements
    spec = ArchSpec(
        takes='frame', gives='frame', scale=found.scale, multiple=needs.multiple_of, smallest=max(needs.minimum, 1)
    )
    return spec.resolve(found.architecture.name, {})


@functools.lru_cache(maxsize=16)
def _spec_in(path: Path, changed: int) -> NetworkSpec:
    """Return what the network of a file takes and gives; the time of the file's last change tells versions apart."""
    return _spec_of(_find(_read(path), path))
