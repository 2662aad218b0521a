"""Opens ONNX Runtime sessions on the best available execution provider, and runs them on PyTorch tensors."""

import re
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType
from typing import Any

import numpy as np
import torch
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import check_regular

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
