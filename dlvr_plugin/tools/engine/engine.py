"""The inference engine, which runs a generator over a video of any length in constant memory.

Shapes: (h, w) is the size of the low-quality frames, and (H, W) is the size of the restored frames.
"""

import copy
import itertools
import math
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Any, Literal

import numpy as np
import torch
import torch.nn.functional as F
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.archs.layers import in_fast_format
from dlvr_plugin.archs.spec import WindowParts
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import NOT_NEGATIVE, POSITIVE, Range, check_arguments
from dlvr_plugin.core.errors import InvalidValueError, NonFiniteOutputError, UserError
from dlvr_plugin.core.system import name_device
from dlvr_plugin.ops.frame_windows import Padding
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.ops.steady import steady_step
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.runs.inference.strategies import (
    OverlappingChunks,
    ScenePart,
    SceneRestorer,
    WindowCache,
    crop_result,
    pad_frames,
)
from dlvr_plugin.tools.engine import openvino_backend, winograd
from dlvr_plugin.tools.engine.onnx_network import OnnxNetwork
from dlvr_plugin.tools.engine.strategies import FadingWindows, SkipRepeats, SlidingWindow, StepByStep
from dlvr_plugin.tools.engine.tiling import ALIGNMENT, Tile, Tiled, blending_weights, tiles_of

Way = Literal['frames', 'windows', 'steps', 'chunks']  # the inference strategy
Runtime = Literal['torch', 'openvino', 'winograd', 'auto']  # auto: a faster backend if one suits the network
_ONE_CHANNEL = (
    'expects single-channel input, which is only supported for architectures that spandrel recognizes. Use an RGB '
    'model, or evaluate this model with dlvr test.'
)


@dataclass(frozen=True, kw_only=True)
class EngineOptions:
    """Inference options.

    Raises:
        InvalidValueError: A value is out of range.
        InvalidTypeError: A value has the wrong type.
    """

    device: str = 'cpu'  # 'cpu', 'cuda', 'cuda:N' or 'mps'
    bf16: bool = False  # use bfloat16 autocast
    fp16: bool = False  # use float16 autocast
    compiled: bool = False
    runtime: Runtime = 'torch'
    padding: Padding = 'replicate'  # temporal padding at scene boundaries, for sliding-window networks
    chunk_frames: Annotated[int, POSITIVE] = 30  # frames per chunk, for whole-clip networks
    chunk_overlap: Annotated[int, NOT_NEGATIVE] = 10  # context frames on each side of a chunk
    window: Annotated[int, NOT_NEGATIVE] = 0  # frames per fading window, which replaces the chunks; 0 for chunks
    fade: Annotated[int, NOT_NEGATIVE] = 0  # frames that consecutive windows share
    tile: Annotated[int, NOT_NEGATIVE] = 0  # tile size in input pixels, including the overlap; 0 for no tiling
    tile_overlap: Annotated[int, NOT_NEGATIVE] = 32  # pixels that a tile extends past the center of a seam
    tile_bits: Literal[8, 16] = 16  # bit depth at which the tiled frames of a whole-clip network wait
    has_full_tiles: bool = False  # keep the tile size instead of dividing the frame evenly, for fixed-size networks
    # Weight of the restored frame when it is blended with the bicubically upscaled input.
    strength: Annotated[float, Range(minimum=0, maximum=1)] = 1.0
    # Strength of the flicker removal for single-image networks (see ``steady_step``); 0 disables it.
    steady: Annotated[float, Range(minimum=0, maximum=1)] = 0.0

    def __post_init__(self) -> None:
        check_arguments(type(self), vars(self))
        if self.bf16 and self.fp16:
            raise InvalidValueError('--bf16 and --fp16 cannot be combined. Pass only one of them.')
        if 2 * self.fade > self.window:
            raise InvalidValueError(f'fade must be at most half of window, got {self.fade} and {self.window}.')

    @property
    def autocast(self) -> torch.dtype | None:
        """The data type for mixed precision, or None for float32."""
        return torch.bfloat16 if self.bf16 else torch.float16 if self.fp16 else None


class Engine:
    """Runs a generator on video frames. The generator is moved to the configured device.

    Raises:
        InvalidValueError: The generator has no ``ArchSpec``, or its input format is not supported for videos.
    """

    def __init__(self, generator: LoadedGenerator, options: EngineOptions | None = None) -> None:
        self.options = options or EngineOptions()
        self.onnx = next((each for each in generator.net.modules() if isinstance(each, OnnxNetwork)), None)
        self.spec = _known_spec(generator)
        self.scale: int = self.spec.scale or 1
        self._net = generator.net.to(self.options.device)
        self.way: Way = _way_of(self.spec)
        if self.options.steady and self.way != 'frames':
            raise InvalidValueError(
                f'--steady is only for single-image models, but {self.spec.arch} already combines several frames. '
                'Remove the flag.'
            )
        self._skips_repeats = True
        self.probed_memory: dict[ScenePart, float] = {}  # bytes per input pixel; shared with the engine's copies
        self._forward = self._prepared(_in_fast_format(self._net) if self.spec.channels_last else self._net)
        step = getattr(self._net, self.spec.step) if self.way == 'steps' and self.spec.step else None
        self._step = step and self._prepared(step)
        self._generator = generator
        self._use_runtime()
        self._parts = parts = self.spec.parts
        if parts is not None and self.options.compiled:
            self._parts = WindowParts(extract=torch.compile(parts.extract), restore=torch.compile(parts.restore))

    @property
    def device_name(self) -> str:
        """A description of the device that runs the network, for log messages."""
        return self.onnx.session.device_name if self.onnx else name_device(torch.device(self.options.device))

    def configured(self, *, tile: int, tile_overlap: int, runtime: Runtime = 'torch') -> 'Engine':
        """Return a shallow copy of the engine with new tile settings. The network is shared, not copied.

        ``runtime`` sets the copy's inference backend. It is ignored unless the original engine uses PyTorch.
        """
        engine = copy.copy(self)
        engine.options = replace(self.options, tile=tile, tile_overlap=tile_overlap)
        if self.options.runtime == 'torch':
            engine.options = replace(engine.options, runtime=runtime)
            engine._use_runtime()
        return engine

    def for_profiling(self) -> 'Engine':
        """Return a shallow copy of the engine that also runs the network on repeated frames."""
        engine = copy.copy(self)
        engine._skips_repeats = False
        return engine

    def likely_fastest(self) -> Runtime:
        """Return the backend that is usually the fastest for this kind of network on this machine."""
        if self._fits('winograd') and winograd.is_faster(self._net):
            return 'winograd'
        # OpenVINO was slower than PyTorch for wide convolutions, with both AVX2 and AVX-512.
        gains = self._fits('openvino') and not (self.spec.prefers_torch or winograd.is_wide(self._net))
        return 'openvino' if gains and openvino_backend.is_installed() else 'torch'

    def suits_winograd(self) -> bool:
        """Return True if the Winograd backend can run the network and applies to most of its weights."""
        return self._fits('winograd') and winograd.is_wide(self._net)

    def _fits(self, runtime: Runtime) -> bool:
        is_plain_cpu = self.options.device == 'cpu' and not (self.options.autocast or self.options.compiled)
        return is_plain_cpu and (self.way == 'frames' or (self.way, runtime) == ('steps', 'openvino'))

    def _use_runtime(self) -> None:
        runtime = self.likely_fastest() if self.options.runtime == 'auto' else self.options.runtime
        if runtime == 'torch':
            return
        if not self._fits(runtime):
            raise InvalidValueError(
                f'Cannot run {self.spec.arch} on {self.options.device} with --engine {runtime}. It only supports '
                f'single-image{" and recurrent" if runtime == "openvino" else ""} networks on a CPU, without --bf16, '
                '--fp16 or --compile. Use --engine torch instead.'
            )
        if runtime == 'winograd':
            self._forward = winograd.with_winograd(self._forward)
            return
        try:
            network = openvino_backend.make(self._generator)
        except UserError as problem:
            if self.options.runtime == 'openvino':
                raise
            get_logger().info(f'Falling back to PyTorch: {problem}')
        else:
            self._forward, self._step = network.restore, network.step

    def restorer(self, size: tuple[int, int]) -> SceneRestorer:
        """Return the inference strategy for frames of size (h, w). Frames larger than the tile size are tiled."""
        overlap = self.options.tile_overlap
        tiles = self.tiles(size, self.options.tile, overlap)
        size = self.spec.padded(size[0]), self.spec.padded(size[1])
        if self.way == 'chunks' and (self.options.window or (tiles and not self.options.has_full_tiles)):
            return self._windows(tiles, blending_weights(tiles, size, overlap, self.scale) if tiles else [])
        make = partial(self._plain_restorer, is_tile=bool(tiles))
        restorer = Tiled(make, tiles, size=size, overlap=overlap, scale=self.scale) if tiles else make()
        return SkipRepeats(restorer) if self.way == 'frames' and self._skips_repeats else restorer

    def tiles(self, size: tuple[int, int], side: int, overlap: int) -> list[Tile]:
        """Return the tiles for frames of size (h, w), or an empty list if no tiling is needed (see ``EngineOptions``).

        Raises:
            InvalidValueError: The tile size is too small for the overlap.
        """
        size = self.spec.padded(size[0]), self.spec.padded(size[1])
        if side == 0 or max(size) <= side:
            return []
        alignment = math.lcm(ALIGNMENT, self.spec.multiple)
        side = max(-(-side // alignment) * alignment, self.spec.padded(1))
        tiles = tiles_of(size, side, overlap, alignment, balanced=not self.options.has_full_tiles)
        is_too_small = min(min(tile.size) for tile in tiles) < self.spec.padded(1)
        return tiles_of(size, side, overlap, alignment) if is_too_small else tiles

    def restore(self, restorer: SceneRestorer, images: Iterable[np.ndarray], part: ScenePart) -> Iterator[Tensor]:
        """Run the network on a range of frames within one scene.

        ``images`` must contain the input frames whose indices ``restorer.needed(part)`` returns, as uint8 or uint16 RGB
        arrays (h, w, 3).

        Yields:
            Restored RGB frames (1, 3, H, W) on the device, approximately in [0, 1].

        Raises:
            InvalidValueError: The output size does not match the scale in the ``ArchSpec``.
            NonFiniteOutputError: A frame contains NaN or infinity.
        """
        strength, kept = self.options.strength, deque[np.ndarray]()
        size = (0, 0)

        def prepare(number: int, image: np.ndarray) -> Tensor:
            nonlocal size
            size = image.shape[0], image.shape[1]
            if strength < 1 and part.start <= number < part.stop:
                kept.append(image)
            return self.prepare(image)

        def finish(number: int, restored: Tensor) -> Tensor:
            if not restored.sum().isfinite():  # it would otherwise be written as a black frame
                raise NonFiniteOutputError(number)
            height, width = size
            padded = self.spec.padded(height), self.spec.padded(width)
            expected = tuple(side * self.scale for side in padded)
            if restored.shape[-2:] != expected:
                raise InvalidValueError(
                    f'Unexpected output size from {self.spec.arch}: got {restored.shape[-2]}x{restored.shape[-1]} for '
                    f'a {padded[0]}x{padded[1]} input, but its ArchSpec declares scale {self.scale}, which implies '
                    f'{expected[0]}x{expected[1]}. Fix the scale in the ArchSpec.'
                )
            result = crop_result(restored, padded=padded, original=(height, width))
            if strength < 1:
                plain = resize(to_tensor(kept.popleft(), result.device), (result.shape[-2], result.shape[-1]))
                result = torch.lerp(plain, result, strength)
            return result

        # Unlike a loop variable, map does not keep a frame alive while the next one is restored.
        numbers = itertools.count(restorer.needed(part).start)
        yield from map(finish, itertools.count(part.start), restorer.restore(map(prepare, numbers, images), part))

    def prepare(self, image: np.ndarray) -> Tensor:
        """Convert an RGB image (h, w, 3) to a padded network input (1, 3, h, w) on the device."""
        return pad_frames(to_tensor(image, self.options.device), self.spec)

    def _plain_restorer(self, *, is_tile: bool = False) -> SceneRestorer:
        spec, options = self.spec, self.options
        if self.way == 'frames':
            if options.steady:
                return StepByStep(partial(steady_step, self._forward, strength=options.steady, skip_repeats=False))
            return SlidingWindow(self._forward)
        if self.way == 'windows':
            run = self._forward
            if self._parts is not None:  # each restorer caches the features of its own frames or tiles
                run = self._guarded(WindowCache(self._net, self._parts, self._net.forward))
            return SlidingWindow(run, num_frame=spec.num_frame, padding=options.padding)
        if self.way == 'steps':
            assert self._step is not None
            return StepByStep(self._step, num_frame=spec.step_frames)
        # The restored chunks of all tiles are in memory at once, which would fill a GPU even with small tiles.
        return self.chunks(options.chunk_frames, options.chunk_overlap, hold_on_cpu=is_tile)

    def _windows(self, tiles: list[Tile], masks: list[Tensor]) -> FadingWindows:
        options, min_frames = self.options, self.spec.min_frames
        return FadingWindows(
            self._forward,
            step=max(options.window - options.fade, min_frames) if options.window else options.chunk_frames,
            fade=options.fade,
            context=0 if options.window else options.chunk_overlap,
            min_frames=min_frames,
            tiles=list(zip(tiles, masks, strict=True)),
            scale=self.scale,
            bits=options.tile_bits,
        )

    def chunks(self, length: int, overlap: int, *, hold_on_cpu: bool = False) -> OverlappingChunks:
        """Return an inference strategy that processes a scene in overlapping chunks of ``length`` frames."""
        return OverlappingChunks(
            self._forward, length=length, overlap=overlap, min_frames=self.spec.min_frames, hold_on_cpu=hold_on_cpu
        )

    def _prepared(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return self._guarded(torch.compile(function) if self.options.compiled else function)

    def _guarded(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return partial(_run, function, torch.device(self.options.device).type, self.options.autocast)


def _in_fast_format(net: nn.Module) -> Callable[[Tensor], Tensor]:
    return lambda frame: net(in_fast_format(frame))


def _run(function: Callable[..., Any], device_type: str, dtype: torch.dtype | None, *inputs: Any) -> Any:
    """Run a network without gradients, and convert mixed-precision outputs to float32."""
    with torch.no_grad(), torch.autocast(device_type, dtype=dtype or torch.bfloat16, enabled=dtype is not None):
        try:
            output = function(*inputs)
        except RuntimeError as error:
            # A custom network may not declare its channels.
            counts = re.search(r'to have (\d+) channels, but got (\d+)', str(error))
            if counts and 3 * int(counts[1]) == int(counts[2]):
                raise InvalidValueError(f'The network {_ONE_CHANNEL}') from error
            raise
    return for_each_tensor(output, lambda value: value.float() if value.dtype in (torch.bfloat16, dtype) else value)


def _known_spec(generator: LoadedGenerator) -> NetworkSpec:
    spec = generator.spec
    name = type(generator.net).__name__
    if spec is None:
        raise InvalidValueError(
            f'{name} has no ArchSpec, so its input format is unknown. Add one as described in docs/own_code.md.'
        )
    if problem := spec.describe_off_center():
        raise InvalidValueError(problem)
    if (generator.description.get('network') or {}).get('num_in_ch', 3) == 1:
        raise InvalidValueError(f'{name} {_ONE_CHANNEL}')
    if spec.takes == 'clip' and spec.gives != 'clip':
        raise InvalidValueError(f'{name} returns only one frame per input clip, so it cannot restore a video.')
    if spec.takes == 'window' and not spec.num_frame:
        raise InvalidValueError(f'{name} is a sliding-window network, but its ArchSpec does not set num_frame.')
    return spec


def _way_of(spec: NetworkSpec) -> Way:
    if spec.takes == 'clip':
        return 'chunks' if spec.step is None else 'steps'
    return 'frames' if spec.takes == 'frame' else 'windows'


def to_tensor(image: np.ndarray, device: str | torch.device = 'cpu') -> Tensor:
    """Convert a uint8 or uint16 RGB image (h, w, 3) to a tensor (1, 3, h, w) in [0, 1]."""
    values = torch.from_numpy(np.ascontiguousarray(image))
    values = (values if image.dtype == np.uint8 else values.int()).to(device)  # MPS has limited uint16 support
    return values.permute(2, 0, 1)[None].float().contiguous().div_(np.iinfo(image.dtype).max)


def to_image(frame: Tensor, bits: Literal[8, 16] = 8) -> np.ndarray:
    """Convert an RGB tensor (1, 3, H, W) in [0, 1] to a uint8 or uint16 image (H, W, 3)."""
    planes = (plane.clamp(0, 1).mul_(2**bits - 1).round_().cpu().numpy() for plane in frame[0])  # one at a time
    return np.dstack([plane.astype(np.uint8 if bits == 8 else np.uint16) for plane in planes])


def resize(frame: Tensor, size: tuple[int, int]) -> Tensor:
    """Resize a frame (1, 3, H, W) with antialiased bicubic interpolation."""
    if frame.shape[-2:] == size:
        return frame
    return F.interpolate(frame, size, mode='bicubic', antialias=True)
