"""Deterministic training, and error messages that identify nondeterministic operators."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch import nn

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.ops.nested_tensors import for_each_tensor
from dlvr_plugin.runs.training.protocols import LETTERS, networks_of

_NONDETERMINISTIC_ERROR = re.compile(r'^(\S+) does not have a deterministic implementation')
_CUBLAS = 'CUBLAS_WORKSPACE_CONFIG'
_CUBLAS_DETERMINISTIC = (':4096:8', ':16:8')


@contextmanager
def chosen_algorithms(*, deterministic: bool) -> Iterator[None]:
    """Context manager that enables either deterministic algorithms or cuDNN benchmark mode.

    With ``deterministic``, PyTorch raises a ``RuntimeError`` for any operator without such an implementation.
    """
    cudnn = torch.backends.cudnn
    before = cudnn.benchmark, cudnn.deterministic
    mode = torch.get_deterministic_debug_mode()
    if deterministic:
        if os.environ.get(_CUBLAS) not in _CUBLAS_DETERMINISTIC:
            os.environ[_CUBLAS] = _CUBLAS_DETERMINISTIC[0]  # cuBLAS reads this on its first call in a process
        torch.use_deterministic_algorithms(True)
    cudnn.benchmark, cudnn.deterministic = not deterministic, deterministic
    try:
        yield
    finally:
        cudnn.benchmark, cudnn.deterministic = before
        torch.set_deterministic_debug_mode(mode)


class OperatorWatch:
    """Tracks which network is running, so that nondeterministic operator errors can name the network."""

    def __init__(self, model: Any) -> None:
        self._part, self._is_on_gpu = '', model.device.type == 'cuda'
        for letter, net in networks_of(model, ''.join(LETTERS)).items():
            self._follow(net, f'network_{letter}: {type(model.get_bare_model(net)).__name__}')

    def _follow(self, net: nn.Module, part: str) -> None:
        """Register hooks that record when a network's forward or backward pass is running."""

        def enter(*_: Any) -> None:
            self._part = part

        def leave(module: nn.Module, inputs: Any, output: Any) -> None:
            self._part = ''
            for_each_tensor(output, lambda each: each.requires_grad and each.register_hook(enter))

        net.register_forward_pre_hook(enter)
        net.register_forward_hook(leave)

    @contextmanager
    def naming(self) -> Iterator[None]:
        """Context manager that adds the running network's name to PyTorch's nondeterministic operator errors.

        Raises:
            InvalidValueError: If an operator in the step has no deterministic implementation.
        """
        self._part = ''
        try:
            yield
        except RuntimeError as error:
            if (found := _NONDETERMINISTIC_ERROR.match(str(error))) is None:
                raise
            where = self._part or 'a loss or other code outside the networks'
            cpu = ', train on the CPU (num_gpu: 0), where most operators are deterministic,' if self._is_on_gpu else ''
            raise InvalidValueError(
                f'deterministic: true is set, but {found[1]} (called in {where}) has no deterministic implementation '
                f'in PyTorch. Use a different network or loss{cpu} or remove the deterministic option. The sample '
                'order, augmentation and seeds are reproducible even without this option, so runs will differ only in '
                'floating-point rounding.'
            ) from error
