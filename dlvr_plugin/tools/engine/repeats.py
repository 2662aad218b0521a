"""Reuses the result of a single-image network for held frames, as in animation and screen recordings."""

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.ops.steady import block_means, is_repeat
from dlvr_plugin.runs.inference.strategies import SavedState, ScenePart, SceneRestorer

_BLOCK = 8
# A new drawing changes some block by this much, and by several times more than the compression noise of its repeats.
_LEAST_STEP, _STEP_RATIO = 12 / 255, 5
_MOST_NOISY_REPEATS = 3  # animation on fours; a longer run could hide the start of a slow pan
_MOST_CORRELATION = 0.2  # of the background's changes before and after a new drawing; about zero for compression noise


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
