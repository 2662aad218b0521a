"""Gives the losses of a known step the frames that they compare, and finds the losses that broadcast instead.

Shapes: frames are (B, C, H, W), and clips and ground-truth windows are (B, T, C, H, W).
"""

import inspect
import math
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.versions import is_compiling
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.targets import (
    PIXEL_LOSSES,
    accepts_windows,
    are_frames,
    arguments_for,
    is_total_variation,
    is_window_of,
)
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.options.yaml_reader import value_at
from dlvr_plugin.weights.held_losses import LOSS_OPTIONS

# FRVSRModel and RealESRGANModel have the further ones.
_SLOTS = LOSS_OPTIONS | {f'cri_{name}': f'{name}_opt' for name in ('warp', 'pingpong', 'ldl')}
_USE_CENTER_FRAMES = (
    'Put the loss in a CombinedLoss, which passes it the center frame. Or use a dataset that returns only the center '
    'frame, such as REDSDataset, or ClipDataset with gt_frames: middle.'
)


class BroadcastError(UserError, ValueError):
    """Raised when a loss compares the wrong frames. Unlike other errors of a step, it needs no further explanation."""


def fit_loss_inputs(model: Any) -> None:
    """Make a known step call its known losses as ``CombinedLoss`` does, such as with the center of a window."""
    for _, loss in frame_losses_of(model):
        if is_fitted(model, loss):
            loss.register_forward_pre_hook(partial(_fit, is_allowed(model.opt, 'broadcast')))


def _fit(may_broadcast: bool, loss: nn.Module, inputs: tuple[Any, ...]) -> tuple[Any, ...]:
    try:
        return arguments_for(type(loss).__name__, loss, inputs, {})[0]
    except InvalidValueError as error:  # the window has no center
        if may_broadcast:
            return inputs
        raise BroadcastError(with_opt_out(str(error), 'broadcast')) from None


def log_fitted_inputs(model: Any) -> None:
    """Log how the losses can change in a run that has so far passed them the model's arguments unchanged."""
    has_windows = value_at(model.opt, ('datasets', 'train', 'num_frame')) not in (None, 1)
    for slot, outer in frame_losses_of(model):
        for name, loss in _with_nested(slot, outer):
            is_in_slot = loss is outer and is_fitted(model, loss)
            if is_total_variation(loss) and (is_in_slot or loss is not outer):
                change = 'gets frames, and no longer the ground truth as its weight'
            elif is_in_slot and has_windows:
                change = 'gets only the center frame if the ground truth of a restored frame is a window'
            elif loss is not outer and type(loss).__name__ in PIXEL_LOSSES and not _has_known_step(model):
                change = 'is averaged per frame if the model passes clips with a mask'
            else:
                continue
            get_logger().info(f'Unlike before resuming, train.{name} ({type(loss).__name__}) {change}.')


def is_fitted(model: Any, loss: nn.Module) -> bool:
    """Return True if ``fit_loss_inputs`` applies to a loss. A run without the plugin keeps BasicSR's numbers."""
    is_understood = is_known_code(type(loss).forward) or not getattr(loss, 'accepts_clips', True)
    is_understood &= not accepts_windows(loss)
    return is_understood and _has_known_step(model) and capabilities_of(model.opt).uses_plugin


def _has_known_step(model: Any) -> bool:
    steps = [vars(each)['optimize_parameters'] for each in type(model).__mro__ if 'optimize_parameters' in vars(each)]
    return bool(steps) and all(map(is_known_code, steps))


def frame_losses_of(model: Any) -> Iterator[tuple[str, nn.Module]]:
    """Yield the option and the object of each loss that compares frames. TorchScript has no hooks, and is omitted."""
    for attribute, name in _SLOTS.items():
        loss = vars(model).get(attribute)
        if isinstance(loss, nn.Module) and is_known_code(type(loss)):
            loss = getattr(loss, 'pixel_loss', loss)  # FRVSRModel wraps it
        if name != 'gan_opt' and isinstance(loss, nn.Module) and not isinstance(loss, torch.jit.ScriptModule):
            yield name, loss


def report_broadcasts(model: Any, warn: Callable[[str], object]) -> None:
    """Watch the first call of each loss for tensors that make it compare the wrong values.

    The call raises BroadcastError if that is certain. All processes have the same shapes, so they all raise it.
    ``warn`` receives the message for a case that may be intended.
    """
    for outer in frame_losses_of(model):
        for name, loss in _with_nested(*outer):
            if not accepts_windows(loss):
                _FirstCall(model, name, loss, warn)


def _with_nested(name: str, loss: nn.Module) -> Iterator[tuple[str, nn.Module]]:
    """Yield a loss, and the losses inside it if it is a ``CombinedLoss``, each with its option."""
    yield name, loss
    for index, each in enumerate(loss.losses if isinstance(loss, CombinedLoss) else ()):
        if not isinstance(each, torch.jit.ScriptModule):
            yield from _with_nested(f'{name}.losses[{index}]', each)


class _FirstCall:
    """Hooks that check one call of a loss. They do nothing in a compiled graph, which they would break."""

    def __init__(self, model: Any, name: str, loss: nn.Module, warn: Callable[[str], object]) -> None:
        self._name, self._warn, self._is_known = name, warn, is_known_code(type(loss))
        self._has_known_step, self._model, self._opt = _has_known_step(model), model, model.opt
        self._differences, self._watching = _Differences(), ExitStack()
        options: Any = {'always_call': True}  # also after an error, since PyTorch 2.1
        options = options if 'always_call' in inspect.signature(loss.register_forward_hook).parameters else {}
        # A deep copy of the loss shares functions, but would copy this object with its bound methods.
        self._handles = [
            loss.register_forward_pre_hook(lambda *call: self._start(*call)),
            loss.register_forward_hook(lambda *_: None if is_compiling() else self._watching.close(), **options),
            loss.register_forward_hook(lambda *call: self._check(*call)),
        ]

    def _start(self, loss: nn.Module, inputs: tuple[Any, ...]) -> None:
        if not is_compiling() and not self._is_known and _are_broadcast(*inputs[:2]):
            self._watching.enter_context(self._differences)

    def _check(self, loss: nn.Module, inputs: tuple[Any, ...], result: Any) -> None:
        if is_compiling():
            return
        for handle in self._handles:
            handle.remove()
        if is_total_variation(loss):
            self._check_total_variation(*inputs[:2])
        elif _are_broadcast(*inputs[:2]):
            output, gt = inputs[:2]
            # A custom loss may select frames itself, and a custom step may add an axis in order to broadcast over it.
            is_seen = self._is_known or (output.shape[:-3], gt.shape[:-3]) in self._differences.operands
            is_window = output.dim() == 4 and is_window_of(output, gt)
            is_unintended = is_window or (self._has_known_step and output.shape[1:-3] != gt.shape[1:-3])
            self._report(describe_broadcast(self._name, loss, output, gt), is_certain=is_seen and is_unintended)

    def _check_total_variation(self, output: Any = None, weight: Any = None) -> None:
        start, fix = f'train.{self._name}: WeightedTVLoss gets', 'Put it in a CombinedLoss, which'
        if are_frames(output) and output.dim() == 5:
            self._report(
                f'{start} clips {tuple(output.shape)}, so it takes their channels for rows. {fix} passes it frames.',
                is_certain=True,
            )
        elif weight is not None and weight is vars(self._model).get('gt'):
            self._report(
                f'{start} the ground truth as its weight, so it smooths bright areas more than dark ones. {fix} omits '
                'the ground truth.',
                is_certain=False,
            )

    def _report(self, message: str, *, is_certain: bool) -> None:
        if is_allowed(self._opt, 'broadcast') or (is_certain and capabilities_of(self._opt).uses_plugin):
            reject(self._opt, 'broadcast', message, error=BroadcastError)
        else:
            self._warn(message)


class _Differences(TorchFunctionMode):
    """Records the batch and time axes of the tensors that are subtracted, or are passed to a loss of PyTorch."""

    def __init__(self) -> None:
        super().__init__()
        self.operands: set[tuple[torch.Size, torch.Size]] = set()

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        name = getattr(func, '__name__', '')
        if ('sub' in name or name.endswith('_loss')) and _are_broadcast(*args[:2]):
            first, second = (each.shape[:-3] for each in args[:2])
            self.operands |= {(first, second), (second, first)}
        return func(*args, **(kwargs or {}))


def _are_broadcast(output: Any = None, gt: Any = None) -> bool:
    """Return True for frames that an elementwise operation accepts only by repeating one of them."""
    if not (are_frames(output) and are_frames(gt)):
        return False
    if not all(a == b or 1 in (a, b) for a, b in zip(output.shape[::-1], gt.shape[::-1], strict=False)):
        return False
    return math.prod(torch.broadcast_shapes(output.shape, gt.shape)) > min(output.numel(), gt.numel())


def describe_broadcast(name: str, loss: nn.Module, output: Tensor, gt: Tensor) -> str:
    """Return the problem and the fix for the loss ``train.NAME``, whose two arguments differ in their shapes."""
    start = f'train.{name}: {type(loss).__name__} gets'
    own = ' If this loss selects the frames itself, set accepts_windows = True in its class.'
    own *= not is_known_code(type(loss)) and output.shape[1:-3] != gt.shape[1:-3]
    if is_window_of(output, gt) and gt.shape[1] > 1:
        return (
            f'{start} one restored frame and a window of {gt.shape[1]} ground-truth frames. To compare them, it has to '
            f'broadcast the frame over the window. {_USE_CENTER_FRAMES}{own}'
        )
    if output.shape[-3:] != gt.shape[-3:]:
        fix = 'Give network_g the output channels of the ground truth, for example with num_out_ch.'
    elif (1,) in (output.shape[1:-3], gt.shape[1:-3]) and output.numel() == gt.numel():
        fix = 'Put the loss in a CombinedLoss, which matches the time axis.'
    else:
        fix = 'Use a dataset with the ground truth of all restored frames, such as ClipDataset with gt_frames: all.'
    return (
        f'{start} an output {tuple(output.shape)} and ground truth {tuple(gt.shape)}. To compare them, it has to '
        f'broadcast one over the other. {fix}{own}'
    )
