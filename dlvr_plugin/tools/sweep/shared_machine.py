"""Assignment of CPU cores and GPUs to sweep runs that execute in parallel on one machine."""

import os
from collections.abc import Callable, Mapping, Sequence

import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import choose_device

Share = Callable[[int], Mapping[str, str]]  # maps a slot index to the environment variables that limit its resources


def find_gpus(text: str | None) -> list[str]:
    """Convert a list of PyTorch GPU indices, such as '0,1', to device IDs for CUDA_VISIBLE_DEVICES.

    Return an empty list if ``text`` is None.

    Raises:
        InvalidValueError: If an index is not an integer, is repeated, or refers to a GPU that does not exist.
    """
    numbers = [part.strip() for part in text.split(',')] if text is not None else []
    if not all(part.isdecimal() for part in numbers) or len({int(part) for part in numbers}) < len(numbers):
        raise InvalidValueError(f'--gpus must be a list of distinct GPU indices, such as 0,1, got {text!r}.')
    count = torch.cuda.device_count()
    if missing := [part for part in numbers if int(part) >= count]:
        detected = f'{count} GPU(s), numbered from 0' if count else 'no GPUs'
        raise InvalidValueError(f'--gpus {text}: GPU {missing[0]} does not exist. PyTorch detects {detected}.')
    for part in numbers:
        choose_device(f'cuda:{int(part)}', '--gpus')  # the runs would otherwise fall back to the CPU
    visible = os.environ.get('CUDA_VISIBLE_DEVICES')
    names = visible.split(',') if visible else [str(number) for number in range(count)]
    return [names[int(part)].strip() for part in numbers]


def slot_environment(slot: int, num_slots: int, gpus: Sequence[str]) -> dict[str, str]:
    """Return the environment variables that assign a GPU and a CPU thread count to a parallel worker.

    ``slot`` is the zero-based worker index. GPUs are assigned round-robin.
    """
    environment = {'CUDA_VISIBLE_DEVICES': gpus[slot % len(gpus)]} if gpus else {}
    if num_slots > 1 and 'OMP_NUM_THREADS' not in os.environ:
        # With more threads than cores, the threads spin while waiting for each other. Two runs that each use all cores
        # take several times longer than two runs that each use half.
        environment['OMP_NUM_THREADS'] = str(max((os.cpu_count() or 1) // num_slots, 1))
    return environment
