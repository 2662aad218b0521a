"""Constant-memory inference with sliding windows, recurrent steps, fading windows and skipped repeats."""

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, Literal, NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.core.errors import NonFiniteOutputError
from dlvr_plugin.ops.frame_windows import Padding, window_indices
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.ops.steady import block_means, is_repeat
from dlvr_plugin.runs.inference.strategies import OverlappingChunks, SavedState, ScenePart, SceneRestorer
from dlvr_plugin.tools.engine.tiling import Tile

WINDOW_FRAMES, FADED_FRAMES = 16, 4
"""The defaults of ``dlvr restore``, chosen by their PSNR and flicker on the validation clips."""
_BLOCK = 8
# A new drawing changes some block by this much, and by several times more than the compression noise of its repeats.
_LEAST_STEP, _STEP_RATIO = 12 / 255, 5
_MOST_NOISY_REPEATS = 3  # animation on fours; a longer run could hide the start of a slow pan
_MOST_CORRELATION = 0.2  # of the background's changes before and after a new drawing; about zero for compression noise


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


# Runs a whole-clip network on short windows of a scene, and blends them in time and across tiles.
# Shapes: (h, w) is the size of the low-quality frames, and (H, W) is the size of the restored frames.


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


class _Hold(NamedTuple):
    """The last frame that was restored, and its repeats so far."""

    frame: Tensor
    result: Tensor
    latest: Tensor  # the last repeat, or the frame itself
    step: float  # the change from the previous input frame to ``frame``
    num_noisy: int  # repeats that were not identical to their previous frame
    drawing: Tensor | None  # the last new drawing before ``frame``, or the first frame of the scene
    was_held: bool  # whether that drawing stayed unchanged until ``frame`` replaced it


class SkipRepeats(SceneRestorer):
    """Passes only new frames to a single-image restorer. The decision applies to the whole frame, including all tiles.

    Identical frames are always skipped. With flicker removal, which keeps a state, so are frames that differ only by
    compression noise. Two frames of a compressed slow pan or fade can differ even less than that, so a repeat must also
    closely follow a much larger change, such as a new drawing. A subtitle or a clock causes such a change as well, so
    the rest of the frame must not have been drifting before it.
    """

    def __init__(self, restorer: SceneRestorer) -> None:
        self._restorer, self.has_state = restorer, restorer.has_state
        self._hold: _Hold | None = None

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the required input frames."""
        return self._restorer.needed(part)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore the new frames in a range, and repeat the last result for the others (see ``SceneRestorer``)."""
        if part.start == part.scene_start:
            self._hold = None
        waiting: deque[Tensor] = deque()
        results = self._restorer.restore((waiting.popleft() for _ in range(part.start, part.stop)), part)
        for frame in frames:
            hold = self._hold = self._hold and _on_device(self._hold, frame.device)
            if hold is not None and torch.equal(frame, hold.latest):
                self.num_reused += 1
            elif hold is not None and _is_noisy_repeat(frame, hold):
                self._hold = hold._replace(latest=frame, num_noisy=hold.num_noisy + 1)
                self.num_reused += 1
            else:
                step, drawing, was_held = _history(frame, hold if self.has_state else None)
                hold = self._hold = None  # frees the previous result before the next one is computed
                waiting.append(frame)
                self._hold = _Hold(frame, next(results), frame, step, 0, drawing, was_held)
            assert self._hold is not None
            yield self._hold.result

    def save_state(self) -> SavedState:
        """Return the state of the wrapped restorer, followed by a dict that describes the held frame."""
        saved = self._restorer.save_state()
        if self._hold is None or not self.has_state:
            return saved
        hold = _on_device(self._hold, torch.device('cpu'))
        # Without tiles, the state already contains the result, and torch.save stores a shared tensor only once.
        same = (each for each in saved if isinstance(each, Tensor) and torch.equal(each, hold.result))
        return [*saved, hold._replace(result=next(same, hold.result))._asdict()]

    def load_state(self, saved: SavedState) -> None:
        """Load the result of ``save_state``."""
        self._hold = _Hold(**saved[-1]) if saved and isinstance(saved[-1], dict) else None
        self._restorer.load_state(saved if self._hold is None else saved[:-1])


def _on_device(hold: _Hold, device: torch.device) -> _Hold:
    return _Hold._make(each.to(device) if isinstance(each, Tensor) else each for each in hold)


def _history(frame: Tensor, hold: _Hold | None) -> tuple[float, Tensor | None, bool]:
    """Return ``step``, ``drawing`` and ``was_held`` for a new frame that follows ``hold``."""
    if hold is None:
        return 0.0, None, True
    step = _peak_change(frame, hold.latest)
    drawing = hold.frame if hold.step > _LEAST_STEP or hold.drawing is None else hold.drawing
    return step, drawing, step > _LEAST_STEP and (drawing is hold.latest or is_repeat(hold.latest, drawing))


def _is_noisy_repeat(frame: Tensor, hold: _Hold) -> bool:
    return (
        hold.step > _LEAST_STEP
        and hold.was_held
        and hold.num_noisy < _MOST_NOISY_REPEATS
        and _STEP_RATIO * _peak_change(frame, hold.frame) < hold.step
        and is_repeat(frame, hold.frame)
        and not _continues_change(frame, hold)
    )


def _continues_change(frame: Tensor, hold: _Hold) -> bool:
    """Return True if the areas outside the new drawing keep changing in the same direction, as in a dissolve."""
    if hold.drawing is None:
        return False
    earlier, later = hold.frame - hold.drawing, frame - hold.frame
    is_background = F.max_pool2d(_block_means(earlier.abs()), 3, 1, 1) < hold.step / _STEP_RATIO
    pairs = (earlier, later), (earlier, earlier), (later, later)
    shared, first, second = ((_block_means(one * other) * is_background).sum() for one, other in pairs)
    return bool(shared > _MOST_CORRELATION * (first * second).sqrt())


def _peak_change(frame: Tensor, other: Tensor) -> float:
    """Return the mean absolute difference in the block that changes the most."""
    return float(_block_means((frame - other).abs_()).max())


def _block_means(values: Tensor) -> Tensor:
    return block_means(values.sum(1, keepdim=True), _BLOCK) / values.shape[1]
