"""A wrapper around ``torch.load`` for the legacy checkpoints that forks and custom classes load themselves."""

import functools
import os
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any

import torch

from dlvr_plugin.core.versions import loads_weights_only
from dlvr_plugin.weights.checkpoint import wrap_read_errors
from dlvr_plugin.weights.unpickling import convert_to_zip, is_legacy


@functools.cache
def install() -> None:
    """Make weights-only calls of ``torch.load`` accept the legacy format. Repeated calls have no effect."""
    if loads_weights_only():  # older versions read that format themselves
        torch.load = torch.serialization.load = _accepting_legacy_files(torch.load)


def _accepting_legacy_files(torch_load: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(torch_load)
    def load(f: Any, map_location: Any = None, pickle_module: Any = None, **options: Any) -> Any:
        if pickle_module is None and _is_weights_only(options.get('weights_only')):
            is_path = isinstance(f, (str, os.PathLike))
            with open(f, 'rb') if is_path else nullcontext(f) as file:
                if is_legacy(file):
                    with wrap_read_errors(f if is_path else getattr(f, 'name', 'The stream')):
                        f = convert_to_zip(file)
                    options['mmap'] = False  # requires a path
        return torch_load(f, map_location, pickle_module, **options)

    return load


def _is_weights_only(argument: bool | None) -> bool:
    """Return True if PyTorch restricts unpickling. Otherwise, it reads the legacy format itself."""
    if _is_set('TORCH_FORCE_WEIGHTS_ONLY_LOAD'):
        return True
    return not _is_set('TORCH_FORCE_NO_WEIGHTS_ONLY_LOAD') if argument is None else argument


def _is_set(variable: str) -> bool:
    return os.environ.get(variable, '').lower() in ('1', 'y', 'yes', 'true')  # as in torch.load
