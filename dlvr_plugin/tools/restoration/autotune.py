"""Estimates the memory and the speed of a job, and chooses its backend and tiles."""

import gc
import math
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import islice, pairwise, repeat
from typing import Any, TypeVar

import numpy as np
import torch

from dlvr_plugin.archs.spec import SPECS_BY_NAME, find_arch
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, NonFiniteOutputError, UserError
from dlvr_plugin.core.platforms import available_memory, measure_added_memory
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.data.video.source import FrameSource
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, Runtime
from dlvr_plugin.tools.engine.strategies import difference_of_chunks
from dlvr_plugin.tools.engine.tiling import ALIGNMENT
from dlvr_plugin.tools.restoration.job import VideoRestoration
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from dlvr_plugin.tools.restoration.scan import Scan
from dlvr_plugin.tools.video_writing.encoder import Encoding, chroma_of_encoding

HUGE_FRAME = 2 * 10**7
"""Above this number of pixels, as at 8K, a job gives up some speed to save memory."""
# In bytes per pixel. The encoders were measured at 1080p in 4:2:0, and are given for 8 bits.
_RESTORED_FRAME, _OUTPUT_QUEUE = 30, 35
_ENCODERS, _OTHER_ENCODER = {'x264': 175, 'x265': 225, 'av1': 300}, 55
_ALWAYS_WHOLE = 2**16  # frames with up to this many pixels are never tiled automatically
_PROBE = 128  # size of the crop that is used to measure memory per pixel
_MEMORY_FRACTION = 0.7  # fraction of the free memory to use
_OVERLAPS, _CENTER, _LARGEST_OVERLAP = (16, 32, 48), 32, 64
_SMALLEST_SIDE = 2 * _LARGEST_OVERLAP + 4 * ALIGNMENT
_NEGLIGIBLE = 1.0  # in gray levels out of 255
_CHUNK_PROBE = 96  # size of the crop on which chunked and whole-clip inference are compared
# Starting OpenVINO takes several seconds, so backends are only timed for jobs that are expected to take much longer.
_TIMING_PIXELS, _TIMING_SECONDS = 10**6, 60
_CLEAR_GAIN = 0.85  # timings are noisy, and a crop is not the whole frame
_Result = TypeVar('_Result')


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


def unless_rejected(probe: Callable[..., _Result], *args: Any) -> _Result | None:
    """Return the result of a probe, or None if the network fails on its crop, as a network of a fixed size does.

    If the network has another problem, the job itself reports it.
    """
    try:
        return probe(*args)
    except Exception as error:
        if isinstance(error, DataError) or is_out_of_memory(error):
            raise
        return None


def accepts_tiles(engine: Engine, source: FrameSource, scan: Scan, side: int, overlap: int) -> bool:
    """Return False if the network fails on tiles that are smaller than ``side``, which save work."""
    arch = None if engine.onnx else find_arch(engine.spec.arch)  # a graph pads its input
    if arch is None or is_of_plugin(arch) or f'{arch.__module__}.{arch.__name__}' in SPECS_BY_NAME:
        return True  # only a custom ArchSpec can omit a stride or a fixed size
    whole, image = engine.configured(tile=0, tile_overlap=0), next(source.read(scan.times[0])).image

    def accepts(height: int, width: int) -> bool:
        _restore_repeated(whole, image[:height, :width], ScenePart(0, engine.spec.min_frames, 0, 1))
        return True

    sizes = {tile.size for tile in engine.tiles(scan.size, side, overlap)}
    return all(unless_rejected(accepts, *size) for size in sizes)


def choose_runtime(engine: Engine, source: FrameSource, scan: Scan) -> Runtime:
    """Return the backend for ``--engine auto``. A backend whose speed on this CPU is not known is timed."""
    runtime, num_frames = engine.likely_fastest(), len(scan.times)
    if runtime == 'winograd':
        return runtime
    runtime = 'winograd' if engine.suits_winograd() else runtime
    if runtime == 'torch' or num_frames * math.prod(scan.size) < _TIMING_PIXELS:
        return 'torch'
    seconds = unless_rejected(measure_seconds, engine, source, scan)
    if seconds is None or num_frames * seconds < _TIMING_SECONDS:
        return 'torch'
    other = with_runtime(engine, runtime)
    is_faster = other.options.runtime == runtime and measure_seconds(other, source, scan) < _CLEAR_GAIN * seconds
    return runtime if is_faster else 'torch'


def with_runtime(engine: Engine, runtime: Runtime) -> Engine:
    """Switch a PyTorch engine to an automatically chosen backend, or return it unchanged if that is not possible."""
    try:
        return engine.configured(tile=engine.options.tile, tile_overlap=engine.options.tile_overlap, runtime=runtime)
    except UserError as problem:
        get_logger().info(f'Falling back to PyTorch: {problem}')
        return engine


def choose_tiles(
    engine: Engine, source: FrameSource, scan: Scan, *, tile: int | None, overlap: int | None, reserved: int = 0
) -> tuple[int, int]:
    """Return the tile size (0 for no tiling) and the tile overlap.

    If ``tile`` is None, the size is chosen based on available memory. If ``overlap`` is None, it is determined with
    ``measure_overlap``. ``reserved`` is the main memory in bytes that the output needs.

    Raises:
        InvalidValueError: The requested tile size is too small for the overlap.
    """
    side = _side_that_fits(engine, source, scan, reserved) if tile is None else tile
    if side == 0 or side >= max(scan.size):
        return 0, 0
    seams = ''
    if overlap is None and (measured := unless_rejected(measure_overlap, engine, _first_images(engine, source, scan))):
        overlap, difference = measured
        seams = f' At the tile borders, the output differs from untiled inference by at most {difference:.2f}/255.'
    overlap = min(EngineOptions.tile_overlap, side // 4) if overlap is None else overlap
    if tile is None:
        side = _side_with_least_work(engine, scan.size, side, overlap)
    tiles = engine.tiles(scan.size, side, overlap)  # rejects an invalid combination before processing starts
    get_logger().info(f'{source.name}: using {len(tiles)} tiles of {side} pixels or less.{seams}')
    if tile is None and (work := sum(math.prod(each.size) for each in tiles) / math.prod(scan.size)) > 2:
        get_logger().warning(
            f'{source.name}: these tiles compute {work:.1f} times the frame. For more speed, free some memory or pass '
            f'a smaller --tile-overlap than {overlap}.'
        )
    return side, overlap


def _side_with_least_work(engine: Engine, size: tuple[int, int], side: int, overlap: int) -> int:
    """Return the best limit on the tile size, given that a square of ``side`` fits. Oblong tiles can exceed that."""
    areas = {
        each: [math.prod(tile.size) for tile in engine.tiles(size, each, overlap)]
        for each in range(side, min(2 * side, max(size)), ALIGNMENT)
    }
    return min((sum(found), each) for each, found in areas.items() if each == side or max(found) <= side**2)[1]


def check_memory(engine: Engine, job: VideoRestoration, scan: Scan, reserved: int, *, processes: int) -> None:
    """Warn if a job is expected to exceed the main memory. It still runs, because swap space may be enough.

    ``engine`` has the job's tiles, and ``reserved`` is the memory in bytes that the output needs in each process.
    """
    options, free = engine.options, available_memory()
    tiles = engine.tiles(scan.size, options.tile, options.tile_overlap)
    needed = reserved + float(tiling_bytes(engine, scan) if tiles else 0)
    is_fixed = engine.onnx is not None and engine.onnx.fixed_size  # it would pad the probe to its own size
    if _uses_main_memory(engine) and not is_fixed and math.prod(scan.size) > _ALWAYS_WHOLE:
        area = max((math.prod(tile.size) for tile in tiles), default=math.prod(scan.size))
        needed += area * (
            unless_rejected(_probe_memory, engine.configured(tile=0, tile_overlap=0), job.source, scan) or 0
        )
    if processes * needed > free:
        fixes = {
            'the default windows instead of --chunk': engine.way == 'chunks' and not options.window,
            'fewer --devices': processes > 1,
            '--tile auto': job.options.tile is not None and not is_fixed,
            '--write frames': job.targets.video is not None,
            'a smaller --outscale': True,
        }
        get_logger().warning(
            f'{job.source.name}: this job needs about {processes * needed / 2**30:.1f} GiB of main memory, but only '
            f'{free / 2**30:.1f} GiB is available, so it may swap or be killed. Close other programs, or delete '
            f'{RestoreJournal(job.targets.first).folder} and start over with {" or ".join(filter(fixes.get, fixes))}.'
        )


def _uses_main_memory(engine: Engine) -> bool:
    return torch.device(engine.options.device).type != 'cuda'


def _probe_memory(engine: Engine, source: FrameSource, scan: Scan) -> float:
    if (part := _largest_part(engine, scan)) not in engine.probed_memory:
        crop = next(source.read(scan.times[0])).image[:_PROBE, :_PROBE]
        engine.probed_memory[part] = _bytes_per_pixel(engine, crop, part)
    return engine.probed_memory[part]


def _first_images(engine: Engine, source: FrameSource, scan: Scan) -> list[np.ndarray]:
    """Return the input frames that are needed to restore the first three frames of the first scene."""
    part = ScenePart(0, scan.scenes[1], 0, min(3, scan.scenes[1]))
    count = len(engine.restorer(scan.size).needed(part))
    return [frame.image for frame in islice(source.read(scan.times[0]), count)]


def _restore(engine: Engine, images: list[np.ndarray]) -> torch.Tensor:
    """Restore up to the first three frames of ``images``, treating them as a single scene."""
    part = ScenePart(0, len(images), 0, min(3, len(images)))
    restorer = engine.for_profiling().restorer(images[0].shape[:2])
    return torch.cat(list(engine.restore(restorer, iter(images), part)))


def measure_overlap(engine: Engine, images: list[np.ndarray]) -> tuple[int, float]:
    """Find the smallest tile overlap that produces no visible seams.

    A center crop is restored with increasing amounts of surrounding context and compared with a reference. The overlap
    has to be measured empirically, because networks with learned offsets have no fixed receptive field.

    Returns:
        The overlap in pixels, and the maximum error at that overlap on a 0-255 scale.
    """
    height, width = images[0].shape[:2]
    reach = _LARGEST_OVERLAP + _CENTER // 2
    top, left = ((max(side // 2 - reach, 0)) // ALIGNMENT * ALIGNMENT for side in (height, width))
    region = [image[top : top + 2 * reach, left : left + 2 * reach] for image in images]
    whole = _restore(engine, region).clamp(0, 1)
    scale, difference = engine.scale, 0.0
    for overlap in _OVERLAPS:
        (top, bottom), (left, right) = spans = [_middle(side, overlap) for side in region[0].shape[:2]]
        part = _restore(engine, [image[top:bottom, left:right] for image in region]).clamp(0, 1)
        expected = whole[..., top * scale : bottom * scale, left * scale : right * scale]
        # Pixels within three quarters of the overlap from an inner tile edge have zero blending weight.
        rows, columns = (
            slice(3 * overlap // 4 * scale * (begin > 0), (end - begin - 3 * overlap // 4 * (end < side)) * scale)
            for (begin, end), side in zip(spans, region[0].shape[:2], strict=True)
        )
        difference = 255 * float((part - expected).abs()[..., rows, columns].max())
        if difference <= _NEGLIGIBLE:
            return overlap, difference
    return _LARGEST_OVERLAP, difference


def _middle(side: int, overlap: int) -> tuple[int, int]:
    """Return the bounds of a center crop along one axis, padded by ``overlap`` and clamped to the frame."""
    begin = max(side // 2 - _CENTER // 2 - overlap, 0) // ALIGNMENT * ALIGNMENT
    return begin, min(side // 2 + _CENTER // 2 + overlap, side)


def _side_that_fits(engine: Engine, source: FrameSource, scan: Scan, reserved: int) -> int:
    """Return a tile size based on available memory, or 0 if no tiling is needed."""
    if math.prod(scan.size) <= _ALWAYS_WHOLE:
        return 0
    is_shared = _uses_main_memory(engine)
    free = _MEMORY_FRACTION * (_free_bytes(engine.options.device) - is_shared * reserved)
    bytes_per_pixel = unless_rejected(_probe_memory, engine, source, scan)
    if bytes_per_pixel is None or free / bytes_per_pixel >= math.prod(scan.size):
        return 0
    pixels = max(free - is_shared * _MEMORY_FRACTION * tiling_bytes(engine, scan), 0) / bytes_per_pixel
    return max(int(math.sqrt(pixels)) // ALIGNMENT * ALIGNMENT, _SMALLEST_SIDE)


def _largest_part(engine: Engine, scan: Scan) -> ScenePart:
    """Select a worst-case frame range for profiling peak memory usage.

    The range comes from the longest scene: its largest chunk for whole-clip networks, or its first three frames for all
    other networks.
    """
    begin, end = max(pairwise(scan.scenes), key=lambda scene: scene[1] - scene[0])
    if engine.way != 'chunks':
        return ScenePart(begin, end, begin, min(begin + 3, end))
    if length := min(engine.options.window, end - begin):
        return ScenePart(0, length, 0, length)
    restorer = engine.restorer(scan.size)
    chunks = (ScenePart(begin, end, *each) for each in pairwise([*restorer.starts(range(begin, end)), end]))
    return max(chunks, key=lambda chunk: len(restorer.needed(chunk)))


def _restore_repeated(engine: Engine, image: np.ndarray, part: ScenePart) -> None:
    """Run inference on copies of a single image for profiling. Time and memory use do not depend on the content."""
    restorer = engine.for_profiling().restorer(image.shape[:2])
    with suppress(NonFiniteOutputError):  # the job reports it with the number of a real frame
        deque(engine.restore(restorer, repeat(image, len(restorer.needed(part))), part), maxlen=0)


def _bytes_per_pixel(engine: Engine, crop: np.ndarray, part: ScenePart) -> float:
    """Measure the peak memory usage of inference on a range of frames, in bytes per input pixel."""
    device, action = engine.options.device, partial(_restore_repeated, engine, crop, part)
    if torch.device(device).type == 'cuda':
        before = torch.cuda.memory_allocated(device)
        torch.cuda.reset_peak_memory_stats(device)
        action()
        added = torch.cuda.max_memory_allocated(device) - before
    else:
        added = measure_added_memory(action, torch.mps.current_allocated_memory if device == 'mps' else None)
    # Outside Linux, reused memory goes unnoticed. The output needs at least three float32 channels per pixel.
    return max(added / (crop.shape[0] * crop.shape[1]), 12 * engine.scale**2)


def _free_bytes(device: str) -> int:
    if torch.device(device).type == 'cuda':
        gc.collect()
        torch.cuda.empty_cache()  # the cache of the previous video would count as occupied
        return int(torch.cuda.mem_get_info(device)[0])
    if device == 'mps':  # the GPU shares the system's memory
        return min(available_memory(), torch.mps.recommended_max_memory() - torch.mps.current_allocated_memory())
    return available_memory()


def measure_seconds(engine: Engine, source: FrameSource, plan: Scan) -> float:
    """Estimate the inference time per frame, in seconds.

    On a CPU, a small crop is timed and the result is scaled by the frame area. On a GPU, full frames are timed with the
    engine's tile settings, because kernel launch overhead would dominate on a small crop.
    """
    device = torch.device(engine.options.device)
    is_gpu = device.type == 'cuda'
    is_whole = is_gpu or (engine.onnx is not None and engine.onnx.needs_whole_frames)
    images = [image if is_whole else image[:_PROBE, :_PROBE] for image in _first_images(engine, source, plan)]
    images, seconds = images[: max(3, engine.spec.min_frames)] if engine.way == 'chunks' else images, 0.0
    for _ in range(2):  # the first pass includes one-time set-up
        started = time.perf_counter()
        count = len(_restore(engine, images))
        if is_gpu:
            torch.cuda.synchronize(device)
        elif device.type == 'mps':
            torch.mps.synchronize()
        seconds = (time.perf_counter() - started) / count
    if engine.way == 'chunks':  # the probe and the real chunks differ in how many extra frames they restore
        part = _largest_part(engine, plan)
        new_frames = (
            part.stop - part.start - engine.options.fade * (part.stop > engine.options.window - engine.options.fade)
        )
        seconds *= count / len(images) * len(engine.restorer(plan.size).needed(part)) / new_frames
    return seconds * math.prod(plan.size) / math.prod(images[0].shape[:2])


def measure_chunks(engine: Engine, source: FrameSource, scan: Scan) -> float | None:
    """Measure and log the error that chunked inference introduces compared with whole-clip inference.

    The measurement uses a center crop of the first frames of the longest scene.

    Returns:
        The maximum difference on a 0-255 scale, or None if every scene fits in a single chunk.
    """
    options = engine.options
    begin, end = max(pairwise(scan.scenes), key=lambda scene: scene[1] - scene[0])
    chunks = engine.chunks(options.chunk_frames, options.chunk_overlap)
    if len(chunks.starts(range(begin, end))) == 1:
        return None
    count = min(end - begin, 2 * options.chunk_frames + 2 * options.chunk_overlap)
    frames = []
    for frame in islice(source.read(scan.times[begin]), count):
        height, width = frame.image.shape[:2]
        top, left = max(0, (height - _CHUNK_PROBE) // 2), max(0, (width - _CHUNK_PROBE) // 2)
        frames.append(engine.prepare(frame.image[top : top + _CHUNK_PROBE, left : left + _CHUNK_PROBE]))
    difference = difference_of_chunks(chunks, engine.chunks(count, 0), torch.stack(frames, dim=1))
    get_logger().info(
        f'{source.name}: chunked inference ({options.chunk_frames} frames per chunk, overlap of '
        f'{options.chunk_overlap} on each side) differs from whole-clip inference by at most {difference:.2f}/255 '
        f'(measured on {count} frames of {frames[0].shape[-1]}x{frames[0].shape[-2]} pixels).'
    )
    return difference
