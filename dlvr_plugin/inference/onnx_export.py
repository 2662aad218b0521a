"""Exports a generator as an ONNX graph, and verifies the graph against PyTorch.

An image network takes a frame (1, 3, h, w), a network of windows its frames one after the other on the channels (1,
num_frame * 3, h, w), a recurrent one what its step takes and the tensors of its state. Only operators of ONNX itself
are used.
"""

import contextlib
import io
import json
import warnings
from collections.abc import Callable, Sequence
from types import ModuleType
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.inference.loading import LoadedGenerator

OPSET = 17
_CHANNELS = 3
_TRACED_AT = (25, 33)  # odd sides, so that padding becomes part of the graph
_LARGEST_DIVISOR = 64

Size = tuple[int, int]

LARGEST_DIFFERENCE = 1e-4
_NUM_STEPS = 3  # of a recurrent network, so that states go in that came out
_OWN_DOMAINS = ('', 'ai.onnx')


class StateLayout(NamedTuple):
    """The sides of a tensor of the state, ``ceil(h * times / divisor)`` for frames of height h, and its channels."""

    channels: int
    times: int
    divisor: int


class OnnxStep(nn.Module):
    """What a graph computes: ``forward(frames, *state) -> (restored, *next_state)``, the first state all zeros.

    Attributes:
        num_frame: Frames on the channels of the input.
        input_names: ``frame`` or ``frames``, then ``state_NAME`` for each tensor of the state.
        output_names: ``restored``, then ``next_NAME``.

    Raises:
        CheckpointError: The network restores no frame from what a call may take; the message says why.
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
                    f'{self.spec.arch} keeps a state of another form than a NamedTuple of tensors (B, C, h, w), which '
                    'an ONNX graph cannot take.'
                )
            self.state_type, names = type(state), state._fields
        self.input_names = ['frame' if self.num_frame == 1 else 'frames', *(f'state_{name}' for name in names)]
        self.output_names = ['restored', *(f'next_{name}' for name in names)]
        self.eval()  # the mode that the exporter puts back

    def traced_at(self) -> Size:
        """Return the size of the frames that a graph for any size is made with."""
        height, width = (self.spec.padded(max(side, self.spec.smallest) | 1) for side in _TRACED_AT)
        return height, width

    def other_size(self) -> Size:
        """Return another size, to see whether a graph holds for any."""
        height, width = (self.spec.padded(side + more) for side, more in zip(self.traced_at(), (23, 7), strict=True))
        return height, width

    def random_frames(self, size: Size) -> Tensor:
        """Return an input of a call, seeded, in [0, 1]."""
        generator = torch.Generator().manual_seed(0)
        return torch.rand(1, self.num_frame * _CHANNELS, *size, generator=generator)

    def zero_state(self, size: Size) -> list[Tensor]:
        """Return the state before the first frame of a clip."""
        if self.state_type is None:
            return []
        return [torch.zeros_like(each) for each in self.first_step(self.random_frames(size))[1]]

    @torch.no_grad()
    def first_step(self, frames: Tensor) -> tuple[Tensor, Any]:
        """Restore the first frame of a clip as the network itself does, with the state None."""
        return getattr(self.net, str(self.spec.step))(self._unstack(frames), None)

    def forward(self, frames: Tensor, *state: Tensor) -> Tensor | tuple[Tensor, ...]:
        """Restore a frame: (1, num_frame * 3, h, w) -> (1, 3, H, W), and with a state the next one."""
        inputs = self._unstack(frames)
        if self.state_type is None:
            return self.net(inputs)
        if self.spec.first_state is not None:
            first = getattr(self.net, self.spec.first_state)(inputs)
            # Not by any(), which in a graph rounds to whole numbers first.
            is_first = torch.stack([each.abs().max() for each in state]).max() == 0
            state = tuple(torch.where(is_first, one, other) for one, other in zip(first, state, strict=True))
        restored, after = getattr(self.net, str(self.spec.step))(inputs, self.state_type(*state))
        return (restored, *after)

    def _unstack(self, frames: Tensor) -> Tensor:
        """Return what the network takes: (1, 3, h, w), or windows (1, num_frame, 3, h, w)."""
        takes_window = self.spec.takes == 'window' or self.spec.step_frames > 1
        return torch.stack(frames.split(_CHANNELS, dim=1), dim=1) if takes_window else frames


def _check(loaded: LoadedGenerator) -> NetworkSpec:
    section, spec = loaded.description['network'], loaded.spec
    name = section['type']
    if spec is None:
        raise CheckpointError(
            f'{name} does not say what it takes and gives, so no graph can be made: give it an ArchSpec.'
        )
    if spec.takes == 'clip' and spec.step is None:
        raise CheckpointError(
            f'{name} restores a clip as a whole: each frame depends on those before and after it, to the ends. A graph '
            'restores one frame a call. Export an image network, one of windows, or a recurrent one with a step.'
        )
    channels = section.get('num_in_ch', _CHANNELS)
    if channels != _CHANNELS:
        raise CheckpointError(
            f'{name} takes frames of {channels} channels; graphs are made for RGB, {_CHANNELS} channels.'
        )
    return spec


def check_size(spec: NetworkSpec, size: Size) -> None:
    """Demand a size that a network takes.

    Raises:
        InvalidValueError: It is too small, or no multiple.
    """
    fitting = tuple(spec.padded(side) for side in size)
    if fitting != size:
        raise InvalidValueError(
            f'{spec.arch} takes sides of at least {spec.smallest} pixels that are multiples of {spec.multiple}, got '
            f'{size[0]}x{size[1]}. The next larger size is {fitting[0]}x{fitting[1]}: pad the frames.'
        )


def build_graph(step: OnnxStep, size: Size | None) -> bytes:
    """Return the ONNX file of a network, without metadata, for frames of a size; None for any, as operators allow.

    Raises:
        CheckpointError: It has operators that ONNX does not have.
    """
    traced_at = size or step.traced_at()
    names = [*step.input_names, *step.output_names]
    axes = {} if size else {name: {2: f'height of {name}', 3: f'width of {name}'} for name in names}
    file = io.BytesIO()
    inputs = (step.random_frames(traced_at), *step.zero_state(traced_at))
    # Warnings are of sizes that may have become constants, which running the graph finds out; output is the whole graph
    # where an operator is unknown.
    with torch.no_grad(), warnings.catch_warnings(), contextlib.redirect_stdout(io.StringIO()):
        warnings.simplefilter('ignore')
        try:
            torch.onnx.export(
                step,
                inputs,
                file,  # type: ignore[arg-type]  # the exporter by tracing takes files, too
                dynamo=False,
                opset_version=OPSET,
                input_names=step.input_names,
                output_names=step.output_names,
                dynamic_axes=axes,
            )
        except torch.onnx.errors.OnnxExporterError as error:
            raise CheckpointError(
                f'{step.spec.arch} cannot be made an ONNX graph: {str(error).splitlines()[0][:200]}'
            ) from error
    return file.getvalue()


def find_layouts(step: OnnxStep, sizes: Sequence[Size]) -> dict[str, StateLayout]:
    """Return the layouts of a network's state by the names of the inputs, as they are for frames of some sizes.

    Raises:
        CheckpointError: The sides of the state follow from those of the frames in another way.
    """
    layouts = {}
    states = [step.zero_state(size) for size in sizes]
    for name, *tensors in zip(step.input_names[1:], *states, strict=True):
        sides = [
            pair for size, each in zip(sizes, tensors, strict=True) for pair in zip(size, each.shape[2:], strict=True)
        ]
        times = max(1, sides[0][1] // sides[0][0])
        fitting = (
            divisor
            for divisor in range(1, _LARGEST_DIVISOR + 1)
            if all(-(-side * times // divisor) == found for side, found in sides)
        )
        if (divisor := next(fitting, None)) is None:
            raise CheckpointError(f'{step.spec.arch}: the sides of {name} are no multiple or part of those of frames.')
        layouts[name] = StateLayout(tensors[0].shape[1], times, divisor)
    return layouts


def metadata_of(step: OnnxStep, loaded: LoadedGenerator, layouts: dict[str, StateLayout]) -> dict[str, str]:
    """Return what the file says of itself: the description of the checkpoint, and how the graph is called."""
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
    """Return the packages onnx and onnxruntime.

    Raises:
        CheckpointError: One is missing.
    """
    try:
        import onnx
        import onnxruntime
    except ImportError as error:
        raise CheckpointError(
            f'ONNX files need the packages onnx and onnxruntime, and {error.name} is missing: pip install onnx '
            'onnxruntime.'
        ) from error
    return onnx, onnxruntime


def with_metadata(graph: bytes, facts: dict[str, str]) -> bytes:
    """Return a file with metadata, after a look at its operators.

    Raises:
        CheckpointError: It has operators that are not ONNX's own.
    """
    onnx, _ = import_onnx()
    model = onnx.load_model_from_string(graph)
    foreign = sorted({f'{node.domain}::{node.op_type}' for node in model.graph.node if node.domain not in _OWN_DOMAINS})
    if foreign:
        raise CheckpointError(f'The graph needs operators that ONNX does not have: {", ".join(foreign)}.')
    onnx.helper.set_model_props(model, facts)
    onnx.checker.check_model(model)
    return model.SerializeToString()


def check_graph(step: OnnxStep, graph: bytes, sizes: list[Size]) -> float:
    """Compare a graph with the network, for frames of some sizes, a recurrent one for some steps of a clip.

    Returns:
        The largest difference of restored frames.

    Raises:
        CheckpointError: It is above ``LARGEST_DIFFERENCE``, or the graph cannot be run.
    """
    _, onnxruntime = import_onnx()
    options = onnxruntime.SessionOptions()
    options.log_severity_level = 4  # what fails is told below
    session = onnxruntime.InferenceSession(graph, options, providers=['CPUExecutionProvider'])

    def run(inputs: Sequence[np.ndarray]) -> Sequence[np.ndarray]:
        return list(session.run(None, dict(zip(step.input_names, inputs, strict=True))))

    largest = 0.0
    for index, (height, width) in enumerate(sizes):
        hint = 'Name the size of your frames with --size HEIGHTxWIDTH.' if index else 'It cannot be exported.'
        where = f'{step.spec.arch} as an ONNX graph, frames of {height}x{width}'
        try:
            difference = difference_of_graph(step, run, (height, width))
        except Exception as error:  # ONNX Runtime raises several kinds, all for a graph that does not hold
            raise CheckpointError(f'{where}: ONNX Runtime fails ({str(error)[:200]}). {hint}') from error
        if not difference <= LARGEST_DIFFERENCE:
            raise CheckpointError(
                f'{where}: restored frames differ by {difference:.2g} from those of torch, more than '
                f'{LARGEST_DIFFERENCE:g}. {hint}'
            )
        largest = max(largest, difference)
    return largest


@torch.no_grad()
def difference_of_graph(
    step: OnnxStep, run: Callable[[Sequence[np.ndarray]], Sequence[np.ndarray]], size: Size
) -> float:
    """Return how far the frames that ``run`` restores are from PyTorch's at most, infinity where sizes differ."""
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
        largest = float(np.maximum(largest, np.abs(restored - expected.numpy()).max()))  # keeps what is no number
    return largest
