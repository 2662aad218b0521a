"""Keeps the colors under transparent pixels out of all outputs. An opacity is (h, w, 1), float32, in [0, 1]."""

import io
from collections.abc import Iterable

import cv2
import numpy as np
from PIL import Image, ImageOps

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.images import decode_frame, decode_image


def read_opacity(content: bytes | memoryview, source: str) -> np.ndarray | None:
    """Return the opacity of an image file in the orientation of ``decode_frame``, or None if the image is opaque."""
    try:
        with Image.open(io.BytesIO(content)) as image:
            if not image.has_transparency_data:
                return None
            decoded = decode_image(content, source, flag='unchanged')
            # Pillow has only 8 bits, and OpenCV ignores some kinds of transparency in grayscale images.
            alpha = decoded[..., 3] if decoded.shape[2:] == (4,) else np.asarray(image.convert('RGBA'))[..., 3]
            plane = Image.fromarray(alpha.astype(np.float32) / np.iinfo(alpha.dtype).max)
            image.load()  # the EXIF data of a PNG file can follow its pixels
            plane.info['exif'] = image.info.get('exif', b'')
    except (OSError, ValueError, SyntaxError, Image.DecompressionBombError):  # decode_frame reports a corrupt file
        return None
    opacity = np.asarray(ImageOps.exif_transpose(plane))[..., None]
    return opacity if opacity.min() < 1 else None


def check_visible(contents: Iterable[bytes | memoryview], source: str) -> None:
    """Raise DataError if the image files of a clip contain a picture, but their alpha channel hides all of it."""
    has_picture = False
    for content in contents:
        if (opacity := read_opacity(content, source)) is None or opacity.any():
            return
        has_picture |= bool(np.ptp(decode_frame(content, source, on_loss=lambda _: None)))  # not a blank sprite
    if has_picture:
        raise DataError(
            f'{source} is fully transparent: its alpha channel is zero everywhere. If that channel is only padding, '
            'remove it from each image: ffmpeg -i IMAGE -pix_fmt rgb24 NEW_IMAGE.png.'
        )


def on_black(image: np.ndarray, opacity: np.ndarray | None) -> np.ndarray:
    """Return an integer image (h, w, 3) as it looks in front of a black background."""
    return image if opacity is None else np.rint(image * opacity).astype(image.dtype)


def without_hidden(image: np.ndarray, opacity: np.ndarray | None) -> np.ndarray:
    """Give each fully transparent pixel the color of the nearest visible one. Black would cause dark fringes."""
    if opacity is None or opacity.all():
        return image
    if not (is_visible := opacity[..., 0] > 0).any():
        return np.zeros_like(image)
    hidden = (~is_visible).astype(np.uint8)
    _, nearest = cv2.distanceTransformWithLabels(hidden, cv2.DIST_L2, 3, labelType=cv2.DIST_LABEL_PIXEL)
    filled: np.ndarray = image[is_visible][nearest.astype(np.intp) - 1]  # the labels count the visible pixels by row
    return filled


def resize_opacity(opacity: np.ndarray | None, size: tuple[int, ...]) -> np.ndarray | None:
    """Resize an opacity to the height and width with which ``size`` starts."""
    if opacity is None:
        return None
    resized = Image.fromarray(opacity[..., 0]).resize((size[1], size[0]), Image.Resampling.BICUBIC)
    return np.asarray(resized).clip(0, 1)[..., None]


def with_alpha(image: np.ndarray, opacity: np.ndarray | None) -> np.ndarray:
    """Append an alpha channel to an integer image (h, w, 3), unless it is opaque."""
    if opacity is None:
        return image
    alpha = np.rint(opacity * np.iinfo(image.dtype).max).astype(image.dtype)
    return np.dstack([image * (alpha > 0), alpha])
