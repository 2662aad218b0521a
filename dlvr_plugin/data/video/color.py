"""Converts between Y'CbCr and RGB, and maps HDR to SDR.

libswscale is not used for the matrix conversion because it is inaccurate. On a 0-255 scale, its 16-bit output is 0.36
too low on average and up to 1.0 too low, and its 8-bit output for full-range 10-bit video is off by up to 1.2
(libswscale 9.5, compared with the formulas in float64).
"""

import cv2
import numpy as np
from av.filter import Graph
from av.video.frame import VideoFrame
from av.video.plane import VideoPlane
from av.video.reformatter import VideoReformatter

from dlvr_plugin.core.errors import InvalidValueError

LUMA_WEIGHTS: dict[str, tuple[float, float]] = {
    'bt709': (0.2126, 0.0722),
    'fcc': (0.30, 0.11),
    'bt470bg': (0.299, 0.114),
    'smpte170m': (0.299, 0.114),
    'smpte240m': (0.212, 0.087),
    'bt2020nc': (0.2627, 0.0593),
}
"""The luma weights of red and blue for each FFmpeg color matrix name. Source: ITU-T H.273, table 4."""
_FLAGS = 'flags=bicubic+accurate_rnd+full_chroma_int+full_chroma_inp+bitexact:sws_dither=none'
_FINE = {(1, 1): 'yuv420p16le', (1, 0): 'yuv422p16le', (0, 0): 'yuv444p16le'}  # by log2 subsampling of width and height
_RESAMPLING = 0xC4004  # _FLAGS as a bit mask from libswscale/swscale.h, because PyAV 17 has no names for the flags
_LOCATIONS = {
    (0.5, 0): 'left', (0.5, 0.5): 'center', (0, 0): 'topleft', (0, 0.5): 'top', (1, 0): 'bottomleft',
    (1, 0.5): 'bottom',
}  # fmt: skip
_LEAST_SIDE = 16  # the minimum frame height and width that fits the filter response of one chroma sample
_PLANAR_RGB_DEPTHS = (9, 10, 12, 14, 16)
_SHORT_DEPTHS = (4, 5)  # the smallest channel depths in 12-, 15- and 16-bit packed RGB formats
_WHITE = 100.0  # the luminance in cd/m2 that maps to 1.0
_PEAK = 1000.0  # cd/m2 mapped to white unless the file specifies a higher peak; also the peak of HLG displays
_TO_BT709 = np.array(  # from BT.2020 primaries, in linear light
    [[1.660491, -0.587641, -0.072850], [-0.124550, 1.132900, -0.008349], [-0.018151, -0.100579, 1.118730]], np.float32
)
_DISPLAY_GAMMA = 2.4


def yuv_to_rgb(yuv: np.ndarray, *, matrix: str, is_full_range: bool, bit_depth: int, num_bits: int) -> np.ndarray:
    """Convert a uint16 Y'CbCr image (h, w, 3) to full-range R'G'B', rounded to 8 or 16 bits.

    The upper ``bit_depth`` bits of the input are the code value, and the lower bits are its fractional part. ``matrix``
    is a key of ``LUMA_WEIGHTS``.

    Source: ITU-T H.273, equations 23 to 49, solved for R'G'B'.
    """
    to_rgb = np.linalg.inv(_to_yuv(matrix))
    luma, offset, chroma = _code_ranges(is_full_range, bit_depth)
    most = 2**num_bits - 1
    scaled = to_rgb / np.array([luma, chroma, chroma]) * most
    shift = -scaled @ np.array([offset, 2.0**15, 2.0**15])
    return _rounded(_transform(yuv, scaled, shift), num_bits)


def rgb_to_yuv(rgb: np.ndarray, *, matrix: str, is_full_range: bool, bit_depth: int) -> np.ndarray:
    """Convert an R'G'B' image (h, w, 3) to Y'CbCr. This is the inverse of ``yuv_to_rgb``.

    The input is uint8, uint16, or float in [0, 1]. Floats outside this range are clipped.
    """
    if np.issubdtype(rgb.dtype, np.floating):
        rgb, most = rgb.clip(0, 1), 1
    else:
        most = np.iinfo(rgb.dtype).max
    luma, offset, chroma = _code_ranges(is_full_range, bit_depth)
    scaled = _to_yuv(matrix) * np.array([[luma], [chroma], [chroma]]) / most
    yuv = np.empty(rgb.shape, np.uint16)
    for rows in (slice(top, top + 256) for top in range(0, len(rgb), 256)):  # limits the float32 copies
        yuv[rows] = _rounded(_transform(rgb[rows], scaled, np.array([offset, 2.0**15, 2.0**15])), 16)
    return yuv


def round_codes(fine: np.ndarray, bit_depth: int) -> np.ndarray:
    """Round 16-bit values to code values of ``bit_depth`` bits, returned as uint8 or uint16.

    >>> round_codes(np.array([127, 128, 65535], np.uint16), 8).tolist()
    [0, 1, 255]
    """
    shift = 16 - bit_depth
    if shift:
        half = 1 << (shift - 1)
        fine = np.minimum(fine, 2**16 - 1 - half)  # prevents overflow when the largest code is rounded up
        fine = (fine + np.uint16(half)) >> shift
    return fine.astype(np.uint8 if bit_depth <= 8 else np.uint16)


def spread_codes(codes: np.ndarray, bit_depth: int, num_bits: int) -> np.ndarray:
    """Rescale full-range code values from ``bit_depth`` bits to the full range of 8 or 16 bits.

    >>> spread_codes(np.array([0, 1023], np.uint16), 10, 16).tolist()
    [0, 65535]
    """
    if bit_depth == num_bits:
        return codes
    return _rounded(codes.astype(np.float32) * ((2**num_bits - 1) / (2**bit_depth - 1)), num_bits)


def _to_yuv(matrix: str) -> np.ndarray:
    """Return the matrix that maps R'G'B' in [0, 1] to luma in [0, 1] and chroma in [-0.5, 0.5]."""
    red, blue = LUMA_WEIGHTS[matrix]
    luma = np.array([red, 1 - red - blue, blue])
    return np.stack(
        [luma, (np.array([0, 0, 1]) - luma) / (2 * (1 - blue)), (np.array([1, 0, 0]) - luma) / (2 * (1 - red))]
    )


def _code_ranges(is_full_range: bool, bit_depth: int) -> tuple[float, float, float]:
    """Return the luma range, luma offset and chroma range of Y'CbCr code values, scaled to 16 bits."""
    if is_full_range:
        span = float((2**bit_depth - 1) << (16 - bit_depth))
        return span, 0.0, span
    return 219 * 2.0**8, 16 * 2.0**8, 224 * 2.0**8


def _transform(image: np.ndarray, matrix: np.ndarray, shift: np.ndarray) -> np.ndarray:
    single = image.astype(np.float32, copy=False)
    return cv2.transform(single, np.column_stack([matrix, shift]).astype(np.float32))


def _rounded(values: np.ndarray, num_bits: int) -> np.ndarray:
    np.rint(values, out=values)
    np.clip(values, 0, 2**num_bits - 1, out=values)
    return values.astype(np.uint8 if num_bits == 8 else np.uint16)


class FrameDecoder:
    """Converts decoded video frames to 8-bit or 16-bit RGB arrays. See ``VideoInfo`` for the color arguments."""

    def __init__(self, *, matrix: str, is_full_range: bool, chroma_location: str, num_bits: int) -> None:
        self.matrix, self.is_full_range, self.num_bits = matrix, is_full_range, num_bits
        self._scale = f'in_chroma_loc={chroma_location}:{_FLAGS}'
        self._filters = _Filters()

    def __call__(self, frame: VideoFrame) -> np.ndarray:
        """Convert a frame to a full-range RGB array (h, w, 3), uint8 or uint16."""
        if self.matrix == 'gbr':
            return self._read_rgb(frame)
        depth = frame.format.components[0].bits
        fine = self._fine_planes(frame, depth)
        if fine[1].shape != fine[0].shape:
            rows, columns = (int(whole != part) for whole, part in zip(fine[0].shape, fine[1].shape, strict=True))
            made = _frame_of_planes(fine, _FINE[columns, rows])
            fine = [_read_plane(plane, 2) for plane in self._filters(made, self._scale, 'yuv444p16le').planes]
        return yuv_to_rgb(
            cv2.merge(fine),
            matrix=self.matrix,
            is_full_range=self.is_full_range,
            bit_depth=depth,
            num_bits=self.num_bits,
        )

    def _fine_planes(self, frame: VideoFrame, depth: int) -> list[np.ndarray]:
        """Return the luma and chroma planes as uint16, with the code values in the upper bits."""
        shift = 16 - depth
        num_bytes = 1 if depth <= 8 else 2
        if frame.format.name.startswith('gray') and _is_little_endian(frame):
            luma = _read_plane(frame.planes[0], num_bytes).astype(np.uint16) << shift
            return [luma, *(np.full_like(luma, 1 << 15) for _ in range(2))]
        if not _is_plain_yuv(frame):
            # swscale changes only the memory layout, because no range is specified and the bit depth is unchanged
            frame = self._filters(frame, _FLAGS, _plain_format(frame, depth))
        return [_read_plane(plane, num_bytes).astype(np.uint16) << shift for plane in frame.planes[:3]]

    def _read_rgb(self, frame: VideoFrame) -> np.ndarray:
        depths = [component.bits for component in frame.format.components[:3]]
        depth = depths[0]
        depth = 8 if depth <= 8 else next(each for each in _PLANAR_RGB_DEPTHS if each >= depth)
        wanted = 'gbrp' if depth == 8 else f'gbrp{depth}le'
        if frame.format.name != wanted:
            frame = self._filters(frame, _FLAGS, wanted)
        green, blue, red = (_read_plane(plane, 1 if depth == 8 else 2) for plane in frame.planes)
        if min(depths) in _SHORT_DEPTHS:  # swscale only left-shifts these codes, which would turn white into gray
            codes = zip((red, green, blue), depths, strict=True)
            return cv2.merge([spread_codes(each >> (8 - bits), bits, self.num_bits) for each, bits in codes])
        return spread_codes(cv2.merge([red, green, blue]), depth, self.num_bits)


class FrameEncoder:
    """Converts RGB arrays to Y'CbCr frames for encoding. See ``VideoInfo`` for the color arguments.

    Args:
        pixel_format: 'yuv420p', 'yuv422p' or 'yuv444p', followed by '10le' or '12le' for more than 8 bits.
    """

    def __init__(self, *, pixel_format: str, matrix: str, is_full_range: bool, chroma_location: str) -> None:
        self.pixel_format, self.matrix, self.is_full_range = pixel_format, matrix, is_full_range
        base, _, depth = pixel_format.removesuffix('le').partition('p')
        self.bit_depth = int(depth or 8)
        self._fine_format = f'{base}p16le'
        self._scale = f'out_chroma_loc={chroma_location}:{_FLAGS}'
        self._filters = _Filters()

    def __call__(self, rgb: np.ndarray) -> VideoFrame:
        """Convert an RGB array (h, w, 3) to a video frame. The array is uint8, uint16, or float in [0, 1]."""
        yuv = rgb_to_yuv(rgb, matrix=self.matrix, is_full_range=self.is_full_range, bit_depth=self.bit_depth)
        fine = list(cv2.split(yuv))
        del yuv  # 0.2 GiB at 8K
        if self._fine_format != 'yuv444p16le':
            made = self._filters(_frame_of_planes(fine, 'yuv444p16le'), self._scale, self._fine_format)
            fine = [_read_plane(plane, 2) for plane in made.planes]
        return _frame_of_planes([round_codes(plane, self.bit_depth) for plane in fine], self.pixel_format)


def in_format(frame: VideoFrame, pixel_format: str) -> VideoFrame:
    """Convert a frame. ``frame.reformat`` keeps threads, for which a forked worker would wait forever."""
    return VideoReformatter().reformat(frame, format=pixel_format, threads=1)


def may_be_transparent(frame: VideoFrame) -> bool:
    """Return True if the pixel format of a frame has an alpha channel or a palette."""
    return frame.format.has_palette or any(component.is_alpha for component in frame.format.components)


def opacity_of(frame: VideoFrame) -> np.ndarray | None:
    """Return the opacity of a frame as float32 (h, w, 1) in [0, 1], or None if the frame is opaque."""
    if not may_be_transparent(frame):
        return None
    alpha = in_format(frame, 'rgba').to_ndarray()[..., 3:]
    return alpha / np.float32(255) if alpha.min() < 255 else None


def find_chroma_location(frame: VideoFrame) -> str:
    """Detect a frame's chroma sample location, and return its FFmpeg name ('center' if unspecified).

    PyAV does not expose this property, but applies it when converting pixel formats. The location is therefore inferred
    by writing an impulse into a chroma plane and measuring its position after upsampling. The frame is modified in
    place.
    """
    if not _is_plain_yuv(frame) or min(frame.width, frame.height) < _LEAST_SIDE:
        return 'center'
    depth = frame.format.components[0].bits
    codes = np.uint8 if depth <= 8 else np.uint16
    middle = 1 << (depth - 1)
    marked = frame.planes[1]
    row, column = marked.height // 2, marked.width // 2
    content = np.full((marked.height, marked.line_size // np.dtype(codes).itemsize), middle, codes)
    content[row, column] += middle // 2
    marked.update(content.tobytes())
    full = VideoReformatter().reformat(frame, format='yuv444p16le', interpolation=_RESAMPLING, threads=1)
    weights = _read_plane(full.planes[1], 2).astype(np.float64) - (1 << 15)
    rows, columns = np.mgrid[: weights.shape[0], : weights.shape[1]]
    y, x = ((weights * at).sum() / weights.sum() for at in (rows, columns))
    step_x, step_y = (1 << each for each in _halvings(frame))
    across = 0.5 if step_x == 1 else round(2 * (x - step_x * column)) / 2
    down = 0.5 if step_y == 1 else round(2 * (y - step_y * row)) / 2
    return _LOCATIONS.get((down, across), 'center')


class _Filters:
    """Runs frames through FFmpeg's ``scale`` filter, and rebuilds the filter graph when the frame format changes."""

    def __init__(self) -> None:
        self._key: tuple[object, ...] = ()
        self._graph = Graph()

    def __call__(self, frame: VideoFrame, scale: str, pixel_format: str) -> VideoFrame:
        key = (frame.width, frame.height, frame.format.name, scale, pixel_format)
        if key != self._key:
            graph, size = Graph(), f'video_size={frame.width}x{frame.height}'
            graph.threads = 1
            source = graph.add('buffer', f'{size}:pix_fmt={frame.format.name}:time_base=1/1000')
            filters = graph.add('scale', scale), graph.add('format', pixel_format)
            graph.link_nodes(source, *filters, graph.add('buffersink')).configure()
            self._key, self._graph = key, graph
        self._graph.vpush(frame)
        return self._graph.vpull()


def _is_little_endian(frame: VideoFrame) -> bool:
    return not frame.format.name.endswith('be')


def _is_plain_yuv(frame: VideoFrame) -> bool:
    is_known = _halvings(frame) in _FINE
    return frame.format.name.startswith('yuv') and len(frame.planes) >= 3 and is_known and _is_little_endian(frame)


def _plain_format(frame: VideoFrame, depth: int) -> str:
    """Return the planar format that is equivalent to a frame's format, or 4:4:4 if there is no equivalent."""
    base = _FINE.get(_halvings(frame), 'yuv444p16le').removesuffix('16le')
    return base if depth <= 8 else f'{base}{depth}le'


def _halvings(frame: VideoFrame) -> tuple[int, int]:
    """Return the log2 chroma subsampling of the width and the height."""
    across, down = 64 // frame.format.chroma_width(64), 64 // frame.format.chroma_height(64)
    return across.bit_length() - 1, down.bit_length() - 1


def _read_plane(plane: VideoPlane, num_bytes: int) -> np.ndarray:
    codes = np.frombuffer(memoryview(plane), np.uint8 if num_bytes == 1 else np.dtype('<u2'))
    return codes.reshape(plane.height, plane.line_size // num_bytes)[:, : plane.width]


def _frame_of_planes(planes: list[np.ndarray], pixel_format: str) -> VideoFrame:
    height, width = planes[0].shape
    frame = VideoFrame(width, height, pixel_format)
    for plane, codes in zip(frame.planes, planes, strict=True):
        padded = np.zeros((codes.shape[0], plane.line_size // codes.itemsize), codes.dtype)
        padded[:, : codes.shape[1]] = codes
        plane.update(padded.tobytes())
    return frame


class ToneMapper:
    """Converts BT.2100 HDR frames to BT.709, matching FFmpeg's zscale and tonemap=hable:desat=0 filters.

    ``transfer`` must be 'smpte2084' (PQ) or 'arib-std-b67' (HLG). For PQ, ``peak`` is the luminance in cd/m2 that maps
    to white. Values below 1000 are raised to 1000, which causes no clipping.

    Source: ITU-R BT.2100-2 for both transfers; Hable, Filmic Tonemapping Operators.
    """

    def __init__(self, transfer: str, *, peak: float = 0) -> None:
        self.transfer = transfer
        self._peak = max(peak, _PEAK) if transfer == 'smpte2084' else _PEAK
        codes = np.arange(65536) / 65535
        if transfer not in _LIGHT:
            raise InvalidValueError(f'transfer must be an HDR transfer function ({", ".join(_LIGHT)}), got {transfer}.')
        self._light = _LIGHT[transfer](codes).astype(np.float32)

    def __call__(self, rgb: np.ndarray) -> np.ndarray:
        """Tone-map a uint16 RGB frame (h, w, 3). The result has the same shape and type."""
        light = self._light[rgb] @ _TO_BT709.T
        strongest = np.maximum(light.max(axis=-1, keepdims=True), 1e-6)
        light *= _hable(strongest) / _hable(np.float32(self._peak / _WHITE)) / strongest
        return np.round(light.clip(0, 1) ** (1 / _DISPLAY_GAMMA) * 65535).astype(np.uint16)


def _pq_light(codes: np.ndarray) -> np.ndarray:
    """Convert PQ code values to display light, in units of 100 cd/m2."""
    powered = codes ** (1 / 78.84375)
    light = (np.maximum(powered - 0.8359375, 0) / (18.8515625 - 18.6875 * powered)) ** (1 / 0.1593017578125)
    return light * 10000 / _WHITE


def _hlg_light(codes: np.ndarray) -> np.ndarray:
    """Convert HLG code values to light on a 1000 cd/m2 display, in units of 100 cd/m2, per channel as in zscale."""
    a, b, c = 0.17883277, 0.28466892, 0.55991073
    scene_light = np.where(codes <= 0.5, codes**2 / 3, (np.exp((codes - c) / a) + b) / 12)
    return scene_light**1.2 * _PEAK / _WHITE


_LIGHT = {'smpte2084': _pq_light, 'arib-std-b67': _hlg_light}


def _hable(light: np.ndarray) -> np.ndarray:
    a, b, c, d, e, f = 0.15, 0.50, 0.10, 0.20, 0.02, 0.30
    return (light * (light * a + b * c) + d * e) / (light * (light * a + b) + d * f) - e / f
