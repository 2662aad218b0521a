"""Wrapper for third-party single-image networks that are loaded with the spandrel library."""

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

_EXAMPLE = 'network_g:\n  type: FRNet\n  num_feat: 64'
_RED, _GREEN, _BLUE = 0.299, 0.587, 0.114  # BT.601 luma weights
# The containers of a module's parameters, buffers and submodules, whose names are private.
_SHARED = [name for name, each in vars(nn.Module()).items() if isinstance(each, (dict, set)) and 'hook' not in name]


def _from_checkpoint(name: str) -> Callable[[Mapping[str, Any]], int]:
    """Create a getter for a network property that depends on the checkpoint, such as the upscaling factor.

    The getter takes the ``SpandrelNet`` constructor arguments and returns the ``NetworkSpec`` attribute ``name``.
    """

    def find(arguments: Mapping[str, Any]) -> int:
        path = Path(arguments['path'])
        changed = path.stat().st_mtime_ns if path.exists() else 0  # read_checkpoint reports a missing file
        value: int = getattr(_spec_in(path, changed), name)
        return value

    return find


@register_in(ARCH_REGISTRY)
class SpandrelNet(nn.Module):
    """Single-image network loaded from a checkpoint with spandrel, such as SPAN, DAT or ESRGAN.

    The architecture is detected from the weights. The original parameter names are preserved, so any tool that loads
    the original checkpoint can also load a fine-tuned version.

    Single-channel networks are applied to the luma of RGB frames, and the chroma is upscaled bicubically.

    Args:
        path: Checkpoint (.pth or .safetensors) that defines the architecture and the initial weights.

    Raises:
        CheckpointError: If the file cannot be read, spandrel does not recognize the architecture, or the network
            cannot process video frames.
    """

    spec = ArchSpec(
        takes='frame',
        gives='frame',
        scale=_from_checkpoint('scale'),
        multiple=_from_checkpoint('multiple'),
        smallest=_from_checkpoint('smallest'),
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
        """Build the network from a state dict that is already loaded.

        Args:
            weights: The state dict.
            path: File that the weights were read from, used in error messages.

        Raises:
            CheckpointError: If spandrel does not recognize the architecture, or the network cannot process video
                frames.
        """
        net = cls.__new__(cls)
        nn.Module.__init__(net)
        net._take(_find(weights, path))
        return net

    def _take(self, found: Any) -> None:
        inner = found.model
        for name in _SHARED:  # share these instead of adding a submodule, which would prefix the parameter names
            self.__dict__[name] = inner.__dict__[name]
        self.__dict__['_inner'] = inner
        self.__dict__['_call'] = found._call_fn  # spandrel's public call disables gradients
        self.__dict__['_takes_luma'] = found.input_channels == 1
        self.__dict__['network_spec'] = _spec_of(found)

    def train(self, mode: bool = True) -> 'SpandrelNet':
        """Set training or evaluation mode on this module and the wrapped network."""
        self._inner.training = mode
        return super().train(mode)

    def forward(self, frame: Tensor) -> Tensor:
        """Restore frames (B, 3, h, w), RGB in [0, 1], and return the output frames (B, 3, H, W)."""
        network = self._network()
        if not (self._takes_luma and frame.shape[1] == 3):
            return self._call(network, frame.clone())  # RCAN scales its input in place
        luma = _RED * frame[:, :1] + _GREEN * frame[:, 1:2] + _BLUE * frame[:, 2:]
        chroma = F.interpolate(frame - luma, scale_factor=float(self.network_spec.scale or 1), mode='bicubic')
        return self._call(network, luma) + chroma

    def _network(self) -> nn.Module:
        """Return the wrapped network. Under ``DataParallel``, return a copy that uses the current replica's weights."""
        if all(vars(self)[name] is vars(self._inner)[name] for name in _SHARED):
            return self._inner
        # A replica has its own containers, and stores its parameters as attributes.
        own = {name: each for name, each in vars(self).items() if name in _SHARED or isinstance(each, Tensor)}
        replica = object.__new__(type(self._inner))
        vars(replica).update(vars(self._inner), **own)
        return replica


def _read(path: Path) -> dict[str, Tensor]:
    content = read_checkpoint(path)
    return weights_in(content, path, key_to_restore_with(content, path))


def _find(weights: Mapping[str, Tensor], path: Path) -> Any:
    """Detect the architecture from the weights and return spandrel's model descriptor."""
    import spandrel  # imported lazily because it takes several seconds

    try:
        found = spandrel.MAIN_REGISTRY.load(dict(weights))
    except Exception as error:  # a file that only resembles a known architecture can raise any exception
        first = ', '.join(f'{name} {tuple(value.shape)}' for name, value in list(weights.items())[:3])
        raise CheckpointError(
            f'{path} does not specify its network architecture, and spandrel failed to detect it from the weights '
            f'({first or "no tensors found"}). Pass --opt FILE.yml with the option file used for training, or with a '
            f'file that contains only network_g, for example:\n{_EXAMPLE}\nThe repository has such files in '
            'options/test, and for IMDN, PCARN-M, RRN and DMPHN in options/published.'
        ) from error
    name, problem = found.architecture.name, ''
    if not isinstance(found, spandrel.ImageModelDescriptor):
        problem = 'requires a mask in addition to the image'
    elif (found.input_channels, found.output_channels) not in ((3, 3), (1, 1)):
        problem = f'maps {found.input_channels} channel(s) to {found.output_channels} (expected RGB or grayscale)'
    elif found.size_requirements.square:
        problem = 'only accepts square images'
    if problem:
        raise CheckpointError(f'{path} is not supported for video restoration: the {name} network {problem}.')
    return found


def _spec_of(found: Any) -> NetworkSpec:
    needs = found.size_requirements
    spec = ArchSpec(
        takes='frame', gives='frame', scale=found.scale, multiple=needs.multiple_of, smallest=max(needs.minimum, 1)
    )
    return spec.resolve(found.architecture.name, {})


@functools.lru_cache(maxsize=16)
def _spec_in(path: Path, changed: int) -> NetworkSpec:
    """Load a checkpoint and return its network's input/output specification. The result is cached.

    ``changed`` is the modification time of the file. It is only used to invalidate the cache.
    """
    return _spec_of(_find(_read(path), path))
