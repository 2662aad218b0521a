"""Estimates the main memory that a restoration job needs on any device, apart from running the network."""

import math
from itertools import pairwise

from dlvr_plugin.tools.engine.engine import Engine
from dlvr_plugin.tools.restoration.scan import Scan
from dlvr_plugin.tools.video_writing.encoder import Encoding, chroma_of_encoding

HUGE_FRAME = 2 * 10**7
"""Above this number of pixels, as at 8K, a job gives up some speed to save memory."""

# In bytes per pixel. The encoders were measured at 1080p in 4:2:0, and are given for 8 bits.
_RESTORED_FRAME, _OUTPUT_QUEUE = 30, 35
_ENCODERS, _OTHER_ENCODER = {'x264': 175, 'x265': 225, 'av1': 300}, 55


def output_bytes(size: tuple[int, int], encoding: Encoding | None) -> int:
    """Return the memory for converting, queueing and encoding frames of size (H, W)."""
    pixels, encoder = math.prod(size), 0.0
    if encoding is not None:
        is_short = encoding.codec == 'x264' and encoding.saves_memory
        encoder = _OTHER_ENCODER if is_short else _ENCODERS.get(encoding.codec, _OTHER_ENCODER)
        encoder *= (1, 4 / 3, 2)[chroma_of_encoding(encoding)] * math.ceil(encoding.bit_depth / 8)
    return int(pixels * (_OUTPUT_QUEUE + encoder))


def tiling_bytes(engine: Engine, scan: Scan) -> int:
    """Return the memory for the restored frames that wait until all of their tiles are finished."""
    options, frames = engine.options, 0
    if engine.way == 'chunks':
        longest = max(end - begin for begin, end in pairwise(scan.scenes))
        frames = min(options.window or options.chunk_frames + options.chunk_overlap, longest)
    per_pixel = 3 * options.tile_bits / 8
    if options.has_full_tiles and (tiles := engine.tiles(scan.size, options.tile, options.tile_overlap)):
        per_pixel = 12 * sum(math.prod(tile.size) for tile in tiles) / math.prod(scan.size)
    return int(math.prod(scan.size) * engine.scale**2 * (_RESTORED_FRAME + frames * per_pixel))
