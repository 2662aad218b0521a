"""Runs a whole-clip network on short windows of a scene, and blends them in time and across tiles.

Shapes: (h, w) is the size of the low-quality frames, and (H, W) is the size of the restored frames.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Literal

import torch
from torch import Tensor

from dlvr_plugin.core.errors import NonFiniteOutputError
from dlvr_plugin.runs.inference.strategies import ScenePart, SceneRestorer
from dlvr_plugin.tools.engine.tiling import Tile

WINDOW_FRAMES, FADED_FRAMES = 16, 4
"""The defaults of ``dlvr restore``, chosen by their PSNR and flicker on the validation clips."""


class FadingWindows(SceneRestorer):
    """Restores a scene in windows, and cross-fades the frames that two windows share.

    A recurrent network drifts on a static scene, so long chunks lose quality and jump at their borders. A frame's
    result does not depend on how the scene is split into parts.

    Args:
        run: Maps a clip (1, T, C, h, w) to the restored clip (1, T, C, H, W).
        step: The distance between the starts of two windows, in frames.
        fade: The number of frames that a window shares with the next. It must not exceed ``step``.
        context: Further input frames on each side, whose results are discarded as in ``OverlappingChunks``.
        min_frames: The minimum clip length of the network. Shorter scenes are padded by repeating their last frame.
        tiles: Each tile with its blending weights. Tiled results are summed in main memory, as integers.
        scale: The ratio H / h, which is needed with tiles.
        bits: The bit depth of the tiled results.
    """

    def __init__(
        self,
        run: Callable[[Tensor], Tensor],
        *,
        step: int,
        fade: int,
        context: int = 0,
        min_frames: int = 1,
        tiles: Sequence[tuple[Tile, Tensor]] = (),
        scale: int = 1,
        bits: Literal[8, 16] = 16,
    ) -> None:
        self._run, self._step, self._fade, self._context = run, step, fade, context
        self._min_frames, self._tiles, self._scale = min_frames, tiles, scale
        self._dtype, self._white = torch.uint8 if bits == 8 else torch.uint16, 2**bits - 1
        self._sums: dict[int, Tensor] = {}  # by frame index
        self._resumes_at: tuple[int, int, int] | None = None  # the scene and the frame that ``_sums`` is left over for

    def starts(self, scene: range) -> range:
        """Return the first frame of each window. Starting elsewhere would repeat more work."""
        return range(scene.start, max(scene.stop - self._fade - self._context, scene.start + 1), self._step)

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the input frames of all windows that contribute to a range."""
        windows = self._windows(part)
        return range(self._inputs(windows[0]).start, self._inputs(windows[-1]).stop)

    def _windows(self, part: ScenePart) -> list[ScenePart]:
        starts, length = self.starts(range(part.scene_start, part.scene_stop)), self._step + self._fade
        first = min(max(part.start - self._fade - starts.start, 0) // self._step, len(starts) - 1)
        return [
            part._replace(start=start, stop=part.scene_stop if start == starts[-1] else start + length)
            for start in range(starts[first], min(part.stop, starts.stop), self._step)
        ]

    def _inputs(self, window: ScenePart) -> range:
        # A short last window also reads earlier frames, because it would otherwise be softer than the others.
        missing = self._step - (window.stop - window.start) if self._fade else 0
        return window.widened(max(self._context, missing), self._context)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames window by window (see ``SceneRestorer``)."""
        continues, self._resumes_at = self._resumes_at == part[:3], None
        if not continues:
            self._sums.clear()
        kept, first = list[Tensor](), self.needed(part).start
        for window in self._windows(part):
            inputs = self._inputs(window)
            del kept[: inputs.start - first]
            first = inputs.start
            kept += islice(frames, len(inputs) - len(kept))
            start = max(window.start, part.start)
            if not (continues and window.start < part.start):
                weights = {index: self._weight(window, index) for index in range(start, window.stop)}
                self._add([*kept, *kept[-1:] * (self._min_frames - len(kept))], first, weights)
            complete = window.stop - self._fade * (window.stop < part.scene_stop)
            for index in range(start, min(complete, part.stop)):
                yield self._sums.pop(index).float().div_(self._white) if self._tiles else self._sums.pop(index)
        self._resumes_at = part.scene_start, part.scene_stop, part.stop

    def _weight(self, window: ScenePart, index: int) -> float:
        full = self._fade + 1
        rising = index - window.start + 1 if window.start > window.scene_start else full
        falling = window.stop - index if window.stop < window.scene_stop else full
        return min(rising, falling, full) / full

    def _add(self, clip: list[Tensor], first: int, weights: dict[int, float]) -> None:
        """Restore a clip that starts at frame ``first``, and add the weighted frames to the sums."""
        if not self._tiles:
            restored = self._run(torch.stack(clip, dim=1))
            for index, weight in weights.items():
                self._sums[index] = (restored[:, index - first] * weight).add_(self._sums.get(index, 0))
            return
        shape = (*clip[0].shape[:2], *(side * self._scale for side in clip[0].shape[2:]))
        self._sums |= {index: torch.zeros(shape, dtype=self._dtype) for index in weights.keys() - self._sums.keys()}
        for tile, mask in self._tiles:
            restored = self._run(torch.stack([tile.crop(frame) for frame in clip], dim=1))
            factors = mask.to(restored.device) * self._white
            for index, weight in weights.items():
                if not restored[:, index - first].sum().isfinite():  # an integer would hide it
                    raise NonFiniteOutputError(index)
                total = tile.crop(self._sums[index], self._scale)
                added = restored[:, index - first].clamp(0, 1).mul_(factors * weight).cpu()
                total.copy_(added.add_(total.float()).round_().clamp_(max=self._white))
            del restored  # before the next tile needs the memory
