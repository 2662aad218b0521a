"""Splits a training sample into the generator's input and the ground-truth frames for the loss network.

Shapes: B is the batch size, T the number of frames in a clip, N the temporal radius and C the number of channels.
Low-quality frames are h x w, and ground-truth frames are H x W.
"""

from typing import NamedTuple

from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import private
from dlvr_plugin.models.host_models import GeneratorType
from dlvr_plugin.models.loss_network_options import Fake


class Window(NamedTuple):
    """A training sample, split into the parts for the generator and for the loss network.

    Attributes:
        gt_window: Ground-truth frames for the loss network, (B, T, C, H, W). T is 2N + 1, except for recurrent
            generators and single images.
        lq: The generator's input.
        gt: The ground truth for the generator's output.
        lq_neighbours: Inputs for restoring the other frames in the window, used with ``fake: generated``.
        has_neighbours: Whether the sample has neighboring frames, which the relation loss requires.
        version: The version counter of ``gt`` when the sample was split, used to detect in-place changes.
    """

    gt_window: Tensor
    lq: Tensor
    gt: Tensor
    lq_neighbours: list[Tensor]
    has_neighbours: bool
    version: int

    @property
    def is_clip(self) -> bool:
        """Whether the generator restores every frame in the window, as recurrent generators do."""
        return self.gt.dim() == 5

    @property
    def restored(self) -> Tensor:
        """The ground truth for the restored frames, (B, S, C, H, W), where S is T or 1."""
        return self.gt if self.is_clip else self.gt.unsqueeze(1)


def take_window(
    lq: Tensor,
    gt: Tensor,
    *,
    generator_type: GeneratorType,
    radius: int,
    fake: Fake,
    section: str,
    taken: int | None = None,
) -> Window:
    """Split a training sample into the generator's input and the loss network's ground-truth window.

    Args:
        lq: Low-quality frames, (B, C, h, w) or (B, T, C, h, w).
        gt: Ground truth, (B, C, H, W) or (B, T, C, H, W).
        generator_type: Type of the generator.
        radius: Temporal radius N.
        fake: 'mixed' or 'generated'. With 'generated', a sliding window needs N extra frames at each end.
        section: Name of the ``train`` subsection that sets the radius, for error messages.
        taken: Number of input frames that the generator expects, or None if unknown.

    Raises:
        InvalidValueError: If the sample has the wrong number of frames for the window.
    """
    if gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
        return Window(gt.unsqueeze(1), lq, gt, [], has_neighbours=False, version=version_of(gt))
    num_frame = gt.shape[1]
    if num_frame < 2 * radius + 1:
        raise InvalidValueError(
            f'datasets.train.num_frame must be at least {2 * radius + 1} when train.{section}.radius is {radius}, got '
            f'{num_frame}. The loss network requires 2 * radius + 1 frames.'
        )
    if generator_type == 'recurrent':
        return Window(gt, lq, gt, [], has_neighbours=True, version=version_of(gt))
    middle = num_frame // 2
    gt_window = gt[:, middle - radius : middle + radius + 1]
    if fake == 'mixed':
        return Window(gt_window, lq, gt[:, middle], [], has_neighbours=True, version=version_of(gt))
    # The sample contains the generator's input, plus N frames at each end for restoring the neighbors.
    length = 1 if generator_type == 'image' else num_frame - 2 * radius
    if taken not in (None, length) and generator_type == 'sliding_window':
        raise InvalidValueError(
            f'datasets.train.num_frame must be {taken + 2 * radius} ({taken} frames for network_g plus {2 * radius} '
            f'for train.{section}.fake: generated), got {num_frame}.'
        )
    start = middle - length // 2
    # BasicSR's EDVR calls view() on its input, so the input must be contiguous.
    inputs = [lq[:, start + n : start + n + length].contiguous() for n in range(-radius, radius + 1)]
    return Window(gt_window, inputs.pop(radius), gt[:, middle], inputs, has_neighbours=True, version=version_of(gt))


def version_of(gt: Tensor) -> int:
    """Return a counter of the in-place changes to a tensor."""
    return private(gt, '_version', 'in-place changes to gt are not detected') or 0
