"""Tiled inference for large frames, with overlapping tiles and blended seams.

Shapes: (h, w) is the size of the low-quality frames, and (H, W) = (s * h, s * w) is the size of the restored frames.
V is the overlap in low-quality pixels: a tile extends V pixels past the center of a seam.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise, tee
from typing import NamedTuple

import torch
from torch import Tensor

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.inference.strategies import SavedState, ScenePart, SceneRestorer

ALIGNMENT = 16
"""Tiles start at multiples of this value, so that strided layers sample a tile on the same grid as the full frame."""

_BLENDED = 0.5  # width of a seam, as a fraction of the overlap


class Tile(NamedTuple):
    """The bounds of a tile in low-quality pixels. Its output is blended with the weights from ``weights_of``."""

    top: int
    bottom: int
    left: int
    right: int

    @property
    def size(self) -> tuple[int, int]:
        """The height and the width."""
        return self.bottom - self.top, self.right - self.left

    def crop(self, frame: Tensor, scale: int = 1) -> Tensor:
        """Crop this tile from an input frame (..., h, w) or, given the scale, from a restored frame (..., H, W)."""
        return frame[..., self.top * scale : self.bottom * scale, self.left * scale : self.right * scale]


def spans(length: int, side: int, overlap: int, alignment: int = ALIGNMENT) -> list[tuple[int, int]]:
    """Return the start and end of each tile along one axis. The tile size ``side`` includes the overlap.

    Raises:
        InvalidValueError: The tile size is too small for the overlap.

    >>> spans(100, 64, 16, alignment=4)
    [(0, 64), (32, 96), (36, 100)]
    >>> spans(50, 64, 16)
    [(0, 50)]
    """
    if length <= side:
        return [(0, length)]
    step = (side - 2 * overlap) // alignment * alignment
    if step < 1:
        raise InvalidValueError(
            f'The tile size must be at least {2 * overlap + alignment} pixels for an overlap of {overlap}, got '
            f'{side}. Use larger tiles or a smaller overlap.'
        )
    found = [(start, start + side) for start in range(0, length - side, step)]
    return [*found, ((length - side) // alignment * alignment, length)]


def balanced_spans(length: int, side: int, overlap: int, alignment: int = ALIGNMENT) -> list[tuple[int, int]]:
    """Return as many tiles as ``spans``, but shrink them evenly until they overlap no more than necessary.

    >>> balanced_spans(100, 64, 16, alignment=4)
    [(0, 52), (20, 76), (44, 100)]
    """
    count, shared = len(spans(length, side, overlap, alignment)), -(-2 * overlap // alignment) * alignment
    units = -(-(length - shared) // alignment)
    starts = [index * units // count * alignment for index in range(count + 1)]
    return [(start, min(following + shared, length)) for start, following in pairwise(starts)]


def tiles_of(
    size: tuple[int, int], side: int, overlap: int, alignment: int = ALIGNMENT, *, balanced: bool = False
) -> list[Tile]:
    """Return the tiles that cover a frame of size (h, w)."""
    rows, columns = ((balanced_spans if balanced else spans)(length, side, overlap, alignment) for length in size)
    return [Tile(*row, *column) for row in rows for column in columns]


def blending_weights(tiles: Sequence[Tile], size: tuple[int, int], overlap: int, scale: int) -> list[Tensor]:
    """Return the weight mask of each restored tile. At every pixel of the frame, the masks sum to 1."""
    masks = [weights_of(tile, size, overlap, scale) for tile in tiles]
    total = torch.zeros(size[0] * scale, size[1] * scale)
    for tile, mask in zip(tiles, masks, strict=True):
        tile.crop(total, scale).add_(mask)
    return [mask.div_(tile.crop(total, scale)) for tile, mask in zip(tiles, masks, strict=True)]


def weights_of(tile: Tile, size: tuple[int, int], overlap: int, scale: int) -> Tensor:
    """Return the unnormalized weight mask (H, W) used to blend a restored tile with its neighbors.

    The weights ramp down from 1 to 0 toward each edge shared with another tile. The ramp lies about ``overlap`` input
    pixels inside the edge, so the outermost pixels do not contribute to the output.
    """
    (height, width), (top, bottom, left, right) = size, tile
    rows = _ramp(bottom - top, top > 0, bottom < height, overlap, scale)
    columns = _ramp(right - left, left > 0, right < width, overlap, scale)
    return rows[:, None] * columns


def _ramp(length: int, begins_inside: bool, ends_inside: bool, overlap: int, scale: int) -> Tensor:
    positions = (torch.arange(length * scale) + 0.5) / scale
    distance = torch.full_like(positions, float('inf'))
    if begins_inside:
        distance = torch.minimum(distance, positions)
    if ends_inside:
        distance = torch.minimum(distance, length - positions)
    band = max(_BLENDED * overlap, 1)
    return ((distance - overlap) / band + 0.5).clamp(0, 1)


class Tiled(SceneRestorer):
    """Splits frames of size (h, w) into tiles, restores each tile independently, and blends the outputs."""

    def __init__(
        self,
        make: Callable[[], SceneRestorer],
        tiles: Sequence[Tile],
        *,
        size: tuple[int, int],
        overlap: int,
        scale: int,
    ) -> None:
        self._tiles, self._scale = tiles, scale
        self._restorers = [make() for _ in tiles]
        self.has_state = self._restorers[0].has_state
        self._result_size = size[0] * scale, size[1] * scale
        self._weights = blending_weights(tiles, size, overlap, scale)

    def starts(self, scene: range) -> range:
        """Return the frame indices in a scene at which processing can start or resume."""
        return self._restorers[0].starts(scene)

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the input frames required to restore the given frame range."""
        return self._restorers[0].needed(part)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames tile by tile and yield the blended frames (see ``SceneRestorer``)."""
        results = [
            restorer.restore(map(tile.crop, copy), part)
            for restorer, tile, copy in zip(self._restorers, self._tiles, tee(frames, len(self._tiles)), strict=True)
        ]
        for restored in zip(*results, strict=True):
            yield self._blend(restored)

    def _blend(self, restored: Sequence[Tensor]) -> Tensor:
        first = restored[0]
        self._weights = [weights.to(first.device) for weights in self._weights]
        whole = first.new_zeros(*first.shape[:2], *self._result_size)
        for tile, weights, part in zip(self._tiles, self._weights, restored, strict=True):
            tile.crop(whole, self._scale).add_(part * weights)
        return whole

    def save_state(self) -> SavedState:
        """Return the hidden states of all tiles."""
        return [restorer.save_state() for restorer in self._restorers]

    def load_state(self, saved: SavedState) -> None:
        """Load the saved hidden states of all tiles."""
        for restorer, state in zip(self._restorers, saved, strict=True):
            restorer.load_state(state)
