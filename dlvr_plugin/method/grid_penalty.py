"""A penalty on the grid artifacts that upsampling layers produce when they are trained to synthesize texture."""

import torch.nn.functional as F
from torch import Tensor


def grid_penalty(output: Tensor, target: Tensor, period: int = 4) -> Tensor:
    """Measure grid artifacts as the amplitude of the error component that repeats every ``period`` pixels.

    The error is averaged over the frame separately for each pixel position within a ``period`` x ``period`` cell.
    Texture errors cancel out, while grid artifacts do not. A uniform brightness or color shift is not penalized.

    Args:
        output: Restored frames (..., H, W).
        target: Ground-truth frames of the same shape.
        period: Period of the grid in pixels. Grids whose period divides it are also penalized.

    >>> import torch
    >>> stripes = torch.tensor([0.1, -0.1]).repeat(1, 8, 4)
    >>> grid_penalty(stripes, torch.zeros(1, 8, 8)), grid_penalty(torch.ones(1, 8, 8), torch.zeros(1, 8, 8))
    (tensor(0.1000), tensor(0.))
    """
    height, width = (side - side % period for side in output.shape[-2:])
    error = (output - target)[..., :height, :width].reshape(-1, 1, height, width)
    means = F.pixel_unshuffle(error, period).mean((2, 3))
    return (means - means.mean(1, keepdim=True)).abs().mean()
