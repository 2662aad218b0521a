"""Runs an ONNX graph as a generator, and infers its input format from shapes, metadata and trial runs.

Shapes: T is the number of frames per window, (h, w) the size of the input frames, and (H, W) the restored size.
"""

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from itertools import permutations
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn

import numpy as np
import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.tools.engine.tiling import Tile, spans, weights_of

# In order of preference. Other providers are never used, because some of them (Azure) call remote services.
_PROVIDERS = {'cuda': 'CUDA', 'dml': 'Dml', 'mps': 'CoreML', 'cpu': 'CPU'}
_NAMES = {'cuda': 'the GPU (CUDA)', 'dml': 'the GPU (DirectML)', 'mps': 'the Apple GPU (CoreML)', 'cpu': 'the CPU'}
_PACKAGES = (
    'Install exactly one of these packages with pip: onnxruntime (CPUs and Apple GPUs), onnxruntime-directml (any GPU '
    'on Windows) or "onnxruntime-gpu[cuda,cudnn]" (NVIDIA GPUs).'
)
_CUDA_ADVICE = 'Install the CUDA libraries with pip install "onnxruntime-gpu[cuda,cudnn]", and check the GPU driver.'
_OUT_OF_MEMORY = re.compile(
    'failed to allocate|bad.alloc|out of memory|ALLOC(ATION)?_FAILED|smaller than requested bytes|8007000E',
    re.IGNORECASE,
)  # 8007000E is E_OUTOFMEMORY, which DirectML reports
FLOAT_TYPES = {'tensor(float)': np.float32, 'tensor(float16)': np.float16, 'tensor(double)': np.float64}
_CHANNELS = 3
_MULTIPLES = (1, 2, 3, 4, 6, 7, 8, 12, 16, 32, 64, 128)  # typical strides and attention window sizes
_PROBE = 48  # trial frames are larger than this, in pixels
_SMALL_SIDES = (8, 16, 32)
_OVERLAP = 32  # for the tiles of a fixed-size graph, as in ``EngineOptions``
_RANGES, _GRAYS = ((0, 1), (0, 255), (-1, 1)), (0.25, 0.75)  # common value ranges, and the inputs that tell them apart
_ROUGHLY, _CLOSELY = 0.12, 0.015  # tolerances for the brightness of a restored gray frame, as fractions of the range
State = Sequence[Sequence[Tensor]]  # the hidden state tensors of each tile; a graph with a dynamic size has one tile


class GraphError(CheckpointError):
    """ONNX Runtime failed to run a graph on an input."""


class OnnxSession:
    """An ONNX graph that is loaded on one device.

    Args:
        path: The ONNX file.
        device: 'cpu', 'cuda', 'cuda:N', 'dml', 'dml:N' (DirectML) or 'mps' (CoreML). If None, the first of CUDA,
            DirectML, CoreML and the CPU that works is used, regardless of the devices that PyTorch supports.

    Attributes:
        device: The device in use.
        inputs: The graph's inputs, each with ``name``, ``shape`` and ``type``.
        metadata: The custom metadata of the file.

    Raises:
        CheckpointError: ONNX Runtime is not installed, or it cannot load the file.
        InvalidValueError: The device is not available.
    """

    def __init__(self, path: Path, device: str | None = None) -> None:
        check_regular(path, error=CheckpointError)
        self.path = path
        self._session, self.device = _open_best(path) if device is None else (_open_on(path, device), device)
        self.inputs: Sequence[Any] = self._session.get_inputs()
        self.metadata: dict[str, str] = self._session.get_modelmeta().custom_metadata_map

    @property
    def device_name(self) -> str:
        """A description of the device for log messages, such as 'the GPU (DirectML)'."""
        return _NAMES[self.device.partition(':')[0]]

    def run(self, *tensors: Tensor) -> list[Tensor]:
        """Run the graph on one tensor per input, and return its outputs in float32 on the first tensor's device.

        Raises:
            MemoryError: The device is out of memory.
            GraphError: The graph fails for another reason.
        """
        feed = {
            each.name: np.ascontiguousarray(tensor.cpu().numpy(), FLOAT_TYPES[each.type])
            for each, tensor in zip(self.inputs, tensors, strict=True)
        }
        try:
            outputs = [torch.from_numpy(each) for each in self._session.run(None, feed)]
        except Exception as error:  # ONNX Runtime's exception types have no common base class
            if isinstance(error, MemoryError) or _OUT_OF_MEMORY.search(_message(error)):
                raise MemoryError(_message(error)) from error
            advice = '' if self.device == 'cpu' else ' Try --devices cpu.'
            raise GraphError(
                f'{self.path} failed on {self.device_name} for an input of shape {tuple(tensors[0].shape)}: '
                f'{_reason(error)}.{advice}'
            ) from error
        return [each.to(tensors[0].device, torch.float32) for each in outputs]


def check_onnx_device(name: str) -> None:
    """Check that the installed ONNX Runtime package supports a device (see ``OnnxSession``).

    Raises:
        CheckpointError: ONNX Runtime is not installed.
        InvalidValueError: The name is invalid, or the package has no provider for the device.
    """
    if not re.fullmatch('cpu|mps|(cuda|dml)(:[0-9]+)?', name):
        raise InvalidValueError(
            f'--devices must be cpu, cuda, cuda:N, dml, dml:N or mps for an ONNX model, got {name!r}.'
        )
    if _provider(name) not in _import_runtime().get_available_providers():
        raise InvalidValueError(
            f'--devices {name} is not available, because the installed ONNX Runtime has no {_provider(name)}. '
            f'{_PACKAGES}'
        )


def _import_runtime() -> ModuleType:
    try:
        import onnxruntime
    except ImportError as error:
        raise CheckpointError(f'ONNX models require ONNX Runtime ({error}). {_PACKAGES}') from error
    onnxruntime.disable_telemetry_events()  # Windows builds emit trace events regardless of the environment
    return onnxruntime


def _provider(device: str) -> str:
    return f'{_PROVIDERS[device.partition(":")[0]]}ExecutionProvider'


def _open_best(path: Path) -> tuple[Any, str]:
    available = _import_runtime().get_available_providers()
    for device in _PROVIDERS:
        if device != 'cpu' and _provider(device) in available:
            try:
                return _open_on(path, device), device
            except InvalidValueError as problem:  # for example, onnxruntime-gpu without a GPU
                get_logger().warning(f'{problem} Trying the next device.')
    return _open_on(path, 'cpu'), 'cpu'


def _open_on(path: Path, device: str) -> Any:
    check_onnx_device(device)
    advice = _CUDA_ADVICE if device.startswith('cuda') else 'Check the GPU driver.'
    try:
        session = _create(path, device)
    except Exception as error:  # ONNX Runtime's exception types have no common base class
        if device == 'cpu':
            raise CheckpointError(
                f'Failed to load {path} as an ONNX model: {_reason(error)}. If the file is corrupt or incomplete, '
                'download it again. If it needs a newer opset, upgrade ONNX Runtime.'
            ) from error
        _open_on(path, 'cpu')  # a corrupt file must not be reported as a problem with the device
        raise InvalidValueError(
            f'ONNX Runtime failed to load {path} on {device}: {_reason(error)}. {advice}'
        ) from error
    if _provider(device) not in session.get_providers():  # ONNX Runtime skips a provider whose libraries are missing
        raise InvalidValueError(f'ONNX Runtime failed to start {_provider(device)} for {device}. {advice}')
    return session


def session_options() -> Any:
    """Return session options that use PyTorch's number of threads. By default, a thread is pinned to every core."""
    options = _import_runtime().SessionOptions()
    options.log_severity_level = 4  # failures are raised, and some are expected while the graph is probed
    options.intra_op_num_threads = torch.get_num_threads()
    options.add_session_config_entry('session.intra_op.allow_spinning', '0')  # the video encoder needs the cores
    return options


def _create(path: Path, device: str) -> Any:
    runtime, options = _import_runtime(), session_options()
    kind, _, index = device.partition(':')
    options.enable_cpu_mem_arena = False  # an arena would hide allocations from the measurement that sizes the tiles
    options.enable_mem_pattern = False  # DirectML does not support it
    settings = {'device_id': index} if index else {}
    if kind == 'cuda':
        # The default search times the algorithms, so a resumed job could round differently.
        settings['cudnn_conv_algo_search'] = 'HEURISTIC'
        if hasattr(runtime, 'preload_dlls'):  # finds CUDA libraries that were installed with pip
            runtime.preload_dlls()

    def start(settings: dict[str, str]) -> Any:
        providers = {_provider(device): settings, _provider('cpu'): {}}  # the CPU runs the operators that a GPU cannot
        return runtime.InferenceSession(str(path), options, providers=list(providers.items()), enable_fallback=False)

    try:  # CoreML's default format has no float16, so such a graph would silently run on the CPU
        session = start({'ModelFormat': 'MLProgram'} if kind == 'mps' else settings)
    except Exception as error:  # ONNX Runtime's exception types have no common base class
        if kind != 'mps':
            raise
        session = start(settings)
        get_logger().warning(f'{path}: CoreML rejected MLProgram ({_reason(error)}), so float16 layers run on the CPU.')
    session.disable_fallback()  # older versions ignore the argument, and would move to the CPU after an error
    return session


def _message(error: Exception) -> str:
    """Return the text of an error. Localized Windows messages are not UTF-8, and arrive as a decoding error."""
    return error.object.decode(errors='replace') if isinstance(error, UnicodeDecodeError) else str(error)


def _reason(error: Exception) -> str:
    """Return the end of an ONNX Runtime message, which follows the error code and the C++ source location."""
    text = ' '.join(_message(error).split()).rstrip('.')
    return text if len(text) <= 300 else f'...{text[-300:]}'


class OnnxNetwork(nn.Module):
    """Runs a single-image, sliding-window or recurrent ONNX graph on RGB frames in [0, 1].

    The graph's input is (1, T * 3, h, w), (1, T, 3, h, w) or (1, 3, T, h, w), with an odd T. Further inputs are only
    supported as the hidden state of a graph from ``dlvr export --onnx``. ``device`` runs the graph (see
    ``OnnxSession``), and ``Module.to`` does not change it.

    Attributes:
        session: The loaded graph.
        fixed_size: The only frame size (h, w) that the graph accepts, or None. Other sizes are padded or tiled.
        network_spec: The input and output format.

    Raises:
        CheckpointError: The file cannot be loaded, or it is not a supported image model.
        InvalidValueError: The device is not available.
    """

    def __init__(self, path: Path, device: str | None = None) -> None:
        super().__init__()
        self.session = OnnxSession(path, device)
        self._states, limits = self._read_metadata()
        self._num_frame, self._frame_axis, self.fixed_size = self._read_input()
        try:
            self._scale, multiple, smallest = self._probe(limits)
            if limits is None:  # the exports of this package always use [0, 1]
                self._check_range(self.fixed_size or (-(-max(smallest, _PROBE) // multiple) * multiple,) * 2)
        except MemoryError as error:
            raise CheckpointError(
                f'{path} ran out of memory on {self.session.device_name}. Close other programs, or use another model.'
            ) from error
        is_window = self._num_frame > 1 and not self._states
        self.network_spec = NetworkSpec(
            arch=path.name,
            takes='clip' if self._states else 'window' if is_window else 'frame',
            gives='clip' if self._states else 'frame',
            scale=self._scale,
            num_frame=self._num_frame if is_window else None,
            multiple=multiple,
            smallest=smallest,
            min_frames=1,
            is_recurrent=bool(self._states),
            step='step' if self._states else None,
            first_state=None,
            step_frames=self._num_frame if self._states else 1,
            parts=None,
            channels_last=False,
            prefers_torch=True,  # keeps the engine from exporting this module for OpenVINO
        )

    @property
    def needs_whole_frames(self) -> bool:
        """True if the time per frame cannot be extrapolated from a small crop."""
        return self.fixed_size is not None or self.session.device != 'cpu'

    def summary(self, devices: Sequence[str] = ()) -> str:
        """Describe the detected format and the provider for the log. ``devices`` are the explicitly chosen devices."""
        kind = 'recurrent' if self._states else 'single-image' if self._num_frame == 1 else f'{self._num_frame}-frame'
        where = ', '.join(devices) if len(devices) > 1 else self.session.device_name
        text = f'{self.session.path.name}: running this {kind} x{self._scale} model with ONNX Runtime on {where}.'
        if self.fixed_size is not None:
            height, width = self.fixed_size
            text += f' It only accepts {width}x{height} pixels, so frames of other sizes are padded or tiled.'
        return text

    def forward(self, frames: Tensor) -> Tensor:
        """Restore a frame (1, 3, h, w) or the center of a window (1, T, 3, h, w), with the initial hidden state."""
        return self.step(frames, None)[0]

    def step(self, frames: Tensor, state: State | None) -> tuple[Tensor, State]:
        """Return the restored frame (1, 3, H, W) and the next hidden state. Pass None at the start of a scene."""
        if self.fixed_size not in (None, tuple(frames.shape[-2:])):
            return self._step_in_tiles(frames, state)
        restored, after = self._run(frames, state[0] if state else None)
        return restored, [after]

    def _step_in_tiles(self, frames: Tensor, state: State | None) -> tuple[Tensor, State]:
        """Cover the frames with tiles of the graph's fixed size, and blend the results."""
        assert self.fixed_size is not None
        scale, (height, width) = self._scale, frames.shape[-2:]
        for dim, length, side in zip((-2, -1), (height, width), self.fixed_size, strict=True):
            positions = np.pad(np.arange(length), (0, max(side - length, 0)), 'reflect')
            frames = frames.index_select(dim, torch.from_numpy(positions).to(frames.device))
        size, overlap = (frames.shape[-2], frames.shape[-1]), min(_OVERLAP, min(self.fixed_size) // 4)
        rows, columns = (spans(*each, overlap, alignment=1) for each in zip(size, self.fixed_size, strict=True))
        tiles = [Tile(*row, *column) for row in rows for column in columns]
        whole = frames.new_zeros(1, _CHANNELS, size[0] * scale, size[1] * scale)
        total, states = torch.zeros_like(whole[0, 0]), []
        for index, tile in enumerate(tiles):
            restored, after = self._run(tile.crop(frames), state[index] if state else None)
            weights = weights_of(tile, size, overlap, scale).to(frames.device)
            tile.crop(whole, scale).add_(restored * weights)
            tile.crop(total, scale).add_(weights)
            states.append(after)
        return (whole / total)[..., : height * scale, : width * scale], states

    def _run(self, frames: Tensor, state: Sequence[Tensor] | None) -> tuple[Tensor, list[Tensor]]:
        size = frames.shape[-2:]
        window = frames.reshape(1, self._num_frame, _CHANNELS, *size)
        stacked = window.flatten(1, 2) if self._frame_axis is None else window.movedim(1, self._frame_axis)
        if state is None:
            state = [
                torch.zeros(1, channels, *(-(-side * times // divisor) for side in size))
                for channels, times, divisor in self._states
            ]
        restored, *after = self.session.run(stacked, *state)
        if restored.dim() == 5:  # one frame, or the whole window
            axis = self._frame_axis or 1
            restored = restored.select(axis, restored.shape[axis] // 2)
        return restored, after[: len(self._states)]

    def _read_metadata(self) -> tuple[list[tuple[int, int, int]], tuple[int, int] | None]:
        """Return the state layouts and ``(multiple, smallest)`` of a ``dlvr export`` graph, or ``([], None)``."""
        facts = self.session.metadata
        if not {'network', 'multiple', 'smallest'} <= facts.keys():
            return [], None
        try:
            layouts = json.loads(facts.get('states', '{}')).values()
            states = [(int(channels), int(times), int(divisor)) for channels, times, divisor in layouts]
            limits = int(facts['multiple']), int(facts['smallest'])
        except (ValueError, TypeError, AttributeError) as error:
            self._reject(f'its metadata is invalid ({error})')
        if min(min(each) for each in (limits, *states)) < 1:
            self._reject('its metadata contains a size below 1')
        return states, limits

    def _read_input(self) -> tuple[int, int | None, tuple[int, int] | None]:
        """Return the number of frames, their axis (None if they are stacked as channels), and the fixed size."""
        inputs = self.session.inputs
        if len(inputs) != 1 + len(self._states):
            self._reject(f'it has {len(inputs)} inputs instead of {1 + len(self._states)}')
        if any(each.type not in FLOAT_TYPES for each in inputs):
            self._reject('it does not take float16, float32 or float64 values')
        shape = [each if isinstance(each, int) and each > 0 else None for each in inputs[0].shape]
        match shape:
            case [_, *others, 1 | 3 | 4] if len(others) > 1 and others[0] != _CHANNELS:
                self._reject('it takes channels-last (NHWC) frames')
            case [_, 1, _, _]:
                self._reject('it takes one channel instead of RGB')
            case [1 | None, channels, _, _] if (channels or _CHANNELS) % _CHANNELS == 0:
                num_frame, axis = (channels or _CHANNELS) // _CHANNELS, None
            case [1 | None, int(num_frame), 3 | None, _, _]:
                axis = 1
            case [1 | None, 3, int(num_frame), _, _]:
                axis = 2
            case _:
                self._reject('it does not take one RGB frame or a fixed number of RGB frames')
        if num_frame % 2 == 0:
            self._reject(f'it takes {num_frame} frames, so there is no center frame to restore')
        height, width = shape[-2:]
        if (height is None) != (width is None):
            self._reject('only one of its height and width is fixed')
        return num_frame, axis, (height, width) if height and width else None

    def _probe(self, limits: tuple[int, int] | None) -> tuple[int, int, int]:
        """Return the scale, the required divisor of the height and width, and the minimum height and width.

        ONNX files do not declare these, so the graph is run on small frames until it returns a valid result.
        """
        problem: GraphError | None = None
        for multiple in limits[:1] if limits else (1,) if self.fixed_size else _MULTIPLES:
            # Consecutive multiples have no larger common divisor, so a stricter requirement fails on one of them.
            first = (max(_PROBE, limits[1] if limits else 0) // multiple + 1) * multiple
            sizes = [(side, side + multiple) for side in (first, first + multiple)]
            try:
                scales = {self._scale_at(size) for size in ([self.fixed_size] if self.fixed_size else sizes)}
            except GraphError as error:
                problem = error
                continue
            if len(scales) > 1:
                self._reject('its output size is not proportional to its input size')
            scale = scales.pop()
            if self.fixed_size:
                return scale, 1, 1
            return scale, multiple, limits[1] if limits else self._smallest(multiple, scale) or first
        self._reject(f'a trial run failed. {problem}'.rstrip('.'))

    def _check_range(self, size: tuple[int, ...]) -> None:
        """Reject a graph that expects or returns another value range than [0, 1]. ONNX files do not declare it."""
        frames = (torch.full((1, self._num_frame, _CHANNELS, *size), gray) for gray in _GRAYS)
        found = np.array([float(self._run(each, None)[0].median()) for each in frames])
        if np.abs(found - _GRAYS).max() <= _ROUGHLY or not np.isfinite(found).all():  # the job reports NaN
            return
        seen = f'gray levels of {_GRAYS[0]} and {_GRAYS[1]} become {found[0]:.3g} and {found[1]:.3g}'
        for taken, (low, high) in permutations(_RANGES, 2):
            expected = np.interp(_GRAYS, taken, (0, 1))
            if np.abs((found - low) / (high - low) - expected).max() <= _CLOSELY:
                self._reject(f'{seen}, so it seems to map the value range {list(taken)} to {[low, high]}')
        if np.abs(found - 0.5).max() > 1:
            self._reject(f'{seen}, so it uses another value range')
        get_logger().warning(
            f'{self.session.path}: {seen}. The model may not use the value range [0, 1]. Check it with --preview 1.'
        )

    def _smallest(self, multiple: int, scale: int) -> int | None:
        for side in sorted({-(-side // multiple) * multiple for side in _SMALL_SIDES}):
            with suppress(GraphError):
                if self._scale_at((side, side)) == scale:
                    return side
        return None

    def _scale_at(self, size: tuple[int, int]) -> int:
        """Run the graph on gray frames, and return the ratio of the output size to the input size."""
        shape = tuple(self._run(torch.full((1, self._num_frame, _CHANNELS, *size), 0.5), None)[0].shape)
        scale = shape[-1] // size[1] if shape else 0
        if not scale or shape != (1, _CHANNELS, size[0] * scale, size[1] * scale):
            raise GraphError(
                f'The output for frames of height {size[0]} and width {size[1]} has shape {shape}, which is not an RGB '
                f'frame at an integer scale{", but channels-last (NHWC)" if shape[-1:] == (_CHANNELS,) else ""}.'
            )
        return scale

    def _reject(self, reason: str) -> NoReturn:
        inputs = '; '.join(
            f'{each.name} ({", ".join(str(side or "?") for side in each.shape)}) of type {each.type}'
            for each in self.session.inputs
        )
        raise CheckpointError(
            f'{self.session.path} is not a supported image model: {reason}. Its inputs are: {inputs or "none"}. Pass '
            'a model that maps a frame (1, 3, height, width), or an odd number T of frames (1, T * 3, height, width), '
            'to one RGB frame, with values in [0, 1].'
        )
