"""The frame-by-frame loop shared by the recurrent networks."""

from collections.abc import Callable, Iterable
from typing import Any

import torch
from torch import Tensor


def restore_by_steps(
    step: Callable[[Tensor, Any], tuple[Tensor, Any]], inputs: Iterable[Tensor], state: Any = None
) -> Tensor:
    """Restore a clip frame by frame, passing the state from each step to the next.

    Args:
        step: Function that takes one input and the state (None for the first frame), and returns the restored frame
            (B, C, H, W) and the new state.
        inputs: The T step inputs in temporal order, either frames (B, C, h, w) or windows.
        state: Initial state.

    Returns:
        Restored frames (B, T, C, H, W).
    """
    restored = []
    for each in inputs:
        result, state = step(each, state)
        restored.append(result)
    return torch.stack(restored, dim=1)
