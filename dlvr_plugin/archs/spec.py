"""Specifications of the input and output shapes that network architectures support.

A custom architecture declares its spec as a class attribute::

    class MyNet(nn.Module):
        spec = ArchSpec(takes='window', gives='frame', scale='upscale', num_frame='num_frame', multiple=4)

Use ``register_spec`` to attach a spec to a third-party class, and ``spec_of`` to look one up. Specs are used for config
validation, training and inference. Input validation is skipped for architectures that have no spec.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple, TypeVar

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import hash_source
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.registries import ARCH_REGISTRY

Takes = Literal['frame', 'window', 'clip']
Gives = Literal['frame', 'clip']
Number = int | str | Callable[[Mapping[str, Any]], int]
"""An integer, the name of a constructor argument, or a function of all constructor arguments."""
Layers = Sequence[str] | Callable[[Mapping[str, Any]], Sequence[str]]

_Arch = TypeVar('_Arch', bound=type[nn.Module])


class WindowParts(NamedTuple):
    """A sliding-window network split into two stages, so that overlapping windows can share per-frame features.

    Attributes:
        extract: Function that takes the network and frames (N, C, h, w), and returns their feature tensors (N, ...).
        restore: Function that takes the network, the feature tensors (B * T, ...) and the windows (B, T, C, h, w), and
            returns the network output (B, C, H, W).
        source: Hash of the original ``forward`` method that the two stages reimplement. Only set for networks that
            are defined in another package.
    """

    extract: Callable[[Any, Tensor], tuple[Tensor, ...]]
    restore: Callable[[Any, tuple[Tensor, ...], Tensor], Tensor]
    source: str | None = None


@dataclass(frozen=True, kw_only=True)
class ArchSpec:
    """Input/output specification of an architecture, valid for any constructor arguments.

    Assign it to the class attribute ``spec`` of a network, or attach it with ``register_spec``. Each of ``scale``,
    ``num_frame``, ``multiple``, ``smallest`` and ``min_frames`` can be an integer, the name of a constructor argument,
    or a function that receives the mapping of all constructor arguments.

    Attributes:
        takes: Input type: 'frame' (B, C, h, w), 'window' (B, num_frame, C, h, w) around the frame to restore, or
            'clip' (B, T, C, h, w) of any length.
        gives: Output type: 'frame' (B, C, H, W) or 'clip' (B, T, C, H, W).
        scale: Upscaling factor, H / h.
        num_frame: Number of frames per window. None unless ``takes`` is 'window'.
        multiple: Required divisor of the input height and width.
        smallest: Minimum input height and width.
        min_frames: Minimum clip length, if ``takes`` is 'clip'.
        is_recurrent: Whether the network has a hidden state, so that its output depends on frames outside the window.
        step: Name of the method ``step(frame, state) -> (restored, state)`` that restores the next frame of a clip.
            The state is None for the first frame. Without such a method, the whole clip is passed at once.
        first_state: Name of the method that builds the initial state from the first frame. None if the initial state
            is all zeros.
        step_frames: Number of input frames per step. With 1, a step receives the frame (B, C, h, w). Otherwise it
            receives a centered window (B, step_frames, C, h, w), padded by repeating the clip's first and last frames.
        parts: Two-stage form of a sliding-window network. None if each window must be processed as a whole.
        channels_last: Whether a single-image network accepts channels-last input, which speeds up CPU convolutions.
            Code that calls ``view`` on its features may not support this format.
        prefers_torch: Whether OpenVINO is slower than PyTorch for this architecture and is only used on request.
        reconstruction: Names of the last layers, which turn features into the restored frame, or a function of the
            constructor arguments that returns them. ``train.freeze_g: all_but_reconstruction`` trains only these.
        center: Name of the constructor argument with the index of the restored frame in a window. Without it, or if its
            value is None, the middle frame is restored.

    Raises:
        InvalidValueError: If the attributes are inconsistent.
    """

    takes: Takes
    gives: Gives
    scale: Number = 1
    num_frame: Number | None = None
    multiple: Number = 1
    smallest: Number = 1
    min_frames: Number = 1
    is_recurrent: bool = False
    step: str | None = None
    first_state: str | None = None
    step_frames: int = 1
    parts: WindowParts | None = None
    channels_last: bool = False
    prefers_torch: bool = False
    reconstruction: Layers = ()
    center: str | None = None

    def __post_init__(self) -> None:
        if self.takes != 'clip' and self.gives == 'clip':
            raise InvalidValueError(f"ArchSpec: takes={self.takes!r} requires gives='frame', got {self.gives!r}.")
        if (self.takes == 'window') != (self.num_frame is not None):
            raise InvalidValueError(
                f"ArchSpec: num_frame must be set if and only if takes='window', got num_frame={self.num_frame!r} "
                f'with takes={self.takes!r}.'
            )
        if self.parts is not None and self.takes != 'window':
            raise InvalidValueError(f"ArchSpec: parts requires takes='window', got takes={self.takes!r}.")
        if self.channels_last and self.takes != 'frame':
            raise InvalidValueError(f"ArchSpec: channels_last requires takes='frame', got takes={self.takes!r}.")
        if self.step is not None and not self.is_recurrent:
            raise InvalidValueError(f'ArchSpec: step={self.step!r} requires is_recurrent=True.')
        if self.step is None and self.first_state is not None:
            raise InvalidValueError(f'ArchSpec: first_state={self.first_state!r} requires step to be set.')
        if self.step is None and self.step_frames != 1:
            raise InvalidValueError(f'ArchSpec: step_frames={self.step_frames} requires step to be set.')

    def resolve(self, name: str, arguments: Mapping[str, Any]) -> 'NetworkSpec':
        """Resolve this spec to a ``NetworkSpec`` for specific constructor arguments.

        Args:
            name: Architecture name.
            arguments: All constructor arguments, including defaults.
        """
        return NetworkSpec(
            arch=name,
            takes=self.takes,
            gives=self.gives,
            scale=_resolve(self.scale, arguments),
            num_frame=_resolve(self.num_frame, arguments),
            multiple=_resolve(self.multiple, arguments) or 1,
            smallest=_resolve(self.smallest, arguments) or 1,
            min_frames=_resolve(self.min_frames, arguments) or 1,
            is_recurrent=self.is_recurrent,
            step=self.step,
            first_state=self.first_state,
            step_frames=self.step_frames,
            parts=self.parts,
            channels_last=self.channels_last,
            prefers_torch=self.prefers_torch,
            reconstruction=_resolve_layers(self.reconstruction, arguments),
            off_center=self._off_center(arguments),
        )

    def _off_center(self, arguments: Mapping[str, Any]) -> tuple[str, int] | None:
        index, length = _resolve(self.center, arguments), _resolve(self.num_frame, arguments)
        if self.center is None or index is None or not length or index in (length // 2, length // 2 - length):
            return None
        return self.center, index


@dataclass(frozen=True, kw_only=True)
class NetworkSpec:
    """Input/output specification of a configured network: an ``ArchSpec`` resolved for specific arguments.

    It has the attributes of ``ArchSpec``, and the architecture's name in ``arch``. ``scale`` and ``num_frame`` are None
    if the arguments do not determine them. If the network does not restore the middle of its window, ``off_center`` has
    the name and the value of the argument that selects the frame.
    """

    arch: str
    takes: Takes
    gives: Gives
    scale: int | None
    num_frame: int | None
    multiple: int
    smallest: int
    min_frames: int
    is_recurrent: bool
    step: str | None
    first_state: str | None
    step_frames: int
    parts: WindowParts | None
    channels_last: bool
    prefers_torch: bool = False
    reconstruction: tuple[str, ...] = ()
    off_center: tuple[str, int] | None = None

    def padded(self, side: int) -> int:
        """Round a height or width up to the nearest size that the network supports."""
        return -(-max(side, self.smallest) // self.multiple) * self.multiple

    def describe_off_center(self) -> str | None:
        """Return the problem for data that centers each window on its target, or None if there is no problem."""
        if self.off_center is None or self.num_frame is None:
            return None
        return (
            f'network_g.{self.off_center[0]} is {self.off_center[1]}, but the middle of a window of {self.num_frame} '
            f'frames has the index {self.num_frame // 2}, so {self.arch} would restore the wrong frame. Set it to ~.'
        )

    def check_frames(self, shape: Sequence[int], option: str = 'num_frame') -> None:
        """Check that the network supports the number of input frames in a sample.

        Args:
            shape: Shape of the low-quality input, (B, C, h, w) or (B, T, C, h, w).
            option: Name of the option that sets the number of frames, used in the error message.

        Raises:
            InvalidValueError: If the window has the wrong length or the clip is too short.
        """
        number, name = shape[1] if len(shape) == 5 else 1, f'network_g ({self.arch})'
        if self.takes == 'window' and self.num_frame not in (None, number):
            raise InvalidValueError(
                f'{option} must be {self.num_frame} to match the window length of {name}, got {number}.'
            )
        if self.takes == 'clip' and number < self.min_frames:
            raise InvalidValueError(
                f'{option} must be at least {self.min_frames}, the minimum clip length of {name}, got {number}.'
            )

    def check_sample(self, shape: Sequence[int], scale: int | None) -> None:
        """Check that a training sample has a scale, frame count and size that the network supports.

        Args:
            shape: Shape of the low-quality input, (B, C, h, w) or (B, T, C, h, w).
            scale: Value of the ``scale`` option, or None if it is not set.

        Raises:
            InvalidValueError: If the sample is not supported. The message starts with the option to change.
        """
        if scale is not None and self.scale not in (None, scale):
            raise InvalidValueError(f'scale must be {self.scale} to match network_g ({self.arch}), got {scale}.')
        self.check_frames(shape, 'datasets.train.num_frame')
        side, scale = min(shape[-2:]), self.scale or scale or 1
        if any(each != self.padded(each) for each in shape[-2:]):
            below = max(side // self.multiple * self.multiple, self.padded(1))
            choices = dict.fromkeys((below * scale, self.padded(side + 1) * scale))
            raise InvalidValueError(
                f'datasets.train.gt_size must be a multiple of {self.multiple * scale} and at least '
                f'{self.padded(1) * scale} for {self.arch}, got {side * scale} (low-quality crop size {side}). '
                f'Set gt_size to {" or ".join(map(str, choices))}.'
            )


_SPECS: dict[type[nn.Module], ArchSpec] = {}
SPECS_BY_NAME: dict[str, ArchSpec] = {}
"""Specs of BasicSR's architectures, keyed by module and class name."""


def _registered_spec(arch: type[nn.Module]) -> ArchSpec | None:
    spec = _SPECS.get(arch) or SPECS_BY_NAME.get(f'{arch.__module__}.{arch.__name__}')
    if spec is not None and spec.parts is not None and spec.parts.source not in (None, hash_source(arch.forward)):
        return replace(spec, parts=None)  # a fork has changed the computation that the parts reproduce
    return spec


def register_spec(spec: ArchSpec) -> Callable[[_Arch], _Arch]:
    """Return a class decorator that attaches a spec to an architecture.

    For a third-party class, call ``register_spec(spec)(Class)``.

    Args:
        spec: Input/output specification of the architecture.

    Raises:
        InvalidValueError: If a spec is already registered for the class.
    """

    def register(arch: _Arch) -> _Arch:
        if _registered_spec(arch) is not None:
            raise InvalidValueError(f'{arch.__name__} already has an ArchSpec.')
        _SPECS[arch] = spec
        return arch

    return register


def spec_of(network: Mapping[str, Any] | None) -> NetworkSpec | None:
    """Return the input/output specification of the network that an option section describes.

    Args:
        network: Option section such as ``network_g``, with ``type`` and the constructor arguments.

    Returns:
        The resolved spec, or None if ``network`` is None, or its architecture is not registered or has no spec.

    Raises:
        InvalidTypeError: If the architecture's ``spec`` attribute is not an ``ArchSpec``.

    >>> edvr = spec_of({'type': 'EDVR', 'num_frame': 7})
    >>> edvr.takes, edvr.num_frame, edvr.scale, edvr.multiple
    ('window', 7, 4, 4)
    """
    arch = find_arch((network or {}).get('type'))
    if network is None or arch is None:
        return None
    spec = _registered_spec(arch) or getattr(arch, 'spec', None)
    if spec is None:
        return None
    if not isinstance(spec, ArchSpec):
        raise InvalidTypeError(f'{arch.__name__}.spec must be an ArchSpec, got {spec!r}.')
    return spec.resolve(arch.__name__, _arguments(arch, network))


def find_num_frame(network: Mapping[str, Any] | None) -> int | None:
    """Return the number of input frames of a sliding-window network.

    The value comes from the architecture's ``ArchSpec`` if it has one, and from the ``num_frame`` constructor argument
    otherwise.

    Returns:
        The window length, or None if it cannot be determined or the network does not use a sliding window.
    """
    spec = spec_of(network)
    if spec is not None:
        return spec.num_frame
    arch = find_arch((network or {}).get('type'))
    return None if network is None or arch is None else _resolve('num_frame', _arguments(arch, network))


def find_arch(name: Any) -> type[nn.Module] | None:
    """Return the architecture class registered under a name, or None if the name is unknown."""
    for known in (name, f'{name}_basicsr'):  # BasicSR's registry also falls back to this suffix
        if known in ARCH_REGISTRY:
            return ARCH_REGISTRY.get(known)
    return None


def _arguments(arch: type[nn.Module], network: Mapping[str, Any]) -> dict[str, Any]:
    """Return a network's constructor arguments from its config, using the defaults for any that are not set."""
    parameters = inspect.signature(arch).parameters.values()
    defaults = {each.name: each.default for each in parameters if each.default is not each.empty}
    return {**defaults, **{name: value for name, value in network.items() if name != 'type'}}


def _resolve_layers(layers: Layers, arguments: Mapping[str, Any]) -> tuple[str, ...]:
    try:
        names = layers(arguments) if callable(layers) else layers
    except (KeyError, TypeError):  # the schema check reports missing arguments and wrong types
        return ()
    return (names,) if isinstance(names, str) else tuple(names)


def _resolve(number: Number | None, arguments: Mapping[str, Any]) -> int | None:
    """Evaluate an ``ArchSpec`` field for the given constructor arguments.

    Args:
        number: An integer, the name of a constructor argument, or a function of the constructor arguments.
        arguments: Constructor arguments of the network.

    Returns:
        The integer value, or None if a required argument is missing or is not an integer.
    """
    if isinstance(number, str):
        number = arguments.get(number)
    elif callable(number):
        try:
            number = number(arguments)
        except (KeyError, TypeError):  # the schema check reports missing arguments and wrong types
            return None
    return number if isinstance(number, int) and not isinstance(number, bool) else None
