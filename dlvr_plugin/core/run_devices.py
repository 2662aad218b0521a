"""Applies the option ``num_gpu`` to a training or test run, under BasicSR's scripts and the ``dlvr`` commands."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
from torch.optim import Optimizer

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import count_usable_gpus, name_device, unused_gpu_problem

_requests: list[object] = [None]
# In these methods, PyTorch's optimizers query a CUDA stream even for parameters on the CPU.
_CAPTURE_CHECKS = ('_accelerator_graph_capture_health_check', '_cuda_graph_capture_health_check')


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
