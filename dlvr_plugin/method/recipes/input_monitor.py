"""Warnings about inputs and settings with which ``LearnedPerceptualLoss`` runs, but does not work as intended."""

import functools
import logging
import math
from collections.abc import Callable
from statistics import fmean, pvariance
from typing import Any, TypeVar, cast

import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import private
from dlvr_plugin.method.frames.inputs import Clips
from dlvr_plugin.method.frames.masks import normalized
from dlvr_plugin.method.trainer_support.calls import warn_caller

MONITORED_CALLS = 100
"""The number of initial calls whose values are checked. Reading a value makes the CPU wait for the GPU."""

_DARK = 0.15  # the brightest value, as a fraction of the range
_FLAT = 0.05  # the standard deviation, as a fraction of the range; photographs have about 0.25
_WIDE = 0.4  # the largest standard deviation of data that fits its range
_ENOUGH_CALLS = 20  # a few crops of sky or wall do not characterize a dataset
_Init = TypeVar('_Init', bound=Callable[..., None])


def records_keywords(init: _Init) -> _Init:
    """Make a constructor store the names of the passed keywords in ``_given``, even if they have the default value."""

    @functools.wraps(init)
    def recording(self: Any, **keywords: Any) -> None:
        vars(self)['_given'] = tuple(keywords)
        init(self, **keywords)

    return cast(_Init, recording)


class InputMonitor:
    """Checks the calls of one loss, and reports each kind of problem once."""

    def __init__(self) -> None:
        self._reported: set[str] = set()
        self._calls = 0
        self._extremes = (math.inf, -math.inf)
        self._moments: list[tuple[float, float]] = []  # the mean and the variance of each target

    def warn(self, kind: str, message: str) -> None:
        """Emit a warning that points to the caller of the loss, unless this kind of problem has been reported."""
        if kind not in self._reported:
            self._reported.add(kind)
            warn_caller(f'LearnedPerceptualLoss {message}')

    def report_no_relation(self, output: Tensor, target: Tensor, num_frames: int, radius: int, is_set: bool) -> None:
        """Report that the samples are too short for the relation loss. This is normal for single-image models."""
        needed, logger = 2 * radius + 1, logging.getLogger('basicsr')
        message = f'omits the relation loss, which requires {needed} frames per sample, because it got {num_frames}.'
        if clips := _flattened_from(output, needed) or _flattened_from(target, needed):
            advice = f'The input is a flattened view of clips of shape {clips}. Pass the clips'
            self.warn('relation', f'{message} {advice}, or set relation_weight=0.')
        elif is_set:
            self.warn('relation', f'{message} Pass clips (B, T, C, H, W), or set relation_weight=0.')
        elif not self._reported & {'relation', 'images'} and logger.isEnabledFor(logging.INFO):  # not in a trial step
            self._reported.add('images')
            logger.info(f'LearnedPerceptualLoss {message}')

    def check_values(self, clips: Clips, weight: Tensor | None, value_range: tuple[float, ...], time_dim: int) -> None:
        """Check the values of the first ``MONITORED_CALLS`` calls.

        Raises:
            InvalidValueError: If ``weight``, the caller's unconverted argument, has a negative value.
        """
        if self._calls >= MONITORED_CALLS or clips.target.is_meta:
            return
        self._calls += 1
        if self._calls == 1 and clips.weight is None:
            self._check_layout(clips.target, time_dim)
        target, smallest = clips.target, [] if weight is None else [weight.detach().float().nan_to_num(0).min()]
        if clips.weight is None:
            summary = [*target.aminmax(), *torch.var_mean(target, unbiased=False)]
        else:  # masked pixels contain the mean of their channel, so they do not affect the extremes
            share = normalized(clips.weight.sign())
            center = (target * share).mean()
            summary = [*target.aminmax(), ((target - center).square() * share).mean(), center]
        lowest, highest, variance, mean, *smallest_weight = torch.stack(summary + smallest).tolist()
        if smallest_weight and smallest_weight[0] < 0:
            raise InvalidValueError(f'weight must not be negative, but it contains {smallest_weight[0]:g}.')
        if math.isfinite(variance) and (clips.weight is None or variance > 0):
            self._extremes = min(self._extremes[0], lowest), max(self._extremes[1], highest)
            self._moments.append((mean, variance))
            self._check_range(*value_range)

    def _check_range(self, black: float, white: float) -> None:
        """Warn if the data is far from the range. With the suggested range, the same data passes both checks."""
        (lowest, highest), (means, variances) = self._extremes, zip(*self._moments, strict=True)
        mean, deviation = fmean(means), math.sqrt(fmean(variances) + pvariance(means))
        is_settled = len(means) >= _ENOUGH_CALLS
        # Extremes are not enough, because sparse or heavy-tailed data exceeds any range that gives it contrast.
        is_off = (abs(mean - 0.5) > 0.25 or deviation > _WIDE) if is_settled else (not 0.1 < mean < 2 or deviation > 1)
        is_outside = is_off and (lowest < -0.25 or highest > 2)
        is_flat = (lowest > -0.25 and highest < _DARK) or (is_settled and deviation < _FLAT)
        if lowest == highest or not (is_outside or is_flat):
            return
        # The extremes are the natural range, unless a few outliers determine them.
        is_filled = deviation > 3 * _FLAT * (highest - lowest)
        suggested = (lowest, highest) if is_filled else (mean - 2 * deviation, mean + 2 * deviation)
        found, advice = (
            _format([black + each * (white - black) for each in ends]) for ends in (self._extremes, suggested)
        )
        self.warn(
            'range',
            f'expects values that fill the range ({black:g}, {white:g}), but the target has '
            f'{"the range" if is_outside else "low contrast, in the range"} {found}. If these batches are typical, set '
            f'value_range to about {advice}.',
        )

    def _check_layout(self, target: Tensor, time_dim: int) -> None:
        """Detect swapped frames and channels if the shape allows both. Frames have similar means, and colors do not."""
        if target.shape[1] != 3 or target.shape[2] not in (1, 3):
            return
        means = target.mean((3, 4))
        over_time, over_channels = ((means.amax(dim) - means.amin(dim)).median().item() for dim in (1, 2))
        if over_time > max(0.05, 5 * over_channels):
            self.warn(
                'layout',
                f'reads dimension {time_dim} as time, but the brightness along it differs as between color channels. '
                f'If dimension {3 - time_dim} is time, set time_dim={3 - time_dim}.',
            )


def _format(ends: list[float]) -> str:
    """Format a range with enough digits to show its width to about 1%."""
    digits = 2 - math.floor(math.log10(max(ends[1] - ends[0], 1e-30)))
    return '({:.12g}, {:.12g})'.format(*(round(each, digits) + 0.0 for each in ends))


def _flattened_from(images: Tensor, needed: int) -> tuple[int, ...] | None:
    """Return the shape of the clips that a batch of images is a view of, if they have at least ``needed`` frames."""
    clips = private(images, '_base', 'the loss does not detect flattened clips')
    if images.dim() != 4 or clips is None or clips.dim() != 5 or clips.shape[1] < needed:
        return None
    return tuple(clips.shape) if images.shape == (clips.shape[0] * clips.shape[1], *clips.shape[2:]) else None
