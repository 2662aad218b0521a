"""The compute device: its name for the log, and its out-of-memory errors."""

import re
from pathlib import Path

import torch

LESS_MEMORY = 'Lower batch_size_per_gpu or gt_size for training, or use shorter clips or smaller frames for testing.'

_DRIVER = Path('/proc/driver/nvidia/version')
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
    """Return the name of a GPU, or say that it is the CPU, and why where an NVIDIA GPU stays unused."""
    if device.type == 'cuda':
        return f'the GPU, {torch.cuda.get_device_name(device)}'
    if torch.cuda.is_available():
        return 'the CPU, although there is a GPU: the options say so'
    if _DRIVER.exists():
        cuda = f'needs a driver for CUDA {torch.version.cuda}' if torch.version.cuda else 'was built without CUDA'
        return (
            f'the CPU, although there is an NVIDIA GPU: PyTorch {torch.__version__} {cuda}. The page '
            'https://pytorch.org/get-started/locally names the version for yours'
        )
    return 'the CPU'
