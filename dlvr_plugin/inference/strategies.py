"""The ways to run a generator over a scene in constant memory: sliding windows, recurrent steps and chunks."""

from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice, pairwise
from typing import Any, NamedTuple

import torch
from torch import Tensor

from dlvr_plugin.ops.frame_windows import Padding, window_indices
from dlvr_plugin.ops.nested_tensors import for_each_tensor

SavedState = list[Any]
"""Tensors of a hidden state; of several states, where frames are restored in tiles, a list of those."""


class ScenePart(NamedTuple):
    """Frames ``start`` to ``stop - 1`` of a video, which lie in the scene ``scene_start`` to ``scene_stop - 1``."""

    scene_start: int
    scene_stop: int
    start: int
    stop: int

    def widened(self, before: int, after: int) -> range:
        """Return the frames of the part and its neighbours on each side, none beyond the scene."""
        return range(max(self.scene_start, self.start - before), min(self.scene_stop, self.stop + after))


class SceneRestorer:
    """A network with the way in which it goes through the frames of a scene.

    Results never depend on where a scene was cut into parts, as long as parts begin where ``starts`` says and, with
    ``has_state``, follow one another or begin with the state that was saved.
    """

    has_state = False

    def starts(self, scene: range) -> range:
        """Return the frames at which a part of a scene may begin."""
        return scene

    def needed(self, part: ScenePart) -> range:
        """Return the frames that have to be read for a part."""
        raise NotImplementedError

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a part.

        Args:
            frames: The frames ``needed``, in order, each (1, C, h, w), RGB in [0, 1].
            part: Where they are.

        Yields:
            Restored frames of the part, each (1, C, H, W).
        """
        raise NotImplementedError

    def save_state(self) -> SavedState:
        """Return the hidden state after the frame that was restored last; empty where there is none."""
        return []

    def load_state(self, saved: SavedState) -> None:
        """Go on with a state, for a part that begins within a scene."""


class SlidingWindow(SceneRestorer):
    """Restores each frame from the window around it.

    Args:
        run: Takes a window (1, T, C, h, w), or a frame (1, C, h, w) where ``num_frame`` is None, and returns the
            restored frame (1, C, H, W).
        num_frame: Frames of the window, odd; None for a network of single frames.
        padding: What stands for frames beyond the ends of a scene, as in the framework's test sets.
    """

    def __init__(
        self, run: Callable[[Tensor], Tensor], *, num_frame: int | None = None, padding: Padding = 'replicate'
    ) -> None:
        self._run, self._num_frame, self._padding = run, num_frame, padding

    def needed(self, part: ScenePart) -> range:
        """Return the frames that have to be read for a part."""
        return window_frames(part, self._num_frame or 1, self._padding)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a part, see ``SceneRestorer``."""
        if self._num_frame is None:
            yield from map(self._run, frames)
            return
        for window in windows(frames, part, self._num_frame, self._padding):
            yield self._run(window)


def window_frames(part: ScenePart, num_frame: int, padding: Padding) -> range:
    """Return the frames of all windows around the frames of a part."""
    reach = num_frame // 2 if padding == 'replicate' else num_frame - 1
    return part.widened(reach, reach)


def windows(frames: Iterator[Tensor], part: ScenePart, num_frame: int, padding: Padding) -> Iterator[Tensor]:
    """Form the window (1, T, C, h, w) around each frame of a part, of the frames that ``window_frames`` names.

    A scene that is too short for the padding is continued by its first and last frame.
    """
    length, position = part.scene_stop - part.scene_start, window_frames(part, num_frame, padding).start
    kept: dict[int, Tensor] = {}
    for middle in range(part.start, part.stop):
        found = window_indices(middle - part.scene_start, length, num_frame, padding=padding)
        indices = [part.scene_start + min(max(index, 0), length - 1) for index in found]
        while position <= max(indices):
            kept[position] = next(frames)
            position += 1
        yield torch.stack([kept[index] for index in indices], dim=1)
        for index in [index for index in kept if index <= middle - num_frame + 1]:
            del kept[index]


class StepByStep(SceneRestorer):
    """Restores each frame with the state that the one before has left; a scene begins without one.

    Args:
        step: Takes a frame (1, C, h, w), or a window (1, T, C, h, w) around it, and the state, None for the first
            frame; returns the restored frame (1, C, H, W) and the next state.
        num_frame: T; 1 for single frames.
    """

    has_state = True

    def __init__(self, step: Callable[[Tensor, Any], tuple[Tensor, Any]], *, num_frame: int = 1) -> None:
        self._step, self._num_frame = step, num_frame
        self._state: Any = None
        self._saved: list[Tensor] | None = None  # a state that was read, in the form in which it was saved

    def needed(self, part: ScenePart) -> range:
        """Return the frames that have to be read for a part."""
        return window_frames(part, self._num_frame, 'replicate')

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a part, see ``SceneRestorer``; one that begins within a scene goes on with the state that is there.

        Raises:
            RuntimeError: There is none.
        """
        if part.start == part.scene_start:
            self._state = self._saved = None
        elif self._state is None and self._saved is None:
            raise RuntimeError(f'Frame {part.start} needs the state of the frame before.')
        inputs = frames if self._num_frame == 1 else windows(frames, part, self._num_frame, 'replicate')
        for each in inputs:
            restored, self._state = self._step(each, self._resumed_state(each))
            yield restored

    def _resumed_state(self, first: Tensor) -> Any:
        """Return the state for the next step, built from saved tensors where it was read."""
        if self._saved is None:
            return self._state
        saved, self._saved = iter(self._saved), None
        _, like = self._step(first, None)  # for its form, which only the network knows
        return for_each_tensor(like, lambda tensor: next(saved).to(tensor.device, tensor.dtype))

    def save_state(self) -> SavedState:
        """Return the tensors of the state, on the CPU."""
        tensors: list[Tensor] = []
        for_each_tensor(self._state, lambda tensor: tensors.append(tensor.detach().cpu().clone()))
        return tensors

    def load_state(self, saved: SavedState) -> None:
        """Go on with a state, for a part that begins within a scene."""
        self._state, self._saved = None, list(saved)


class OverlappingChunks(SceneRestorer):
    """Restores a scene in chunks, each with its neighbours, which are restored with it and left out.

    What lies farther away than the overlap does not count, where a network of bidirectional propagation would let it;
    ``difference_of_chunks`` measures how much that matters. A scene that is not longer than a chunk and its overlap is
    restored as a whole.

    Args:
        run: Takes a clip (1, T, C, h, w) and returns it restored (1, T, C, H, W).
        length: Frames of a chunk.
        overlap: Frames on each side of it.
        min_frames: The shortest clip that the network takes; shorter scenes are continued by their last frame.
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
        """Return the frames at which a part of a scene may begin: those at which chunks do."""
        # What is left at the end of a scene and is no longer than the overlap belongs to the last chunk.
        return range(scene.start, max(scene.stop - self._overlap, scene.start + 1), self._length)

    def needed(self, part: ScenePart) -> range:
        """Return the frames that have to be read for a part."""
        return part.widened(self._overlap, self._overlap)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a part, see ``SceneRestorer``."""
        kept: list[Tensor] = []
        first = self.needed(part).start  # number of the first frame that is kept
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


def difference_of_chunks(chunks: OverlappingChunks, whole: OverlappingChunks, clip: Tensor) -> float:
    """Return the largest difference that chunks make to a clip (1, T, C, h, w) as a whole, in grey levels of 255."""
    part = ScenePart(0, clip.shape[1], 0, clip.shape[1])
    results = [torch.cat(list(each.restore(iter(clip.unbind(1)), part))) for each in (chunks, whole)]
    one, other = (result.clamp(0, 1) for result in results)
    return 255 * float((one - other).abs().max())
