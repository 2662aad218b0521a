"""Random cropping of the loss network's input, which reduces grid artifacts caused by its strided convolutions."""

import math
from collections.abc import Callable, Sequence

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.shared_generator import shared_generator
from dlvr_plugin.core.versions import private
from dlvr_plugin.method.frames.inputs import MIN_SIZE, Clips

_TABLE_GROWTH = 128  # steps


def shift_at_random(
    clips: Sequence[Tensor], largest: int, generator: torch.Generator | None = None, *, flip: bool = False
) -> list[Tensor]:
    """Crop all clips at the same random offset to reduce grid artifacts.

    The loss network's strided convolutions always start at the first pixel, so the gradient magnitude at an output
    pixel depends on its position relative to the stride. This causes grid artifacts. A random offset removes the bias.

    During training, all batches and processes use the same offset within an iteration. The crop of a sample therefore
    does not depend on how the iteration is split into batches.

    Args:
        clips: Tensors (..., H, W), all with the same height and width.
        largest: Total number of rows and of columns to remove. The top and left offsets are sampled independently from
            0 to ``largest - 1``. With 0, the clips are returned unchanged and no random numbers are consumed.
        generator: Random generator to use if no ``shared_generator`` is active. Defaults to PyTorch's global generator.
        flip: Whether to also flip the clips at random, and to transpose square ones.

    Returns:
        The cropped clips, each (..., H - largest, W - largest).

    Raises:
        InvalidValueError: If ``largest`` is not smaller than the height and width.
    """
    if largest == 0:
        return list(clips)
    check_shift(clips[0], largest)
    generator = shared_generator() or generator
    if flip:
        return crop_and_flip(clips, lambda limit: _sent_to(clips[0].device, _sample_offsets(limit, generator)), largest)
    (top, left), (height, width) = _sample_offsets(largest, generator).tolist(), clips[0].shape[-2:]
    return [clip[..., top : top + height - largest, left : left + width - largest] for clip in clips]


def check_shift(frames: Tensor, largest: int) -> None:
    """Raise InvalidValueError if a shift would leave nothing of frames (..., H, W)."""
    height, width = frames.shape[-2:]
    if min(height, width) <= largest:
        raise InvalidValueError(
            f'random_shift: {largest} is too large for {height}x{width} frames. Reduce it or increase gt_size.'
        )


def fitting_shift(side: int, smallest: int) -> int:
    """Return the default shift for frames whose shorter side has ``side`` pixels, and a T that needs ``smallest``.

    It removes at most a quarter of the side. It is a power of two, so that it covers each of T's strides uniformly.

    >>> [fitting_shift(side, 16) for side in (256, 64, 63, 32, 24, 17)]
    [16, 16, 8, 8, 4, 0]
    """
    return next((each for each in (16, 8, 4, 2) if each <= side // 4 and each <= side - smallest), 0)


def crop_alike(clips: Sequence[Tensor], offsets: Tensor, largest: int, *, flip: bool = False) -> list[Tensor]:
    """Remove ``largest`` rows and columns from clips (..., H, W), without reading the two offsets from the device.

    With ``flip``, an axis is also reversed if its offset is in the upper half of the range.
    """

    def positions(side: int, offset: Tensor) -> Tensor:
        kept = offset + torch.arange(side - largest, device=offsets.device)
        return kept.where(2 * offset < largest, kept.flip(0)) if flip else kept

    return _select(clips, *map(positions, clips[0].shape[-2:], offsets))


def crop_and_flip(clips: Sequence[Tensor], sample: Callable[[int], Tensor], largest: int) -> list[Tensor]:
    """Crop clips as ``crop_alike`` does, and apply one of the eight symmetries of a square, or four of a rectangle.

    T's filters prefer some directions, which the generator would draw as hatching. ``sample(n)`` returns two random
    integers below n, on the device of the clips.
    """
    numbers, (height, width) = sample(4 * largest), clips[0].shape[-2:]

    def positions(side: int, number: Tensor) -> Tensor:
        kept = number // 4 + torch.arange(side - largest, device=numbers.device)
        return kept.where(number % 2 == 0, kept.flip(0))

    indices = positions(height, numbers[0])[:, None] * width + positions(width, numbers[1])
    return _gather(clips, indices.where(numbers[0] % 4 < 2, indices.T) if height == width else indices)


def crop_unmasked(clips: Clips, sample: Callable[[int], Tensor], largest: int, *, flip: bool = False) -> Clips:
    """Crop each sample as ``crop_alike`` would if its masked border were not there.

    The remaining pixels move to the top left, so that they have the same alignment with T's strides. The rest of the
    frame is 0 in both clips and in the weights. Fewer rows and columns are removed if the region is small or sparse,
    so the frame keeps its size. ``sample(n)`` returns two random integers below n.
    """
    assert clips.weight is not None
    is_used = clips.weight.sum((1, 2)) > 0  # (B, H, W)
    height, width = is_used.shape[1:]
    index = torch.arange(side := max(height, width), device=is_used.device)
    lines = torch.stack([F.pad(each, (0, side - each.shape[1])) for each in (is_used.any(2), is_used.any(1))])
    start = index.expand_as(lines).masked_fill(~lines, side).amin(2, keepdim=True)  # (2, B, 1), for rows and columns
    length = (index * lines).amax(2, keepdim=True) + 1 - start
    # The crop stays larger than all holes in the bounding box together, so it cannot miss a thin region.
    area = length[0] * length[1]
    holes = (area - is_used.sum((1, 2))[:, None]) / area
    removed = (length.amin(0) * (1 - holes.sqrt()) - MIN_SIZE).long().clamp(0, largest)
    # The remainders of these numbers are the offsets that an unmasked crop of any small size would get.
    numbers = sample(math.lcm(largest, *range(1, 17))) if largest else removed.new_zeros(2)
    count, choices = length - removed, removed.clamp_min(1)
    offset = numbers.view(2, 1, 1) % choices
    kept = start + offset + (index.where(2 * offset < choices, count - 1 - index) if flip else index)
    (rows, columns), (has_row, has_column) = kept[:, :, None, None], (index < count)[:, :, None, None]
    rows, columns = rows[..., :height].clamp(0, height - 1), columns[..., :width].clamp(0, width - 1)
    is_inside = has_row[..., :height, None] & has_column[..., None, :width]
    return Clips(*(each * is_inside for each in _select((clips.output, clips.target, clips.weight), rows, columns)))


def _select(clips: Sequence[Tensor], rows: Tensor, columns: Tensor) -> list[Tensor]:
    return _gather(clips, rows[..., None] * clips[0].shape[-1] + columns[..., None, :])


def _gather(clips: Sequence[Tensor], indices: Tensor) -> list[Tensor]:
    size, flat = indices.shape[-2:], indices.flatten(-2)
    return [clip.flatten(-2).gather(-1, flat.expand(*clip.shape[:-2], -1)).unflatten(-1, size) for clip in clips]


class ShiftByStep:
    """The offsets of ``shift_at_random`` with the step count as the seed, so that a state dict resumes exactly.

    The count is on the GPU and does not advance in a skipped step. Reading it would make the CPU wait. Instead, the
    offsets of all counts that it can have reached are kept in a table, and the device looks them up.

    Attributes:
        lowest: The count when it was last read.
        highest: The count if no step has been skipped since then.
    """

    def __init__(self) -> None:
        self.lowest = self.highest = 0
        self._known: tuple[Tensor, int] | None = None
        self._tables: dict[int, Tensor] = {}

    def follow(self, steps: Tensor) -> None:
        """Read the count if anything other than a training step has changed it, such as loading a checkpoint."""
        version = private(steps, '_version', 'each call of the loss waits for the GPU')
        if version is None or self._known is None or self._known[0] is not steps or self._known[1] != version:
            self.lowest = self.highest = 0 if steps.is_meta else int(steps)
            self._known, self._tables = (steps, version), {}

    def advance(self, steps: Tensor) -> None:
        """Record that a training step has added 0 or 1 to the count."""
        self.highest, self._known = self.highest + 1, (steps, getattr(steps, '_version', 0))

    def offsets(self, largest: int, steps: Tensor) -> Tensor:
        """Return the top and left offsets, each from 0 to ``largest - 1``, as a tensor on the device of ``steps``."""
        if generator := shared_generator():
            return _sent_to(steps.device, _sample_offsets(largest, generator))
        table = self._table(largest, steps.device)
        return table.index_select(0, (steps - self.lowest).view(1) % len(table))[0]

    def _table(self, largest: int, device: torch.device) -> Tensor:
        parts = [self._tables[largest]] if largest in self._tables else []
        end = self.lowest + sum(map(len, parts))
        if end <= self.highest:
            seeds, generator = range(end, self.highest + _TABLE_GROWTH), torch.Generator()
            new = torch.stack([_sample_offsets(largest, generator.manual_seed(seed)) for seed in seeds])
            self._tables[largest] = torch.cat((*parts, _sent_to(device, new)))
        return self._tables[largest]


def _sent_to(device: torch.device, temporary: Tensor) -> Tensor:
    # Before PyTorch 2.13, MPS may read the source of a non-blocking copy after it is freed (pytorch/pytorch#139550).
    return temporary.to(device, non_blocking=device.type == 'cuda')


def _sample_offsets(largest: int, generator: torch.Generator | None) -> Tensor:
    # The device is explicit, because some trainers make a GPU the default device.
    return torch.randint(largest, (2,), generator=generator, device='cpu')
