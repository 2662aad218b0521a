"""Patches that let BasicSR's launchers run without a GPU, and several Slurm jobs share a node."""

import os
from typing import Any

import torch
import torch.distributed as dist
from basicsr.utils import dist_util

from dlvr_plugin.basicsr_integration.patch import Patch
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import gpus_of_run, unused_gpu_problem
from dlvr_plugin.runs.training import processes


def init_dist_pytorch(backend: str = 'nccl', **kwargs: Any) -> None:
    """Initialize the process group from the environment variables that torchrun sets.

    Args:
        backend: The backend to use with GPUs. On a CPU or without NCCL, as on Windows, gloo is used.
        **kwargs: Passed to ``torch.distributed.init_process_group``.

    Raises:
        InvalidValueError: The process was not started by torchrun, or this node has more processes than GPUs.
    """
    missing = [name for name in ('RANK', 'LOCAL_RANK', 'WORLD_SIZE', 'MASTER_ADDR') if name not in os.environ]
    if missing:
        raise InvalidValueError(
            f'--launcher pytorch requires torchrun, but these environment variables are not set: {", ".join(missing)}. '
            'Use scripts/dist_train.sh, or torchrun --nproc_per_node=N -m dlvr_plugin.train ...'
        )
    num_gpus = gpus_of_run()
    if num_gpus == 0 or (backend == 'nccl' and not dist.is_nccl_available()):
        backend = 'gloo'
    if num_gpus:
        local_rank = int(os.environ['LOCAL_RANK'])
        if local_rank >= num_gpus:
            raise InvalidValueError(
                f'Local rank {local_rank} has no GPU: found only {num_gpus} GPU(s) on this node. Set --nproc_per_node '
                f'to at most {num_gpus}. {unused_gpu_problem()}'.strip()
            )
        torch.cuda.set_device(local_rank)
    dist.init_process_group(backend=backend, **kwargs)


def init_dist_slurm(backend: str = 'nccl', port: int | None = None) -> None:
    """Initialize the process group from the environment variables that srun sets.

    Args:
        backend: As for ``init_dist_pytorch``.
        port: The port of the first process. The default is ``MASTER_PORT``, or else derived from the job number.

    Raises:
        InvalidValueError: The process was not started by srun, the port is in use, or the tasks cannot connect.
    """
    processes.check_launch()
    env = os.environ
    env.update(
        MASTER_ADDR=processes.first_address(),
        MASTER_PORT=str(port or env.get('MASTER_PORT') or processes.port_of_step()),
        WORLD_SIZE=env['SLURM_NTASKS'],
        RANK=env['SLURM_PROCID'],
        # With --gpus-per-task, each task sees only its own GPU.
        LOCAL_RANK=str(int(env.get('SLURM_LOCALID', env['SLURM_PROCID'])) % max(gpus_of_run(), 1)),
    )
    rank, world_size = int(env['RANK']), int(env['WORLD_SIZE'])
    store = processes.join_step(env['MASTER_ADDR'], int(env['MASTER_PORT']), rank, world_size)
    init_dist_pytorch(backend, store=store, rank=rank, world_size=world_size)


_PYTORCH = 'the pytorch launcher divides by the GPU count (zero on a CPU) and uses RANK instead of LOCAL_RANK'
_SLURM = 'the slurm launcher divides by the GPU count (zero on a CPU), and gives all jobs the same port'
PATCHES = (
    Patch.of_stock(_PYTORCH, dist_util, '_init_dist_pytorch', lambda broken: init_dist_pytorch),
    Patch.of_stock(_SLURM, dist_util, '_init_dist_slurm', lambda broken: init_dist_slurm),
)
