"""Selection and description of compute devices, and detection of out-of-memory errors."""

import functools
import logging
import os
import re
import sys

import torch

from dlvr_plugin.core.errors import InvalidValueError, with_causes
from dlvr_plugin.core.machine_errors import explain_unsupported_gpu
from dlvr_plugin.core.platforms import has_nvidia_driver
from dlvr_plugin.core.torch_builds import BUILDS, Card, describe_fix, find_cards

LESS_MEMORY = (
    'Lower batch_size_per_gpu or gt_size for training. For testing, use smaller frames, or split long clips with '
    'val.chunk_frames.'
)

_OUT_OF_MEMORY = re.compile(r"out of memory|can't allocate memory|not enough memory|STATUS_\w*ALLOC(ATION)?_FAILED")


def is_out_of_memory(error: BaseException | None) -> bool:
    """Return True if an error, or one of its causes, is a failed allocation on a GPU or the CPU."""
    for cause in with_causes(error):
        # PyTorch's CPU allocator, cuDNN and cuBLAS raise a plain RuntimeError.
        is_plain = isinstance(cause, RuntimeError) and _OUT_OF_MEMORY.search(str(cause)) is not None
        if is_plain or isinstance(cause, (torch.cuda.OutOfMemoryError, MemoryError)):
            return True
    return False


def name_device(device: torch.device) -> str:
    """Describe a device for a log message, including the reason if a GPU is present but not used."""
    if device.type == 'cuda':
        return f'the GPU ({torch.cuda.get_device_name(device)})'
    if device.type == 'mps':
        return 'the Apple GPU (MPS)'
    if problem := unused_gpu_problem():
        return f'the CPU. {problem}'
    return 'the CPU as the options specify, although a GPU is available' if torch.cuda.is_available() else 'the CPU'


def count_usable_gpus(limit: int = sys.maxsize) -> int:
    """Return the number of CUDA devices, from device 0 on, that work with the driver and the PyTorch build."""
    # device_count ignores the driver's version.
    count = min(torch.cuda.device_count(), limit) if torch.cuda.is_available() else 0
    return next((index for index in range(count) if _kernel_problem(index)), count)


def has_usable_gpu() -> bool:
    """Return True if the default CUDA device is usable."""
    return count_usable_gpus(1) > 0


@functools.cache
def _kernel_problem(index: int) -> str:
    """Return the cause and the fix if PyTorch cannot run kernels on a GPU. ``is_available`` only checks the driver."""
    major, minor = torch.cuda.get_device_capability(index)
    # HIP derives the capability from the first digits of a name, so gfx1030 and gfx1036 both have 10.3.
    if index and not torch.version.hip and torch.cuda.get_device_capability(0) == (major, minor):
        return _kernel_problem(0)
    # Kernels also run on later minor versions. This check avoids a CUDA context, which occupies GPU memory.
    names = {f'sm_{major}{earlier}' for earlier in range(minor + 1)}
    if torch.version.hip:
        names = {getattr(torch.cuda.get_device_properties(index), 'gcnArchName', '').partition(':')[0]}
    if names.intersection(torch.cuda.get_arch_list()):
        return ''
    try:
        torch.ones(1, device=f'cuda:{index}').item()
    except RuntimeError as error:  # other errors, such as a full GPU, are reported when the job meets them
        return explain_unsupported_gpu(error)
    return ''


def unused_gpu_problem() -> str:
    """Return a message that explains why PyTorch cannot use an installed NVIDIA GPU, or '' if there is no problem."""
    if torch.cuda.is_available():
        index, count = count_usable_gpus(), torch.cuda.device_count()
        others = f'To skip GPU {index}, list the others in CUDA_VISIBLE_DEVICES. ' * (count > 1)
        return others + _kernel_problem(index) if index < count else ''
    if not has_nvidia_driver() or os.environ.get('CUDA_VISIBLE_DEVICES') in ('', '-1'):
        return ''
    start, cards = f'An NVIDIA GPU is present, but PyTorch {torch.__version__}', find_cards()
    if not torch.version.cuda:
        return f'{start} was built without CUDA. {describe_fix(cards or [Card(None, None)])}'
    needed = next((each.driver for each in BUILDS if each.cuda[:2] == torch.version.cuda[:2]), 0)
    cards = cards or [Card(needed - 1, None)] * torch.cuda.device_count()
    if cards and (cards[0].driver or 0) < needed:
        return f'{start} needs driver {needed} or later for CUDA {torch.version.cuda}. {describe_fix(cards)}'
    return 'An NVIDIA driver is installed, but CUDA does not start. Check nvidia-smi and CUDA_VISIBLE_DEVICES.'


def default_device() -> str:
    """Return the best available device for inference: 'cuda', 'mps' (unless ``DLVR_MPS=0``) or 'cpu'."""
    if has_usable_gpu():
        return 'cuda'
    return 'mps' if torch.backends.mps.is_available() and os.environ.get('DLVR_MPS') != '0' else 'cpu'


def choose_device(name: str | None, flag: str) -> str:
    """Validate the device name passed to the command-line flag ``flag``, and return it.

    If ``name`` is None, return the default device, and log a warning if PyTorch cannot use an installed NVIDIA GPU.

    Raises:
        InvalidValueError: If the name is not 'cpu', 'mps', 'cuda' or 'cuda:N', or the device is not available.
    """
    if name is None:
        if not has_usable_gpu() and (problem := unused_gpu_problem()):
            logging.getLogger('basicsr').warning(f'Running on the CPU. {problem}')
        return default_device()
    if not (match := re.fullmatch(r'cpu|mps|cuda(?::([0-9]+))?', name)):
        raise InvalidValueError(f'{flag} must be cpu, cuda, cuda:N or mps, got {name!r}.')
    if name == 'mps' and not torch.backends.mps.is_available():
        raise InvalidValueError(f'{flag} mps is not available. MPS requires a Mac with an Apple GPU.')
    if name.startswith('cuda'):
        index, count = int(match[1] or 0), torch.cuda.device_count() * torch.cuda.is_available()
        if index >= count:
            raise InvalidValueError(
                f'{flag} {name} is not available: PyTorch found {count} GPU(s). {unused_gpu_problem()}'.strip()
            )
        if problem := _kernel_problem(index):
            raise InvalidValueError(f'{flag} {name} is not usable. {problem}')
    return name
