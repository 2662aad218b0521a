"""Utilities for reading and writing PNG metadata (ICC profile and Software tag) and converting images to sRGB."""

import io
import zlib
from functools import lru_cache
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from PIL import Image, ImageCms

from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.stamps import PNG_HEADER_END, png_chunk, stamp

_SPACE = slice(16, 20)  # the color space field in an ICC profile header
_SOFTWARE = 'Software'
_ROUNDING = 1  # the tolerance between different sRGB profiles, in 8-bit levels


def read_profile(path: Path) -> bytes | None:
    """Return the ICC profile of an image file, or None if it has no RGB profile."""
    profile: bytes | None = _read_info(path, 'icc_profile')
    return profile if profile and profile[_SPACE] == b'RGB ' else None


def read_software(path: Path) -> str | None:
    """Return the Software tag of a PNG file, or None if it has none."""
    return found if isinstance(found := _read_info(path, _SOFTWARE), str) else None


def _read_info(path: Path, key: str) -> Any:
    try:
        with Image.open(path) as image:
            return image.info.get(key)
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError):  # the error is reported during decoding
        return None


def write_png(path: Path, image: np.ndarray, *, profile: bytes | None = None, software: str = '') -> None:
    """Write a BGR image (h, w, 3), uint8 or uint16, as a PNG file with an optional ICC profile and Software tag."""
    content = cv2.imencode('.png', image)[1].tobytes()
    chunks = png_chunk(b'iCCP', b'ICC profile\0\0' + zlib.compress(profile)) if profile else b''
    if software:
        chunks += png_chunk(b'tEXt', f'{_SOFTWARE}\0{software}'.encode('latin-1'))
    content = content[:PNG_HEADER_END] + chunks + content[PNG_HEADER_END:]
    write_atomic(path, stamp(content, '.png'), sync=False)


def to_srgb(image: np.ndarray, profile: bytes | None) -> np.ndarray:
    """Convert an RGB image (h, w, 3), uint8 or uint16, from an ICC profile to sRGB, which video players assume.

    The conversion uses 8 bits per channel. The image is returned unchanged if the profile is missing, invalid or
    equivalent to sRGB.
    """
    transform = _transform_of(profile) if profile else None
    if transform is None:
        return image
    if image.dtype == np.uint16:
        image = np.round(image / 257).astype(np.uint8)
    return np.asarray(ImageCms.applyTransform(Image.fromarray(image), transform))


@lru_cache(maxsize=4)
def _transform_of(profile: bytes) -> ImageCms.ImageCmsTransform | None:
    """Return the transform from an ICC profile to sRGB, or None if the profile is invalid or equivalent to sRGB."""
    try:
        source, target = ImageCms.ImageCmsProfile(io.BytesIO(profile)), ImageCms.createProfile('sRGB')
        transform = ImageCms.buildTransform(source, target, 'RGB', 'RGB', ImageCms.Intent.RELATIVE_COLORIMETRIC)
    except (ImageCms.PyCMSError, OSError):
        return None
    levels = np.arange(0, 256, 17, dtype=np.uint8)
    colors = np.stack(np.meshgrid(levels, levels, levels), axis=-1).reshape(len(levels), -1, 3)
    converted = np.asarray(ImageCms.applyTransform(Image.fromarray(colors), transform))
    return transform if np.abs(converted.astype(int) - colors).max() > _ROUNDING else None
