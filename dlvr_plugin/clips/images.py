"""Images (h, w, 3), BGR, uint8: decoded with the name of what is damaged, written atomically, placed side by side."""

import struct
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO, Literal, NamedTuple

import cv2
import numpy as np
from PIL import Image
from PIL.PngImagePlugin import PngImageFile
from PIL.TiffImagePlugin import TiffImageFile

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.files import write_atomic
from dlvr_plugin.core.regular_files import open_regular
from dlvr_plugin.core.stamps import stamp

DecodeFlag = Literal['color', 'grayscale', 'unchanged', 'any_depth']

_FLAGS = {
    'color': cv2.IMREAD_COLOR,
    'grayscale': cv2.IMREAD_GRAYSCALE,
    'unchanged': cv2.IMREAD_UNCHANGED,
    'any_depth': cv2.IMREAD_COLOR | cv2.IMREAD_ANYDEPTH,
}
_JPEG_START, _JPEG_END, _PNG_START = b'\xff\xd8', b'\xff\xd9', b'\x89PNG\r\n\x1a\n'
_EXIF_MARKS = (b'Exif', b'eXIf', b'EXIF')  # of JPEG, PNG and WebP; OpenCV turns 'unchanged' images by none of them
_MOST_PIXELS = 2**28  # 16384x16384, eight times a frame of 8K
_PNG_ALPHA = b'\4', b'\6'  # types of colour
_TIFF_SIZE, _TIFF_BITS = (256, 257), 258  # the tags of width and height, and of the bits of each channel
_ORIENTATION, _TURNED = 0x0112, range(5, 9)  # the EXIF tag, and its values that swap height and width
_LONGEST_END = 2**16 + 2**12  # of a PNG, behind the picture: EXIF data, and some text
_GAP, _PAPER, _INK = 6, 255, (40, 40, 40)
LABEL_HEIGHT = 20  # of text that is read at the size of a picture's pixels


def decode_image(content: bytes | memoryview, source: str, *, flag: DecodeFlag = 'color') -> np.ndarray:
    """Decode the content of an image file.

    Args:
        content: PNG, JPEG or whatever else OpenCV reads.
        source: What an error calls it.
        flag: 'color' gives (h, w, 3), BGR, uint8; 'any_depth' the same with the bits of the file; 'grayscale' (h, w);
            'unchanged' the bits and channels of the file.

    Returns:
        The image, upright: turned as its EXIF orientation says. One with an alpha channel is not, if it is 'unchanged'.

    Raises:
        DataError: It is cut off, cannot be decoded, or would take too much memory.
    """
    content = bytes(content)
    if content[:2] == _JPEG_START and content.rfind(_JPEG_END, -4096) < 0:
        raise DataError(f'{source} is cut off: a JPEG without its end ({len(content)} bytes).')
    image = _imdecode(content, source, _FLAGS[flag])
    if flag == 'unchanged' and image is not None and not _has_alpha(image) and _has_exif(content):
        image = _imdecode(content, source, cv2.IMREAD_ANYDEPTH | cv2.IMREAD_ANYCOLOR)
    if image is None:
        raise DataError(f'{source} cannot be decoded: it is cut off or damaged ({len(content)} bytes).')
    return image


def decode_frame(
    content: bytes | memoryview, source: str, *, on_loss: Callable[[str], None], num_bits: Literal[8, 16] = 8
) -> np.ndarray:
    """Decode the content of an image file as a frame of a video, however the file holds it: grey, palette, alpha.

    Args:
        content: As for ``decode_image``.
        source: What an error calls it.
        on_loss: Takes in words what the frame loses: bits, or transparency. It may raise an error.
        num_bits: Most bits a channel that the frame may have.

    Returns:
        Image (h, w, 3), BGR, upright; uint8, or uint16 where ``num_bits`` allows it and the file has more than 8.

    Raises:
        DataError: As ``decode_image``; or the file holds no whole numbers.
    """
    content = bytes(content)
    image = decode_image(content, source, flag='unchanged' if _may_be_transparent(content) else 'any_depth')
    if image.dtype not in (np.uint8, np.uint16):
        raise DataError(f'{source} holds {image.dtype}; expected an image of 8 or 16 bits a channel.')
    if image.ndim == 2 or _has_alpha(image):
        if _is_transparent(image, content):
            on_loss('has an alpha channel with transparent pixels')
        if image.ndim == 3 and _has_exif(content):
            image = decode_image(content, source, flag='any_depth')
        else:
            image = cv2.cvtColor(image, cv2.COLOR_GRAY2BGR if image.ndim == 2 else cv2.COLOR_BGRA2BGR)
    if 8 * image.itemsize > num_bits:
        on_loss(f'has {8 * image.itemsize} bits a channel')
        image = ((image.astype(np.uint32) + 128) // 257).astype(np.uint8)
    return image


def _may_be_transparent(content: bytes) -> bool:
    """Tell by the header whether an image may have an alpha channel, or a colour that stands for nothing."""
    if content.startswith(_PNG_START):
        return content[25:26] in _PNG_ALPHA or b'tRNS' in content[: content.find(b'IDAT')]
    return content[:2] != _JPEG_START


def _is_transparent(image: np.ndarray, content: bytes) -> bool:
    if _has_alpha(image):
        return bool(image[..., -1].min() < np.iinfo(image.dtype).max)
    if not content.startswith(_PNG_START):
        return False
    place, num_bits = content.find(b'tRNS') + 4, content[24]  # OpenCV does not tell of a grey that stands for nothing
    step = 255 // (2**num_bits - 1) if num_bits < 8 else 1
    return bool((image == step * int.from_bytes(content[place : place + 2], 'big')).any())


def _has_exif(content: bytes) -> bool:
    return any(mark in content for mark in _EXIF_MARKS)


def _has_alpha(image: np.ndarray) -> bool:
    return image.ndim == 3 and image.shape[2] in (2, 4)


def _imdecode(content: bytes, source: str, flag: int) -> np.ndarray | None:
    """Decode an image that does not take gigabytes: a PNG of some kilobytes can be made to."""
    if content.startswith(_PNG_START) and len(content) >= 24:
        width, height = struct.unpack('>II', content[16:24])
        if width * height > _MOST_PIXELS:
            raise DataError(
                f'{source} says that it is {height}x{width} pixels (h x w), more than the {_MOST_PIXELS} that a frame '
                'may have.'
            )
        if not _has_its_chunks(content):  # OpenCV makes room for what a chunk announces, up to 4 GB
            return None
    try:
        decoded: np.ndarray | None = cv2.imdecode(np.frombuffer(content, np.uint8), flag)
    except cv2.error as error:  # its own limits of size, and too little memory
        raise DataError(f'{source} cannot be decoded: it is damaged, or too large ({error.err or error}).') from error
    return decoded


def _has_its_chunks(content: bytes) -> bool:
    """Tell whether the chunks of a PNG, up to its end, are as long as they say."""
    position = len(_PNG_START)
    while position + 8 <= len(content):
        length, kind = struct.unpack_from('>I4s', content, position)
        position += 12 + length
        if kind == b'IEND':
            break
    return position <= len(content)


class Channels(NamedTuple):
    """What the header of an image file says of its channels."""

    num_bits: int  # bits of each, 8 for fewer
    has_alpha: bool  # whether the image may be transparent: by an alpha channel, or a colour that stands for nothing


def read_channels(file: BinaryIO, source: str) -> Channels:
    """Read of an open image file what channels it has, by its header alone; DataError where that cannot be read."""
    with _open_header(file, source) as image:
        num_bits = 16 if image.mode.startswith('I') else 8
        if isinstance(image, TiffImageFile):
            num_bits = max(image.tag_v2.get(_TIFF_BITS, (1,)))
        elif isinstance(image, PngImageFile):
            file.seek(24)
            num_bits = file.read(1)[0]
        return Channels(max(num_bits, 8), image.has_transparency_data)


def read_size(path: Path) -> tuple[int, int]:
    """Return height and width of an image file, upright as ``decode_image`` gives it, by its header alone."""
    with open_regular(path) as file, _open_header(file, str(path)) as image:
        width, height = image.size
        if isinstance(image, TiffImageFile):  # whose size some versions of Pillow turn, and some do not
            width, height = (image.tag_v2[tag] for tag in _TIFF_SIZE)
        exif = Image.Image.getexif(image)  # that of the class of PNGs decodes all of it, for what follows the picture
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
    """Return the EXIF data that follow the picture of a PNG; empty where there are none."""
    length = file.seek(0, 2)
    file.seek(max(length - _LONGEST_END, 0))
    end = file.read()
    place = end.rfind(b'eXIf')
    if place < 4:
        return b''
    last = place + 4 + int.from_bytes(end[place - 4 : place], 'big')
    # Without the checksum, four bytes of the picture might be taken for it.
    return end[place + 4 : last] if zlib.crc32(end[place:last]) == int.from_bytes(end[last : last + 4], 'big') else b''


def image_bytes(path: Path, image: np.ndarray) -> bytes:
    """Encode an image (h, w, 3), BGR, uint8, in the format of a file's extension; OSError if that is not possible."""
    try:
        is_done, content = cv2.imencode(path.suffix, image)
    except cv2.error as error:
        raise OSError(f'{path} cannot be written: {path.suffix or "a file without extension"} is no format.') from error
    if not is_done:
        raise OSError(f'{path} cannot be written: the picture {image.shape} does not fit its format.')
    return content.tobytes()


def write_image(path: Path, image: np.ndarray) -> None:
    """Write an image into one of the program's own folders; see ``image_bytes``. A PNG file is stamped."""
    content = stamp(image_bytes(path, image), path.suffix)
    try:
        write_atomic(path, content, sync=False)
    except OSError as error:
        raise OSError(f'{path} cannot be written: {error.strerror}.') from error


def draw_label(text: str, height: int = LABEL_HEIGHT) -> np.ndarray:
    """Draw a line of text, (height, w, 3) as wide as it is."""
    scale, font = height / LABEL_HEIGHT, cv2.FONT_HERSHEY_SIMPLEX
    size, thickness = 0.45 * scale, max(1, round(scale))
    (width, _), _ = cv2.getTextSize(text, font, size, thickness)
    label = np.full((height, width + 2, 3), _PAPER, np.uint8)
    cv2.putText(label, text, (1, height - round(6 * scale)), font, size, _INK, thickness, cv2.LINE_AA)
    return label


def line_up(images: Sequence[np.ndarray]) -> np.ndarray:
    """Place images (h, w, 3), uint8, of one height side by side."""
    gap = np.full((images[0].shape[0], _GAP, 3), _PAPER, np.uint8)
    return np.hstack([part for image in images for part in (image, gap)][:-1])
