"""Wraps an ONNX graph as a generator, and infers its input format from its shapes, its metadata and trial runs.

Shapes: T is the number of frames per window, (h, w) the size of the input frames, and (H, W) the restored size.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from itertools import permutations
from pathlib import Path
from typing import NoReturn

import numpy as np
import torch
from torch import Tensor, nn

from dlvr_plugin.archs import NetworkSpec
from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.engine.onnx_session import FLOAT_TYPES, GraphError, OnnxSession
from dlvr_plugin.tools.engine.tiling import Tile, spans, weights_of

_CHANNELS = 3
_MULTIPLES = (1, 2, 3, 4, 6, 7, 8, 12, 16, 32, 64, 128)  # typical strides and attention window sizes
_PROBE = 48  # trial frames are larger than this, in pixels
_SMALL_SIDES = (8, 16, 32)
_OVERLAP = 32  # for the tiles of a fixed-size graph, as in ``EngineOptions``
_RANGES, _GRAYS = ((0, 1), (0, 255), (-1, 1)), (0.25, 0.75)  # common value ranges, and the inputs that tell them apart
_ROUGHLY, _CLOSELY = 0.12, 0.015  # tolerances for the brightness of a restored gray frame, as fractions of the range

State = Sequence[Sequence[Tensor]]  # the hidden state tensors of each tile; a graph with a dynamic size has one tile


class OnnxNetwork(nn.Module):
    """Runs a single-image, sliding-window or recurrent ONNX graph on RGB frames in [0, 1].

    The graph's input is (1, T * 3, h, w), (1, T, 3, h, w) or (1, 3, T, h, w), with an odd T. Further inputs are only
    supported as the hidden state of a graph from ``dlvr export --onnx``. ``device`` runs the graph (see
    ``OnnxSession``), and ``Module.to`` does not change it.

    Attributes:
        session: The loaded graph.
        fixed_size: The only frame size (h, w) that the graph accepts, or None. Other sizes are padded or tiled.
        network_spec: The input and output format.

    Raises:
        CheckpointError: The file cannot be loaded, or it is not a supported image model.
        InvalidValueError: The device is not available.
    """

    def __init__(self, path: Path, device: str | None = None) -> None:
        super().__init__()
        self.session = OnnxSession(path, device)
        self._states, limits = self._read_metadata()
        self._num_frame, self._frame_axis, self.fixed_size = self._read_input()
        try:
            self._scale, multiple, smallest = self._probe(limits)
            if limits is None:  # the exports of this package always use [0, 1]
                self._check_range(self.fixed_size or (-(-max(smallest, _PROBE) // multiple) * multiple,) * 2)
        except MemoryError as error:
            raise CheckpointError(
                f'{path} ran out of memory on {self.session.device_name}. Close other programs, or use another model.'
            ) from error
        is_window = self._num_frame > 1 and not self._states
        self.network_spec = NetworkSpec(
            arch=path.name,
            takes='clip' if self._states else 'window' if is_window else 'frame',
            gives='clip' if self._states else 'frame',
            scale=self._scale,
            num_frame=self._num_frame if is_window else None,
            multiple=multiple,
            smallest=smallest,
            min_frames=1,
            is_recurrent=bool(self._states),
            step='step' if self._states else None,
            first_state=None,
            step_frames=self._num_frame if self._states else 1,
            parts=None,
            channels_last=False,
            prefers_torch=True,  # keeps the engine from exporting this module for OpenVINO
        )

    @property
    def needs_whole_frames(self) -> bool:
        """True if the time per frame cannot be extrapolated from a small crop."""
        return self.fixed_size is not None or self.session.device != 'cpu'

    def summary(self, devices: Sequence[str] = ()) -> str:
        """Describe the detected format and the provider for the log. ``devices`` are the explicitly chosen devices."""
        kind = 'recurrent' if self._states else 'single-image' if self._num_frame == 1 else f'{self._num_frame}-frame'
        where = ', '.join(devices) if len(devices) > 1 else self.session.device_name
        text = f'{self.session.path.name}: running this {kind} x{self._scale} model with ONNX Runtime on {where}.'
        if self.fixed_size is not None:
            height, width = self.fixed_size
            text += f' It only accepts {width}x{height} pixels, so frames of other sizes are padded or tiled.'
        return text

    def forward(self, frames: Tensor) -> Tensor:
        """Restore a frame (1, 3, h, w) or the center of a window (1, T, 3, h, w), with the initial hidden state."""
        return self.step(frames, None)[0]

    def step(self, frames: Tensor, state: State | None) -> tuple[Tensor, State]:
        """Return the restored frame (1, 3, H, W) and the next hidden state. Pass None at the start of a scene."""
        if self.fixed_size not in (None, tuple(frames.shape[-2:])):
            return self._step_in_tiles(frames, state)
        restored, after = self._run(frames, state[0] if state else None)
        return restored, [after]

    def _step_in_tiles(self, frames: Tensor, state: State | None) -> tuple[Tensor, State]:
        """Cover the frames with tiles of the graph's fixed size, and blend the results."""
        assert self.fixed_size is not None
        scale, (height, width) = self._scale, frames.shape[-2:]
        for dim, length, side in zip((-2, -1), (height, width), self.fixed_size, strict=True):
            positions = np.pad(np.arange(length), (0, max(side - length, 0)), 'reflect')
            frames = frames.index_select(dim, torch.from_numpy(positions).to(frames.device))
        size, overlap = (frames.shape[-2], frames.shape[-1]), min(_OVERLAP, min(self.fixed_size) // 4)
        rows, columns = (spans(*each, overlap, alignment=1) for each in zip(size, self.fixed_size, strict=True))
        tiles = [Tile(*row, *column) for row in rows for column in columns]
        whole = frames.new_zeros(1, _CHANNELS, size[0] * scale, size[1] * scale)
        total, states = torch.zeros_like(whole[0, 0]), []
        for index, tile in enumerate(tiles):
            restored, after = self._run(tile.crop(frames), state[index] if state else None)
            weights = weights_of(tile, size, overlap, scale).to(frames.device)
            tile.crop(whole, scale).add_(restored * weights)
            tile.crop(total, scale).add_(weights)
            states.append(after)
        return (whole / total)[..., : height * scale, : width * scale], states

    def _run(self, frames: Tensor, state: Sequence[Tensor] | None) -> tuple[Tensor, list[Tensor]]:
        size = frames.shape[-2:]
        window = frames.reshape(1, self._num_frame, _CHANNELS, *size)
        stacked = window.flatten(1, 2) if self._frame_axis is None else window.movedim(1, self._frame_axis)
        if state is None:
            state = [
                torch.zeros(1, channels, *(-(-side * times // divisor) for side in size))
                for channels, times, divisor in self._states
            ]
        restored, *after = self.session.run(stacked, *state)
        if restored.dim() == 5:  # one frame, or the whole window
            axis = self._frame_axis or 1
            restored = restored.select(axis, restored.shape[axis] // 2)
        return restored, after[: len(self._states)]

    def _read_metadata(self) -> tuple[list[tuple[int, int, int]], tuple[int, int] | None]:
        """Return the state layouts and ``(multiple, smallest)`` of a ``dlvr export`` graph, or ``([], None)``."""
        facts = self.session.metadata
        if not {'network', 'multiple', 'smallest'} <= facts.keys():
            return [], None
        try:
            layouts = json.loads(facts.get('states', '{}')).values()
            states = [(int(channels), int(times), int(divisor)) for channels, times, divisor in layouts]
            limits = int(facts['multiple']), int(facts['smallest'])
        except (ValueError, TypeError, AttributeError) as error:
            self._reject(f'its metadata is invalid ({error})')
        if min(min(each) for each in (limits, *states)) < 1:
            self._reject('its metadata contains a size below 1')
        return states, limits

    def _read_input(self) -> tuple[int, int | None, tuple[int, int] | None]:
        """Return the number of frames, their axis (None if they are stacked as channels), and the fixed size."""
        inputs = self.session.inputs
        if len(inputs) != 1 + len(self._states):
            self._reject(f'it has {len(inputs)} inputs instead of {1 + len(self._states)}')
        if any(each.type not in FLOAT_TYPES for each in inputs):
            self._reject('it does not take float16, float32 or float64 values')
        shape = [each if isinstance(each, int) and each > 0 else None for each in inputs[0].shape]
        match shape:
            case [_, *others, 1 | 3 | 4] if len(others) > 1 and others[0] != _CHANNELS:
                self._reject('it takes channels-last (NHWC) frames')
            case [_, 1, _, _]:
                self._reject('it takes one channel instead of RGB')
            case [1 | None, channels, _, _] if (channels or _CHANNELS) % _CHANNELS == 0:
                num_frame, axis = (channels or _CHANNELS) // _CHANNELS, None
            case [1 | None, int(num_frame), 3 | None, _, _]:
                axis = 1
            case [1 | None, 3, int(num_frame), _, _]:
                axis = 2
            case _:
                self._reject('it does not take one RGB frame or a fixed number of RGB frames')
        if num_frame % 2 == 0:
            self._reject(f'it takes {num_frame} frames, so there is no center frame to restore')
        height, width = shape[-2:]
        if (height is None) != (width is None):
            self._reject('only one of its height and width is fixed')
        return num_frame, axis, (height, width) if height and width else None

    def _probe(self, limits: tuple[int, int] | None) -> tuple[int, int, int]:
        """Return the scale, the required divisor of the height and width, and the minimum height and width.

        ONNX files do not declare these, so the graph is run on small frames until it returns a valid result.
        """
        problem: GraphError | None = None
        for multiple in limits[:1] if limits else (1,) if self.fixed_size else _MULTIPLES:
            # Consecutive multiples have no larger common divisor, so a stricter requirement fails on one of them.
            first = (max(_PROBE, limits[1] if limits else 0) // multiple + 1) * multiple
            sizes = [(side, side + multiple) for side in (first, first + multiple)]
            try:
                scales = {self._scale_at(size) for size in ([self.fixed_size] if self.fixed_size else sizes)}
            except GraphError as error:
                problem = error
                continue
            if len(scales) > 1:
                self._reject('its output size is not proportional to its input size')
            scale = scales.pop()
            if self.fixed_size:
                return scale, 1, 1
            return scale, multiple, limits[1] if limits else self._smallest(multiple, scale) or first
        self._reject(f'a trial run failed. {problem}'.rstrip('.'))

    def _check_range(self, size: tuple[int, ...]) -> None:
        """Reject a graph that expects or returns another value range than [0, 1]. ONNX files do not declare it."""
        frames = (torch.full((1, self._num_frame, _CHANNELS, *size), gray) for gray in _GRAYS)
        found = np.array([float(self._run(each, None)[0].median()) for each in frames])
        if np.abs(found - _GRAYS).max() <= _ROUGHLY or not np.isfinite(found).all():  # the job reports NaN
            return
        seen = f'gray levels of {_GRAYS[0]} and {_GRAYS[1]} become {found[0]:.3g} and {found[1]:.3g}'
        for taken, (low, high) in permutations(_RANGES, 2):
            expected = np.interp(_GRAYS, taken, (0, 1))
            if np.abs((found - low) / (high - low) - expected).max() <= _CLOSELY:
                self._reject(f'{seen}, so it seems to map the value range {list(taken)} to {[low, high]}')
        if np.abs(found - 0.5).max() > 1:
            self._reject(f'{seen}, so it uses another value range')
        get_logger().warning(
            f'{self.session.path}: {seen}. The model may not use the value range [0, 1]. Check it with --preview 1.'
        )

    def _smallest(self, multiple: int, scale: int) -> int | None:
        for side in sorted({-(-side // multiple) * multiple for side in _SMALL_SIDES}):
            with suppress(GraphError):
                if self._scale_at((side, side)) == scale:
                    return side
        return None

    def _scale_at(self, size: tuple[int, int]) -> int:
        """Run the graph on gray frames, and return the ratio of the output size to the input size."""
        shape = tuple(self._run(torch.full((1, self._num_frame, _CHANNELS, *size), 0.5), None)[0].shape)
        scale = shape[-1] // size[1] if shape else 0
        if not scale or shape != (1, _CHANNELS, size[0] * scale, size[1] * scale):
            raise GraphError(
                f'The output for frames of height {size[0]} and width {size[1]} has shape {shape}, which is not an RGB '
                f'frame at an integer scale{", but channels-last (NHWC)" if shape[-1:] == (_CHANNELS,) else ""}.'
            )
        return scale

    def _reject(self, reason: str) -> NoReturn:
        inputs = '; '.join(
            f'{each.name} ({", ".join(str(side or "?") for side in each.shape)}) of type {each.type}'
            for each in self.session.inputs
        )
        raise CheckpointError(
            f'{self.session.path} is not a supported image model: {reason}. Its inputs are: {inputs or "none"}. Pass '
            'a model that maps a frame (1, 3, height, width), or an odd number T of frames (1, T * 3, height, width), '
            'to one RGB frame, with values in [0, 1].'
        )
