"""Matches a loss's output with ground truth of another shape, such as a window of frames or gray in three channels."""

from collections.abc import Mapping, Sequence
from typing import Any, TypeGuard

import torch
from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.method.frames.inputs import check_tensors

# The position and the usual names of a loss's first two arguments.
_FRAME_KEYS = ((0, 'pred', 'output', 'input', 'x'), (1, 'target', 'gt', 'y'))
# BasicSR's losses are recognized by name, because each fork has its own copies.
PIXEL_LOSSES = ('L1Loss', 'MSELoss', 'CharbonnierLoss')
_MASK_KEYS = (2, 'weight', 'mask')


def are_frames(value: Any) -> TypeGuard[Tensor]:
    """Return True for a batch of frames (B, C, H, W) or clips (B, T, C, H, W)."""
    return isinstance(value, Tensor) and value.dim() in (4, 5)


def arguments_for(
    name: str, loss: nn.Module, inputs: Sequence[Any], options: Mapping[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Adapt the arguments of a call ``loss(output, gt, ...)`` to the loss. ``name`` identifies the caller in errors.

    The center of a window is selected and clips are split into frames, if the loss cannot do so. ``WeightedTVLoss``
    gets no ground truth. Other inputs, as of a GAN loss, stay as they are.

    Raises:
        InvalidValueError: If a window has an even number of frames.
    """
    given: dict[Any, Any] = {**dict(enumerate(inputs)), **options}
    if not accepts_windows(loss):
        if keys := find_frame_keys(given):
            output, gt = (given[key] for key in keys)
            masks = [key for key in _MASK_KEYS if _is_clip(given.get(key)) and given[key].shape[:-3] == gt.shape[:-3]]
            given.update({key: target_of(name, output, given[key]) for key in (keys[1], *masks)})
            # It would take the ground truth for its weight. A weight for all channels is not ground truth.
            if is_total_variation(loss) and gt.shape[-3:] == output.shape[-3:]:
                del given[keys[1]]
        clips = [each for each in given.values() if _is_clip(each)]
        # If only one of the two is a clip, splitting it would hide that they do not match.
        is_paired = all(_is_clip(given[key]) for key in keys if key in given)
        if clips and is_paired and not _accepts_clips(loss, has_mask=len(clips) > 2):
            # Only a mask may be shared by the frames. Repeating the ground truth would hide a broadcast.
            for key in [key for key, each in given.items() if _is_clip(each)]:
                is_gt = key in keys[1:] and not is_total_variation(loss)
                given[key] = given[key].flatten(0, 1) if is_gt else _as_frames(given[key], clips[0])
    positional = tuple(each for key, each in given.items() if isinstance(key, int))
    return positional, {key: each for key, each in given.items() if isinstance(key, str)}


def _is_clip(value: Any) -> bool:
    return isinstance(value, Tensor) and value.dim() == 5


def _as_frames(clip: Tensor, output: Tensor) -> Tensor:
    sides = [b if a == 1 else a for a, b in zip(clip.shape[:2], output.shape, strict=False)]  # as for a shared mask
    return clip.expand(*sides, -1, -1, -1).flatten(0, 1)


def _accepts_clips(loss: nn.Module, *, has_mask: bool) -> bool:
    is_vgg = any(each.__name__ == 'PerceptualLoss' for each in type(loss).__mro__)
    is_masked = has_mask and type(loss).__name__ in PIXEL_LOSSES  # their mean takes axis 1 of a mask for the channels
    return bool(getattr(loss, 'accepts_clips', not (is_vgg or is_masked or is_total_variation(loss))))


def is_total_variation(loss: nn.Module) -> bool:
    """Return True for BasicSR's ``WeightedTVLoss``, which takes frames (B, C, H, W) and a weight, but no target."""
    owner = next(each for each in type(loss).__mro__ if 'forward' in vars(each))
    return owner.__name__ == 'WeightedTVLoss' and vars(owner)['forward'].__code__.co_varnames[2:3] == ('weight',)


def find_frame_keys(arguments: Mapping[Any, Any]) -> list[int | str]:
    """Return the keys of the output and the ground truth among a call's arguments, or [] unless both are tensors.

    >>> find_frame_keys({0: Tensor(), 'weight': Tensor(), 'target': Tensor()}), find_frame_keys({0: Tensor(), 1: True})
    ([0, 'target'], [])
    """
    keys = [key for names in _FRAME_KEYS for key in [name for name in names if name in arguments][:1]]
    return keys if len(keys) == 2 and all(isinstance(arguments[key], Tensor) for key in keys) else []


def accepts_windows(loss: nn.Module) -> bool:
    """Return the loss's ``accepts_windows``. A subclass with its own ``forward`` does not inherit it."""
    # torch.compile and the parallel wrappers have their own forward, which passes the inputs on unchanged.
    is_parallel = isinstance(loss, (nn.DataParallel, nn.parallel.DistributedDataParallel))
    if (inner := loss._modules.get('module' if is_parallel else '_orig_mod')) is not None:
        return accepts_windows(inner)
    owner = next(each for each in (loss, *type(loss).__mro__) if {'accepts_windows', 'forward'} & vars(each).keys())
    return bool(vars(owner).get('accepts_windows'))


def is_window_of(output: Tensor, gt: Tensor) -> bool:
    """Return True if ``gt`` has a window for each frame in ``output``, which is (B, C, H, W) or (B, 1, C, H, W)."""
    is_one_frame = output.dim() == 4 or (output.dim() == 5 and output.shape[1] == 1)
    return is_one_frame and gt.dim() == 5 and len(output) == len(gt)


def describe_wrong_range(name: str, gt: Tensor) -> str | None:
    """Return a message if the ground truth is far outside [0, 1]. This waits for the GPU."""
    lowest, highest = torch.stack(gt.detach().aminmax()).tolist()
    if lowest < -0.25 or highest > 2:
        return (
            f'{name} requires frames in [0, 1], but the ground truth ranges from {lowest:.3g} to {highest:.3g}. '
            "Rescale the output and the ground truth, or remove the dataset's mean and std."
        )
    return None


def target_of(name: str, output: Tensor, gt: Tensor) -> Tensor:
    """Return the ground truth of exactly the restored frames. ``name`` identifies the loss in the error.

    This is the center of a window. One restored frame may have a time axis. Other shapes are returned as they are.

    Raises:
        InvalidValueError: If a window has an even number of frames.
        InvalidTypeError: If an argument is not a tensor.
    """
    check_tensors(name, output, gt)
    if is_window_of(output, gt):
        center = around_center(name, gt)
        return center if output.dim() == 5 else center[:, 0]
    return gt.unsqueeze(1) if gt.dim() == 4 and is_window_of(output, gt.unsqueeze(1)) and output.dim() == 5 else gt


def around_center(name: str, window: Tensor, radius: int = 0) -> Tensor:
    """Return the ``2 * radius + 1`` central frames of a window. ``name`` identifies the loss in the error.

    Raises:
        InvalidValueError: If the window has an even number of frames.
    """
    center, is_odd = divmod(window.shape[1], 2)
    if not is_odd:
        raise InvalidValueError(
            f'{name} got one restored frame and a window of {window.shape[1]} ground-truth frames, which has no center '
            "frame. Set the dataset's num_frame to an odd number."
        )
    return window[:, center - radius : center + radius + 1]


def check_floating(name: str, output: Tensor, gt: Tensor) -> None:
    """Raise InvalidValueError for integer frames, whose range would not be [0, 1] after a conversion."""
    if not (output.is_floating_point() and gt.is_floating_point()):
        raise InvalidValueError(
            f'{name} got an output of type {output.dtype} and ground truth of type {gt.dtype}. Convert both to '
            'floating-point values in [0, 1].'
        )


def report_narrow_output(loss: nn.Module, output: Tensor, gt: Tensor) -> None:
    """Warn if the ground truth differs along an axis over which the output is broadcast.

    Both tensors have the same number of dimensions. Only the first such call of a loss is checked, because reading the
    values waits for the GPU.
    """
    first = gt[tuple(slice(1) if side == 1 else slice(None) for side in output.shape)]
    if first.shape == gt.shape or gt.is_meta or getattr(loss, '_has_checked_broadcast', False):
        return
    vars(loss)['_has_checked_broadcast'] = True
    if ((gt - first).abs() > 0).any():
        get_logger().warning(
            f'{type(loss).__name__} broadcasts an output {tuple(output.shape)} over ground truth {tuple(gt.shape)}, '
            'whose channels or samples differ, so the output is trained toward their average. Unless that is intended, '
            'give the generator the output channels of the ground truth, for example with num_out_ch.'
        )
