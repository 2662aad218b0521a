"""Estimates the size of a result on disk from a few restored frames."""

import shutil
from collections.abc import Sequence
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory
from typing import NamedTuple

import av
import numpy as np

from dlvr_plugin.data.video.probe import VideoInfo
from dlvr_plugin.tools.video_writing.encoder import SEGMENT_SUFFIX, Encoding, VideoWriter

_RATIO_ENCODING = Encoding('x264', 12, 'yuv444p')  # 4:4:4 accepts any frame size


class DiskUsage(NamedTuple):
    """The size of each output in bytes, or None if it is not written or not known."""

    video: float | None
    frames: float | None


def bytes_per_frame(images: Sequence[np.ndarray], info: VideoInfo, encoding: Encoding, *, interval: int) -> float:
    """Encode consecutive RGB frames (H, W, 3), and extrapolate to a video with a keyframe every ``interval`` frames.

    Raises:
        InvalidValueError: The encoder does not support the frame size.
    """
    step = info.frame_ticks  # a CRF depends on the frame duration
    with TemporaryDirectory(prefix='dlvr_') as folder:
        path = Path(folder) / f'sample{SEGMENT_SUFFIX}'
        writer = VideoWriter(path, info, size=(images[0].shape[0], images[0].shape[1]), encoding=encoding)
        try:
            for number, image in enumerate(images):
                writer.write(image, info.start + number * step, step)
            writer.close()
        finally:
            writer.discard()
        with av.open(f'file:{path}') as container:
            first, *others = (packet.size for packet in container.demux() if packet.size)
    return (first + (interval - 1) * fmean(others or [first])) / interval


def whole_to_crop_ratio(
    whole: Sequence[np.ndarray], crops: Sequence[np.ndarray], info: VideoInfo, *, interval: int
) -> float:
    """Return how many times more bytes whole input frames need than their crops.

    Unlike the ratio of the areas, this accounts for a crop with more or less detail and motion than the whole frame.
    """
    sizes = [bytes_per_frame(images, info, _RATIO_ENCODING, interval=interval) for images in (whole, crops)]
    return sizes[0] / sizes[1]


def total_usage(samples: Sequence[DiskUsage], num_frames: int) -> DiskUsage:
    """Extrapolate the sizes per frame at several places in a video to all frames."""
    known = ([size for size in sizes if size is not None] for sizes in zip(*samples, strict=True))
    return DiskUsage(*(num_frames * fmean(sizes) if sizes else None for sizes in known))


def describe_usage(usage: DiskUsage) -> str:
    """Return a sentence with the estimated sizes, or an empty string if none is known.

    >>> describe_usage(DiskUsage(video=1.234e9, frames=None))
    'Estimated size on disk: 1.2 GB of video (without audio).'
    """
    kinds = ('video (without audio)', 'PNG output')
    parts = [f'{_format_bytes(size)} of {kind}' for size, kind in zip(usage, kinds, strict=True) if size is not None]
    return f'Estimated size on disk: {" and ".join(parts)}.' if parts else ''


def describe_shortage(usage: DiskUsage, folder: Path) -> str:
    """Return a warning if a job needs more space than is free in ``folder``, otherwise an empty string."""
    needed = 2 * (usage.video or 0) + (usage.frames or 0)  # the segments are deleted only after they are joined
    free = shutil.disk_usage(folder).free
    if needed <= free:
        return ''
    reason = ', including a temporary copy of the video' if usage.video else ''
    return (
        f'The job needs about {_format_bytes(needed)}{reason}, but only {_format_bytes(free)} is free in {folder}. '
        'Choose another disk with -o, or a smaller size with --height.'
    )


def _format_bytes(size: float) -> str:
    """Format a size with two significant digits."""
    size = float(f'{size:.2g}')
    units = ((1e12, 'TB'), (1e9, 'GB'), (1e6, 'MB'))
    factor, unit = next((each for each in units if size >= each[0]), (1e3, 'kB'))
    return f'{size / factor:g} {unit}'
