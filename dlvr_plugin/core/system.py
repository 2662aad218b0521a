"""The memory of this process, and the name and out-of-memory errors of the compute device."""

import ctypes
import re
import sys
from pathlib import Path

import torch

# Of mallopt(3).
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
_LARGEST_TRIM_THRESHOLD, _LARGEST_MMAP_THRESHOLD = 2**31 - 1, 2**25  # the C library refuses more

LESS_MEMORY = 'Lower batch_size_per_gpu or gt_size for training, or use shorter clips or smaller frames for testing.'

_DRIVER = Path('/proc/driver/nvidia/version')
_OUT_OF_MEMORY = re.compile(r"out of memory|can't allocate memory|not enough memory|STATUS_ALLOC_FAILED")


def peak_memory() -> float | None:
    """Return the largest memory that this process has had, in MiB; None where the system does not tell."""
    try:  # Linux, where the usage of a process starts with the peak of the one that started it
        status = Path('/proc/self/status').read_text()
        return int(status.partition('VmHWM:')[2].split()[0]) / 2**10
    except (OSError, IndexError):
        pass
    try:
        import resource
    except ImportError:  # Windows
        return None
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak / (2**20 if sys.platform == 'darwin' else 2**10)  # bytes on macOS, else KiB


def keep_freed_memory() -> None:
    """Let this process keep what it frees for what it allocates next, where its C library is that of GNU.

    Otherwise large tensors are given back to the system and taken from it anew, page by page, in every training step
    and for every restored frame. Those of more than 32 MiB still are.
    """
    mallopt = getattr(ctypes.CDLL(None), 'mallopt', None) if sys.platform == 'linux' else None
    if mallopt is not None:
        mallopt(_M_MMAP_THRESHOLD, _LARGEST_MMAP_THRESHOLD)
        mallopt(_M_TRIM_THRESHOLD, _LARGEST_TRIM_THRESHOLD)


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
