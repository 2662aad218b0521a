"""Pictures with a colour profile: read, written into PNGs beside a word on their origin, or converted to sRGB."""

import io
import zlib
from functools import lru_cache
from pathlib import Path

import cv2
import numpy as np
from PIL import Image, ImageCms

from dlvr_plugin.core.files import write_atomic
from dlvr_plugin.core.stamps import PNG_HEADER_END, png_chunk, stamp

_SPACE = slice(16, 20)  # of an ICC profile: what colours it is for
_SOFTWARE = 'Software'
_ROUNDING = 1  # grey levels by which a profile of sRGB differs from another


def read_profile(path: Path) -> bytes | None:
    """Return the ICC profile of an image file, None where it has none, or one that is not for RGB."""
    try:
        with Image.open(path) as image:
            profile: bytes | None = image.info.get('icc_profile')
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError):  # whoever decodes it says what is wrong
        return None
    return profile if profile and profile[_SPACE] == b'RGB ' else None


def read_software(path: Path) -> str | None:
    """Return what a PNG says of the program that wrote it."""
    try:
        with Image.open(path) as image:
            found = image.info.get(_SOFTWARE)
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError):
        return None
    return found if isinstance(found, str) else None


def write_png(path: Path, image: np.ndarray, *, profile: bytes | None = None, software: str = '') -> None:
    """Write an image (h, w, 3), BGR, uint8 or uint16, with an ICC profile and the name of the program that made it."""
    content = cv2.imencode('.png', image)[1].tobytes()
    chunks = png_chunk(b'iCCP', b'ICC profile\0\0' + zlib.compress(profile)) if profile else b''
    if software:
        chunks += png_chunk(b'tEXt', f'{_SOFTWARE}\0{software}'.encode('latin-1'))
    content = content[:PNG_HEADER_END] + chunks + content[PNG_HEADER_END:]
    write_atomic(path, stamp(content, '.png'), sync=False)


def to_srgb(image: np.ndarray, profile: bytes | None) -> np.ndarray:
    """Return an image (h, w, 3), RGB, uint8 or uint16, in the colours that players take video for.

    What a profile changes is computed with 8 bits; an image with one of sRGB, without one, or with one that cannot be
    used stays as it is.
    """
    transform = _transform_of(profile) if profile else None
    if transform is None:
        return image
    if image.dtype == np.uint16:
        image = np.round(image / 257).astype(np.uint8)
    return np.asarray(ImageCms.applyTransform(Image.fromarray(image), transform))


@lru_cache(maxsize=4)
def _transform_of(profile: bytes) -> ImageCms.ImageCmsTransform | None:
    """Return what converts colours of a profile to sRGB; None where that changes nothing."""
    try:
        transform = ImageCms.buildTransform(
            ImageCms.ImageCmsProfile(io.BytesIO(profile)),
            ImageCms.createProfile('sRGB'),
            'RGB',
            'RGB',
            ImageCms.Intent.RELATIVE_COLORIMETRIC,
        )
    except (ImageCms.PyCMSError, OSError):
        return None
    levels = np.arange(0, 256, 17, dtype=np.uint8)
    colors = np.stack(np.meshgrid(levels, levels, levels), axis=-1).reshape(len(levels), -1, 3)
    converted = np.asarray(ImageCms.applyTransform(Image.fromarray(colors), transform))
    return transform if np.abs(converted.astype(int) - colors).max() > _ROUNDING else None
