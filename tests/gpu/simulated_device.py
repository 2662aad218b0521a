"""Simulated NVIDIA GPUs: tensors report ``cuda:N``, compute on the CPU, and follow CUDA's rules.

``install()`` cannot be undone, so it must run in a subprocess. The tensors belong to a PrivateUse1 backend, because
autograd needs a driver for CUDA tensors.

The simulation catches operands on different devices, ``numpy()`` on a GPU tensor, CPU generators, and fused Adam with
mismatched layouts. It counts operators and synchronizations, roughly imitates autocast, and has the pooling bug of
PyTorch 2.13 and older. It cannot catch other bugs of real kernels, or problems with streams, memory, speed or NCCL.

The folder ``machine`` runs whole commands on these GPUs. With SIM_REPORT=1, each process prints the GPUs that it used.
"""

import atexit
import os
import sys
import threading
from collections import Counter
from contextlib import ExitStack, nullcontext
from types import SimpleNamespace

import torch
from torch.overrides import TorchFunctionMode
from torch.utils._python_dispatch import TorchDispatchMode, return_and_correct_aliasing
from torch.utils._pytree import tree_leaves, tree_map, tree_map_only

launches, waits = Counter(), Counter()  # by operator, and by the line that makes the CPU wait for the GPU
used_gpus, _owners, _current = set(), set(), threading.local()
_card = SimpleNamespace(has_kernels=True)

_NO_KERNEL = ('empty', 'new_empty', 'detach', '_unsafe_view', 'set_', 'resize_', '_local_scalar_dense')
_READS = {'_local_scalar_dense', 'equal', 'nonzero', 'masked_select', '_unique2'}
_INDEXING = {'index', 'index_put', 'index_put_', '_index_put_impl_'}  # these accept indices on the CPU
_AUTOCAST = {'conv2d', 'conv3d', 'conv_transpose2d', 'linear', 'matmul', 'bmm', 'einsum', 'prelu'}


class GpuTensor(torch.Tensor):
    """A tensor whose values are in ``host``, a CPU tensor with the same strides."""

    __torch_function__ = torch._C._disabled_torch_function_impl

    def __new__(cls, host, index):
        with torch.inference_mode(host.is_inference()):
            layout = host.shape, host.stride(), host.storage_offset()
            self = cls._make_wrapper_subclass(cls, *layout, dtype=host.dtype, device=f'sim:{index}')
        self.host = host
        return self

    @classmethod
    def __torch_dispatch__(cls, op, types, args=(), kwargs=None):
        return _run(op, args, kwargs or {})

    def numpy(self, *, force=False):
        if not force:
            raise TypeError(f"can't convert {self.device} device type tensor to numpy. Use Tensor.cpu() first.")
        return self.detach().cpu().numpy()

    def tolist(self):
        return self.detach().cpu().tolist()

    def __repr__(self):
        return f'{self.host!r} on {self.device}'

    def __format__(self, spec):
        return format(self.detach().cpu(), spec)

    def __reduce_ex__(self, protocol):  # unlike real files, these contain CPU tensors
        return self.detach().cpu().__reduce_ex__(protocol)

    def __deepcopy__(self, memo):
        memo[id(self)] = copy = self.detach().clone().requires_grad_(self.requires_grad)
        vars(copy).update({**vars(self), 'host': copy.host})
        return copy

    def as_subclass(self, cls):  # a tensor cannot have two subclasses, so this one gets the other's __iter__
        result = self.view_as(self)
        result.__class__ = type(cls.__name__, (GpuTensor,), {'__iter__': cls.__iter__})
        return result

    device = property(lambda self: torch.device('cuda', torch._C.TensorBase.get_device(self)))
    is_cuda = True


class _Names(TorchFunctionMode):
    """Translates 'cuda' to the backend's name, and applies autocast."""

    def __torch_function__(self, function, types, args=(), kwargs=None):
        name = getattr(function, '__name__', '')
        if name == 'cuda':
            return args[0].to(_renamed('cuda'), non_blocking=(kwargs or {}).get('non_blocking', False))
        if name == '__set__' and function.__self__ is torch._C.TensorBase.data and isinstance(args[0], GpuTensor):
            args[0].host = args[1].host
        if name not in ('device', '_parse_to'):
            args, kwargs = [_renamed(x) for x in args], {key: _renamed(x) for key, x in (kwargs or {}).items()}
        if name in _AUTOCAST and torch.is_autocast_enabled('cuda'):
            lower = torch.get_autocast_dtype('cuda')
            args = [x.to(lower) if isinstance(x, GpuTensor) and x.dtype == torch.float32 else x for x in args]
        return function(*args, **(kwargs or {}))


def _renamed(value):
    if not (isinstance(value, (str, torch.device)) and str(value).startswith('cuda')):
        return value
    return torch.device('sim', _current_device() if (index := torch.device(value).index) is None else index)


def _current_device():
    return getattr(_current, 'index', 0)


def _set_device(device):
    _current.index = device if isinstance(device, int) else torch.device(device).index or 0
    used_gpus.add(_current.index)


class _Factories(TorchDispatchMode):
    """Sees the operators that have no GPU operand, such as ``torch.zeros(device='cuda')``."""

    def __torch_dispatch__(self, op, types, args=(), kwargs=None):
        return _run(op, args, kwargs or {})


def _run(op, args, kwargs):
    tensors = [x for x in tree_leaves((args, kwargs)) if isinstance(x, torch.Tensor)]
    gpus, target = {x.get_device() for x in tensors if isinstance(x, GpuTensor)}, kwargs.get('device')
    if not gpus and (target is None or target.type != 'sim'):
        return op(*args, **kwargs)
    if torch._C._dispatch_has_kernel_for_dispatch_key(op.name(), 'CompositeImplicitAutograd'):  # in inference mode
        with _Factories():
            return op._op_dk(torch._C.DispatchKey.CompositeImplicitAutograd, *args, **kwargs)
    index = min(gpus) if target is None else (target.index or 0) if target.type == 'sim' else None
    _check(op, args, kwargs, [x for x in tensors if not isinstance(x, GpuTensor)], gpus, index)
    if not (op.is_view or op._opname.startswith(_NO_KERNEL)):
        launches[op._opname] += 1
    host_args, host_kwargs = tree_map(lambda x: x.host if isinstance(x, GpuTensor) else x, (list(args), kwargs))
    if target is not None and index is not None:
        host_kwargs['device'] = 'cpu'
    result = _compute(op, host_args, host_kwargs)
    if index is None or not op._schema.returns:
        return result
    if op._schema.is_mutable and op._schema.returns[0].alias_info:
        result = kwargs.get('out', args[0])
        if isinstance(result, GpuTensor) and result.shape != result.host.shape:  # for example, squeeze_
            torch._C.TensorBase.data.__set__(result, GpuTensor(result.host, index))
        return result
    result = tree_map(lambda x: GpuTensor(x, index) if isinstance(x, torch.Tensor) else x, result)
    return return_and_correct_aliasing(op, args, kwargs, result) if op.is_view else result


def _check_machine(op):
    _owners.add(os.getpid())
    if len(_owners) > 1:
        raise RuntimeError('Cannot re-initialize CUDA in forked subprocess.')
    if not (_card.has_kernels or op.is_view or op._opname.startswith((*_NO_KERNEL, '_to_copy', 'copy_'))):
        raise RuntimeError('CUDA error: no kernel image is available for execution on the device')


def _check(op, args, kwargs, on_cpu, gpus, index):
    """Raise the errors that CUDA would raise, and record the synchronizations."""
    name = op._opname
    used_gpus.update(gpus or {index})
    _check_machine(op)
    if name in ('_to_copy', 'copy_'):
        if (on_cpu or index is None) and not (kwargs.get('non_blocking') or args[2:] == (True,)):
            _wait('copy')
        return
    if name in _INDEXING and isinstance(args[0], GpuTensor):
        on_cpu = [x for x in on_cpu if not any(x is each for each in args[1])]
        if any(x is not None and (x.is_cpu or x.dtype == torch.bool) for x in args[1]):
            _wait(name)
    takes_scalars = torch.Tag.pointwise in op.tags or name.startswith(('_foreach', 'fill', 'masked_fill', 'index_put'))
    written = kwargs.get('out', args[0]) if op._schema.is_mutable else None
    is_mixed = len(gpus) > 1 or any(x.dim() or not takes_scalars or x is written for x in on_cpu)
    if is_mixed and 'device' not in kwargs:
        raise RuntimeError(f'Expected all tensors to be on the same device in {op}')
    if kwargs.get('generator') is not None:
        raise RuntimeError("Expected a 'cuda' device type for generator but found 'cpu'")
    for group in zip(*args[:4], strict=True) if name.startswith('_fused_adam') else ():
        if len({(x.dtype, tuple(s for s, n in zip(x.stride(), x.shape, strict=True) if n > 1)) for x in group}) > 1:
            raise RuntimeError('params, grads, exp_avgs, and exp_avg_sqs must have same dtype, device, and layout')
    if name in _READS:
        _wait(name)


def _wait(reason):
    frame = sys._getframe()
    while frame.f_back and any(part in frame.f_code.co_filename for part in ('/torch/', '/simulated_')):
        frame = frame.f_back
    waits[f'{os.path.basename(frame.f_code.co_filename)}:{frame.f_lineno} {reason}'] += 1


def _compute(op, args, kwargs):
    """Run an operator on the CPU, with the bug of pytorch/pytorch#188344."""
    if op._opname.startswith('convolution') and args[0].element_size() == args[1].element_size() == 2:
        result = op(*tree_map_only(torch.Tensor, torch.Tensor.float, args), **kwargs)  # 16 bits are slow on most CPUs
        return tree_map_only(torch.Tensor, lambda each: each.to(args[0].dtype), result)
    is_padded_pooling = op._opname == 'avg_pool2d_backward' and any(args[4])
    if is_padded_pooling and torch._prims_common.suggest_memory_format(args[1]) == torch.channels_last:
        return _faulty_pooling_backward(*args).contiguous(memory_format=torch.channels_last)
    return op(*args, **kwargs)


def _faulty_pooling_backward(gradient, x, size, stride, padding, ceil_mode, count_include_pad, divisor):
    """Spread each window's gradient over the pixels that it would cover without padding, as the faulty kernel does."""
    spread = []
    for axis, pick in ((-2, 0), (-1, -1)):
        side, k, s, p = x.shape[axis], size[pick], (stride or size)[pick], padding[pick]
        start, pixel = s * torch.arange(gradient.shape[axis])[:, None], torch.arange(side)
        end = (start - p + k).clamp(max=side + p)
        count = end - (start - p) if count_include_pad else end.clamp(max=side) - (start - p).clamp(min=0)
        spread.append(((start <= pixel) & (pixel < start + k)).to(x.dtype) / count)
    return spread[0].T @ gradient @ spread[1]


def _enter_thread():
    """Enter the modes, and return a context manager that leaves them."""
    torch._C._set_only_lift_cpu_tensors(True)  # makes torch.tensor(..., device='cuda') a visible copy
    torch.autograd.set_multithreading_enabled(False)
    modes = ExitStack()
    modes.enter_context(_Names())
    modes.enter_context(_Factories())
    return modes


def install(count=1, *, has_kernels=True):
    """Make simulated GPUs available in this thread, and in all threads that start later."""
    _card.has_kernels = has_kernels
    if os.environ.get('SIM_REPORT'):
        atexit.register(lambda: sys.stdout.write(f'Used GPUs: {sorted(used_gpus)}\n'))
    torch.utils.backend_registration._setup_privateuseone_for_python_backend('sim')
    torch.sim.get_rng_state = torch.sim.set_rng_state = lambda *args: None  # random numbers come from the CPU
    stream = SimpleNamespace(wait_stream=lambda other: None)
    answers = {
        'is_available': True, 'device_count': count, 'is_bf16_supported': True,
        'get_device_name': 'simulated', 'get_device_capability': (9 if has_kernels else 6, 0),
        'mem_get_info': (2**33, 2**33), 'memory_allocated': 0, 'max_memory_allocated': 2**20,
        'is_current_stream_capturing': False, 'get_rng_state_all': [], 'Stream': stream, 'current_stream': stream,
        'stream': nullcontext(), 'get_arch_list': ['sm_90'],
    }  # fmt: skip
    ignored = ('_lazy_init', 'empty_cache', 'reset_peak_memory_stats', 'manual_seed_all', 'synchronize')
    for name, answer in {**answers, **dict.fromkeys(ignored)}.items():
        setattr(torch.cuda, name, lambda *args, answer=answer, **kwargs: answer)
    torch.cuda.current_device, torch.cuda.set_device = _current_device, _set_device
    torch.accelerator.is_available = lambda: False  # keeps DataLoader and the optimizers away from the driver
    for module in ('torch.optim.optimizer', 'torch.utils._foreach_utils'):
        sys.modules[module]._foreach_supported_types.append(GpuTensor)
    run_backward, run_thread = torch.autograd._engine_run_backward, threading.Thread._bootstrap_inner

    def backward(*args, **kwargs):
        with _Names():  # custom backward functions also create tensors
            return run_backward(*args, **kwargs)

    def run_with_modes(thread):
        run = thread.run

        def run_and_leave():
            del thread.run
            # A mode that outlives its thread is released by a C++ destructor, which aborts if Python is shutting down.
            with _enter_thread():
                run()

        thread.run = run_and_leave
        run_thread(thread)

    torch.autograd._engine_run_backward = backward
    threading.Thread._bootstrap_inner = run_with_modes
    _enter_thread()
