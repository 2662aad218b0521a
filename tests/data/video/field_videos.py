"""Interlaced and telecined test videos whose progressive originals are known."""

import re
from itertools import cycle
from pathlib import Path

import cv2
import numpy as np

from tests.data.video.ffmpeg_videos import ffmpeg

NTSC = '30000/1001'
LOSSLESS = ('-c:v', 'ffv1', '-pix_fmt', 'yuv422p')
MPEG2 = ('-c:v', 'mpeg2video', '-q:v', '2', '-bf', '2', '-g', '12', '-pix_fmt', 'yuv420p')


def film(count: int, size: tuple[int, int] = (48, 64)) -> np.ndarray:
    """Return gray frames (T, h, w) of smooth noise that moves by three pixels per frame."""
    noise = np.random.default_rng(0).normal(size=(size[0], size[1] + 3 * count))
    texture = cv2.normalize(cv2.GaussianBlur(noise, (0, 0), 3), None, 0, 255, cv2.NORM_MINMAX).astype(np.uint8)
    return np.stack([texture[:, 3 * index : 3 * index + size[1]] for index in range(count)])


def weave(fields: np.ndarray, order: str = 'tff') -> np.ndarray:
    """Combine each pair of frames into one interlaced frame."""
    frames, row = fields[: len(fields) - 1 : 2].copy(), int(order == 'tff')
    frames[:, row::2] = fields[1::2, row::2]
    return frames


def pull_down(frames: np.ndarray, order: str = 'tff') -> np.ndarray:
    """Apply 2:3 pulldown."""
    return weave(np.repeat(frames, np.resize([2, 3], len(frames)), axis=0), order)


def write(path: Path, frames: np.ndarray, rate: str, *options: str) -> Path:
    """Encode gray frames, losslessly unless ``options`` are passed."""
    size = f'{frames.shape[2]}x{frames.shape[1]}'
    source = ('-f', 'rawvideo', '-pix_fmt', 'gray', '-s', size, '-r', rate, '-i', '-')
    ffmpeg(*source, *(options or LOSSLESS), '-threads', '1', str(path), content=frames.tobytes())
    return path


def soft_telecine(path: Path, frames: np.ndarray) -> Path:
    """Write a raw MPEG-2 stream with repeat-field flags, as on film DVDs. FFmpeg cannot encode these flags."""
    data = bytearray(write(path, frames, NTSC, *MPEG2).read_bytes())
    for match in re.finditer(rb'\x00\x00\x01\xb5[\x10-\x1f]', data):
        data[match.end()] &= ~0x08  # progressive_sequence
    order, first = [], 0  # the display index of each coded picture
    for match in re.finditer(rb'\x00\x00\x01[\x00\xb8]', data):
        if match[0][3]:
            first = len(order)
        else:
            order.append(first + (data[match.end()] << 2 | data[match.end() + 1] >> 6))
    flags = dict(zip(range(len(order)), cycle([0x82, 0x00, 0x02, 0x80]), strict=False))  # top field first, repeat
    for index, match in zip(order, list(re.finditer(rb'\x00\x00\x01\xb5[\x80-\x8f]', data)), strict=True):
        data[match.end() + 2] = data[match.end() + 2] & ~0x82 | flags[index]
    path.write_bytes(data)
    return path


FILM = film(48)
FLAGGED = (*MPEG2, '-flags', '+ilme+ildct', '-vf', 'setfield=tff')
