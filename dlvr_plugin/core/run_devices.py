"""Applies the option ``num_gpu`` to a training or test run, under BasicSR's scripts and the ``dlvr`` commands."""

from collections.abc import Mapping
from typing import Any

import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.run_resources import RUN_RESOURCES
from dlvr_plugin.core.system import count_usable_gpus, name_device, unused_gpu_problem

_request: dict[str, object] = {}


def request_gpus(num_gpu: object) -> None:
    """Record ``num_gpu`` as the user wrote it, before the launcher starts. It applies until the run ends."""
    _request['num_gpu'] = num_gpu
    RUN_RESOURCES.callback(_request.clear)


def gpus_of_run() -> int:
    """Return the number of GPUs that the current run may use. With ``num_gpu: 0``, the driver is not even queried."""
    return 0 if _request.get('num_gpu') == 0 else count_usable_gpus()


def resolve_devices(opt: dict[str, Any]) -> list[str]:
    """Resolve ``num_gpu: auto``, switch off the GPU options of the datasets on a CPU, and return the warnings.

    Raises:
        InvalidValueError: The options request a number of GPUs, but the installed GPU is not usable.
    """
    wanted, count, warnings = _request.get('num_gpu'), gpus_of_run(), []
    problem = '' if wanted == 0 else unused_gpu_problem()
    if wanted == 'auto':
        opt['num_gpu'] = min(count, 1) if problem else count  # DataParallel would use all visible GPUs
        warnings += [f'{"Not all GPUs are usable" if count else "Running on the CPU"}. {problem}'] * bool(problem)
    elif problem and not count and opt.get('num_gpu'):
        raise InvalidValueError(
            f'num_gpu is {opt["num_gpu"]}, but no GPU is usable. For the CPU, set it to 0. {problem}'
        )
    for phase, dataset in (opt.get('datasets') or {}).items() if opt.get('num_gpu') == 0 else ():
        if dataset.get('pin_memory'):
            dataset['pin_memory'] = False
        if dataset.get('prefetch_mode') == 'cuda':
            dataset['prefetch_mode'] = None
            warnings.append(f'Ignoring datasets.{phase}.prefetch_mode: cuda, because this run is on the CPU.')
    return warnings


def describe_devices(opt: Mapping[str, Any], accum_iter: int = 1) -> str:
    """Return the log line with the device of a run and, for training, its total batch size."""
    num_gpu = opt.get('num_gpu')
    copies = opt.get('world_size', 1) if opt.get('dist') else num_gpu if isinstance(num_gpu, int) and num_gpu else 1
    text = name_device(torch.device('cuda')) if num_gpu and gpus_of_run() else 'the CPU'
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
