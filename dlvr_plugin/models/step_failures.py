"""Explains why a dataset, a host model or a generator does not work with a ``LossNetworkModel``."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.models.generator_output import describe, explain, find_frames
from dlvr_plugin.models.host_contract import PicksOutput


def check_paired(model: Any, data: dict[str, Any]) -> None:
    """Raise InvalidValueError if a training batch is missing ``lq`` or ``gt``."""
    if missing := [name for name in ('lq', 'gt') if model.is_train and name not in data]:
        raise InvalidValueError(
            f'Samples from datasets.train are missing {" and ".join(missing)} (found {", ".join(data)}). '
            f'{model.opt["model_type"]} with host_model {model.perceptual_calls.host} requires lq and gt. Use a '
            'paired dataset such as ClipDataset.'
        )


@contextmanager
def explaining_batch(model: Any, data: dict[str, Any]) -> Iterator[None]:
    """Raise InvalidValueError if the host model's ``feed_data`` expects or creates another clip layout."""
    try:
        yield
    except (ValueError, RuntimeError, IndexError) as error:
        if not model.is_train or model.has_fitted or isinstance(error, UserError) or is_out_of_memory(error):
            raise
        raise InvalidValueError(_explain_batch(model, data['lq'], data['gt'], error)) from error
    gt = vars(model).get('gt')
    if model.is_train and torch.is_tensor(gt) and gt.dim() == 5 and gt.shape[2] != model.window.gt.shape[-3]:
        raise InvalidValueError(
            f'host_model: {model.perceptual_calls.host}.feed_data changes gt from {tuple(model.window.gt.shape)} to '
            f'{tuple(gt.shape)}, but the loss network requires clips (B, T, C, H, W). Rearrange the clips inside '
            'network_g, or use the model as model_type with LearnedPerceptualLoss and time_dim: 2.'
        )


def _explain_batch(model: Any, lq: Tensor, gt: Tensor, error: Exception) -> str:
    """Describe a failure of the host model's ``feed_data``, which usually expects another clip layout."""
    return (
        f'host_model: {model.perceptual_calls.host}.feed_data fails with "{shorten(str(error), 200)}" on lq '
        f'{tuple(lq.shape)} and gt {tuple(gt.shape)}, which is the layout for generator_type: '
        f'{model.generator_type}. '
    ) + (
        _explain_generator(model, lq, gt)
        or 'Set generator_type to image, sliding_window or recurrent to match the host model, or use it as '
        'model_type with LearnedPerceptualLoss.'
    )


@contextmanager
def explaining_step(model: Any) -> Iterator[None]:
    """Context manager that reports generator incompatibilities as a descriptive ``InvalidValueError``.

    Unrelated exceptions are propagated unchanged.
    """
    try:
        yield
    except Exception as error:
        # A loss that rejects the shapes of its inputs cannot name the cause.
        is_explained = isinstance(error, UserError) and 'got the shapes' not in str(error)
        if not (model.has_fitted or is_explained) and (problem := _explain_generator(model, model.lq, model.gt)):
            raise InvalidValueError(problem) from error
        raise
    model.has_fitted = True


def frames_of(model: Any, output: Any, shape: torch.Size) -> Tensor:
    """Extract the restored frames from G's output and reshape them to the ground-truth shape (B, S, C, H, W)."""
    if not torch.is_tensor(output) and isinstance(model, PicksOutput):
        output = model.pick_output(output)
    frames = find_frames(output, shape)
    if len(frames) == 1:
        return frames[0]
    raise InvalidValueError(
        _explain_generator(model, model.lq, model.gt)
        or (
            f'host_model: {model.perceptual_calls.host} passes {describe(output)} to its perceptual loss, but gt '
            f'has shape {tuple(shape)}. It must pass restored frames with the same shape as gt.'
        )
    )


def _explain_generator(model: Any, lq: Tensor, gt: Tensor) -> str | None:
    net = model.get_bare_model(model.net_g)
    return explain(net, lq=lq, gt=gt, num_frame=model.num_frame, generator_type=model.generator_type)
