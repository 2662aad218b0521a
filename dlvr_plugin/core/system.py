"""Selects and describes the compute devices, and explains the errors that the machine causes."""

import errno
import functools
import logging
import os
import re
import sys
import traceback
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
from torch.optim import Optimizer

from dlvr_plugin.core.errors import InvalidValueError, with_causes
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.platforms import has_nvidia_driver
from dlvr_plugin.core.torch_builds import BUILDS, Card, describe_fix, find_cards, fitting_build

DISK_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
PYTORCH_BUILDS = 'https://pytorch.org/get-started/locally'
# The exception types are private and differ between PyTorch versions, and torch.compile wraps them as text.
_UNSUPPORTED_GPU = re.compile(
    'no kernel image is available|invalid device function|STATUS_(NOT_SUPPORTED_)?ARCH_MISMATCH'
    '|not compatible with devices with SM'
)
_CANNOT_COMPILE = (
    r'No working C\+\+ compiler|Compiler: .* is not found|Failed to find C compiler|OpenMP support not found'
    r'|Python\.h.{0,4}(No such file|file not found)|Cannot find a working triton|too old to be supported by the triton'
    r'|(torch\.compile|Dynamo) is not supported on Python'
)
_ADVICE = {
    _CANNOT_COMPILE: (
        'torch.compile does not work on this machine. Install what it requires (see docs/platforms.md), or run without '
        '--compile and train.compile.'
    ),
    'Connection (closed|reset) by peer|remote process exited': (
        'Another process of this run failed or was killed. Fix the error in its output, and resume with --auto_resume.'
    ),
    r'unable to (write to file|allocate shared memory.*) </torch_|(out of|insufficient) shared memory': (
        'The data loading processes have filled /dev/shm. Enlarge it (in Docker, with --shm-size), or lower '
        'num_worker_per_gpu. With 0 workers, it is not used.'
    ),
    'Expected to have finished reduction': (
        'Some parameters got no gradient during distributed training. Set find_unused_parameters: true.'
    ),
}
LESS_MEMORY = (
    'Lower batch_size_per_gpu or gt_size for training. For testing, use smaller frames, or split long clips with '
    'val.chunk_frames.'
)
_OUT_OF_MEMORY = re.compile(r"out of memory|can't allocate memory|not enough memory|STATUS_\w*ALLOC(ATION)?_FAILED")
_requests: list[object] = [None]
# In these methods, PyTorch's optimizers query a CUDA stream even for parameters on the CPU.
_CAPTURE_CHECKS = ('_accelerator_graph_capture_health_check', '_cuda_graph_capture_health_check')


def explain_unsupported_gpu(error: BaseException) -> str:
    """Return the cause and the fix if an error means that PyTorch has no kernels for the GPU, and otherwise ''."""
    if not (match := _UNSUPPORTED_GPU.search(str(error))):
        return ''
    count = torch.cuda.device_count() if torch.cuda.is_available() else 0
    visible = (Card(None, major + minor / 10) for major, minor in map(torch.cuda.get_device_capability, range(count)))
    cards = [] if torch.version.hip else find_cards() or list(visible)
    fix = describe_fix(cards) if cards else f'Install a matching build from {PYTORCH_BUILDS}. Old cards need CUDA 12.6.'
    if cards and (build := fitting_build(cards)) and build.cuda == re.sub(r'^13\..*', '13.0', torch.version.cuda or ''):
        fix = 'It fits the newest card. Hide older cards with CUDA_VISIBLE_DEVICES, and rebuild any CUDA extensions.'
    return f'This build of PyTorch {torch.__version__} does not support the GPU ({match[0]}). {fix}'


def explain_full_tensorboard(error: BaseException | None) -> str:
    """Return the cause and the fix if TensorBoard has met a full disk, whose error names no file, and otherwise ''."""
    if not (isinstance(error, OSError) and error.errno in DISK_FULL):
        return ''
    modules = (str(frame.f_globals.get('__name__')) for frame, _ in traceback.walk_tb(error.__traceback__))
    return (
        f'Cannot write the TensorBoard log in tb_logger: {error.strerror}. Free some disk space, and resume from the '
        'last checkpoint with --auto_resume.'
    ) * any(each.startswith('tensorboard.') for each in modules)


def explain_machine_error(error: BaseException | None) -> str:
    """Return the cause and the fix if an error, or one of its causes, is a problem of the machine, and otherwise ''."""
    for cause in with_causes(error):
        if problem := explain_full_tensorboard(cause):
            return problem
        if isinstance(cause, RuntimeError):
            if problem := explain_unsupported_gpu(cause):
                return f'{problem} To use the CPU, set the environment variable CUDA_VISIBLE_DEVICES to -1.'
            for pattern, advice in _ADVICE.items():
                if match := re.search(f'({pattern}).*', str(cause)):
                    return f'{advice} PyTorch reported: {shorten(match[0], 200)}'
    return ''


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


@contextmanager
def requesting_gpus(num_gpu: object) -> Iterator[None]:
    """Make ``num_gpu`` apply to the launchers, the metrics and the optimizers, which do not receive the options."""
    with ExitStack() as undo:
        _requests.append(num_gpu)
        undo.callback(_requests.pop)
        for name in vars(Optimizer).keys() & _CAPTURE_CHECKS if num_gpu == 0 else ():
            undo.callback(setattr, Optimizer, name, vars(Optimizer)[name])
            setattr(Optimizer, name, lambda self: None)
        yield


def gpus_of_run() -> int:
    """Return the number of GPUs that the current run may use. With ``num_gpu: 0``, the driver is not even queried."""
    return 0 if _requests[-1] == 0 else count_usable_gpus()


def resolve_devices(opt: dict[str, Any], wanted: object, *, checks: bool = True) -> list[str]:
    """Resolve ``num_gpu: auto``, switch off the GPU options of the datasets on a CPU, and return the warnings.

    Args:
        opt: The parsed options, in which BasicSR may have replaced auto with the number of installed GPUs.
        wanted: ``num_gpu`` as the user wrote it, or None if that is unknown.
        checks: Whether to also call ``check_devices`` for an explicit number.

    Raises:
        InvalidValueError: The options request GPUs that are installed, but not usable.
    """
    num_gpu, warnings = opt.get('num_gpu'), []
    # Any other number is the choice of a fork's parser.
    if wanted in ('auto', None) and num_gpu in ('auto', torch.cuda.device_count()):
        count, problem = count_usable_gpus(), unused_gpu_problem()
        opt['num_gpu'] = min(count, 1) if problem else count  # DataParallel would use all visible GPUs
        warnings += [f'{"Not all GPUs are usable" if count else "Running on the CPU"}. {problem}'] * bool(problem)
    elif checks:
        check_devices(opt)
    for phase, dataset in (opt.get('datasets') or {}).items() if opt.get('num_gpu') == 0 else ():
        if dataset.get('pin_memory'):
            dataset['pin_memory'] = False
        if dataset.get('prefetch_mode') == 'cuda':
            dataset['prefetch_mode'] = None
            warnings.append(f'Ignoring datasets.{phase}.prefetch_mode: cuda, because this run is on the CPU.')
    return warnings


def check_devices(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError if ``num_gpu`` requests GPUs that are not usable. This starts the CUDA driver."""
    if (num_gpu := opt.get('num_gpu')) and (problem := unused_gpu_problem()):
        count = count_usable_gpus()
        if not (count and (num_gpu == 1 or opt.get('dist'))):
            cause = 'DataParallel would include an unusable GPU' if count else 'no GPU is usable. For the CPU, set 0'
            raise InvalidValueError(f'num_gpu is {num_gpu}, but {cause}. {problem}')


def describe_devices(opt: Mapping[str, Any], accum_iter: int = 1) -> str:
    """Return the log line with the device of a run and, for training, its total batch size."""
    num_gpu = opt.get('num_gpu')
    copies = opt.get('world_size', 1) if opt.get('dist') else num_gpu if isinstance(num_gpu, int) and num_gpu else 1
    text = f'{"the device that the model chooses" if num_gpu else "the CPU"} (num_gpu: {num_gpu})'
    text = name_device(torch.device('cuda')) if num_gpu and gpus_of_run() else text
    if copies > 1:
        text += (
            f' in each of {copies} processes'
            if opt.get('dist')
            else f' and {torch.cuda.device_count() - 1} more, with DataParallel'
        )
    if not opt.get('is_train'):
        return f'Testing on {text}.'
    batch = ((opt.get('datasets') or {}).get('train') or {}).get('batch_size_per_gpu')
    return f'Training on {text}.' + (f' The total batch size is {batch * copies * accum_iter}.' if batch else '')
