"""The OpenVINO inference backend, which runs narrow convolutions on many CPUs faster than PyTorch."""

import functools
import importlib.util
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine.onnx_export import LARGEST_DIFFERENCE, OnnxStep, Size, build_graph, difference_of_graph


def is_installed() -> bool:
    """Return True if openvino and onnx (needed to export the graph) are installed, without importing them."""
    return all(importlib.util.find_spec(name) is not None for name in ('openvino', 'onnx'))


@functools.cache
def _core() -> Any:
    """Return the OpenVINO ``Core`` singleton, which is kept alive until the process exits.

    The CPU plugin installs a signal stack in the thread that loads it. If another thread frees the core, as the garbage
    collector may do, that stack is released, and the next signal (such as SIGCHLD) kills the process.
    """
    import openvino

    return openvino.Core()


class OpenVinoNetwork:
    """Runs a single-image network, or a recurrent network with a step method, with OpenVINO, one frame per call.

    Raises:
        UserError: The network cannot be exported, or the OpenVINO output differs from PyTorch.
    """

    def __init__(self, generator: LoadedGenerator) -> None:
        self._step = OnnxStep(generator)
        core = _core()
        settings = {'INFERENCE_NUM_THREADS': torch.get_num_threads(), 'INFERENCE_PRECISION_HINT': 'f32'}
        settings['ENABLE_CPU_PINNING'] = False  # every process would pin its threads to the same cores
        graph: Any = core.compile_model(core.read_model(build_graph(self._step, None)), 'CPU', settings)
        self._request = graph.create_infer_request()
        self._zeros: tuple[Size, list[Tensor]] | None = None  # the cached initial state and its frame size
        self._compare()

    def restore(self, frame: Tensor) -> Tensor:
        """Restore a frame: (1, 3, h, w) -> (1, 3, H, W)."""
        return self._run(frame)[0]

    def step(self, frames: Tensor, state: tuple[Tensor, ...] | None) -> tuple[Tensor, tuple[Tensor, ...]]:
        """Run one recurrent step, and return the restored frame and the next hidden state.

        ``frames`` is a single frame, or a window (1, T, 3, h, w) whose center frame is restored. Pass ``state=None``
        for the first frame of a scene.
        """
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
        """Check that OpenVINO's output matches PyTorch's, at both the traced frame size and a different size."""
        for size in (self._step.traced_at(), self._step.other_size()):
            difference = difference_of_graph(self._step, lambda inputs: self._request.infer(inputs).to_tuple(), size)
            if not difference <= LARGEST_DIFFERENCE:
                raise UserError(f'The output of {self._step.spec.arch} differs between OpenVINO and PyTorch.')


def make(generator: LoadedGenerator) -> OpenVinoNetwork:
    """Compile a generator with OpenVINO. Raise UserError if OpenVINO is not installed or cannot run the network."""
    if not is_installed():
        raise UserError('--engine openvino requires the packages openvino and onnx. Run pip install openvino onnx.')
    try:
        return OpenVinoNetwork(generator)
    except UserError:
        raise
    except Exception as error:  # OpenVINO supports fewer operators than PyTorch, and raises several exception types
        raise UserError(f'Failed to run {type(generator.net).__name__} with OpenVINO: {str(error)[:200]}') from error
