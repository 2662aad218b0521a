"""The interface of constant-memory inference strategies, and the strategy of overlapping chunks."""

from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice, pairwise
from typing import Any, NamedTuple

import torch
from torch import Tensor

SavedState = list[Any]
"""The tensors of a hidden state or, with tiling, one such list per tile."""


class ScenePart(NamedTuple):
    """A range of video frames [start, stop) within the scene [scene_start, scene_stop)."""

    scene_start: int
    scene_stop: int
    start: int
    stop: int

    def widened(self, before: int, after: int) -> range:
        """Return this range padded by ``before`` and ``after`` frames, clamped to the scene boundaries."""
        return range(max(self.scene_start, self.start - before), min(self.scene_stop, self.stop + after))


class SceneRestorer:
    """Base class for inference strategies, which define how a network is applied to the frames of a scene.

    A scene may be split into several frame ranges (``ScenePart``) without affecting the output, as long as each range
    begins at an index returned by ``starts``. Stateful strategies (``has_state``) also require the ranges to be
    processed in order, or resumed from a saved hidden state.
    """

    has_state = False
    num_reused = 0  # frames for which the previous result was reused instead of running the network

    def starts(self, scene: range) -> range:
        """Return the frame indices in a scene at which processing can start or resume."""
        return scene

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the input frames required to restore the given frame range."""
        raise NotImplementedError

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames within a scene.

        Args:
            frames: The input frames whose indices ``needed`` returns, in order. Each is RGB (1, C, h, w) in [0, 1].
            part: The frames to restore and the bounds of their scene.

        Yields:
            The restored frames, each (1, C, H, W).
        """
        raise NotImplementedError

    def save_state(self) -> SavedState:
        """Return the hidden state after the last restored frame, or an empty list if the network is stateless."""
        return []

    def load_state(self, saved: SavedState) -> None:
        """Load a saved hidden state, to resume in the middle of a scene."""


class OverlappingChunks(SceneRestorer):
    """Restores a scene in fixed-length chunks, each padded with context frames on both sides.

    The outputs for the context frames are discarded. This approximates whole-clip inference, because information cannot
    propagate from beyond the context frames. Use ``difference_of_chunks`` to measure the approximation error. Scenes no
    longer than one chunk plus the overlap are restored in a single pass.

    Args:
        run: Maps a clip (1, T, C, h, w) to the restored clip (1, T, C, H, W).
        length: The number of frames per chunk.
        overlap: The number of context frames on each side of a chunk.
        min_frames: The minimum clip length of the network. Shorter scenes are padded by repeating their last frame.
        hold_on_cpu: Move restored frames to the CPU while they wait to be yielded.
    """

    def __init__(
        self,
        run: Callable[[Tensor], Tensor],
        *,
        length: int = 30,
        overlap: int = 10,
        min_frames: int = 1,
        hold_on_cpu: bool = False,
    ) -> None:
        self._run, self._length, self._overlap, self._min_frames = run, length, overlap, min_frames
        self._hold_on_cpu = hold_on_cpu

    def starts(self, scene: range) -> range:
        """Return the index of the first frame of each chunk. Processing can only start or resume at these frames."""
        # A remainder that is no longer than the overlap is merged into the last chunk.
        return range(scene.start, max(scene.stop - self._overlap, scene.start + 1), self._length)

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the required input frames, including the overlap on both sides."""
        return part.widened(self._overlap, self._overlap)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames chunk by chunk (see ``SceneRestorer``)."""
        kept: list[Tensor] = []
        first = self.needed(part).start  # index of the first buffered frame
        starts = self.starts(range(part.scene_start, part.scene_stop))
        borders = [start for start in starts if part.start <= start < part.stop]
        for start, stop in pairwise([*borders, part.stop]):
            wanted = part._replace(start=start, stop=stop).widened(self._overlap, self._overlap)
            del kept[: wanted.start - first]
            first = wanted.start
            kept += islice(frames, wanted.stop - first - len(kept))
            clip = [*kept, *kept[-1:] * (self._min_frames - len(kept))]
            restored = self._run(torch.stack(clip, dim=1))
            device = 'cpu' if self._hold_on_cpu else restored.device
            # Copies, because one view would keep the whole chunk alive while the next one is restored.
            own = deque(each.to(device, copy=True) for each in restored[:, start - first : stop - first].unbind(1))
            del restored
            while own:
                yield own.popleft()
