"""A sum of losses that fits into one loss option of any model."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Any

from torch import Tensor, nn

from dlvr_plugin.core.declarations import NOT_EMPTY, Built, check_arguments
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.losses.loss_lookup import build_loss
from dlvr_plugin.losses.targets import arguments_for
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.trainer_support.calls import note_call
from dlvr_plugin.method.trainer_support.scalar_loss import as_scalar_loss

if TYPE_CHECKING:
    _Entry = Mapping[str, Any] | Callable[..., Any]
else:  # the annotations also declare the options, and an option file contains no objects
    _Entry = Mapping[str, Any]


class CombinedLoss(nn.Module):
    """The sum of several losses, for use as ``pixel_opt``, ``perceptual_opt`` or any other loss option.

    The losses are submodules, so ``state_dict()`` contains the loss network of a ``LearnedPerceptualLoss``. The
    attribute ``last_terms`` has the weighted, detached value of each loss in the last call that had a gradient.

    Args:
        losses: The losses, each with its ``type`` and its own options, such as ``loss_weight``. In Python, an entry
            can also be a module or a function.
        weights: An extra factor for each loss, for losses that have no weight of their own, or None for factors of 1.
        loss_weight: Weight of the sum.

    Raises:
        InvalidValueError: If ``losses`` is empty or names an unknown type, or ``weights`` has another length.
        InvalidTypeError: If an argument has the wrong type.
    """

    accepts_windows = True
    last_terms: Sequence[Tensor | float] = ()

    def __init__(
        self,
        *,
        losses: Annotated[Sequence[_Entry], NOT_EMPTY, Built('loss')],
        weights: Sequence[Weight] | None = None,
        loss_weight: Weight = 1.0,
    ) -> None:
        check_arguments(CombinedLoss, {'weights': weights, 'loss_weight': loss_weight})
        super().__init__()
        if not isinstance(losses, (list, tuple, nn.ModuleList)):
            raise InvalidTypeError(f'losses must be a list, such as [{{type: L1Loss}}], got {losses!r:.100}.')
        if not losses:
            raise InvalidValueError('losses must not be empty. Add a loss, such as {type: L1Loss}.')
        self.weights = [1.0] * len(losses) if weights is None else list(weights)
        if len(self.weights) != len(losses):
            raise InvalidValueError(f'weights must have as many entries as losses ({len(losses)}), got {weights}.')
        self.losses = nn.ModuleList(_as_module(each, f'losses[{index}]') for index, each in enumerate(losses))
        self.loss_weight = loss_weight

    def forward(self, *inputs: Any, **options: Any) -> Tensor:
        """Call each loss, and add up the results. Both values of a pair of a perceptual and a style loss count.

        Args:
            *inputs: Usually the output, (B, C, H, W) or (B, T, C, H, W), and ground truth of the same shape. If the
                ground truth is a window (B, T, C, H, W) for each restored frame, a loss gets only the center frame,
                unless its ``accepts_windows`` is True. BasicSR's losses for frames, and any loss whose
                ``accepts_clips`` is False, get clips as a batch of frames. ``WeightedTVLoss`` gets no ground truth.
            **options: Passed to every loss, such as the ``weight`` of a mask. Ground truth that is passed as
                ``target`` or ``gt`` is treated as in ``inputs``.

        Returns:
            A scalar tensor, which also unpacks as BasicSR's pair of a perceptual loss and a style loss.

        Raises:
            InvalidValueError: If a loss does not return scalars, or no loss returns a value.
        """
        note_call(self)
        terms: list[Tensor | float] = []
        for index, (loss, weight) in enumerate(zip(self.losses, self.weights, strict=True)):
            args, kwargs = arguments_for('CombinedLoss', loss, inputs, options)
            subject = f'losses[{index}] of CombinedLoss, {type(loss).__name__},'
            try:
                result = loss(*args, **kwargs)
            except TypeError:
                _check_signature(loss, args, kwargs, subject)
                raise
            terms.append(_weighted_sum(result, weight, subject))
        if not isinstance(total := sum(terms), Tensor):
            raise InvalidValueError('No loss in CombinedLoss returned a tensor. Give one of them a weight above 0.')
        if total.requires_grad:
            self.last_terms = [self.loss_weight * (x.detach() if isinstance(x, Tensor) else x) for x in terms]
        return as_scalar_loss(self.loss_weight * total)


def _check_signature(loss: nn.Module, args: Sequence[Any], kwargs: Mapping[str, Any], subject: str) -> None:
    try:
        inspect.signature(loss.forward).bind(*args, **kwargs)
    except TypeError as error:
        raise InvalidTypeError(
            f'{subject} does not accept the arguments of this call: {error}. Every entry gets all of them, such as a '
            'mask. Move this loss to an option that the model calls with only the output and the ground truth.'
        ) from None


def _weighted_sum(result: Any, weight: float, subject: str) -> Tensor | float:
    """Add up the scalars that a loss has returned."""
    total: Tensor | float = 0
    for value in result if isinstance(result, (tuple, list)) else (result,):
        if isinstance(value, Tensor) and value.numel() == 1:
            total = total + weight * value.reshape(())
        elif isinstance(value, (int, float)):  # some losses return a plain 0 if they have nothing to compare
            total = total + weight * value
        elif value is not None:
            found = f'the shape {tuple(value.shape)}' if isinstance(value, Tensor) else type(value).__name__
            raise InvalidValueError(
                f'{subject} must return a scalar or a pair of scalars, got {found}. Set its reduction to mean, or '
                'choose another loss.'
            )
    return total


class _Function(nn.Module):
    """Lets a ``ModuleList`` hold a function."""

    def __init__(self, function: Callable[..., Any]) -> None:
        super().__init__()
        self.function = function
        self.accepts_windows = getattr(function, 'accepts_windows', False)
        self.accepts_clips = getattr(function, 'accepts_clips', True)

    def forward(self, *inputs: Any, **options: Any) -> Any:
        return self.function(*inputs, **options)


def _as_module(entry: Any, key: str) -> nn.Module:
    loss = build_loss(entry, key) if isinstance(entry, Mapping) else entry
    if isinstance(loss, type) or not callable(loss):
        raise InvalidTypeError(
            f'{key} must be a section such as {{type: L1Loss}}, or a loss object such as L1Loss(), got {entry!r:.100}.'
        )
    owner = getattr(loss, '__self__', None)
    if isinstance(owner, nn.Module) and loss in (owner.forward, owner.__call__):
        return owner  # only a submodule is saved and moved to the device
    return loss if isinstance(loss, nn.Module) else _Function(loss)
