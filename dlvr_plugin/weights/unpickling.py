"""Unpickles a checkpoint in the zip format without executing code from it."""

import io
import pickle
import zipfile
from collections import OrderedDict
from functools import cache
from types import SimpleNamespace
from typing import Any, BinaryIO

import torch
from torch import Tensor

from dlvr_plugin.core.versions import loads_weights_only

_STATE_GLOBALS = ('collections.Counter', 'collections.OrderedDict', 'torch._utils._rebuild_tensor_v2')
_PLAIN_GLOBALS = {'collections.OrderedDict': OrderedDict} | {
    f'torch.{name}Storage': getattr(torch, name.lower())
    for name in ('Float', 'Half', 'BFloat16', 'Double', 'Long', 'Int', 'Bool')
}


def unpickle(file: BinaryIO) -> Any:
    """Load tensors and plain values onto the CPU.

    MMEngine saves log buffers and NumPy arrays beside ``state_dict``. For such a file, only the weights are returned.

    Raises:
        pickle.UnpicklingError: Any other file contains objects.
    """
    try:
        return _load_plain(file)
    except pickle.UnpicklingError:
        if (states := _read_state_dicts(file)) is None:
            raise
        return states


def _load_plain(file: BinaryIO) -> Any:
    try:
        return torch.load(file, map_location='cpu', weights_only=True)
    except (pickle.UnpicklingError, TypeError):  # before 1.13, the argument does not exist
        if loads_weights_only():
            raise
    # The restricted loader of older versions rejects a scheduler's Counter, and in 1.13 even a float.
    file.seek(0)
    module = SimpleNamespace(__name__='pickle', Unpickler=_StateUnpickler)
    return torch.load(file, map_location='cpu', pickle_module=module)


class _StateUnpickler(pickle.Unpickler):
    """Unpickles only tensors and plain containers. ``torch.load`` resolves the storage types itself."""

    def find_class(self, module: str, name: str) -> Any:
        if f'{module}.{name}' not in _STATE_GLOBALS:
            raise pickle.UnpicklingError(f'{module}.{name} is not allowed')
        return super().find_class(module, name)


def _read_state_dicts(file: BinaryIO) -> dict[str, dict[str, Tensor]] | None:
    """Return the weights in a checkpoint of MMEngine, or None for any other file."""
    with zipfile.ZipFile(file) as archive:
        root = archive.namelist()[0].partition('/')[0]
        content = _InertUnpickler(io.BytesIO(archive.read(f'{root}/data.pkl'))).load()
        if not isinstance(content, dict) or not all(key in content for key in ('state_dict', 'meta')):
            return None
        read = cache(lambda key: bytearray(archive.read(f'{root}/data/{key}')))

        def build(call: _Inert) -> Tensor:
            (_, dtype, key, *_), offset, size, stride, *_ = call.arguments
            return torch.frombuffer(read(key), dtype=dtype).as_strided(size, stride, offset)  # checks the bounds

        keys = [key for key in ('state_dict', 'ema_state_dict') if key in content]
        return {key: {name: build(call) for name, call in dict.items(content[key])} for key in keys}


class _Inert:
    """Stands in for any class or function. It keeps the arguments of the call, and discards items and state."""

    def __init__(self, *arguments: Any) -> None:
        self.arguments = arguments

    def _discard(self, *args: Any) -> '_Inert':
        return self

    __call__ = __setstate__ = __setitem__ = append = extend = _discard


class _InertUnpickler(pickle.Unpickler):
    """Unpickles the structure of a checkpoint. It imports nothing, and calls none of the functions that it names."""

    def find_class(self, module: str, name: str) -> Any:
        return _PLAIN_GLOBALS.get(f'{module}.{name}', _Inert)

    def persistent_load(self, pid: Any) -> Any:
        return pid
