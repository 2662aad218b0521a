"""Selection and description of compute devices, and detection of out-of-memory errors."""

import logging
import re

import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.platforms import has_nvidia_driver

LESS_MEMORY = 'Lower batch_size_per_gpu or gt_size for training, or use shorter clips or smaller frames for testing.'

_PYTORCH_BUILDS = 'https://pytorch.org/get-started/locally'
_OUT_OF_MEMORY = re.compile(r"out of memory|can't allocate memory|not enough memory|STATUS_ALLOC_FAILED")


def is_out_of_memory(error: BaseException | None) -> bool:
    """Return True if an error, or one of its causes, is a failed allocation on a GPU or the CPU."""
    while error is not None:
        # PyTorch's CPU allocator, cuDNN and cuBLAS raise a plain RuntimeError.
        is_plain = isinstance(error, RuntimeError) and _OUT_OF_MEMORY.search(str(error)) is not None
        if is_plain or isinstance(error, (torch.OutOfMemoryError, MemoryError)):
            return True
        error = error.__cause__
    return False


def name_device(device: torch.device) -> str:
    """Describe a device for a log message, including the reason if a GPU is present but not used."""
    if device.type == 'cuda':
        return f'the GPU ({torch.cuda.get_device_name(device)})'
    if device.type == 'mps':
        return 'the Apple GPU (MPS)'
    if torch.cuda.is_available():
        return 'the CPU as the options specify, although a GPU is available'
    return f'the CPU. {problem}' if (problem := unused_gpu_problem()) else 'the CPU'


def unused_gpu_problem() -> str:
    """Return a message that explains why PyTorch cannot use an installed NVIDIA GPU, or '' if there is no problem."""
    if torch.cuda.is_available() or not has_nvidia_driver():
        return ''
    if torch.version.cuda:
        return (
            f'An NVIDIA GPU is present, but PyTorch {torch.__version__} needs a driver for CUDA {torch.version.cuda}. '
            f'Update the driver, or install a matching PyTorch build from {_PYTORCH_BUILDS}'
        )
    return (
        f'An NVIDIA GPU is present, but PyTorch {torch.__version__} was built without CUDA. To use the GPU, run '
        f'"pip uninstall torch torchvision", and then the install command for your CUDA version from {_PYTORCH_BUILDS}'
    )


def default_device() -> str:
    """Return the best available device for inference: 'cuda', 'mps' or 'cpu'."""
    if torch.cuda.is_available():
        return 'cuda'
    return 'mps' if torch.backends.mps.is_available() else 'cpu'


def choose_device(name: str | None, flag: str) -> str:
    """Validate the device name passed to the command-line flag ``flag``, and return it.

    If ``name`` is None, return the default device, and log a warning if PyTorch cannot use an installed NVIDIA GPU.

    Raises:
        InvalidValueError: If the name is not 'cpu', 'mps', 'cuda' or 'cuda:N', or the device is not available.
    """
    if name is None:
        if problem := unused_gpu_problem():
            logging.getLogger('basicsr').warning(f'Running on the CPU. {problem}')
        return default_device()
    if not (match := re.fullmatch(r'cpu|mps|cuda(?::([0-9]+))?', name)):
        raise InvalidValueError(f'{flag} must be cpu, cuda, cuda:N or mps, got {name!r}.')
    if name == 'mps' and not torch.backends.mps.is_available():
        raise InvalidValueError(f'{flag} mps is not available. MPS requires a Mac with an Apple GPU.')
    if name.startswith('cuda') and int(match[1] or 0) >= (count := torch.cuda.device_count()):
        raise InvalidValueError(
            f'{flag} {name} is not available: PyTorch found {count} GPU(s). {unused_gpu_problem()}'.strip()
        )
    return name
