"""From a generator and the frames of a video to restored frames, in memory that does not grow with the video.

Shape legend: h, w size of the low-quality frames, H, W of the restored ones.
"""

import copy
import itertools
import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Any, Literal

import numpy as np
import torch
import torch.nn.functional as F
from basicsr.utils import get_root_logger
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.archs.memory_format import in_fast_format
from dlvr_plugin.archs.spec import WindowParts
from dlvr_plugin.core.declarations import NOT_NEGATIVE, POSITIVE, Range, check_arguments
from dlvr_plugin.core.errors import InvalidValueError, NonFiniteOutputError, UserError
from dlvr_plugin.inference import openvino_backend
from dlvr_plugin.inference.feature_cache import WindowCache
from dlvr_plugin.inference.loading import LoadedGenerator
from dlvr_plugin.inference.openvino_backend import OpenVinoNetwork
from dlvr_plugin.inference.padding import crop_result, pad_frames
from dlvr_plugin.inference.strategies import (
    OverlappingChunks,
    Padding,
    ScenePart,
    SceneRestorer,
    SlidingWindow,
    StepByStep,
)
from dlvr_plugin.inference.tiling import ALIGNMENT, Tile, Tiled, tiles_of
from dlvr_plugin.ops.nested_tensors import for_each_tensor

Way = Literal['frames', 'windows', 'steps', 'chunks']  # in which a network goes through a video
Runtime = Literal['torch', 'openvino', 'auto']  # what runs the network; auto: OpenVINO where it is there and can


@dataclass(frozen=True, kw_only=True)
class EngineOptions:
    """How a network is run.

    Raises:
        InvalidValueError: A value out of range. InvalidTypeError: of the wrong type.
    """

    device: str = 'cpu'  # 'cpu', 'cuda' or 'cuda:N'
    bf16: bool = False  # compute in bfloat16 where autocast does
    compiled: bool = False
    runtime: Runtime = 'torch'
    padding: Padding = 'replicate'  # what stands for frames beyond the ends of a scene, for networks of windows
    chunk_frames: Annotated[int, POSITIVE] = 30  # frames that a network of whole clips gets at a time
    chunk_overlap: Annotated[int, NOT_NEGATIVE] = 10  # frames on each side that it gets with them
    tile: Annotated[int, NOT_NEGATIVE] = 0  # side in low-quality pixels, overlap included; 0 for whole frames
    tile_overlap: Annotated[int, NOT_NEGATIVE] = 32  # pixels by which a tile reaches beyond the middle of a seam
    # Share of the restored frame in the result; the rest is the input, enlarged by bicubic interpolation.
    strength: Annotated[float, Range(minimum=0, maximum=1)] = 1.0

    def __post_init__(self) -> None:
        check_arguments(type(self), vars(self))


class Engine:
    """A generator that restores videos; it is moved to the device.

    Raises:
        InvalidValueError: Nothing is known of the generator, or what it takes does not go with videos.
    """

    def __init__(self, generator: LoadedGenerator, options: EngineOptions | None = None) -> None:
        self.options = options or EngineOptions()
        self.spec = _known_spec(generator)
        self.scale: int = self.spec.scale or 1
        self._net = generator.net.to(self.options.device)
        self.way: Way = _way_of(self.spec)
        self._forward = self._prepared(_in_fast_format(self._net) if self.spec.channels_last else self._net)
        step = getattr(self._net, self.spec.step) if self.way == 'steps' and self.spec.step else None
        self._step = step and self._prepared(step)
        self._generator = generator
        self._use_runtime()
        self._parts = parts = self.spec.parts
        if parts is not None and self.options.compiled:
            self._parts = WindowParts(extract=torch.compile(parts.extract), restore=torch.compile(parts.restore))

    def configured(self, *, tile: int, tile_overlap: int, runtime: Runtime = 'torch') -> 'Engine':
        """Return an engine with other tiles that shares the prepared network with this one.

        An engine that runs on PyTorch can also switch to another ``runtime``.
        """
        engine = copy.copy(self)
        engine.options = replace(self.options, tile=tile, tile_overlap=tile_overlap)
        if self.options.runtime == 'torch':
            engine.options = replace(engine.options, runtime=runtime)
            engine._use_runtime()
        return engine

    def _use_runtime(self) -> None:
        if network := self._find_openvino(self._generator):
            self._forward, self._step = network.restore, network.step

    def _find_openvino(self, generator: LoadedGenerator) -> OpenVinoNetwork | None:
        options = self.options
        fits = self.way in ('frames', 'steps') and options.device == 'cpu' and not (options.bf16 or options.compiled)
        gains = fits and not self.spec.prefers_torch and openvino_backend.is_installed()
        if options.runtime == 'torch' or (options.runtime == 'auto' and not gains):
            return None
        if not fits:
            raise InvalidValueError(
                'OpenVINO runs networks of single frames and recurrent ones, on a CPU, in float32. '
                f'For {self.spec.arch} on {options.device} take PyTorch.'
            )
        try:
            return openvino_backend.make(generator)
        except UserError as problem:
            if options.runtime == 'openvino':
                raise
            get_root_logger().info(f'PyTorch runs the network: {problem}')
            return None

    def restorer(self, size: tuple[int, int]) -> SceneRestorer:
        """Return what restores a video of frames of size (h, w), in tiles where they are larger than one."""
        overlap = self.options.tile_overlap
        tiles = self.tiles(size, self.options.tile, overlap)
        if not tiles:
            return self._plain_restorer()
        size = self.spec.padded(size[0]), self.spec.padded(size[1])
        return Tiled(partial(self._plain_restorer, is_tile=True), tiles, size=size, overlap=overlap, scale=self.scale)

    def tiles(self, size: tuple[int, int], side: int, overlap: int) -> list[Tile]:
        """Return the tiles of frames of size (h, w), none where they are restored as a whole; see ``EngineOptions``.

        Raises:
            InvalidValueError: The side leaves nothing beside the overlap.
        """
        size = self.spec.padded(size[0]), self.spec.padded(size[1])
        if side == 0 or max(size) <= side:
            return []
        alignment = math.lcm(ALIGNMENT, self.spec.multiple)
        side = max(-(-side // alignment) * alignment, self.spec.padded(1))
        return tiles_of(size, side, overlap, alignment)

    def restore(self, restorer: SceneRestorer, images: Iterable[np.ndarray], part: ScenePart) -> Iterator[Tensor]:
        """Restore a part of a scene, of those images (h, w, 3), RGB, uint8 or uint16, that the restorer needs for it.

        Yields:
            Restored frames (1, 3, H, W), RGB, about [0, 1], on the device.

        Raises:
            InvalidValueError: They have another size than the arch says.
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

        numbers = itertools.count(restorer.needed(part).start)
        for number, restored in enumerate(restorer.restore(map(prepare, numbers, images), part), part.start):
            if not restored.sum().isfinite():  # which would be written as a black frame
                raise NonFiniteOutputError(number)
            height, width = size
            padded = self.spec.padded(height), self.spec.padded(width)
            expected = tuple(side * self.scale for side in padded)
            if restored.shape[-2:] != expected:
                raise InvalidValueError(
                    f'{self.spec.arch} must give frames of {expected[0]}x{expected[1]} for {padded[0]}x{padded[1]}, as '
                    f'its ArchSpec says (scale {self.scale}); got {restored.shape[-2]}x{restored.shape[-1]}. Mend the '
                    'scale there.'
                )
            result = crop_result(restored, padded=padded, original=(height, width))
            if strength < 1:
                plain = resize(to_tensor(kept.popleft(), result.device), (result.shape[-2], result.shape[-1]))
                result = torch.lerp(plain, result, strength)
            yield result

    def prepare(self, image: np.ndarray) -> Tensor:
        """Return an image (h, w, 3), RGB, as the network takes it: (1, 3, h, w), on the device, padded."""
        return pad_frames(to_tensor(image, self.options.device), self.spec)

    def _plain_restorer(self, *, is_tile: bool = False) -> SceneRestorer:
        spec, options = self.spec, self.options
        if self.way == 'frames':
            return SlidingWindow(self._forward)
        if self.way == 'windows':
            run = self._forward
            if self._parts is not None:  # each restorer keeps features of its own frames or tiles
                run = self._guarded(WindowCache(self._net, self._parts, self._net.forward))
            return SlidingWindow(run, num_frame=spec.num_frame, padding=options.padding)
        if self.way == 'steps':
            assert self._step is not None
            return StepByStep(self._step, num_frame=spec.step_frames)
        # All tiles hold a restored chunk at the same time, which would fill a GPU however small the tiles are.
        return self.chunks(options.chunk_frames, options.chunk_overlap, hold_on_cpu=is_tile)

    def chunks(self, length: int, overlap: int, *, hold_on_cpu: bool = False) -> OverlappingChunks:
        """Return what restores a video in chunks of a length."""
        return OverlappingChunks(
            self._forward, length=length, overlap=overlap, min_frames=self.spec.min_frames, hold_on_cpu=hold_on_cpu
        )

    def _prepared(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return self._guarded(torch.compile(function) if self.options.compiled else function)

    def _guarded(self, function: Callable[..., Any]) -> Callable[..., Any]:
        return partial(_run, function, torch.device(self.options.device).type, self.options.bf16)


def _in_fast_format(net: nn.Module) -> Callable[[Tensor], Tensor]:
    return lambda frame: net(in_fast_format(frame))


def _run(function: Callable[..., Any], device_type: str, bf16: bool, *inputs: Any) -> Any:
    """Run a network without gradients; what it gives is float32."""
    with torch.no_grad(), torch.autocast(device_type, dtype=torch.bfloat16, enabled=bf16):
        output = function(*inputs)
    return for_each_tensor(output, lambda value: value.float() if value.dtype == torch.bfloat16 else value)


def _known_spec(generator: LoadedGenerator) -> NetworkSpec:
    spec = generator.spec
    name = type(generator.net).__name__
    if spec is None:
        raise InvalidValueError(
            f'{name} does not say what it takes: give it an ArchSpec, as docs/own_code.md describes.'
        )
    channels = (generator.description.get('network') or {}).get('num_in_ch', 3)
    if channels == 1:
        raise InvalidValueError(
            f'{name} takes 1 channel. One-channel networks are supported only if spandrel recognizes their '
            'architecture. Use an RGB model, or evaluate this one with dlvr test.'
        )
    if spec.takes == 'clip' and spec.gives != 'clip':
        raise InvalidValueError(f'{name} takes clips and gives single frames of them, which no video can be made of.')
    if spec.takes == 'window' and not spec.num_frame:
        raise InvalidValueError(f'{name} takes windows and does not say of how many frames.')
    return spec


def _way_of(spec: NetworkSpec) -> Way:
    if spec.takes == 'clip':
        return 'chunks' if spec.step is None else 'steps'
    return 'frames' if spec.takes == 'frame' else 'windows'


def to_tensor(image: np.ndarray, device: str | torch.device = 'cpu') -> Tensor:
    """Return a frame (1, 3, h, w), RGB in [0, 1], of an image (h, w, 3), RGB, uint8 or uint16."""
    values = torch.from_numpy(np.ascontiguousarray(image)).to(device)
    return values.permute(2, 0, 1)[None].float().contiguous().div_(np.iinfo(image.dtype).max)


def to_image(frame: Tensor, bits: Literal[8, 16] = 8) -> np.ndarray:
    """Return an image (H, W, 3), RGB, uint8 or uint16, of a frame (1, 3, H, W), RGB in [0, 1]."""
    values = (frame[0].clamp(0, 1) * (2**bits - 1)).round().permute(1, 2, 0).cpu().numpy()
    return np.ascontiguousarray(values, dtype=np.uint8 if bits == 8 else np.uint16)


def resize(frame: Tensor, size: tuple[int, int]) -> Tensor:
    """Return a frame (1, 3, H, W) in another size, by bicubic interpolation that does not alias."""
    if frame.shape[-2:] == size:
        return frame
    return F.interpolate(frame, size, mode='bicubic', antialias=True)
