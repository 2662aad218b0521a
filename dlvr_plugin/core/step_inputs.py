"""Values that the CPU computes for each training step, such as a learning rate or a random offset.

A CUDA graph replays kernels, but no Python code, so it would keep the value that it was captured with. Code that may
run in a graph therefore passes such a value to ``step_input`` as a function.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import torch
from torch import Tensor

_recording: list['StepInputs'] = []


class StepInputs:
    """Keeps the inputs of a step at fixed addresses on the GPU, and computes them again for each replay."""

    def __init__(self) -> None:
        self._tensors: list[Tensor] = []
        self._functions: list[Callable[[], Tensor]] = []
        self._is_capturing = False

    @contextmanager
    def recording(self, *, is_capturing: bool) -> Iterator[None]:
        """Collect the calls of ``step_input``. A capture must follow an ordinary step that has made the same calls.

        It reuses that step's tensors, because a graph may overwrite its own memory before it reads an input.
        """
        self._tensors = self._tensors if is_capturing else []
        self._functions, self._is_capturing = [], is_capturing
        _recording.append(self)
        try:
            yield
        finally:
            _recording.pop()

    def add(self, compute: Callable[[], Tensor], device: torch.device) -> Tensor:
        """Return the tensor of the next input. During a capture, it gets its value only from ``refresh``."""
        if not self._is_capturing:
            self._tensors.append(_sent_to(device, compute()))
        self._functions.append(compute)
        return self._tensors[len(self._functions) - 1]

    def refresh(self) -> None:
        """Compute the inputs of the next replay, in the order in which the step has asked for them."""
        for tensor, compute in zip(self._tensors, self._functions, strict=True):
            tensor.copy_(compute().pin_memory(), non_blocking=True)


def is_recorded() -> bool:
    """Return True in a step that may be replayed. Only ``step_input`` can then pass it a value that changes."""
    return bool(_recording)


def step_input(compute: Callable[[], Tensor], device: torch.device) -> Tensor:
    """Return the CPU tensor ``compute()`` on a device, without waiting for it. Each replay calls ``compute`` again."""
    return _recording[-1].add(compute, device) if _recording else _sent_to(device, compute())


def _sent_to(device: torch.device, temporary: Tensor) -> Tensor:
    # Before PyTorch 2.13, MPS may read the source of a non-blocking copy after it is freed (pytorch/pytorch#139550).
    return temporary.to(device, non_blocking=device.type == 'cuda')
