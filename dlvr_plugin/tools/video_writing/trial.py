"""Encodes and decodes a few frames before a job starts, to find colors that survive the encoder and the container.

Many codecs cannot signal every matrix or range, and hardware encoders differ by driver, so a table would be incomplete.
"""

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.data.video.probe import VideoInfo, probe_video
from dlvr_plugin.data.video.reader import read_frames
from dlvr_plugin.tools.video_writing.concat import SAMPLE_COLORS, write_sample
from dlvr_plugin.tools.video_writing.encoder import Encoding, info_for_encoding
from dlvr_plugin.tools.video_writing.encoder_settings import check_quality, find_encoder
from dlvr_plugin.tools.video_writing.muxer import Contents, Cut, write_file

# Errors in 8-bit levels. Rounding causes up to 3, a coarse codec a few more, and a wrong matrix or range over 10.
_EXACT, _ACCEPTABLE = 3, 8


def find_colors(info: VideoInfo, out: Path, encoding: Encoding, size: tuple[int, int]) -> VideoInfo:
    """Return ``info`` with a matrix and range that are decoded correctly from ``out``, preferably the source's.

    Raises:
        InvalidValueError: The decoded frames have another size than (H, W), or wrong colors in every color space.
    """
    first = info_for_encoding(info, encoding)
    matrix = 'bt709' if first.matrix == 'gbr' else first.matrix
    others = [replace(first, matrix=each, is_full_range=False) for each in (matrix, 'bt709', 'smpte170m')]
    if isinstance(encoding.quality, int | float):  # the user's quality may be too low to judge the colors
        encoding = replace(encoding, quality=check_quality(find_encoder(encoding.codec), None))
    errors: dict[VideoInfo, float] = {}
    for candidate in dict.fromkeys([first, *others]):
        errors[candidate] = _color_error(candidate, out, encoding, size)
        if errors[candidate] <= _EXACT:
            return candidate
    if min(errors.values()) > _ACCEPTABLE:
        raise InvalidValueError(
            f'Cannot write {out}: a test video from {encoding.codec} ({encoding.pixel_format}) has colors that are '
            f'wrong by {min(errors.values()):.0f} of 255 levels. Choose a different --codec.'
        )
    return min(errors, key=lambda each: errors[each])


def _color_error(info: VideoInfo, out: Path, encoding: Encoding, size: tuple[int, int]) -> float:
    with TemporaryDirectory() as folder:
        sample, video = write_sample(Path(folder), info, encoding, size), Path(folder) / f'test{out.suffix}'
        write_file(video, out.suffix.lower(), Contents([sample], replace(info, path=sample), Cut()), {})
        errors = []
        probed = probe_video(video, untagged='smpte170m')  # FFmpeg assumes BT.601 if the tags are lost
        for frame, color in zip(read_frames(video, num_bits=8, info=probed), SAMPLE_COLORS, strict=True):
            height, width = frame.rgb.shape[:2]
            if (height, width) != size:
                raise InvalidValueError(
                    f'Cannot write {out}: {encoding.codec} turns frames of {size[1]}x{size[0]} pixels into '
                    f'{width}x{height}. Choose a different --codec, or a size that it supports with --height or --size.'
                )
            errors.append(np.abs(np.median(frame.rgb[::8, ::8], axis=(0, 1)) - color).max())
    return float(max(errors))
