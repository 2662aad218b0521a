"""Keeps the ground-truth window of a ``LossNetworkModel`` in step with the batch that its host model trains on."""

from typing import Any

from basicsr.utils import get_root_logger
from torch import Tensor

from dlvr_plugin.archs.spec import find_num_frame
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.models.ground_truth_changes import follow
from dlvr_plugin.models.windows import take_window


def store_window(model: Any, data: dict[str, Any]) -> None:
    """Save the ground-truth frames for the loss network, and trim ``data`` to the frames used by the generator."""
    options = model.options
    model.sample_window = model.window = take_window(
        data['lq'],
        data['gt'],
        generator_type=model.generator_type,
        radius=options.radius,
        fake=options.fake,
        section=options.section,
        taken=find_num_frame(model.opt.get('network_g')),
    )
    data['lq'], data['gt'] = model.window.lq, model.window.gt
    model.num_frame = data['lq'].shape[1] if data['lq'].dim() == 5 else 1
    model.radius = options.radius if model.window.has_neighbours else 0
    if model.radius < options.radius and not model.said_no_window:
        get_root_logger().info(f'{model.without_window}, because the dataset returns single ground-truth frames.')
        model.said_no_window = True


def follow_augmentation(model: Any, gt: Tensor) -> None:
    """Augment the loss network's input in the same way that the BasicSR model augmented ``gt``."""
    host, num_needed = model.perceptual_calls.host, 2 * model.radius + 1
    try:
        model.window = follow(model.sample_window, gt, model.lq)
    except InvalidValueError as error:
        raise InvalidValueError(f'host_model: {host} {error}') from None
    if model.window.gt_window.shape[1] < num_needed:
        raise InvalidValueError(
            f'host_model: {host} passes {model.window.gt_window.shape[1]} frames per clip to its perceptual loss, '
            f'but the loss network requires {num_needed}. Reduce train.{model.options.section}.radius.'
        )
