"""Utilities for process memory, out-of-memory errors and device names."""

import ctypes
import re
import sys
from pathlib import Path

import torch

# See mallopt(3).
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
_LARGEST_TRIM_THRESHOLD, _LARGEST_MMAP_THRESHOLD = 2**31 - 1, 2**25  # the C library rejects larger values

LESS_MEMORY = 'Lower batch_size_per_gpu or gt_size for training, or use shorter clips or smaller frames for testing.'

_DRIVER = Path('/proc/driver/nvidia/version')
_OUT_OF_MEMORY = re.compile(r"out of memory|can't allocate memory|not enough memory|STATUS_ALLOC_FAILED")


def peak_memory() -> float | None:
    """Return the peak resident memory of this process in MiB, or None if the platform does not report it."""
    try:  # on Linux, getrusage would include the peak of the parent process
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
    """Configure the glibc allocator to reuse freed memory. This has no effect with other C libraries.

    By default, the memory of large tensors is returned to the operating system and faulted in again for every training
    step and restored frame. This still happens for tensors larger than 32 MiB.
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
    """Describe a device for a log message, including the reason if a GPU is present but not used."""
    if device.type == 'cuda':
        return f'the GPU ({torch.cuda.get_device_name(device)})'
    if torch.cuda.is_available():
        return 'the CPU as the options specify, although a GPU is available'
    if _DRIVER.exists():
        cuda = f'needs a driver for CUDA {torch.version.cuda}' if torch.version.cuda else 'was built without CUDA'
        return (
            f'the CPU, although an NVIDIA GPU is present: PyTorch {torch.__version__} {cuda}. See '
            'https://pytorch.org/get-started/locally for a matching PyTorch version'
        )
    return 'the CPU'
