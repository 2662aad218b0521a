"""Opens a video for any command: detects HDR and interlacing, and converts or rejects such frames."""

import re
from collections import deque
from collections.abc import Iterator
from contextlib import closing
from dataclasses import asdict, replace
from fractions import Fraction
from functools import cached_property
from pathlib import Path
from typing import Literal, NamedTuple

import cv2
import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import FieldMode
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.data.video.color import ToneMapper, opacity_of
from dlvr_plugin.data.video.decoder import OnCut, decode_video, interlaced_error
from dlvr_plugin.data.video.fields import looks_telecined, plan_conversion
from dlvr_plugin.data.video.interlacing import (
    Interlacing,
    contradicting_order,
    find_interlacing,
    luma_of,
    order_of,
    sample_frames,
)
from dlvr_plugin.data.video.probe import VideoInfo, open_video, probe_video
from dlvr_plugin.data.video.reader import DecodedFrame, count_decodable_frames, read_frame_rate, read_frames, upright
from dlvr_plugin.data.video.reading import FieldOrder, VideoReading

_COMBED_FRAMES = 8  # consecutive frames with the same field order that reveal an interlaced part
_ALPHA_PLACES = (0.0, 0.25, 0.5, 0.75)  # the positions at which a video with an alpha channel is examined


class TimedImage(NamedTuple):
    """An RGB frame (h, w, 3), uint8 or uint16, with its timestamp and duration in time base units."""

    image: np.ndarray
    pts: int
    duration: int


class FrameSource:
    """Base class for a sequence of frames in presentation order."""

    name: str  # the base name for outputs, without an extension
    path: Path
    info: VideoInfo | None = None  # the stream properties, if the source is a video
    time_base: Fraction  # seconds per timestamp unit
    announced: int  # the approximate number of frames; 0 if unknown
    is_picture = False  # whether the source is a single image

    def read(self, start: int | None = None, *, nearby: bool = False) -> Iterator[TimedImage]:
        """Yield frames starting at timestamp ``start``, or at the beginning if ``start`` is None.

        If ``nearby`` is True, seeking may be approximate in exchange for speed.

        Raises:
            DataError: A frame is missing, is corrupt, or differs in size from the first frame.
        """
        raise NotImplementedError

    @property
    def bit_depth(self) -> int:
        """The bits per channel of the input."""
        raise NotImplementedError

    @property
    def is_transparent(self) -> bool:
        """Whether the input has transparent pixels."""
        raise NotImplementedError

    @property
    def hides_pixels(self) -> bool:
        """Whether the input stores pixels that a viewer does not show."""
        return (self.info is not None and any(self.info.crop)) or self.is_transparent

    def opacity(self, pts: int) -> np.ndarray | None:
        """Return the opacity (h, w, 1) that the result of a frame must get, or None if the frame is opaque as read."""
        return None

    def check_fields(self) -> None:
        """Raise DataError if the container marks the frames as interlaced, but they would be read as whole frames."""

    def log_warnings(self) -> None:
        """Log warnings about input properties that reduce the output quality."""

    def fingerprint(self) -> str:
        """Return the SHA-256 hex digest of the input data."""
        raise NotImplementedError

    def frame_name(self, index: int, pts: int) -> str:
        """Return the file name for a restored frame, without an extension."""
        return f'{index:08d}'

    def has_frame_name(self, stem: str) -> bool:
        """Return True if ``stem`` matches the name of an output frame, ignoring case as some file systems do."""
        return re.fullmatch('[0-9]{8}', stem) is not None

    @property
    def files(self) -> list[Path]:
        """The input files that this source reads from."""
        return [self.path]

    def upright(self, image: np.ndarray) -> np.ndarray:
        """Rotate an input or restored frame (h, w, c) to its display orientation."""
        return image

    def color_profile(self, pts: int) -> bytes | None:
        """Return the ICC profile of a frame, or None if it has none. Videos and LMDB clips never have one."""
        return None


class VideoSource(FrameSource):
    """A video file.

    Args:
        deinterlace: Deinterlace the video if it is interlaced.
        field_order: The field order, or None to detect it.
        allow_cut: Use the readable frames of a truncated or corrupt file.
        tonemap: Tone-map HDR video to SDR (BT.709) instead of rejecting it.
        field_mode: Yield one frame per field, or reverse telecine. ``info`` then describes the converted frames.
        allow_hdr: Without ``tonemap``, yield the code values of HDR video instead of rejecting it.

    Raises:
        DataError: The file cannot be read, is fully transparent, is HDR without ``tonemap`` or ``allow_hdr``, or does
            not suit ``field_mode``.
    """

    def __init__(
        self,
        path: Path,
        *,
        deinterlace: bool = False,
        allow_cut: bool = False,
        tonemap: bool = False,
        field_order: FieldOrder | None = None,
        field_mode: FieldMode | None = None,
        allow_hdr: bool = False,
    ) -> None:
        self.path, self.name = path, path.stem
        self._deinterlace, self._allow_cut = deinterlace or field_mode is not None, allow_cut
        self._given_order, self.field_mode = field_order, field_mode
        self._probed = info = _check_alpha(probe_video(path))
        self._map = None
        if info.is_hdr and not (tonemap or allow_hdr):
            raise DataError(
                f'{path} is an HDR video ({info.transfer}), but the networks and metrics assume standard dynamic '
                'range. Add --tonemap to convert it to SDR (BT.709).'
            )
        self._conversion = None if field_mode is None else plan_conversion(info, field_mode, self.field_order)
        if self._conversion is not None:
            info = self._conversion.info
        if info.is_hdr and tonemap:
            self._map = ToneMapper(info.transfer, peak=info.peak_luminance)
            info = replace(info, matrix='bt709', transfer='bt709', primaries='bt709')
        self.info = info
        self.time_base, self.announced = info.time_base, info.num_frames
        self._has_warned = self._has_lost_frames = self._has_combing = False

    @property
    def frame_rate(self) -> float:
        """The declared frames per second after any conversion, or 0 if unknown."""
        return float(self._conversion.info.frame_rate or 0) if self._conversion else read_frame_rate(self.path)

    @property
    def bit_depth(self) -> int:
        """The bits per channel of the video stream."""
        return self._probed.bit_depth

    @cached_property
    def is_transparent(self) -> bool:
        """Whether sampled frames have transparent pixels. Many videos have an alpha channel that is opaque."""
        samples = sample_frames(self._probed, _ALPHA_PLACES, 4, nearby=True) if self._probed.has_alpha else ()
        return any(opacity_of(frame) is not None for sample in samples for frame, _ in sample)

    @cached_property
    def _interlacing(self) -> Interlacing:
        return find_interlacing(self._probed, nearby=self.field_mode is not None)

    @cached_property
    def _contradiction(self) -> FieldOrder | None:
        return contradicting_order(self._probed, self._interlacing)

    @property
    def flagged_order(self) -> FieldOrder | None:
        """The field order that applies unless the content contradicts the flags. None follows the frame flags."""
        if not self._deinterlace or self._given_order is not None:
            return self._given_order
        evidence, order = self._interlacing
        # Progressive frames pass through field matching unchanged.
        return None if evidence == 'frame flags' or (self.field_mode == 'telecine' and not evidence) else order

    @cached_property
    def field_order(self) -> FieldOrder | None:
        """The field order that is applied to every frame, or None if the frame flags are followed."""
        if self._given_order is not None:
            return self._given_order
        evidence, order = self._interlacing
        is_needed = self._deinterlace or evidence == 'frame flags'
        if is_needed and self._contradiction == 'progressive' and self.field_mode != 'telecine':
            get_logger().info(
                f'{self.path} is flagged as interlaced, but its motion shows no combing, so the frames are not '
                'deinterlaced. To override this, use --deinterlace or --double-rate with --field-order tff or bff.'
            )
            return 'progressive'
        if self._deinterlace and self._contradiction in ('tff', 'bff'):
            get_logger().info(
                f'{self.path}: the motion contradicts the flagged field order, so the detected order '
                f'({self._contradiction}) is used. Use --field-order to override it.'
            )
            return self._contradiction
        if self.flagged_order is not None and self.field_mode != 'telecine':
            reason = {'container': 'based on container metadata', 'combing': 'as detected', None: 'which is a guess'}
            flag = '--double-rate' if self.field_mode else '--deinterlace'
            get_logger().warning(
                f'{self.path} has no frames that are flagged as interlaced. All frames are deinterlaced with the '
                f'{"top" if order == "tff" else "bottom"} field first ({order}), {reason[evidence]}. Use --field-order '
                f'to change the order{"" if evidence else f", or remove {flag} if the video is progressive"}.'
            )
        return self.flagged_order

    def check_fields(self) -> None:
        """Reject video that only its container marks as interlaced. Flagged frames are rejected when they are read."""
        if self._deinterlace or self._given_order is not None:
            return
        if self._interlacing.evidence == 'container' and self._contradiction != 'progressive':
            raise interlaced_error(self.path, 'its container specifies a field order')

    def log_warnings(self) -> None:
        """Warn if the video is HDR or transparent, or looks interlaced or telecined but is not treated so."""
        if self._probed.is_hdr and self._map is None:
            get_logger().warning(
                f'{self.path} is an HDR video ({self._probed.transfer}), whose code values are used unchanged. To '
                'convert it to SDR, use dlvr evaluate --tonemap or dlvr data prepare.'
            )
        if self.is_transparent:
            get_logger().warning(f'{self.path} has an alpha channel. Its transparent areas become black.')
        if self.field_mode == 'telecine' or self._given_order == 'progressive':
            return
        evidence, order = self._interlacing
        assumed_order = None if evidence == 'frame flags' else order
        if (evidence or self._deinterlace) and looks_telecined(self._probed, assumed_order):
            get_logger().warning(
                f'{self.path} appears to be telecined film. Use --inverse-telecine to recover the original frames.'
            )
        elif not self._deinterlace and evidence == 'combing':
            get_logger().warning(
                f'{self.path} appears to be interlaced. To remove the combing artifacts, add --double-rate (one '
                'frame per field) or --deinterlace (same frame rate).'
            )

    def read(self, start: int | None = None, *, nearby: bool = False) -> Iterator[TimedImage]:
        """Yield decoded frames, starting at the timestamp ``start``."""
        return self._read(start, nearby=nearby, on_cut=self._warn_corrupt if self._allow_cut else None)

    def read_bgr(self, *, on_cut: OnCut | None = None) -> Iterator[np.ndarray]:
        """Yield all frames in display orientation as (h, w, 3), BGR, uint8. See ``decode_video`` for ``on_cut``."""
        for image, *_ in self._read(on_cut=on_cut, num_bits=8):
            rgb = image if image.dtype == np.uint8 else cv2.convertScaleAbs(image, alpha=1 / 257)
            yield cv2.cvtColor(self.upright(rgb), cv2.COLOR_RGB2BGR)

    def count_frames(self, *, on_cut: OnCut | None = None) -> int:
        """Return the number of frames that ``read_bgr`` yields. This decodes the whole file."""
        if self._conversion is not None:
            return sum(1 for _ in self._read(on_cut=on_cut, num_bits=8))
        keep_fields = self._deinterlace or self.field_order == 'progressive'
        return count_decodable_frames(self.path, on_cut=on_cut, keep_fields=keep_fields)

    def _read(
        self,
        start: int | None = None,
        *,
        nearby: bool = False,
        on_cut: OnCut | None,
        num_bits: Literal[8] | None = None,
    ) -> Iterator[TimedImage]:
        frames = read_frames(
            self.path,
            start=start,
            deinterlace=self._deinterlace,
            on_cut=on_cut,
            num_bits=num_bits if self._map is None else 16,
            nearby=nearby,
            field_order=self.field_order,
            info=self._probed,
            conversion=self._conversion,
            on_loss=self._warn_lost_frames,
        )
        if self.field_order == 'progressive' and self._given_order is None:
            frames = self._watch_for_combing(frames)
        for frame in frames:
            rgb = frame.rgb if self._map is None else self._map(frame.rgb)
            yield TimedImage(rgb, frame.pts, frame.duration)

    def _watch_for_combing(self, frames: Iterator[DecodedFrame]) -> Iterator[DecodedFrame]:
        """Yield the frames, and warn once if a part is interlaced after all. Samples can miss such a part."""
        previous, orders = None, deque[FieldOrder | None](maxlen=_COMBED_FRAMES)
        for frame in frames:
            if not self._has_combing:
                luma = luma_of(frame.rgb)
                if previous is not None and not np.array_equal(previous, luma):
                    orders.append(order_of(previous, luma))
                previous = luma
                if orders.count('tff') == _COMBED_FRAMES or orders.count('bff') == _COMBED_FRAMES:
                    self._has_combing = True
                    get_logger().warning(
                        f'{self.path} looks interlaced near {float(frame.pts * frame.time_base):.1f} s. To deinterlace '
                        f'all frames, use --deinterlace --field-order {orders[0]}.'
                    )
            yield frame

    def _warn_lost_frames(self, seconds: float) -> None:
        if not self._has_lost_frames:
            get_logger().warning(
                f'{self.path} has no steady 3:2 cadence near {seconds:.1f} s, so --inverse-telecine may drop real '
                'frames there and later. If the motion looks jerky, use --double-rate instead.'
            )
        self._has_lost_frames = True

    def _warn_corrupt(self, problem: str) -> None:
        if not self._has_warned:  # a video is read several times
            get_logger().warning(f'{problem}. Restoring the readable frames.')
        self._has_warned = True

    def upright(self, image: np.ndarray) -> np.ndarray:
        """Rotate a frame according to the video's rotation metadata."""
        return image if self.info is None else upright(image, self.info)

    def fingerprint(self) -> str:
        """Return the SHA-256 of the file."""
        return hash_file(self.path)


def _check_alpha(info: VideoInfo) -> VideoInfo:
    """Reject a video whose alpha channel hides every frame. In an AVI file, ignore that channel instead."""
    if not info.has_alpha:
        return info
    # A title or an overlay can start with any number of blank frames. Corrupt frames are reported when they are read.
    with closing(decode_video(info.path, on_cut=lambda _: None, keep_fields=True)) as frames:
        if any((opacity := opacity_of(frame)) is None or opacity.any() for frame, _ in frames):
            return info
    with open_video(info.path) as (container, _):
        if container.format.name == 'avi':  # screen recorders fill the fourth byte of a pixel with zeros
            return replace(info, has_alpha=False)
    raise DataError(
        f'{info.path} is fully transparent: its alpha channel is zero in every frame. If that channel is only padding, '
        'remove it: ffmpeg -i VIDEO -c:v ffv1 -pix_fmt bgr0 -c:a copy NEW_VIDEO.mkv.'
    )


def open_source(path: Path, reading: VideoReading | None) -> VideoSource:
    """Open a ``VideoSource``, and log all warnings about it now, so that worker processes do not repeat them.

    Unless ``reading`` selects tone mapping, HDR video is read unchanged, with a warning.
    """
    source = VideoSource(path, **asdict(reading or VideoReading()), allow_hdr=True)
    source.check_fields()
    source.log_warnings()
    _ = source.field_order  # logs a correction of the interlace flags
    return source
