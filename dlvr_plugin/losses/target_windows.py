"""Lets a loss compare one restored frame (B, C, H, W) with a ground-truth window (B, T, C, H, W)."""

from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError


def is_window_of(output: Tensor, gt: Tensor) -> bool:
    """Return True if ``gt`` has a window for each frame in ``output``."""
    return (output.dim(), gt.dim()) == (4, 5) and len(output) == len(gt)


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
