"""Applies a network to the frames of a clip: padding, cached window features and overlapping chunks."""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import islice, pairwise
from typing import Any, NamedTuple

import numpy as np
import torch
from basicsr.models.base_model import BaseModel
from torch import Tensor, nn

from dlvr_plugin.archs.spec import NetworkSpec, WindowParts
from dlvr_plugin.core.errors import DataError

Features = tuple[Tensor, ...]
SavedState = list[Any]
"""The tensors of a hidden state or, with tiling, one such list per tile."""


# Pads low-quality frames to a shape that a network accepts, and crops its output accordingly.
# Shapes: B is the batch size, T the number of frames, C the number of channels, and (h, w) the low-quality frame size.


def fit_frames(frames: Tensor, spec: NetworkSpec, *, where: str) -> Tensor:
    """Reshape and pad frames (B, C, h, w) or (B, T, C, h, w) to match the input shape that a network expects.

    For single-image networks, only the center frame of a temporal window is kept. Unsupported heights and widths are
    reflection-padded at the bottom and right, leaving the original pixels unchanged. ``where`` names the input in error
    messages.

    Raises:
        DataError: The clip is too short for the network, or the window has the wrong length.
    """
    if spec.takes == 'frame' and frames.dim() == 5:
        frames = frames[:, frames.shape[1] // 2]
    elif spec.takes != 'frame' and frames.dim() == 4:
        frames = frames.unsqueeze(1)
    if spec.takes == 'window' and spec.num_frame not in (None, frames.shape[1]):
        raise DataError(f'{where}: {spec.arch} expects windows of {spec.num_frame} frames, got {frames.shape[1]}.')
    if spec.takes == 'clip' and frames.shape[1] < spec.min_frames:
        raise DataError(
            f'{where} has {frames.shape[1]} frames, but {spec.arch} requires at least {spec.min_frames}. Exclude the '
            'clip, or use another network.'
        )
    return pad_frames(frames, spec)


def pad_frames(frames: Tensor, spec: NetworkSpec) -> Tensor:
    """Reflection-pad frames (..., h, w) at the bottom and right to a size that the network accepts."""
    for dim in (-2, -1):
        length = frames.shape[dim]
        if spec.padded(length) != length:
            positions = np.pad(np.arange(length), (0, spec.padded(length) - length), 'reflect')
            frames = frames.index_select(dim, torch.from_numpy(positions).to(frames.device))
    return frames


def crop_result(result: Tensor, *, padded: tuple[int, int], original: tuple[int, int]) -> Tensor:
    """Crop a network output (..., H, W) to the region that corresponds to the unpadded input of size (h, w)."""
    (height, width), scale = original, result.shape[-2] // padded[0]
    return result if padded == original else result[..., : height * scale, : width * scale]


class WindowCache:
    """Runs a sliding-window network and reuses the per-frame features of the previous window.

    Frames are matched by content, so windows can come from any clip in any order. Only the last window is cached, so
    time is saved only if consecutive windows share frames. The weights must not change while the cache is in use.
    """

    def __init__(self, net: nn.Module, parts: WindowParts, forward: Callable[[Tensor], Tensor]) -> None:
        self._net, self._parts, self._forward = net, parts, forward
        self._kept: list[tuple[Tensor, Features]] = []

    def __call__(self, window: Tensor) -> Tensor:
        """Return the network output (B, C, H, W) for windows (B, T, C, h, w). The cache is used only if B is 1."""
        if len(window) != 1 or torch.is_grad_enabled():
            return self._forward(window)
        previous, self._kept = self._kept, []
        for frame in window[0].split(1):
            self._kept.append((frame, self._find(frame, previous) or self._parts.extract(self._net, frame)))
        features = tuple(torch.cat(levels) for levels in zip(*(features for _, features in self._kept), strict=True))
        return self._parts.restore(self._net, features, window)

    def _find(self, frame: Tensor, previous: list[tuple[Tensor, Features]]) -> Features | None:
        kept = (*self._kept, *previous)
        return next((features for known, features in kept if torch.equal(known, frame)), None)


@contextmanager
def cached_windows(model: BaseModel, spec: NetworkSpec | None) -> Iterator[None]:
    """Temporarily enable per-frame feature caching (``WindowCache``) for a model's generators.

    This has no effect unless the architecture supports caching, which it declares in ``spec.parts``.
    """
    with ExitStack() as stack:
        if spec is not None and spec.parts is not None:
            for name in ('net_g', 'net_g_ema'):
                if hasattr(model, name):
                    stack.enter_context(_cached(model.get_bare_model(getattr(model, name)), spec.parts))
        yield


@contextmanager
def _cached(net: nn.Module, parts: WindowParts) -> Iterator[None]:
    own = vars(net).get('forward')  # set if other code has already wrapped forward
    net.forward = WindowCache(net, parts, net.forward)  # type: ignore[method-assign]
    try:
        yield
    finally:
        del net.forward
        if own is not None:
            net.forward = own  # type: ignore[method-assign]


class ScenePart(NamedTuple):
    """A range of video frames [start, stop) within the scene [scene_start, scene_stop)."""

    scene_start: int
    scene_stop: int
    start: int
    stop: int

    def widened(self, before: int, after: int) -> range:
        """Return this range padded by ``before`` and ``after`` frames, clamped to the scene boundaries."""
        return range(max(self.scene_start, self.start - before), min(self.scene_stop, self.stop + after))


class SceneRestorer:
    """Base class for inference strategies, which define how a network is applied to the frames of a scene.

    A scene may be split into several frame ranges (``ScenePart``) without affecting the output, as long as each range
    begins at an index returned by ``starts``. Stateful strategies (``has_state``) also require the ranges to be
    processed in order, or resumed from a saved hidden state.
    """

    has_state = False
    num_reused = 0  # frames for which the previous result was reused instead of running the network

    def starts(self, scene: range) -> range:
        """Return the frame indices in a scene at which processing can start or resume."""
        return scene

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the input frames required to restore the given frame range."""
        raise NotImplementedError

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames within a scene.

        Args:
            frames: The input frames whose indices ``needed`` returns, in order. Each is RGB (1, C, h, w) in [0, 1].
            part: The frames to restore and the bounds of their scene.

        Yields:
            The restored frames, each (1, C, H, W).
        """
        raise NotImplementedError

    def save_state(self) -> SavedState:
        """Return the hidden state after the last restored frame, or an empty list if the network is stateless."""
        return []

    def load_state(self, saved: SavedState) -> None:
        """Load a saved hidden state, to resume in the middle of a scene."""


class OverlappingChunks(SceneRestorer):
    """Restores a scene in fixed-length chunks, each padded with context frames on both sides.

    The outputs for the context frames are discarded. This approximates whole-clip inference, because information cannot
    propagate from beyond the context frames. Use ``difference_of_chunks`` to measure the approximation error. Scenes no
    longer than one chunk plus the overlap are restored in a single pass.

    Args:
        run: Maps a clip (1, T, C, h, w) to the restored clip (1, T, C, H, W).
        length: The number of frames per chunk.
        overlap: The number of context frames on each side of a chunk.
        min_frames: The minimum clip length of the network. Shorter scenes are padded by repeating their last frame.
        hold_on_cpu: Move restored frames to the CPU while they wait to be yielded.
    """

    def __init__(
        self,
        run: Callable[[Tensor], Tensor],
        *,
        length: int = 30,
        overlap: int = 10,
        min_frames: int = 1,
        hold_on_cpu: bool = False,
    ) -> None:
        self._run, self._length, self._overlap, self._min_frames = run, length, overlap, min_frames
        self._hold_on_cpu = hold_on_cpu

    def starts(self, scene: range) -> range:
        """Return the index of the first frame of each chunk. Processing can only start or resume at these frames."""
        # A remainder that is no longer than the overlap is merged into the last chunk.
        return range(scene.start, max(scene.stop - self._overlap, scene.start + 1), self._length)

    def needed(self, part: ScenePart) -> range:
        """Return the indices of the required input frames, including the overlap on both sides."""
        return part.widened(self._overlap, self._overlap)

    def restore(self, frames: Iterator[Tensor], part: ScenePart) -> Iterator[Tensor]:
        """Restore a range of frames chunk by chunk (see ``SceneRestorer``)."""
        kept: list[Tensor] = []
        first = self.needed(part).start  # index of the first buffered frame
        starts = self.starts(range(part.scene_start, part.scene_stop))
        borders = [start for start in starts if part.start <= start < part.stop]
        for start, stop in pairwise([*borders, part.stop]):
            wanted = part._replace(start=start, stop=stop).widened(self._overlap, self._overlap)
            del kept[: wanted.start - first]
            first = wanted.start
            kept += islice(frames, wanted.stop - first - len(kept))
            clip = [*kept, *kept[-1:] * (self._min_frames - len(kept))]
            restored = self._run(torch.stack(clip, dim=1))
            device = 'cpu' if self._hold_on_cpu else restored.device
            # Copies, because one view would keep the whole chunk alive while the next one is restored.
            own = deque(each.to(device, copy=True) for each in restored[:, start - first : stop - first].unbind(1))
            del restored
            while own:
                yield own.popleft()
