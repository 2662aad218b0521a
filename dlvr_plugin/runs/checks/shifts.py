"""Detection of results that are misaligned with their ground truth by a frame or two, or by a pixel or two."""

import math
from collections.abc import Iterable, Mapping, Sequence
from itertools import product
from typing import NamedTuple

import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.alignment import shift_errors
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics.frames import to_grey

_REACH = 2  # the largest shift, in frames or pixels
_NUM_FRAMES = 5  # frames that are examined per clip
_NUM_IMAGES = 16  # images that are examined in a set of single images
_VIDEO_START = 120  # frames; a video is decoded from its start, so only this part is examined
_NUM_PIXELS = 2**15  # approximate number of pixels that are compared per frame
_NOISE = 0.5  # squared gray levels that are added to each error, so that rounding cannot cause a gain
_CLEAR = 0.3  # the smallest gain in dB that is reported


class Shift(NamedTuple):
    """The offset of a result: ``result[t, y, x]`` shows ``truth[t - late, y - down, x - right]``."""

    late: int = 0
    down: int = 0
    right: int = 0

    def __str__(self) -> str:
        parts = (
            (self.late, 'frame', 'late', 'early'),
            (self.down, 'pixel', 'too low', 'too high'),
            (self.right, 'pixel', 'too far right', 'too far left'),
        )
        return ' and '.join(
            f'{abs(number)} {unit}{"s" * (abs(number) > 1)} {more if number > 0 else less}'
            for number, unit, more, less in parts
            if number
        )


_STEPS = range(-_REACH, _REACH + 1)
_IN_TIME = [Shift(late=step) for step in _STEPS if step]
_IN_SPACE = [Shift(0, down, right) for down, right in product(_STEPS, _STEPS) if down or right]


def describe_shifts(gt: ClipReader, results: Mapping[str, ClipReader], clips: Sequence[str]) -> list[str]:
    """Return a warning for each method that matches the ground truth clearly better after a small shift."""
    if all(gt.num_frames(clip) == 1 for clip in clips):
        clips = clips[:: math.ceil(len(clips) / _NUM_IMAGES)]
    found: dict[str, dict[str, dict[Shift, float]]] = {}
    for clip in clips:
        length = gt.num_frames(clip)
        if any(each.kind == 'videos' for each in (gt, *results.values())):
            length = min(length, _VIDEO_START)
        margin = min(_REACH, (length - 1) // 2)
        places = sorted({round(place) for place in np.linspace(margin, length - 1 - margin, _NUM_FRAMES)})
        try:
            truth = _read_grey(gt, clip, {place + step for place in places for step in range(-margin, margin + 1)})
            restored = {method: _read_grey(result, clip, places) for method, result in results.items()}
        except DataError:  # a frame that the protocol skips may be corrupt
            continue
        for method, frames in restored.items():
            if gains := find_shifts(frames, truth):
                found.setdefault(method, {})[clip] = gains
    return [_describe(method, shifts, len(clips)) for method, shifts in found.items()]


def _describe(method: str, shifts: Mapping[str, Mapping[Shift, float]], num_clips: int) -> str:
    clip, gains = max(shifts.items(), key=lambda item: max(item[1].values()))
    options = ', or '.join(f'{shift} ({gain:.1f} dB better if aligned)' for shift, gain in gains.items())
    others = f' {len(shifts)} of {num_clips} examined clips are shifted.' if num_clips > 1 else ''
    return (
        f'{method} appears to be shifted against the ground truth, which makes its scores misleading. Clip {clip} is '
        f'{options}.{others} Check for dropped or repeated frames, and for cropping or resizing with an offset.'
    )


def _read_grey(clips: ClipReader, clip: str, indices: Iterable[int]) -> dict[int, np.ndarray]:
    wanted = set(indices)
    if clips.kind == 'videos':
        frames = enumerate(clips.read_frames(clip, 0, max(wanted) + 1))
        return {index: to_grey(image) for index, image in frames if index in wanted}
    return {index: to_grey(next(clips.read_frames(clip, index, index + 1))) for index in wanted}


def find_shifts(result: Mapping[int, np.ndarray], truth: Mapping[int, np.ndarray]) -> dict[Shift, float]:
    """Return the best shift in time and the best shift in space with their gains in dB, if the gains are clear.

    Both can explain the result if the camera pans. A shift with less than half the gain of the other is omitted.

    Args:
        result: Gray images (h, w) of some restored frames, by frame index.
        truth: Gray images of the same frames and their neighbors. They may be larger at the bottom and right.
    """
    height, width = np.min([image.shape for image in (*result.values(), *truth.values())], axis=0).tolist()
    if min(height, width) <= 4 * _REACH:
        return {}
    stride = math.isqrt(height * width // _NUM_PIXELS) | 1  # odd, so that it visits all phases of 2x and 4x upsampling
    rows, columns = (slice(_REACH, side - _REACH, stride) for side in (height, width))

    def errors(late: int, reach: int) -> np.ndarray:
        pairs = ((image[rows, columns], truth[index - late]) for index, image in result.items())
        return np.stack([shift_errors(*pair, (_REACH, _REACH), stride, reach) for pair in pairs], axis=-1) + _NOISE

    moved, found = errors(0, _REACH), {}
    delays = [each for each in _IN_TIME if all(index - each.late in truth for index in result)]
    in_time = {shift: errors(shift.late, 0)[0, 0] for shift in delays}
    in_space = {shift: moved[_REACH - shift.down, _REACH - shift.right] for shift in _IN_SPACE}
    for shifts in (in_time, in_space):
        gains = {shift: 10 * np.log10(moved[_REACH, _REACH] / each) for shift, each in shifts.items()}
        # One frame can match its neighbor by chance, and a frame of a still part gains nothing.
        clear = {shift: float(each.mean()) for shift, each in gains.items() if np.mean(each >= _CLEAR) > 1 / 3}
        if clear and max(clear.values()) >= _CLEAR:
            best = max(clear, key=clear.__getitem__)
            found[best] = clear[best]
    return {shift: gain for shift, gain in found.items() if 2 * gain >= max(found.values())}
