"""A generator run by OpenVINO, which convolves faster on CPUs than PyTorch does."""

import functools
import importlib.util
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.inference.loading import LoadedGenerator
from dlvr_plugin.inference.onnx_export import LARGEST_DIFFERENCE, OnnxStep, Size, build_graph, difference_of_graph


def is_installed() -> bool:
    """Return True if OpenVINO and onnx, which PyTorch needs to export the graph, are installed. Loads neither."""
    return all(importlib.util.find_spec(name) is not None for name in ('openvino', 'onnx'))


@functools.cache
def _core() -> Any:
    """Return OpenVINO's core, which lives as long as the process.

    Its plugin for CPUs gives the thread that loads it a stack for signals. Freed by another thread, as the collector of
    garbage may do, it takes the stack away, and the next signal, such as that of a child that ends, kills the process.
    """
    import openvino

    return openvino.Core()


class OpenVinoNetwork:
    """Restores a frame a call, as the network itself or its step does.

    Args:
        generator: One of single frames, or a recurrent one with a step.

    Raises:
        UserError: It cannot be made a graph, or the graph gives other frames.
    """

    def __init__(self, generator: LoadedGenerator) -> None:
        self._step = OnnxStep(generator)
        core = _core()
        settings = {'INFERENCE_NUM_THREADS': torch.get_num_threads(), 'INFERENCE_PRECISION_HINT': 'f32'}
        graph: Any = core.compile_model(core.read_model(build_graph(self._step, None)), 'CPU', settings)
        self._request = graph.create_infer_request()
        self._zeros: tuple[Size, list[Tensor]] | None = None  # the state before a scene, for frames of a size
        self._compare()

    def restore(self, frame: Tensor) -> Tensor:
        """Restore a frame: (1, 3, h, w) -> (1, 3, H, W)."""
        return self._run(frame)[0]

    def step(self, frames: Tensor, state: tuple[Tensor, ...] | None) -> tuple[Tensor, tuple[Tensor, ...]]:
        """Restore a frame, or the middle one of (1, T, 3, h, w), and return the next state; None begins a scene."""
        stacked = frames.flatten(1, 2) if frames.dim() == 5 else frames
        restored, *after = self._run(stacked, *(state or self._first_state(stacked)))
        return restored, tuple(after)

    def _first_state(self, frames: Tensor) -> list[Tensor]:
        size = frames.shape[-2], frames.shape[-1]
        if self._zeros is None or self._zeros[0] != size:
            self._zeros = size, self._step.zero_state(size)
        return self._zeros[1]

    def _run(self, *inputs: Tensor) -> list[Tensor]:
        results = self._request.infer([each.contiguous().numpy() for each in inputs], share_inputs=True)
        return [torch.from_numpy(results[index]) for index in range(len(results))]

    def _compare(self) -> None:
        """Demand the frames that PyTorch gives, also of a size that the graph was not made with."""
        for size in (self._step.traced_at(), self._step.other_size()):
            difference = difference_of_graph(self._step, lambda inputs: self._request.infer(inputs).to_tuple(), size)
            if not difference <= LARGEST_DIFFERENCE:
                raise UserError(f'{self._step.spec.arch} gives other frames by OpenVINO than by PyTorch.')


def make(generator: LoadedGenerator) -> OpenVinoNetwork:
    """Return the network in OpenVINO.

    Raises:
        UserError: It cannot be run there; the message says why.
    """
    if not is_installed():
        raise UserError('--engine openvino requires the packages openvino and onnx. Run pip install openvino onnx.')
    try:
        return OpenVinoNetwork(generator)
    except UserError:
        raise
    except Exception as error:  # of OpenVINO, which knows fewer operators than PyTorch, and raises several kinds
        raise UserError(f'OpenVINO cannot run {type(generator.net).__name__}: {str(error)[:200]}') from error
