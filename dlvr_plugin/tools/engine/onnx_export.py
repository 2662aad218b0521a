"""Exports a generator as an ONNX graph, and verifies the graph against PyTorch.

A single-image network takes a frame (1, 3, h, w). A sliding-window network takes its frames concatenated along the
channels (1, num_frame * 3, h, w). A recurrent network takes the input of one step and its hidden state tensors. Only
standard ONNX operators are used.
"""

import contextlib
import io
import json
import os
import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from types import ModuleType
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.tools.engine.onnx_network import session_options

OPSET = 17
_CHANNELS = 3
_TRACED_AT = (25, 33)  # odd height and width, so that padding becomes part of the graph
_LARGEST_DIVISOR = 64

Size = tuple[int, int]

LARGEST_DIFFERENCE = 1e-4
_NUM_STEPS = 3  # steps over which a recurrent network is verified, so that its output state is fed back
_OWN_DOMAINS = ('', 'ai.onnx')


class StateLayout(NamedTuple):
    """The shape of a hidden state tensor as a function of the input size.

    Each spatial dimension is ``ceil(n * times / divisor)``, where ``n`` is the input height or width.
    """

    channels: int
    times: int
    divisor: int


class OnnxStep(nn.Module):
    """Wraps a generator for export as ``forward(frames, *state) -> (restored, *next_state)``.

    The initial hidden state is all zeros.

    Attributes:
        num_frame: The number of frames that are concatenated along the input channels.
        input_names: ``frame`` or ``frames``, then ``state_NAME`` for each hidden state tensor.
        output_names: ``restored``, then ``next_NAME`` for each hidden state tensor.

    Raises:
        CheckpointError: The network cannot be exported as a graph that restores one frame per call.
    """

    def __init__(self, loaded: LoadedGenerator) -> None:
        super().__init__()
        self.net, self.spec = loaded.net, _check(loaded)
        self.num_frame = self.spec.num_frame or self.spec.step_frames
        self.state_type: Any = None
        names: Sequence[str] = ()
        if self.spec.step:
            state = self.first_step(self.random_frames(self.traced_at()))[1]
            if not (isinstance(state, tuple) and hasattr(state, '_fields') and all(each.dim() == 4 for each in state)):
                raise CheckpointError(
                    f'Cannot export {self.spec.arch} to ONNX: the hidden state must be a NamedTuple of tensors with '
                    'shape (B, C, h, w).'
                )
            self.state_type, names = type(state), state._fields
        self.input_names = ['frame' if self.num_frame == 1 else 'frames', *(f'state_{name}' for name in names)]
        self.output_names = ['restored', *(f'next_{name}' for name in names)]
        self.eval()  # the exporter restores this mode afterward

    def traced_at(self) -> Size:
        """Return the frame size that is used to trace a graph with dynamic height and width."""
        height, width = (self.spec.padded(max(side, self.spec.smallest) | 1) for side in _TRACED_AT)
        return height, width

    def other_size(self) -> Size:
        """Return a frame size different from the one used for tracing, to verify that dynamic shapes work."""
        height, width = (self.spec.padded(side + more) for side, more in zip(self.traced_at(), (23, 7), strict=True))
        return height, width

    def random_frames(self, size: Size) -> Tensor:
        """Return reproducible random frames in [0, 1] as the input for one forward pass."""
        generator = torch.Generator().manual_seed(0)
        return torch.rand(1, self.num_frame * _CHANNELS, *size, generator=generator)

    def zero_state(self, size: Size) -> list[Tensor]:
        """Return the all-zero hidden state for the first frame of a clip."""
        if self.state_type is None:
            return []
        return [torch.zeros_like(each) for each in self.first_step(self.random_frames(size))[1]]

    @torch.no_grad()
    def first_step(self, frames: Tensor) -> tuple[Tensor, Any]:
        """Restore the first frame of a clip by calling the network's step method without a hidden state."""
        return getattr(self.net, str(self.spec.step))(self._unstack(frames), None)

    def forward(self, frames: Tensor, *state: Tensor) -> Tensor | tuple[Tensor, ...]:
        """Map frames (1, num_frame * 3, h, w) to a restored frame (1, 3, H, W) and, if recurrent, the next state."""
        inputs = self._unstack(frames)
        if self.state_type is None:
            return self.net(inputs)
        if self.spec.first_state is not None:
            first = getattr(self.net, self.spec.first_state)(inputs)
            # Avoid any(), because the exported graph casts its input to integers first.
            is_first = torch.stack([each.abs().max() for each in state]).max() == 0
            state = tuple(torch.where(is_first, one, other) for one, other in zip(first, state, strict=True))
        restored, after = getattr(self.net, str(self.spec.step))(inputs, self.state_type(*state))
        return (restored, *after)

    def _unstack(self, frames: Tensor) -> Tensor:
        """Reshape the graph input to a frame (1, 3, h, w) or a window (1, num_frame, 3, h, w) for the network."""
        takes_window = self.spec.takes == 'window' or self.spec.step_frames > 1
        return torch.stack(frames.split(_CHANNELS, dim=1), dim=1) if takes_window else frames


def _check(loaded: LoadedGenerator) -> NetworkSpec:
    section, spec = loaded.description['network'], loaded.spec
    name = section['type']
    if spec is None:
        raise CheckpointError(
            f'Cannot export {name} to ONNX: the input and output formats are unknown. Add an ArchSpec to the class.'
        )
    if spec.takes == 'clip' and spec.step is None:
        raise CheckpointError(
            f'Cannot export {name} to ONNX: networks that process the whole clip at once are not supported. Run it '
            'with dlvr restore, or export it to a .pth file. For ONNX, use a single-image network such as footage, a '
            'sliding-window network such as EDVR, or a recurrent network with a step method.'
        )
    if problem := spec.describe_off_center():  # programs that run the graph center each window
        raise CheckpointError(f'Cannot export {name} to ONNX: {problem}')
    channels = section.get('num_in_ch', _CHANNELS)
    if channels != _CHANNELS:
        raise CheckpointError(
            f'ONNX export only supports RGB input ({_CHANNELS} channels), but {name} has num_in_ch: {channels}.'
        )
    return spec


def check_size(spec: NetworkSpec, size: Size) -> None:
    """Check that a network accepts a frame size.

    Raises:
        InvalidValueError: The height or width is too small, or is not a multiple of the required factor.
    """
    fitting = tuple(spec.padded(side) for side in size)
    if fitting != size:
        raise InvalidValueError(
            f'The height and width for {spec.arch} must be at least {spec.smallest} and multiples of {spec.multiple}, '
            f'got {size[0]}x{size[1]}. Pad the frames to the next valid size, {fitting[0]}x{fitting[1]}.'
        )


def build_graph(step: OnnxStep, size: Size | None) -> bytes:
    """Return a serialized ONNX graph without metadata, for a fixed frame size or, if ``size`` is None, a dynamic size.

    Raises:
        CheckpointError: The network uses operators that ONNX does not support.
    """
    traced_at = size or step.traced_at()
    names = [*step.input_names, *step.output_names]
    axes = {} if size else {name: {2: f'height of {name}', 3: f'width of {name}'} for name in names}
    file = io.BytesIO()
    inputs = (step.random_frames(traced_at), *step.zero_state(traced_at))
    # Silence the tracer warnings about sizes that become constants, because verification detects that. Also silence
    # stdout, where the exporter prints the whole graph if an operator is not supported.
    with torch.no_grad(), warnings.catch_warnings(), _muted_stdout():
        warnings.simplefilter('ignore')
        try:
            torch.onnx.export(
                step,
                inputs,
                file,  # type: ignore[arg-type]  # the tracing exporter also accepts file objects
                dynamo=False,
                opset_version=OPSET,
                input_names=step.input_names,
                output_names=step.output_names,
                dynamic_axes=axes,
            )
        except torch.onnx.errors.OnnxExporterError as error:
            raise CheckpointError(
                f'Failed to export {step.spec.arch} to ONNX: {str(error).splitlines()[0][:200]}'
            ) from error
    return file.getvalue()


@contextlib.contextmanager
def _muted_stdout() -> Iterator[None]:
    """Discard the standard output of both Python and native code, which writes directly to the file descriptor."""
    with open(os.devnull, 'w', encoding='utf-8') as sink, contextlib.ExitStack() as stack:
        if sys.__stdout__ is not None:  # a process can start without a standard output
            sys.__stdout__.flush()
            original = os.dup(1)
            stack.callback(os.close, original)
            stack.callback(os.dup2, original, 1)
            os.dup2(sink.fileno(), 1)
        stack.enter_context(contextlib.redirect_stdout(sink))
        yield


def find_layouts(step: OnnxStep, sizes: Sequence[Size]) -> dict[str, StateLayout]:
    """Infer how the shape of each hidden state tensor scales with the input size, keyed by ONNX input name.

    Raises:
        CheckpointError: The size of a hidden state tensor is not proportional to the input size.
    """
    layouts = {}
    states = [step.zero_state(size) for size in sizes]
    for name, *tensors in zip(step.input_names[1:], *states, strict=True):
        sides = [
            pair for size, each in zip(sizes, tensors, strict=True) for pair in zip(size, each.shape[2:], strict=True)
        ]
        times, divisors = max(1, sides[0][1] // sides[0][0]), range(1, _LARGEST_DIVISOR + 1)
        fitting = (each for each in divisors if all(-(-side * times // each) == found for side, found in sides))
        if (divisor := next(fitting, None)) is None:
            raise CheckpointError(
                f'Cannot export {step.spec.arch} to ONNX: the spatial size of the hidden state tensor {name} must be '
                'proportional to the frame size.'
            )
        layouts[name] = StateLayout(tensors[0].shape[1], times, divisor)
    return layouts


def metadata_of(step: OnnxStep, loaded: LoadedGenerator, layouts: dict[str, StateLayout]) -> dict[str, str]:
    """Build the metadata to embed in an ONNX file: the checkpoint metadata and the model's input requirements."""
    description, spec = loaded.description, step.spec
    facts = {key: str(value) for key, value in description.items() if key != 'network'}
    facts.update(
        network=json.dumps(description['network']),
        scale=str(spec.scale if spec.scale is not None else description.get('scale', 1)),
        colors='RGB in [0, 1]',
        num_frame=str(step.num_frame),
        multiple=str(spec.multiple),
        smallest=str(spec.smallest),
    )
    if layouts:
        facts.update(initial_state='zeros', states=json.dumps(layouts))
    return facts


def import_onnx() -> tuple[ModuleType, ModuleType]:
    """Import and return the onnx and onnxruntime modules. Raise CheckpointError if one is not installed."""
    try:
        import onnx
        import onnxruntime
    except ImportError as error:
        raise CheckpointError(
            f'ONNX export requires onnx and onnxruntime, but {error.name} is missing. Run pip install onnx onnxruntime.'
        ) from error
    return onnx, onnxruntime


def with_metadata(graph: bytes, facts: dict[str, str]) -> bytes:
    """Return a serialized ONNX graph with metadata added. Raise CheckpointError if it uses nonstandard operators."""
    onnx, _ = import_onnx()
    model = onnx.load_model_from_string(graph)
    foreign = sorted({f'{node.domain}::{node.op_type}' for node in model.graph.node if node.domain not in _OWN_DOMAINS})
    if foreign:
        raise CheckpointError(f'The exported graph uses operators that are not standard ONNX: {", ".join(foreign)}.')
    onnx.helper.set_model_props(model, facts)
    onnx.checker.check_model(model)
    return model.SerializeToString()


def check_graph(step: OnnxStep, graph: bytes, sizes: list[Size]) -> float:
    """Verify that an ONNX graph matches the PyTorch network at several frame sizes.

    Recurrent networks are compared over several time steps.

    Returns:
        The maximum absolute difference between the restored frames.

    Raises:
        CheckpointError: The difference exceeds ``LARGEST_DIFFERENCE``, or the graph fails to run.
    """
    _, onnxruntime = import_onnx()
    session = onnxruntime.InferenceSession(graph, session_options(), providers=['CPUExecutionProvider'])

    def run(inputs: Sequence[np.ndarray]) -> Sequence[np.ndarray]:
        return list(session.run(None, dict(zip(step.input_names, inputs, strict=True))))

    largest = 0.0
    for index, (height, width) in enumerate(sizes):
        hint = 'Export for a fixed frame size with --size HEIGHTxWIDTH.' if index else 'The network cannot be exported.'
        where = f'The ONNX graph of {step.spec.arch} failed verification on {height}x{width} frames'
        try:
            difference = difference_of_graph(step, run, (height, width))
        except Exception as error:  # ONNX Runtime raises several exception types for an invalid graph
            raise CheckpointError(f'{where}: ONNX Runtime raised an error ({str(error)[:200]}). {hint}') from error
        if not difference <= LARGEST_DIFFERENCE:
            raise CheckpointError(
                f'{where}: the ONNX and PyTorch outputs differ by {difference:.2g}, which exceeds the tolerance of '
                f'{LARGEST_DIFFERENCE:g}. {hint}'
            )
        largest = max(largest, difference)
    return largest


@torch.no_grad()
def difference_of_graph(
    step: OnnxStep, run: Callable[[Sequence[np.ndarray]], Sequence[np.ndarray]], size: Size
) -> float:
    """Return the maximum absolute difference between the outputs of ``run`` and PyTorch, or inf if shapes differ."""
    frames, state = step.random_frames(size), [each.numpy() for each in step.zero_state(size)]
    expected_state, largest = None, 0.0
    for index in range(_NUM_STEPS if state else 1):
        frames = frames.roll(index, dims=-1)
        if not state:
            expected = step(frames)
        elif expected_state is None:
            expected, expected_state = step.first_step(frames)
        else:
            expected, *expected_state = step(frames, *expected_state)
        restored, *state = run([frames.numpy(), *state])
        if restored.shape != tuple(expected.shape):
            return float('inf')
        largest = float(np.maximum(largest, np.abs(restored - expected.numpy()).max()))  # propagates NaN
    return largest
