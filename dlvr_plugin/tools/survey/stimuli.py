"""Stimuli for a user study: frames read from an evaluation and saved under anonymized file names."""

import os
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.core.filesystem.files import naming
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.data.degradations import Degradation, degrade_images
from dlvr_plugin.tools.report.report_page import encode_image
from dlvr_plugin.tools.scoring.evaluated_clips import EvaluatedClips
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, Evaluation
from dlvr_plugin.tools.survey.study import Stimulus, derive

GOOD, BICUBIC = '@good', '@bicubic'
"""Image sources for attention checks: the original frames, and a copy downscaled and upscaled with bicubic resampling.

Both are cropped to a multiple of the scale factor.
"""

_GT_SCALE, _RESULT_SCALE = 4, 8  # a result may itself look like a 4x upscale, so it needs stronger degradation
_CLEAR_BLUR = 3.0  # the RMS difference in code values from which a blurred copy is assumed to be recognizable
_FIXED_MTIME = 946684800  # 2000-01-01; real timestamps would reveal each file's method through the write order


class Request(NamedTuple):
    """Specifies which method, clip and frames to use when generating an image or video for a user study."""

    source: str  # name of a method, ``GOOD`` or ``BICUBIC``
    clip: str
    frames: tuple[int, ...]  # indices, in order
    frame_rate: float | None  # frames per second, or None for a still image
    copy: int = 0  # distinguishes stimuli that show the same frames
    owner: str = GROUND_TRUTH  # source of the ``GOOD`` and ``BICUBIC`` frames: the ground truth or a method


Place = tuple[str, int | None]
"""A clip and a frame index, or None for the whole clip."""

Requests = dict[Request, int]
"""Maps each distinct request to the index of its stimulus."""


class PictureFormat(NamedTuple):
    """Image encoding settings: lossless PNG, or a lossy format with a quality from 1 to 100."""

    image_format: ImageFormat
    quality: int


def write_stimuli(
    evaluation: Evaluation, requests: Mapping[Request, int], folder: Path, key: str, picture_format: PictureFormat
) -> tuple[Stimulus, ...]:
    """Write the images for all stimuli to an empty folder, using file names derived from the secret key.

    Raises:
        DataError: If a frame is missing, is corrupt, or has changed since it was evaluated.
        OSError: If a file cannot be written.
    """
    by_place: dict[tuple[str, str], list[Request]] = {}
    for request in requests:
        by_place.setdefault((_owner_of(request), request.clip), []).append(request)
    readers = {owner: EvaluatedClips(evaluation, owner) for owner, _ in by_place}
    for owner, reader in readers.items():
        reader.warn_of_mere_list([clip for each, clip in by_place if each == owner])
    sizes: dict[Request, tuple[int, int]] = {}
    with progress_bar(total=sum(len(each.frames) for each in requests), desc='Images', unit='frame') as bar:
        for (owner, clip), wanted in by_place.items():
            readers[owner].check(clip)
            for index, image in _read(readers[owner], clip, {frame for each in wanted for frame in each.frames}):
                for request in wanted:
                    if index in request.frames:
                        shown = _prepare(image, request)
                        content = encode_image(shown, *picture_format)
                        _write(folder / _file_name(key, requests[request], index, picture_format), content)
                        sizes[request] = (shown.shape[0], shown.shape[1])
                        bar.update()
    return tuple(
        Stimulus(
            size=sizes[request],
            frame_rate=request.frame_rate,
            files=tuple(_file_name(key, stimulus, index, picture_format) for index in request.frames),
        )
        for request, stimulus in requests.items()
    )


def rank_for_checks(evaluation: Evaluation, owner: str, places: Sequence[Place]) -> list[Place]:
    """Return the places that differ clearly from their blurred copies, best first, or warn and return the best one."""
    reader, differences = EvaluatedClips(evaluation, owner), dict.fromkeys(places, 0.0)
    for clip, group in groupby(places, key=lambda place: place[0]):
        reader.check(clip)
        frames, length = {frame for _, frame in group if frame is not None}, reader.clips.num_frames(clip)
        for index, image in _read(reader, clip, frames or {length // 4, length // 2, 3 * length // 4}):
            sharp, blurred = (_prepare(image, Request(each, clip, (), None, owner=owner)) for each in (GOOD, BICUBIC))
            place = clip, index if frames else None
            differences[place] = max(differences[place], cv2.norm(sharp, blurred) / sharp.size**0.5)
    ranked = sorted(places, key=lambda place: -differences[place])
    if (best := differences[ranked[0]]) < _CLEAR_BLUR:
        get_logger().warning(
            f'No sampled frame of {owner} differs clearly from its blurred copy (at most {best:.1f} code values RMS), '
            'so careful participants may fail the attention check. Use clips with more detail, or pass --checks 0.'
        )
    return [place for place in ranked if differences[place] >= _CLEAR_BLUR] or ranked[:1]


def _owner_of(request: Request) -> str:
    return request.owner if request.source in (GOOD, BICUBIC) else request.source


def _file_name(key: str, stimulus: int, frame: int, picture_format: PictureFormat) -> str:
    return f'{derive(key, f"picture/{stimulus}/{frame}")[:32]}.{picture_format.image_format}'


def _read(reader: EvaluatedClips, clip: str, wanted: set[int]) -> Iterator[tuple[int, np.ndarray]]:
    """Yield the requested frames with their indices. Video files are decoded sequentially from the start."""
    if reader.clips.kind == 'videos':
        for index, image in enumerate(reader.read_frames(clip)):
            if index in wanted:
                yield index, image
    else:
        for index in sorted(wanted):
            yield index, next(reader.read_frames(clip, index, index + 1))


def _prepare(image: np.ndarray, request: Request) -> np.ndarray:
    if request.source not in (GOOD, BICUBIC):
        return image
    scale = _GT_SCALE if request.owner == GROUND_TRUTH else _RESULT_SCALE
    height, width = (side // scale * scale for side in image.shape[:2])
    if request.source == GOOD:
        return image[:height, :width]
    small = degrade_images([image], Degradation(type='BI', scale=scale))
    return cv2.resize(small, (width, height), interpolation=cv2.INTER_CUBIC)


def _write(path: Path, content: bytes) -> None:
    with naming(path):
        path.write_bytes(content)
        os.utime(path, (_FIXED_MTIME, _FIXED_MTIME))
