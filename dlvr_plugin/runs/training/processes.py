"""Collective operations for distributed training. All processes must call these functions together."""

import functools
import logging
import os
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.runs.training.protocols import WARM_UPS


def gather(value: Any) -> list[Any]:
    """Gather a value from all processes and return the values in rank order."""
    if not dist.is_initialized():
        return [value]
    values = [None] * dist.get_world_size()
    dist.all_gather_object(values, value)
    return values


def any_process(condition: bool, device: torch.device) -> bool:
    """Return True if a condition holds in at least one process."""
    if not dist.is_initialized():
        return condition
    flag = torch.tensor(int(condition), device=device)
    dist.all_reduce(flag, dist.ReduceOp.MAX)
    return bool(flag)


def check_same_start(start_iter: int, folder: str) -> None:
    """Raise CheckpointError if the processes would resume from different iterations.

    DDP broadcasts the weights from rank 0, but not the iteration counter or the optimizer state, so the replicas would
    go out of sync.

    Raises:
        InvalidValueError: The processes belong to different jobs.
    """
    _check_same_run(Path(folder).name)
    starts = gather(start_iter)
    if len(set(starts)) > 1:
        found = ', '.join(f'rank {starts.index(start)} from iteration {start}' for start in dict.fromkeys(starts))
        raise CheckpointError(
            f'All processes must resume from the same iteration, but their checkpoints differ: {found}. Put {folder} '
            'on a shared file system, or copy it from the rank 0 node to the other nodes.'
        )


def _check_same_run(name: str) -> None:
    """Detect processes of another job, which torchrun accepts if both jobs use the same address and port.

    One run may span several Slurm jobs, or have a different name on each node, so either alone is only a warning.
    """
    runs = gather((name, os.environ.get('SLURM_JOB_ID')))
    if len(set(runs)) == 1:
        return
    found = ', '.join(
        f'rank {runs.index((name, job))} trains {name}' + (f' in job {job}' if job else '')
        for name, job in dict.fromkeys(runs)
    )
    advice = 'Give each job its own MASTER_PORT.'
    if len({name for name, _ in runs}) > 1 and len({job for _, job in runs if job}) > 1:
        raise InvalidValueError(f'Processes of different jobs have connected to each other: {found}. {advice}')
    if dist.get_rank() == 0:
        _warn_once(f'The processes may belong to different jobs: {found}. {advice}')


@functools.cache
def _warn_once(message: str) -> None:
    logging.getLogger('basicsr').warning(message)  # the first call of get_root_logger must be left to the script


def check_unused_parameters(model: Any, start_iter: int, total_iter: int) -> None:
    """Raise InvalidValueError if a warm-up will freeze parameters whose gradients DDP then waits for."""
    net, train = getattr(model, 'net_g', None), model.opt['train']
    if not isinstance(net, DistributedDataParallel) or net.find_unused_parameters or net.static_graph:
        return
    only_t = train.get('init_t_iters') or 0
    first = max(start_iter - only_t, 0) + 1
    trained = [name for name, each in net.named_parameters() if each.requires_grad]
    for key, (attribute, is_frozen) in WARM_UPS.items():
        if first < min(getattr(model, attribute, None) or 0, total_iter - only_t) and any(map(is_frozen, trained)):
            raise InvalidValueError(
                f'train.{key} is {train.get(key)}, which freezes layers during distributed training. Set '
                'find_unused_parameters: true.'
            )
