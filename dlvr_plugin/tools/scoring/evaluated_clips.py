"""Utilities for reloading previously evaluated frames and verifying that they have not been modified."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_store import read_records
from dlvr_plugin.ops.resize import enlarge_image
from dlvr_plugin.stored.datasets import hash_frame_list
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, INPUT, Evaluation, input_label
from dlvr_plugin.tools.scoring.frame_sizes import mod_crop


class EvaluatedClips:
    """Reader for previously evaluated clips: a model's outputs, the ground truth or the low-quality inputs.

    Use ``open_all`` to create all readers for an evaluation. ``root`` replaces the recorded path of moved frames.
    """

    def __init__(self, evaluation: Evaluation, name: str, root: Path | None = None) -> None:
        self.name, self._evaluation = name, evaluation
        entry: Any = {'root': evaluation.get('gt_root'), 'clips': evaluation['clips']}
        if name != GROUND_TRUTH:
            entry = evaluation['input'] if name == INPUT else evaluation['methods'][name]
        root, self._measured = root or Path(entry['root']), entry['clips']
        try:
            self.clips = ComparedClips.reopen(root, evaluation, name)  # the hashes verify that the content is the same
        except DataError as error:
            raise DataError(
                f'Failed to read the evaluated frames of {name} from {root}: {error} Move the frames back to this '
                'path, or run dlvr evaluate again.'
            ) from error

    def check(self, clip: str) -> None:
        """Raise DataError if a clip is missing or has been modified since its metrics were computed."""
        frames = self._evaluation['clips'][clip]['frames']
        num_found = self.clips.num_frames(clip) if clip in self.clips.names else 0
        if num_found != len(frames):
            raise DataError(
                f'{self.name}: clip {clip} in {self.clips.root} has {num_found} frames, but the evaluation recorded '
                f'{len(frames)} frames. Put the original frames back, or run dlvr evaluate again.'
            )
        recorded = self._measured[clip]['sha256']
        found = hash_frame_list(self.clips.root, recorded) or self.clips.hash_files(clip)
        if list(found.values()) == list(recorded.values()):  # the files may have been renamed
            return
        for name, digest in found.items():
            if recorded.get(name) != digest:
                raise DataError(
                    f'{self.name}: {name} of clip {clip} in {self.clips.root} has changed since it was evaluated. Run '
                    'dlvr evaluate again.'
                )

    def warn_of_mere_list(self, clips: Sequence[str]) -> None:
        """Warn if an LMDB dataset cannot be checked for modifications because no frame checksums were recorded."""
        is_list_only = any(hash_frame_list(self.clips.root, self._measured[clip]['sha256']) for clip in clips)
        if is_list_only and not all(record.checksum for record in read_records(self.clips.root)):
            get_root_logger().warning(
                f'{self.name}: cannot verify that the frames in {self.clips.root} are unchanged since the evaluation, '
                'because it records only the frame list. Run dlvr evaluate again to record checksums.'
            )

    @property
    def scale(self) -> int:
        """The factor by which the frames are upscaled for display."""
        return self._evaluation['input']['scale'] if self.name == INPUT else 1

    @property
    def label(self) -> str:
        """The display name of the clips."""
        return input_label(self.scale) if self.name == INPUT else self.name

    def read_frames(self, clip: str, start: int = 0, stop: int | None = None) -> Iterator[np.ndarray]:
        """Yield a range of a clip's frames as BGR uint8 images (h, w, 3), cropped as in the evaluation."""
        multiple = 1 if self.name == INPUT else self._evaluation['protocol'].get('mod_crop', 1)
        return (mod_crop(image, multiple) for image in self.clips.read_frames(clip, start, stop))

    def read_shown(self, clip: str) -> Iterator[np.ndarray]:
        """Yield a clip's frames as BGR uint8 images (h, w, 3), upscaled to the output resolution for display.

        Raises:
            DataError: If a frame cannot be read, or an input frame has the wrong size.
        """
        size = tuple(self._evaluation['clips'][clip]['size'])
        for index, image in enumerate(self.read_frames(clip)):
            found = tuple(self.scale * side for side in image.shape[:2])
            if self.name == INPUT and found != size:
                raise DataError(
                    f'Size mismatch: input frame {self.clips.where(clip, index)} has size {image.shape[:2]} (h, w), '
                    f'which is {found} after {self.scale}x upscaling, but the restored frames have size {size}.'
                )
            yield enlarge_image(image, self.scale)


def open_all(evaluation: Evaluation) -> list[EvaluatedClips]:
    """Return a reader for each model's outputs, followed by readers for the inputs and ground truth, if available."""
    return [EvaluatedClips(evaluation, name) for name in _names_in(evaluation)]


def _names_in(evaluation: Evaluation) -> list[str]:
    references = [name for name, key in ((INPUT, 'input'), (GROUND_TRUTH, 'gt_root')) if key in evaluation]
    return [*evaluation['methods'], *references]


def check_remaining(evaluation: Evaluation, clips: Collection[str], roots: Mapping[str, Path] | None = None) -> None:
    """Raise DataError if an evaluated clip has changed. Deleted clips pass, because their scores remain valid."""
    for name in _names_in(evaluation):
        try:
            reader = EvaluatedClips(evaluation, name, (roots or {}).get(name))
        except DataError:
            continue
        for clip in sorted(set(clips).intersection(reader.clips.names)):
            reader.check(clip)


def choose_clips(evaluation: Evaluation, wanted: Sequence[str] | None) -> list[str]:
    """Return the clips in ``wanted``, or all if None, in evaluation order. Raise InvalidValueError for unknown ones."""
    clips = list(evaluation['clips'])
    if unknown := [clip for clip in wanted or [] if clip not in clips]:
        raise InvalidValueError(
            f'The evaluation has no clip named {", ".join(unknown)}. Available clips: {", ".join(clips)}.'
        )
    return [clip for clip in clips if not wanted or clip in wanted]
