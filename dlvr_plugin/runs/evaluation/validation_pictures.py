"""TensorBoard images of validation clips: side-by-side comparisons and temporal profiles."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

import cv2
import numpy as np

from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.metrics.frames import in_color
from dlvr_plugin.runs.evaluation.validation_frames import RestoredFrame

_CROP = 256  # pixels; TensorBoard scales larger images down, which hides fine patterns


@dataclass
class ClipPictures:
    """Collects TensorBoard images for the selected validation clips, or one crop if ``clips`` is None."""

    set_name: str
    clips: Sequence[str | int] | str | None
    first_clip: str = ''  # the clip of that crop; empty for single images
    # Per clip: the center frame's input, result and ground truth (if available), side by side.
    frames: dict[str, np.ndarray] = field(default_factory=dict)
    # Per clip and frame index: the center rows of the result and the ground truth, stacked vertically.
    rows: dict[str, dict[int, np.ndarray]] = field(default_factory=dict)

    def add(self, frame: RestoredFrame) -> None:
        """Add a restored frame to the side-by-side comparison image and the temporal profile of its clip."""
        if self.clips is None:
            if frame.clip == self.first_clip and frame.index == (frame.num_frames // 2 if frame.clip else 0):
                sides = [_center(in_color(image)) for image in (frame.result, frame.truth) if image is not None]
                self.frames['crop'] = line_up(sides)
            return
        if self.clips != 'all' and frame.clip not in [str(clip) for clip in self.clips]:
            return
        sides = [in_color(image) for image in (frame.result, frame.truth) if image is not None]
        if frame.index == frame.num_frames // 2:
            height, width = frame.result.shape[:2]
            lq = cv2.resize(in_color(frame.lq), (width, height), interpolation=cv2.INTER_NEAREST)
            self.frames[frame.clip] = line_up([lq, *sides])
        self.rows.setdefault(frame.clip, {})[frame.index] = np.stack([image[len(image) // 2] for image in sides])

    def merge(self, other: 'ClipPictures') -> None:
        """Merge in the images collected by another process."""
        self.frames.update(other.frames)
        for clip, rows in other.rows.items():
            self.rows.setdefault(clip, {}).update(rows)

    def log(self, tb_logger: Any, step: Any) -> None:
        """Write side-by-side comparisons and temporal profiles to TensorBoard.

        Comparisons are logged under the ``images`` tag, and temporal profiles under the ``profiles`` tag. A temporal
        profile is a slice through the video with time on the vertical axis.
        """
        for clip, image in self.frames.items():
            tb_logger.add_image(as_tag(f'images/{self.set_name}/{clip}'), _to_rgb(image), step, dataformats='HWC')
        for clip, rows in self.rows.items():
            by_time = np.stack([rows[index] for index in sorted(rows)])  # (T, sides, w, 3)
            picture = line_up([np.repeat(by_time[:, side], 4, axis=0) for side in range(by_time.shape[1])])
            tb_logger.add_image(as_tag(f'profiles/{self.set_name}/{clip}'), _to_rgb(picture), step, dataformats='HWC')


def as_tag(text: str) -> str:
    """Escape the bytes of a folder name that are not valid UTF-8, which TensorBoard rejects."""
    return text.encode(errors='backslashreplace').decode()


def _center(image: np.ndarray) -> np.ndarray:
    top, left = (max(side - _CROP, 0) // 2 for side in image.shape[:2])
    return image[top : top + _CROP, left : left + _CROP]


def _to_rgb(image: np.ndarray) -> np.ndarray:
    return np.ascontiguousarray(image[..., ::-1])
