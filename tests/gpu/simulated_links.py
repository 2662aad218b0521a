"""Connects simulated GPUs, so that PyTorch's own DataParallel and DDP run on them.

Replicas run sequentially. The backend 'nccl' is gloo, but rejects tensors that are not on the process's GPU.
"""

import os
import sys

import torch
import torch.distributed as dist
from torch.utils._pytree import tree_leaves


def _to(tensor, index):
    return tensor.to(torch.device('sim', index))


def _scatter(tensor, devices, sizes, dim, streams):
    return tuple(map(_to, tensor.split(sizes, dim) if sizes else tensor.chunk(len(devices), dim), devices))


def _add(inputs, index):
    return tuple(sum(_to(tensor, index) for tensor in each) for each in zip(*inputs, strict=True))


def _apply_replicas(self, replicas, inputs, kwargs):
    outputs = []
    for index, replica in enumerate(replicas):
        torch.cuda.set_device(index)
        try:
            outputs.append(replica(*inputs[index], **kwargs[index]))
        finally:
            torch.cuda.set_device(0)
    return outputs


def _only_on_own_gpu(collective):
    def call(*args, **kwargs):
        for each in filter(torch.is_tensor, tree_leaves((args, kwargs))):
            if each.device != torch.device('cuda', torch.cuda.current_device()):
                raise RuntimeError(f'NCCL on cuda:{torch.cuda.current_device()} got a tensor on {each.device}')
        return collective(*args, **kwargs)

    return call


def install():
    """Replace the transfers between GPUs. This cannot be undone."""
    vars(torch.nn.parallel.comm).update(
        scatter=_scatter,
        gather=lambda tensors, dim, index: torch.cat([_to(each, index) for each in tensors], dim),
        broadcast_coalesced=lambda tensors, devices: [[_to(each, index) for each in tensors] for index in devices],
        reduce_add_coalesced=_add,
    )
    sys.modules['torch.nn.parallel.data_parallel']._check_balance = lambda devices: None
    torch.nn.DataParallel.parallel_apply = _apply_replicas
    os.environ.update(PYTORCH_DDP_USE_SIDE_STREAM='0', GLOO_SOCKET_IFNAME='lo' if sys.platform == 'linux' else 'lo0')
    init = dist.init_process_group

    def init_process_group(backend=None, *args, **kwargs):
        for name in ('all_reduce', 'broadcast', 'reduce', 'all_gather') if backend == 'nccl' else ():
            setattr(dist, name, _only_on_own_gpu(getattr(dist, name)))
        init('gloo', *args, **kwargs)
        group = dist.group.WORLD
        group._register_backend(torch.device('sim'), group.BackendType.GLOO, group._get_backend(torch.device('cpu')))

    dist.init_process_group, dist.is_nccl_available = init_process_group, lambda: True
