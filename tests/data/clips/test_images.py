import io
import re
import struct
import time
import zlib

import cv2
import numpy as np
import pytest
import tifffile
from PIL import Image, ImageOps

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.images import decode_frame, decode_image, read_channels, read_size, write_image


def image(height=6, width=10):
    return np.random.randint(0, 256, (height, width, 3)).astype(np.uint8)


def test_image_round_trip(tmp_path):
    write_image(tmp_path / 'a.png', image := np.arange(90, dtype=np.uint8).reshape(5, 6, 3))
    assert np.array_equal(cv2.imread(str(tmp_path / 'a.png')), image)
    content = (tmp_path / 'a.png').read_bytes()
    assert np.array_equal(decode_image(content, 'a'), image)
    assert np.array_equal(decode_image(memoryview(content), 'a'), image)
    assert decode_image(content, 'a', flag='grayscale').shape == (5, 6)
    assert [path.name for path in tmp_path.iterdir()] == ['a.png']


@pytest.mark.parametrize(
    ('name', 'reason'), [('a.unknown', '.*format'), ('a', '.*format'), ('nowhere/a.png', 'No such file')]
)
def test_writing_to_invalid_path_raises_and_leaves_no_file(tmp_path, name, reason):
    with pytest.raises(OSError, match=f'{re.escape(str(tmp_path / name))}: {reason}'):
        write_image(tmp_path / name, image())
    assert list(tmp_path.iterdir()) == []


def test_corrupt_image_error_includes_source_name():
    jpeg = cv2.imencode('.jpg', image(64, 64))[1].tobytes()
    with pytest.raises(DataError, match='key x is truncated.*JPEG'):
        decode_image(jpeg[:-100], 'key x')
    with pytest.raises(DataError, match=r'key x cannot be decoded: .* \(7 bytes\)'):
        decode_image(b'nothing', 'key x')


def with_exif(png, orientation):
    """Return a PNG with an eXIf chunk."""
    exif = Image.Exif()
    exif[0x0112] = orientation
    content = exif.tobytes()[6:]  # without the Exif prefix that JPEG uses
    checksum = zlib.crc32(b'eXIf' + content).to_bytes(4, 'big')
    return png[:33] + len(content).to_bytes(4, 'big') + b'eXIf' + content + checksum + png[33:]


def coarse_image():
    """Return a blocky image that JPEG compression hardly changes."""
    return np.kron(np.random.default_rng(0).integers(0, 256, (6, 10, 3)), np.ones((8, 8, 1))).astype(np.uint8)


@pytest.mark.parametrize('orientation', range(1, 9))
@pytest.mark.parametrize('kind', ['JPEG', 'PNG', 'WEBP', 'TIFF'])
def test_exif_orientation_is_applied_for_every_decode_flag(tmp_path, kind, orientation):
    exif, content = Image.Exif(), io.BytesIO()
    exif[0x0112] = orientation
    quality = {'JPEG': {'quality': 95}, 'WEBP': {'lossless': True}}.get(kind, {})
    Image.fromarray(coarse_image()[..., ::-1]).save(content, kind, exif=exif, **quality)
    upright = ImageOps.exif_transpose(Image.open(io.BytesIO(content.getvalue()))).convert('RGB')
    expected = np.asarray(upright)[..., ::-1]
    for flag in ('color', 'unchanged'):
        np.testing.assert_array_equal(decode_image(content.getvalue(), 'an image', flag=flag), expected)
    assert decode_image(content.getvalue(), 'an image', flag='grayscale').shape == expected.shape[:2]
    np.testing.assert_array_equal(decode_frame(content.getvalue(), 'an image', on_loss=pytest.fail), expected)
    (tmp_path / 'x').write_bytes(content.getvalue())
    assert read_size(tmp_path / 'x') == expected.shape[:2]


def test_read_size_respects_trailing_exif_orientation(tmp_path, monkeypatch):
    content = with_exif(encoded(RGB), 6)
    chunk = content[33 : content.index(b'IDAT') - 4]
    (tmp_path / 'x.png').write_bytes(late := content.replace(chunk, b'')[:-12] + chunk + content[-12:])
    monkeypatch.setattr(Image.Image, 'load', pytest.fail)  # read_size must not decode the pixels
    assert read_size(tmp_path / 'x.png') == decode_image(late, 'x').shape[:2] == RGB.size


def test_read_size_rejects_invalid_or_missing_file(tmp_path):
    (tmp_path / 'x.png').write_bytes(b'none')
    for name, message in (('x.png', 'x.png cannot be read as an image'), ('y.png', 'y.png does not exist')):
        with pytest.raises(DataError, match=message):
            read_size(tmp_path / name)


def test_unchanged_flag_preserves_bit_depth_and_channels():
    image = coarse_image()
    for kind, shape in ((image.astype(np.uint16) * 257, (80, 48, 3)), (image[..., 0], (80, 48))):
        png = with_exif(cv2.imencode('.png', kind)[1].tobytes(), 6)
        found = decode_image(png, 'an image', flag='unchanged')
        assert (found.shape, found.dtype) == (shape, kind.dtype)
        np.testing.assert_array_equal(found, cv2.rotate(kind, cv2.ROTATE_90_CLOCKWISE))
        assert decode_image(png, 'an image').shape == (80, 48, 3)
    alpha = with_exif(cv2.imencode('.png', cv2.cvtColor(image, cv2.COLOR_BGR2BGRA))[1].tobytes(), 6)
    assert decode_image(alpha, 'an image', flag='unchanged').shape[2] == 4  # so that callers can reject it
    np.testing.assert_array_equal(decode_image(alpha, 'an image'), cv2.rotate(image, cv2.ROTATE_90_CLOCKWISE))


def encoded(image, kind='PNG', **options):
    content = io.BytesIO()
    image.save(content, kind, **options)
    return content.getvalue()


RGB = Image.fromarray(coarse_image())
GRAY, PALETTE, WIDE = RGB.convert('L'), RGB.quantize(16), np.asarray(RGB).astype(np.uint16) * 257
LOSSLESS = {
    'gray PNG': encoded(GRAY),
    'gray JPEG': encoded(GRAY, 'JPEG'),
    'gray TIFF': encoded(GRAY, 'TIFF'),
    '1 bit': encoded(RGB.convert('1')),
    'palette': encoded(PALETTE),
    'palette of opaque colors': encoded(PALETTE, transparency=b'\xff' * 16),
    'opaque PNG': encoded(RGB.convert('RGBA')),
    'opaque gray': encoded(GRAY.convert('LA')),
    'opaque TIFF': encoded(RGB.convert('RGBA'), 'TIFF'),
    'unused transparent color key': encoded(RGB, transparency=(1, 2, 3)),
}


@pytest.mark.parametrize('content', LOSSLESS.values(), ids=LOSSLESS)
def test_grayscale_palette_and_opaque_images_decode_without_loss(content):
    found = decode_frame(content, 'a frame', on_loss=pytest.fail)
    np.testing.assert_array_equal(found[..., ::-1], Image.open(io.BytesIO(content)).convert('RGBA').convert('RGB'))


CLEAR = Image.fromarray(np.dstack((np.asarray(RGB), np.full(RGB.size[::-1], 254, np.uint8))))
LOSSY = {
    'PNG': (encoded(CLEAR), 8, True),
    'WebP': (encoded(CLEAR, 'WEBP', lossless=True), 8, True),
    'palette': (encoded(PALETTE, transparency=PALETTE.getpixel((0, 0))), 8, True),
    'gray': (encoded(GRAY, transparency=GRAY.getpixel((0, 0))), 8, True),
    '1 bit': (encoded(RGB.convert('1'), transparency=1), 8, True),
    'PNG of 16 bits': (cv2.imencode('.png', WIDE)[1].tobytes(), 16, False),
    'TIFF of 16 bits': (cv2.imencode('.tif', WIDE[..., 0])[1].tobytes(), 16, False),
}


@pytest.mark.parametrize(('content', 'num_bits', 'is_clear'), LOSSY.values(), ids=LOSSY)
def test_lossy_rgb_conversion_is_detected(content, num_bits, is_clear):
    losses = []
    assert decode_frame(content, 'a frame', on_loss=losses.append).dtype == np.uint8
    (loss,) = losses
    assert ('alpha channel' if is_clear else '16 bits') in loss
    assert read_channels(io.BytesIO(content), 'a frame') == (num_bits, is_clear)


@pytest.mark.parametrize('orientation', [1, 6])
@pytest.mark.parametrize('kind', ['unassalpha', 'assocalpha'])
@pytest.mark.parametrize('dtype', [np.uint8, np.uint16])
def test_tiff_colors_are_not_multiplied_by_alpha(dtype, kind, orientation):
    most = np.iinfo(dtype).max
    colors = np.random.default_rng(0).integers(0, most + 1, (4, 6, 3))
    alpha = np.broadcast_to(np.array([0, 1, 51, 128, 254, 255])[:, None] * (most // 255), (4, 6, 1))
    stored = np.rint(colors * alpha / most) if kind == 'assocalpha' else colors
    tags = {'extrasamples': [kind], 'extratags': [(274, 'H', 1, orientation)], 'description': 'Exif'}
    tifffile.imwrite(file := io.BytesIO(), np.dstack([stored, alpha]).astype(dtype), photometric='rgb', **tags)
    found = decode_frame(file.getvalue(), 'a frame', num_bits=16, on_loss=str)
    assert found.dtype == dtype
    error = np.abs(np.rot90(found, int(orientation == 6))[..., ::-1] - colors)
    assert (error * alpha / most <= 1).all() if kind == 'assocalpha' else not error.any()  # such a file is rounded


def test_floating_point_frame_is_rejected():
    wide = np.dstack((WIDE, WIDE[..., 0])).astype(np.float32)
    with pytest.raises(DataError, match='a frame .*got float32'):
        decode_frame(cv2.imencode('.tif', wide)[1].tobytes(), 'a frame', on_loss=pytest.fail)


def test_16_bit_depth_is_preserved_only_if_requested():
    found = decode_frame(cv2.imencode('.png', WIDE)[1].tobytes(), 'a frame', num_bits=16, on_loss=pytest.fail)
    np.testing.assert_array_equal(found, WIDE)
    np.testing.assert_array_equal(decode_frame(LOSSY['PNG of 16 bits'][0], 'it', on_loss=str), WIDE // 257)


def png_of_size(width, height):
    """Return a PNG whose header declares the given size, but which contains only one row."""

    def chunk(kind, content):
        return struct.pack('>I', len(content)) + kind + content + struct.pack('>I', zlib.crc32(kind + content))

    header = struct.pack('>IIBBBBB', width, height, 8, 2, 0, 0, 0)
    rows = zlib.compress(bytes(1 + 3 * min(width, 2**21)))
    return b'\x89PNG\r\n\x1a\n' + chunk(b'IHDR', header) + chunk(b'IDAT', rows) + chunk(b'IEND', b'')


@pytest.mark.parametrize('size', [(60_000, 60_000), (20_000, 20_000), (2**31 - 1, 1)])
def test_oversized_image_is_rejected_before_decoding(size):
    start = time.process_time()
    with pytest.raises(DataError, match=f'x.png is too large.* {size[1]}x{size[0]} '):
        decode_image(png_of_size(*size), 'x.png')
    assert time.process_time() - start < 1


def test_oversized_png_chunk_is_rejected_before_decoding():
    content = bytearray(cv2.imencode('.png', image())[1].tobytes())
    assert decode_image(content, 'x.png').shape == (6, 10, 3)
    assert decode_image(bytes(content) + b'more', 'x.png').shape == (6, 10, 3)  # OpenCV also ignores trailing bytes
    content[8 + 25 : 8 + 29] = b'\xf0\0\0\0'  # the length of the first chunk after the header
    start = time.process_time()
    with pytest.raises(DataError, match='x.png .*is truncated'):
        decode_image(content, 'x.png')
    assert time.process_time() - start < 1
