"""Decodes, writes and labels images, and reads their metadata. Images are (h, w, 3), BGR, uint8 by default."""

import io
import struct
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Any, BinaryIO, Literal, NamedTuple

import cv2
import numpy as np
from PIL import Image, ImageCms
from PIL.PngImagePlugin import PngImageFile
from PIL.TiffImagePlugin import TiffImageFile

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.outputs import PNG_HEADER_END, png_chunk, stamp
from dlvr_plugin.core.filesystem.regular_files import open_regular

DecodeFlag = Literal['color', 'grayscale', 'unchanged', 'any_depth']
_FLAGS = {
    'color': cv2.IMREAD_COLOR,
    'grayscale': cv2.IMREAD_GRAYSCALE,
    'unchanged': cv2.IMREAD_UNCHANGED,
    'any_depth': cv2.IMREAD_COLOR | cv2.IMREAD_ANYDEPTH,
}
_JPEG_START, _JPEG_END, _PNG_START = b'\xff\xd8', b'\xff\xd9', b'\x89PNG\r\n\x1a\n'
_EXIF_MARKS = (b'Exif', b'eXIf', b'EXIF')  # in JPEG, PNG and WebP; OpenCV ignores the orientation with 'unchanged'
_MOST_PIXELS = 2**28  # 16384x16384, eight times the size of an 8K frame
_PNG_ALPHA = b'\4', b'\6'  # the PNG color types with an alpha channel
_TIFF_SIZE, _TIFF_BITS = (256, 257), 258  # the TIFF tags for width and height, and for bits per channel
_TIFF_ALPHA, _PREMULTIPLIED, _STRAIGHT = 338, (1,), (2,)  # the ExtraSamples tag, and its values for an alpha channel
_ORIENTATION, _TURNED = 0x0112, range(5, 9)  # the EXIF tag, and its values that swap height and width
_LONGEST_END = 2**16 + 2**12  # the bytes at the end of a PNG that are searched: EXIF data and some text
_GAP, _PAPER, _INK = 6, 255, (40, 40, 40)
LABEL_HEIGHT = 20  # in pixels, for text that is legible at 100% zoom
_SPACE = slice(16, 20)  # the color space field in an ICC profile header
_SOFTWARE = 'Software'
_ROUNDING = 1  # the tolerance between different sRGB profiles, in 8-bit levels


def decode_image(content: bytes | memoryview, source: str, *, flag: DecodeFlag = 'color') -> np.ndarray:
    """Decode the content of an image file.

    Args:
        content: The bytes of a PNG, a JPEG or any other format that OpenCV supports.
        source: The name of the image, for error messages.
        flag: 'color' returns (h, w, 3), BGR, uint8. 'any_depth' does the same but preserves the bit depth. 'grayscale'
            returns (h, w). 'unchanged' preserves the bit depth and the channels.

    Returns:
        The image with its EXIF orientation applied. With 'unchanged', images with an alpha channel are not rotated.

    Raises:
        DataError: The image is truncated, cannot be decoded, or would need too much memory.
    """
    content = bytes(content)
    if content[:2] == _JPEG_START and content.rfind(_JPEG_END, -4096) < 0:
        raise DataError(f'{source} is truncated: the JPEG end marker is missing ({len(content)} bytes).')
    image = _imdecode(content, source, _FLAGS[flag])
    if flag == 'unchanged' and image is not None and not _has_alpha(image) and _has_exif(content):
        image = _imdecode(content, source, cv2.IMREAD_ANYDEPTH | cv2.IMREAD_ANYCOLOR)
    if image is None:
        raise DataError(f'{source} cannot be decoded: the image is truncated or corrupt ({len(content)} bytes).')
    return image


def decode_frame(
    content: bytes | memoryview, source: str, *, on_loss: Callable[[str], None], num_bits: Literal[8, 16] = 8
) -> np.ndarray:
    """Decode an image file to a three-channel video frame, converting grayscale, palette and alpha images.

    Args:
        content: The bytes of the image file.
        source: The name of the image, for error messages.
        on_loss: Called with a description if bit depth or transparency is lost. It can raise an error.
        num_bits: The maximum number of bits per channel in the result.

    Returns:
        An image (h, w, 3), BGR, with its EXIF orientation applied. It is uint16 if ``num_bits`` is 16 and the file has
        more than 8 bits per channel, and uint8 otherwise.

    Raises:
        DataError: The image cannot be decoded, or its pixels are not 8-bit or 16-bit integers.
    """
    content = bytes(content)
    image = decode_image(content, source, flag='unchanged' if _may_be_transparent(content) else 'any_depth')
    if image.dtype not in (np.uint8, np.uint16):
        raise DataError(f'{source} must have 8-bit or 16-bit integer pixels, got {image.dtype}.')
    if image.ndim == 2 or _has_alpha(image):
        if is_transparent := _is_transparent(image, content):
            on_loss('has an alpha channel with transparent pixels')
        if is_transparent and content.startswith((b'II', b'MM')):  # TIFF
            image = _straight_colors(image, content)
        elif image.ndim == 3 and _has_exif(content):
            image = decode_image(content, source, flag='any_depth')
        else:
            image = cv2.cvtColor(image, cv2.COLOR_GRAY2BGR if image.ndim == 2 else cv2.COLOR_BGRA2BGR)
    if 8 * image.itemsize > num_bits:
        on_loss(f'has {8 * image.itemsize} bits per channel')
        image = ((image.astype(np.uint32) + 128) // 257).astype(np.uint8)
    return image


def _straight_colors(image: np.ndarray, content: bytes) -> np.ndarray:
    """Return the BGR colors of a TIFF file that OpenCV has decoded as ``image``, without multiplication by alpha."""
    with suppress(DataError), _open_header(io.BytesIO(content), '') as tiff:  # else, the image counts as opaque
        assert isinstance(tiff, TiffImageFile)
        kind, colors = tiff.tag_v2.get(_TIFF_ALPHA, ())[:1], np.asarray(tiff.convert('RGB'))
        if kind == _STRAIGHT and image.dtype == np.uint8:  # OpenCV has premultiplied these, which loses precision
            return cv2.cvtColor(colors, cv2.COLOR_RGB2BGR)
        if kind == _PREMULTIPLIED:  # Pillow has only 8 bits
            image = cv2.divide(image, image[..., [3] * 4], scale=np.iinfo(image.dtype).max)
    return cv2.cvtColor(image, cv2.COLOR_BGRA2BGR)


def _may_be_transparent(content: bytes) -> bool:
    """Return True if the image header indicates that there may be an alpha channel or a transparent color key."""
    if content.startswith(_PNG_START):
        return content[25:26] in _PNG_ALPHA or b'tRNS' in content[: content.find(b'IDAT')]
    return content[:2] != _JPEG_START


def _is_transparent(image: np.ndarray, content: bytes) -> bool:
    if _has_alpha(image):
        return bool(image[..., -1].min() < np.iinfo(image.dtype).max)
    if not content.startswith(_PNG_START):
        return False
    place, num_bits = content.find(b'tRNS') + 4, content[24]  # OpenCV ignores the color key of grayscale images
    step = 255 // (2**num_bits - 1) if num_bits < 8 else 1
    return bool((image == step * int.from_bytes(content[place : place + 2], 'big')).any())


def _has_exif(content: bytes) -> bool:
    return any(mark in content for mark in _EXIF_MARKS)


def _has_alpha(image: np.ndarray) -> bool:
    return image.ndim == 3 and image.shape[2] in (2, 4)


def _imdecode(content: bytes, source: str, flag: int) -> np.ndarray | None:
    """Decode an image with OpenCV, guarding against small PNG files that would expand to gigabytes."""
    if content.startswith(_PNG_START) and len(content) >= 24:
        width, height = struct.unpack('>II', content[16:24])
        if width * height > _MOST_PIXELS:
            raise DataError(
                f'{source} is too large: the image is {height}x{width} (h x w) according to its header, which exceeds '
                f'the limit of {_MOST_PIXELS} pixels.'
            )
        if not _has_complete_chunks(content):  # OpenCV allocates the declared chunk length, up to 4 GB
            return None
    try:
        decoded: np.ndarray | None = cv2.imdecode(np.frombuffer(content, np.uint8), flag)
    except cv2.error as error:  # OpenCV's own size limits, or out of memory
        raise DataError(
            f'{source} cannot be decoded: the image is corrupt or too large ({error.err or error}).'
        ) from error
    return decoded


def _has_complete_chunks(content: bytes) -> bool:
    """Return True if the declared lengths of all PNG chunks up to IEND fit inside the file."""
    position = len(_PNG_START)
    while position + 8 <= len(content):
        length, kind = struct.unpack_from('>I4s', content, position)
        position += 12 + length
        if kind == b'IEND':
            break
    return position <= len(content)


class Channels(NamedTuple):
    """The channel information from the header of an image file."""

    num_bits: int  # bits per channel; smaller depths are reported as 8
    has_alpha: bool  # whether the image has an alpha channel or a transparent color key


def read_channels(file: BinaryIO, source: str) -> Channels:
    """Read the channel information from the header of an open image file. Raise DataError if it is unreadable."""
    with _open_header(file, source) as image:
        num_bits = 16 if image.mode.startswith('I') else 8
        if isinstance(image, TiffImageFile):
            num_bits = max(image.tag_v2.get(_TIFF_BITS, (1,)))
        elif isinstance(image, PngImageFile):
            file.seek(24)
            num_bits = file.read(1)[0]
        return Channels(max(num_bits, 8), image.has_transparency_data)


def read_size(path: Path) -> tuple[int, int]:
    """Return the height and width of an image file after EXIF rotation, without decoding the pixels."""
    with open_regular(path) as file, _open_header(file, str(path)) as image:
        width, height = image.size
        if isinstance(image, TiffImageFile):  # only some Pillow versions apply the orientation to a TIFF's size
            width, height = (image.tag_v2[tag] for tag in _TIFF_SIZE)
        exif = Image.Image.getexif(image)  # the PNG override would decode the whole image to find trailing EXIF data
        if isinstance(image, PngImageFile) and _ORIENTATION not in exif:
            exif.load(_find_late_exif(file))
        return (width, height) if exif.get(_ORIENTATION) in _TURNED else (height, width)


@contextmanager
def _open_header(file: BinaryIO, source: str) -> Iterator[Image.Image]:
    try:
        with Image.open(file) as image:
            yield image
    except (OSError, ValueError, KeyError, SyntaxError, Image.DecompressionBombError) as error:
        raise DataError(f'{source} cannot be read as an image: {error}.') from error


def _find_late_exif(file: BinaryIO) -> bytes:
    """Return the EXIF data that follows the image data in a PNG file, or empty bytes if there is none."""
    length = file.seek(0, 2)
    file.seek(max(length - _LONGEST_END, 0))
    end = file.read()
    place = end.rfind(b'eXIf')
    if place < 4:
        return b''
    last = place + 4 + int.from_bytes(end[place - 4 : place], 'big')
    # The checksum rules out four bytes of image data that happen to match the chunk type.
    return end[place + 4 : last] if zlib.crc32(end[place:last]) == int.from_bytes(end[last : last + 4], 'big') else b''


def image_bytes(path: Path, image: np.ndarray) -> bytes:
    """Encode a BGR uint8 image (h, w, 3) in the format of the path's extension. Raise OSError on failure."""
    try:
        is_done, content = cv2.imencode(path.suffix, image)
    except cv2.error as error:
        raise OSError(
            f'Failed to write {path}: {path.suffix or "an empty extension"} is not a supported image format.'
        ) from error
    if not is_done:
        raise OSError(f'Failed to write {path}: the file format does not support images of shape {image.shape}.')
    return content.tobytes()


def write_image(path: Path, image: np.ndarray) -> None:
    """Write an image atomically. PNG files include a checksum that marks them as generated by this package.

    Existing files are overwritten unconditionally, so do not use this function for folders that contain user files.
    """
    content = stamp(image_bytes(path, image), path.suffix)
    try:
        write_atomic(path, content, sync=False)
    except OSError as error:
        raise OSError(f'Failed to write {path}: {error.strerror}.') from error


def draw_label(text: str, height: int = LABEL_HEIGHT) -> np.ndarray:
    """Render a line of text as an image (height, w, 3) that is just wide enough for the text."""
    scale, font = height / LABEL_HEIGHT, cv2.FONT_HERSHEY_SIMPLEX
    size, thickness = 0.45 * scale, max(1, round(scale))
    (width, _), _ = cv2.getTextSize(text, font, size, thickness)
    label = np.full((height, width + 2, 3), _PAPER, np.uint8)
    cv2.putText(label, text, (1, height - round(6 * scale)), font, size, _INK, thickness, cv2.LINE_AA)
    return label


def line_up(images: Sequence[np.ndarray]) -> np.ndarray:
    """Place uint8 images (h, w, 3) of equal height side by side."""
    gap = np.full((images[0].shape[0], _GAP, 3), _PAPER, np.uint8)
    return np.hstack([part for image in images for part in (image, gap)][:-1])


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
