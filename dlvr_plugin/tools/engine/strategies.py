"""Constant-memory inference with sliding windows and with recurrent steps."""

from collections.abc import Callable, Iterator
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.ops.frame_windows import Padding, window_indices
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.runs.inference.strategies import OverlappingChunks, SavedState, ScenePart, SceneRestorer


class SlidingWindow(SceneRestorer):
    """Restores each frame from a temporal window of neighboring frames.

    Args:
        run: Maps a window (1, T, C, h, w) to a restored frame (1, C, H, W). If ``num_frame`` is None, its input is a
            single frame (1, C, h, w).
        num_frame: The window length, which must be odd, or None for a single-image network.
        padding: The temporal padding mode at scene boundaries, as in BasicSR's test datasets.
    """

    def __init__(
        self, run: Callable[[Tensor], Tensor], *, num_frame: int | None = None, padding: Padding = 'replicate'
    ) -> None:
        self._run, self._num_frame, self._padding = run, num_frame, padding

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the required input frames, including the neighbors in each temporal window."""
        return window_frames(part, self._num_frame or 1, self._padding)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore each frame in the given range from its temporal window (see ``SceneRestorer``)."""
        inputs = frames if self._num_frame is None else windows(frames, part, self._num_frame, self._padding)
        yield from map(self._run, inputs)


def window_frames(part: ScenePart, num_frame: int, padding: Padding) -> range:
    """Return the indices of all input frames that sliding windows over the given frame range may access."""
    reach = num_frame // 2 if padding == 'replicate' else num_frame - 1
    return part.widened(reach, reach)


def windows(frames: Iterator[Tensor], part: ScenePart, num_frame: int, padding: Padding) -> Iterator[Tensor]:
    """Yield the temporal window (1, T, C, h, w) centered on each frame in the given range.

    ``frames`` must contain the input frames whose indices ``window_frames`` returns.

    If the scene is too short for the padding mode, its first and last frames are repeated.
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
    """Runs a recurrent network frame by frame. The hidden state is reset at the start of each scene.

    Args:
        step: Takes a frame (1, C, h, w) or a window (1, T, C, h, w), and the hidden state (None for the first frame).
            Returns the restored frame (1, C, H, W) and the next state.
        num_frame: The window length T, or 1 for single frames.
    """

    has_state = True

    def __init__(self, step: Callable[[Tensor, Any], tuple[Tensor, Any]], *, num_frame: int = 1) -> None:
        self._step, self._num_frame = step, num_frame
        self._state: Any = None
        self._saved: list[Tensor] | None = None  # a loaded state, still as a flat list of tensors

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the required input frames, including the neighbors in each temporal window."""
        return window_frames(part, self._num_frame, 'replicate')

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames one at a time (see ``SceneRestorer``).

        If the range starts in the middle of a scene, inference continues from the current hidden state.

        Raises:
            RuntimeError: The range starts in the middle of a scene, but no hidden state is available.
        """
        if part.start == part.scene_start:
            self._state = self._saved = None
        elif self._state is None and self._saved is None:
            raise RuntimeError(f'Cannot restore frame {part.start} without the hidden state of the previous frame.')
        inputs = frames if self._num_frame == 1 else windows(frames, part, self._num_frame, 'replicate')
        for each in inputs:
            restored, self._state = self._step(each, self._resumed_state(each))
            yield restored

    def _resumed_state(self, first: Tensor) -> Any:
        """Return the hidden state for the next step, unflattening it if it was loaded as a list of tensors."""
        if self._saved is None:
            return self._state
        saved, self._saved = iter(self._saved), None
        _, like = self._step(first, None)  # run one step to get the structure of the state
        return for_each_tensor(like, lambda tensor: next(saved).to(tensor.device, tensor.dtype))

    def save_state(self) -> SavedState:
        """Return CPU copies of the hidden state tensors."""
        tensors: list[Tensor] = list(self._saved or ())  # no frame may have been restored since it was loaded
        for_each_tensor(self._state, lambda tensor: tensors.append(tensor.detach().cpu().clone()))
        return tensors

    def load_state(self, saved: SavedState) -> None:
        """Load a saved hidden state, to resume in the middle of a scene."""
        self._state, self._saved = None, list(saved)


def difference_of_chunks(chunks: OverlappingChunks, whole: OverlappingChunks, clip: Tensor) -> float:
    """Return the maximum difference between chunked and whole-clip inference on a clip (1, T, C, h, w).

    The difference is on a 0-255 scale.
    """
    part = ScenePart(0, clip.shape[1], 0, clip.shape[1])
    results = [torch.cat(list(each.restore(iter(clip.unbind(1)), part))) for each in (chunks, whole)]
    one, other = (result.clamp(0, 1) for result in results)
    return 255 * float((one - other).abs().max())
