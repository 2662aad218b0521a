"""Replays the training step of a known model as a CUDA graph, which launches all its kernels with one call.

A graph repeats the kernels of one step on the same memory, and runs no Python code. Whatever changes between steps is
handled in one of three ways:

- The batch is copied into tensors that stay at their addresses.
- The learning rates, the EMA decay and the random shift are ``step_input`` tensors.
- A change of phase, such as the end of ``tsa_iter``, discards the graph. So does a validation, which needs the memory.

Each capture follows ordinary steps, which initialize the optimizers and cuDNN, and show whether the step can be
replayed. They are real iterations, so the graph does not change the training run.
"""

import gc
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.random_state import cpu_states
from dlvr_plugin.core.step_inputs import StepInputs, step_input
from dlvr_plugin.core.wrappers import Function, wrap
from dlvr_plugin.method._runtime.input_monitor import MONITORED_CALLS
from dlvr_plugin.runs.training.graph_rules import Settings, phase_of
from dlvr_plugin.runs.training.updates import GuardedUpdates

_WARM_UP = 2  # ordinary steps before a capture; the first one of a phase may differ from the others
_PATIENCE = MONITORED_CALLS + 10  # steps that may wait for the GPU, as the first calls of the learned loss do
_WAIT_WARNING = 'called a synchronizing CUDA operation'


def log_no_graph(reason: str) -> None:
    """Log why a run on a GPU launches its kernels one by one."""
    get_logger().info(f'The training step runs without a CUDA graph, because {reason}.')


class StepGraph:
    """Takes over ``feed_data`` and ``optimize_parameters`` of a model while ``stepping``, once it is started.

    Create it directly after the model, so that the other wrappers of these methods also see the replayed steps.
    """

    def __init__(self, model: Any) -> None:
        self._model, self._is_started, self._is_stepping = model, False, False
        self._graph: torch.cuda.CUDAGraph | None = None
        self._stream: torch.cuda.Stream | None = None
        self._may_capture = self._has_captured = False
        self._inputs, self._static = StepInputs(), dict[str, Tensor]()
        self._phase: object = None
        self._num_steps = self._num_waiting = 0  # ordinary steps of this phase, and consecutive ones that have waited
        if model.device.type == 'cuda' and is_known_code(type(model)):
            model.feed_data = wrap(model.feed_data, self._feed)
            model.optimize_parameters = wrap(model.optimize_parameters, self._optimize)

    def start(self, updates: GuardedUpdates, *, may_capture: bool) -> None:
        """Send the batches to the GPU without waiting. With ``may_capture``, also replay the steps."""
        self._updates, self._is_started, self._may_capture = updates, True, may_capture
        self._uploads = torch.cuda.Stream()
        self._stream = torch.cuda.Stream() if may_capture else None  # the default stream cannot be captured

    @contextmanager
    def stepping(self) -> Iterator[None]:
        """Mark the calls of the two methods as those of a training step."""
        self._is_stepping = self._is_started
        try:
            yield
        finally:
            self._is_stepping = False

    def release(self) -> None:
        """Discard the graph, and free its memory. The following steps capture a new one."""
        self._num_steps = 0
        if self._graph is not None:
            torch.cuda.synchronize()
            self._graph = None
            self._free_memory()

    def _feed(self, feed_data: Function, data: Mapping[str, Any], /) -> None:
        if self._is_stepping:
            self._feed_data, self._batch = feed_data, data  # it becomes the first part of the step
        else:
            feed_data(data)

    def _optimize(self, optimize: Function, current_iter: int, /) -> None:
        if not self._is_stepping:
            return optimize(current_iter)
        tensors = self._upload()
        if self._may_capture:
            self._follow(tensors, current_iter)

        def step() -> None:
            self._feed_data({**self._batch, **tensors, **self._static})
            optimize(current_iter)

        with self._on_own_stream():
            if self._may_capture and self._graph is None and self._num_steps >= _WARM_UP and not self._num_waiting:
                self._capture(step)
            if self._graph is not None:
                self._inputs.refresh()
                self._graph.replay()
                self._updates.results = self._results
            elif self._may_capture:
                self._rehearse(step)
            else:
                step()
        return None

    def _upload(self) -> dict[str, Tensor]:
        """Copy the batch on a stream of its own, while the GPU still runs the previous step."""
        tensors = {name: each for name, each in self._batch.items() if torch.is_tensor(each)}
        with torch.cuda.stream(self._uploads):
            tensors = {name: each.to(self._model.device, non_blocking=True) for name, each in tensors.items()}
        torch.cuda.current_stream().wait_stream(self._uploads)
        for each in tensors.values():  # also those of BasicSR's CUDAPrefetcher, which omits this
            each.record_stream(torch.cuda.current_stream())
        return tensors

    def _follow(self, tensors: Mapping[str, Tensor], current_iter: int) -> None:
        """Copy the batch to the graph's tensors, and discard the graph if the step has changed."""
        self._static = self._static or {name: torch.empty_like(each) for name, each in tensors.items()}
        if _layout_of(tensors) != _layout_of(self._static):
            self._give_up('the batches differ in their shapes')
            return
        for name, each in tensors.items():
            self._static[name].copy_(each)
        if (phase := phase_of(self._model, current_iter)) != self._phase:
            self.release()
            self._phase = phase
        elif self._graph is not None and self._settings.have_changed():
            self._give_up('a setting of a loss or an optimizer has changed during the run')

    @contextmanager
    def _on_own_stream(self) -> Iterator[None]:
        """Run all steps on one stream, because autograd accumulates a gradient on the stream of its first step."""
        if self._stream is None:
            yield
            return
        self._stream.wait_stream(outer := torch.cuda.current_stream())
        try:
            with torch.cuda.stream(self._stream):
                yield
        finally:
            outer.wait_stream(self._stream)

    def _rehearse(self, step: Callable[[], None]) -> None:
        """Run an ordinary step, and find out whether a graph could repeat it."""
        states = cpu_states()
        with finding_waits() as waits, self._recording(is_capturing=False):
            step()
        self._num_steps, self._num_waiting = self._num_steps + 1, self._num_waiting + 1 if waits else 0
        if states != cpu_states():
            self._give_up('the step samples random numbers on the CPU')
        elif self._num_waiting >= _PATIENCE:
            self._give_up(f'the step waits for the GPU in {waits[0]}')

    def _capture(self, step: Callable[[], None]) -> None:
        """Record the kernels of a step without running them."""
        torch.cuda.synchronize()
        self._free_memory()
        try:
            with self._recording(is_capturing=True), _capturing(graph := torch.cuda.CUDAGraph()):
                step()
        except RuntimeError as error:  # for example, out of memory
            self._updates.forget_step()
            self._give_up(f'its capture has failed ({str(error).splitlines()[0].rstrip(".")})')
            return
        self._graph, self._results, self._settings = graph, self._updates.results, Settings(self._model)
        if not self._has_captured:
            get_logger().info('The training step is replayed as a CUDA graph. train.cuda_graph: false disables this.')
        self._has_captured = True

    @contextmanager
    def _recording(self, *, is_capturing: bool) -> Iterator[None]:
        """Collect the step's inputs, of which the learning rates are the first."""
        groups = [group for optimizer in self._model.optimizers for group in optimizer.param_groups]
        before = [{key: group[key] for key in ('lr', 'capturable')} for group in groups]
        with self._inputs.recording(is_capturing=is_capturing):
            rates = step_input(lambda: torch.tensor([float(group['lr']) for group in groups]), self._model.device)
            for group, rate in zip(groups, rates, strict=True):
                group.update(lr=rate, capturable=is_capturing)
            try:
                yield
            finally:  # the schedulers and the checkpoints keep their numbers
                for group, values in zip(groups, before, strict=True):
                    group.update(values)

    def _free_memory(self) -> None:
        """Return cached memory to the driver, because a graph and the code outside it cannot use each other's."""
        for optimizer in self._model.optimizers:
            optimizer.zero_grad()
        vars(self._model).pop('output', None)
        torch.cuda.empty_cache()

    def _give_up(self, reason: str) -> None:
        self.release()
        vars(self._model).pop('output', None)  # its autograd graph belongs to the streams of the recorded steps
        self._may_capture, self._static = False, {}
        log_no_graph(reason)


@contextmanager
def _capturing(graph: 'torch.cuda.CUDAGraph') -> Iterator[None]:
    """Capture on the current stream. Unlike ``torch.cuda.graph``, this also restores the stream after a failure."""
    with ExitStack() as stack:
        if gc.isenabled():  # destroying the graph of an earlier run would end the capture
            gc.disable()
            stack.callback(gc.enable)
        graph.capture_begin(capture_error_mode='thread_local')  # the data loader's thread may allocate pinned memory
        stack.callback(graph.capture_end)
        yield


def _layout_of(tensors: Mapping[str, Tensor]) -> list[object]:
    return [(name, each.shape, each.dtype) for name, each in tensors.items()]


@contextmanager
def finding_waits() -> Iterator[list[str]]:
    """Yield a list that receives, at the end of the context, each line of code that has waited for the GPU."""
    waits: list[str] = []
    mode = torch.cuda.get_sync_debug_mode()
    with warnings.catch_warnings(record=True) as caught:
        warnings.filterwarnings('ignore', 'Synchronization debug mode is a prototype')
        warnings.filterwarnings('always', _WAIT_WARNING)
        torch.cuda.set_sync_debug_mode('warn')
        try:
            yield waits
        finally:
            torch.cuda.set_sync_debug_mode(mode)
    for each in caught:
        if _WAIT_WARNING in str(each.message):
            waits.append(f'{each.filename}:{each.lineno}')
        else:
            warnings.showwarning(each.message, each.category, each.filename, each.lineno)
