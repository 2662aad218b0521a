"""Reads the frames of video files as arrays, and splits them into scenes."""

from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from fractions import Fraction
from pathlib import Path
from typing import Literal, NamedTuple

import cv2
import numpy as np
from av.video.frame import VideoFrame

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.video.color import FrameDecoder, opacity_of
from dlvr_plugin.data.video.decoder import ALLOW_CUT, OnCut, decode_video
from dlvr_plugin.data.video.fields import FieldConversion
from dlvr_plugin.data.video.probe import VideoInfo, announced_rate, open_video, probe_video
from dlvr_plugin.data.video.reading import FieldOrder

_VIEW_SIZE = (160, 90)  # the width and height at which frames are compared for scene detection
_SUDDEN = 1.5  # at a scene cut, the frame difference exceeds the previous difference by this factor
_MONOCHROME = 3.0  # code values of chroma that luma does not explain; 27 color clips measured 4.5 to 25
# The peak of the phase correlation was at most 0.35 for 1,378 pairs of unrelated images, and at least 0.8 for the
# jolts of a REDS clip, in which aligning left half of the difference.
_LEAST_PEAK, _LARGEST_REMAINDER = 0.4, 0.7
_BLACK, _SMALLEST_PICTURE = 20, 16  # a luma value, and pixels of the view


@dataclass(frozen=True)
class DecodedFrame:
    """A decoded RGB frame with its timing."""

    rgb: np.ndarray  # (h, w, 3), full-range RGB, uint8 or uint16, before rotation
    pts: int  # the presentation timestamp in ticks
    duration: int  # in ticks; 0 if the file does not specify it
    time_base: Fraction


def read_frames(
    path: str | Path,
    *,
    start: int | None = None,
    num_bits: Literal[8, 16] | None = None,
    deinterlace: bool = False,
    on_cut: OnCut | None = None,
    nearby: bool = False,
    field_order: FieldOrder | None = None,
    info: VideoInfo | None = None,
    conversion: FieldConversion | None = None,
    on_loss: Callable[[float], None] = lambda seconds: None,
) -> Iterator[DecodedFrame]:
    """Decode a video file into RGB frames with strictly increasing timestamps.

    The frames show what a player shows: the container's crop is applied, and transparent areas are black.

    ``start`` is the timestamp of the first frame, in time base units. ``num_bits`` is the output bit depth (8 or 16),
    and defaults to the smallest depth that preserves the source's precision. Pass the result of ``probe_video`` as
    ``info`` to avoid probing the file again. With ``conversion``, all timestamps are in the time base of
    ``conversion.info``. See ``decode_video`` and ``FieldConversion`` for the remaining arguments.

    Raises:
        DataError: The file cannot be probed or decoded, or the frame size changes.
    """
    info = info or probe_video(path)
    convert = FrameDecoder(
        matrix=info.matrix,
        is_full_range=info.is_full_range,
        chroma_location=info.chroma_location,
        num_bits=num_bits or (8 if info.bit_depth <= 8 else 16),
    )

    def decode(first: int | None) -> Generator[tuple[VideoFrame, int], None, None]:
        decoded = decode_video(
            info.path,
            start=first,
            deinterlace=deinterlace and conversion is None,
            on_cut=on_cut,
            nearby=nearby,
            field_order=field_order,
            keep_fields=conversion is not None,
        )
        with closing(decoded):
            for frame, pts in decoded:
                _check_size(info, frame, pts)
                yield frame, pts

    if conversion is None:
        frames, time_base = decode(start), info.time_base
    else:
        frames = conversion.frames(decode, start, order=field_order, on_loss=on_loss)
        time_base = conversion.info.time_base
    left, _, top, _ = info.crop
    visible = slice(top, top + info.size[0]), slice(left, left + info.size[1])
    with closing(frames):
        for frame, pts in frames:
            rgb = convert(frame)
            if info.has_alpha and (opacity := opacity_of(frame)) is not None:
                rgb = np.rint(rgb * opacity).astype(rgb.dtype)
            yield DecodedFrame(np.ascontiguousarray(rgb[visible]), pts, frame.duration or 0, time_base)


def _check_size(info: VideoInfo, frame: VideoFrame, pts: int) -> None:
    height, width = info.coded_size
    if (frame.height, frame.width) != (height, width):
        raise DataError(
            f'{info.path}: the frame size changes from {width}x{height} to '
            f'{frame.width}x{frame.height} at {float(pts * info.time_base):.3f} s. Resize the video to a '
            f'constant size first: ffmpeg -i VIDEO -vf scale={info.size[1]}:{info.size[0]} -c:v libx264 '
            '-crf 12 -c:a copy NEW_VIDEO.mkv.'
        )


def upright(image: np.ndarray, info: VideoInfo) -> np.ndarray:
    """Rotate (by multiples of 90 degrees) and flip a frame (h, w, c) according to the video's display matrix.

    Source: libavutil/display.h: x' = a x + c y, y' = b x + d y, for the matrix (a, b, u, c, d, v, x, y, w).
    """
    if info.display_matrix is None:
        return image
    a, b, _, c, d = info.display_matrix[:5]
    if info.rotation % 180:
        image, a, d = image.swapaxes(0, 1), c, b
    return np.ascontiguousarray(image[:: -1 if d < 0 else 1, :: -1 if a < 0 else 1])


class _View(NamedTuple):
    """A downscaled frame (90, 160, 3) in HSV and YCrCb, stored as signed integers for scene cut detection."""

    hsv: np.ndarray
    ycrcb: np.ndarray


def count_decodable_frames(path: Path, *, on_cut: OnCut | None = None, keep_fields: bool = False) -> int:
    """Count the frames of a video file by decoding it. See ``decode_video`` for the arguments and exceptions."""
    problems: list[str] = []
    # Decode to the end, so that an error reports the full count.
    number = sum(1 for _ in decode_video(path, on_cut=problems.append, keep_fields=keep_fields))
    for problem in problems:
        if on_cut is None:
            raise DataError(f'{problem}. {ALLOW_CUT}')
        on_cut(problem)
    return number


def read_frame_rate(path: Path) -> float:
    """Return the frame rate that a video file declares, or 0 if it is unknown."""
    with open_video(path) as (_, stream):
        return float(announced_rate(stream) or 0)


def read_video(path: Path, *, on_cut: OnCut | None = None) -> Iterator[np.ndarray]:
    """Decode a video file to frames (h, w, 3), BGR, uint8, in display orientation and presentation order.

    HDR and interlacing are not examined. For videos that users pass, use ``open_source``.

    If the video is truncated or has corrupt frames, ``on_cut`` is called with a message. Without ``on_cut``, an error
    is raised instead.

    Raises:
        DataError: The file cannot be opened, has no decodable frame, or is interlaced, corrupt or truncated.
    """
    info = probe_video(path)
    for frame in read_frames(path, info=info, num_bits=8, on_cut=on_cut):
        yield cv2.cvtColor(upright(frame.rgb, info), cv2.COLOR_RGB2BGR)


def split_scenes(
    frames: Iterable[np.ndarray], *, threshold: float = 27.0, min_frames: int = 1, every: int = 0
) -> Iterator[tuple[int, int, np.ndarray]]:
    """Split a sequence of frames into scenes at detected cuts.

    Args:
        frames: Frames (h, w, 3), BGR, uint8.
        threshold: A cut is detected if the mean absolute difference between consecutive frames in OpenCV's 8-bit HSV
            exceeds this value. It must also be 1.5 times the previous difference, so that fast motion is not mistaken
            for a cut. For monochrome frames, whose hue and saturation do not change at a cut, the luma difference is
            also compared with the threshold. A difference that aligning the frames explains is not a cut. 0 disables
            cut detection.
        min_frames: Scenes with fewer frames are skipped.
        every: Also start a new scene every N frames. 0 disables this.

    Yields:
        The scene index, the frame index within the scene (both zero-based), and the frame.

    Source: the metric and the default threshold of PySceneDetect's content detector.
    """
    scene, num_frames = 0, 0
    held: list[np.ndarray] = []  # the first frames of a scene, buffered until it reaches min_frames
    view: _View | None = None
    last_change = last_luma_change = float('inf')
    for number, frame in enumerate(frames):
        is_cut = bool(every) and number % every == 0
        if threshold:
            last_view, view = view, _small_view(frame)
            if last_view is not None:
                change = float(np.abs(view.hsv - last_view.hsv).mean())
                luma_change = float(np.abs(view.ycrcb[..., 0] - last_view.ycrcb[..., 0]).mean())
                is_sudden = change > max(threshold, _SUDDEN * last_change)
                if not is_sudden and luma_change > max(threshold, _SUDDEN * last_luma_change):
                    is_sudden = _is_monochrome(view) and _is_monochrome(last_view)
                is_cut |= is_sudden and not _is_camera_motion(last_view, view)
                last_change, last_luma_change = change, luma_change
        if is_cut:
            scene += int(num_frames >= min_frames)
            num_frames, held = 0, []
        num_frames += 1
        held.append(frame)
        if num_frames >= min_frames:
            for index, ready in enumerate(held, start=num_frames - len(held)):
                yield scene, index, ready
            held = []


def _small_view(frame: np.ndarray) -> _View:
    small = cv2.resize(frame, _VIEW_SIZE, interpolation=cv2.INTER_AREA)
    return _View(*(cv2.cvtColor(small, code).astype(np.int16) for code in (cv2.COLOR_BGR2HSV, cv2.COLOR_BGR2YCrCb)))


def _is_camera_motion(first: _View, second: _View) -> bool:
    """Return True if a shift of at most a third of the frame removes much of the mean luma difference."""
    before, after = (each.ycrcb[..., 0].astype(np.float32) for each in (first, second))
    # Black bars do not move with the picture.
    rows, columns = (np.flatnonzero(np.maximum(before, after).max(axis) > _BLACK) for axis in (1, 0))
    if min(len(rows), len(columns)) < _SMALLEST_PICTURE:
        return False
    before, after = (each[rows[0] + 1 : rows[-1], columns[0] + 1 : columns[-1]] for each in (before, after))
    size = before.shape[::-1]
    window = cv2.createHanningWindow(size, cv2.CV_32F)
    (right, down), peak = cv2.phaseCorrelate(before * window, after * window)
    if not (peak >= _LEAST_PEAK and 3 * abs(right) <= size[0] and 3 * abs(down) <= size[1]):
        return False
    shift = np.array([[1, 0, right], [0, 1, down]])
    aligned = cv2.warpAffine(before, shift, size, borderValue=(np.nan,))
    return float(np.nanmean(np.abs(aligned - after))) < _LARGEST_REMAINDER * float(np.abs(before - after).mean())


def _is_monochrome(view: _View) -> bool:
    """Return True if chroma is a function of luma, as in black-and-white, sepia or tinted film."""
    pixels = view.ycrcb.reshape(-1, 3).astype(np.float64)
    powers, chroma = np.vander(pixels[:, 0] / 255, 3), pixels[:, 1:]
    return float((chroma - powers @ np.linalg.lstsq(powers, chroma, rcond=None)[0]).std()) < _MONOCHROME
