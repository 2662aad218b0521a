"""Random cropping of the loss network's input, which prevents grid artifacts caused by its strided convolutions."""

from collections.abc import Sequence

import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.shared_generator import shared_generator


def shift_at_random(clips: Sequence[Tensor], largest: int, generator: torch.Generator | None = None) -> list[Tensor]:
    """Crop all clips at the same random offset to prevent grid artifacts.

    The loss network's strided convolutions always start at the first pixel, so the gradient magnitude at an output
    pixel depends on its position relative to the stride. This causes grid artifacts. A random offset removes the bias.

    During training, all batches and processes use the same offset within an iteration. The crop of a sample therefore
    does not depend on how the iteration is split into batches.

    Args:
        clips: Tensors (..., H, W), all with the same height and width.
        largest: Total number of rows and of columns to remove. The top and left offsets are sampled independently from
            0 to ``largest - 1``. With 0, the clips are returned unchanged and no random numbers are consumed.
        generator: Random generator to use if no ``shared_generator`` is active. Defaults to PyTorch's global generator.

    Returns:
        The cropped clips, each (..., H - largest, W - largest).

    Raises:
        InvalidValueError: If ``largest`` is not smaller than the height and width.
    """
    if largest == 0:
        return list(clips)
    height, width = clips[0].shape[-2:]
    if min(height, width) <= largest:
        raise InvalidValueError(
            f'random_shift: {largest} is too large for {height}x{width} frames. Reduce it or increase gt_size.'
        )
    # The device is explicit, because some trainers make a GPU the default device.
    top, left = torch.randint(largest, (2,), generator=shared_generator() or generator, device='cpu').tolist()
    return [clip[..., top : top + height - largest, left : left + width - largest] for clip in clips]
