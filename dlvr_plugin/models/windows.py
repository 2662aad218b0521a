"""The ground-truth window of the loss network, which follows the host model's augmentation.

Shapes: B is the batch size, T the number of frames in a clip, S the number of restored frames, N the temporal radius
and C the number of channels. Ground-truth frames are H x W, and crops and low-quality frames are h x w.
"""

from collections.abc import Iterable, Iterator
from itertools import product
from typing import Any, NamedTuple

import torch
from basicsr.utils import get_root_logger
from torch import Tensor

from dlvr_plugin.archs.spec import find_num_frame
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.versions import private
from dlvr_plugin.models.host_contract import GeneratorType
from dlvr_plugin.models.loss_network_options import Fake

_FLIPS: tuple[tuple[int, ...], ...] = ((), (-1,), (-2,), (-2, -1))
_PROBES = 24  # pixels to compare before comparing a whole crop
_MAX_CROPS = 16  # crop positions to compare in full; more candidates occur only in flat frames


class Window(NamedTuple):
    """A training sample, split into the parts for the generator and for the loss network.

    Attributes:
        gt_window: Ground-truth frames for the loss network, (B, T, C, H, W). T is 2N + 1, except for recurrent
            generators and single images.
        lq: The generator's input.
        gt: The ground truth for the generator's output.
        lq_neighbours: Inputs for restoring the other frames in the window, used with ``fake: generated``.
        has_neighbours: Whether the sample has neighboring frames, which the relation loss requires.
        version: The version counter of ``gt`` when the sample was split, used to detect in-place changes.
    """

    gt_window: Tensor
    lq: Tensor
    gt: Tensor
    lq_neighbours: list[Tensor]
    has_neighbours: bool
    version: int

    @property
    def is_clip(self) -> bool:
        """Whether the generator restores every frame in the window, as recurrent generators do."""
        return self.gt.dim() == 5

    @property
    def restored(self) -> Tensor:
        """The ground truth for the restored frames, (B, S, C, H, W), where S is T or 1."""
        return self.gt if self.is_clip else self.gt.unsqueeze(1)


def take_window(
    lq: Tensor,
    gt: Tensor,
    *,
    generator_type: GeneratorType,
    radius: int,
    fake: Fake,
    section: str,
    taken: int | None = None,
) -> Window:
    """Split a training sample into the generator's input and the loss network's ground-truth window.

    Args:
        lq: Low-quality frames, (B, C, h, w) or (B, T, C, h, w).
        gt: Ground truth, (B, C, H, W) or (B, T, C, H, W).
        generator_type: Type of the generator.
        radius: Temporal radius N.
        fake: 'mixed' or 'generated'. With 'generated', a sliding window needs N extra frames at each end.
        section: Name of the ``train`` subsection that sets the radius, for error messages.
        taken: Number of input frames that the generator expects, or None if unknown.

    Raises:
        InvalidValueError: If the sample has the wrong number of frames for the window.
    """
    if gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
        return Window(gt.unsqueeze(1), lq, gt, [], has_neighbours=False, version=version_of(gt))
    num_frame = gt.shape[1]
    if num_frame < 2 * radius + 1:
        raise InvalidValueError(
            f'datasets.train.num_frame must be at least {2 * radius + 1} when train.{section}.radius is {radius}, got '
            f'{num_frame}. The loss network requires 2 * radius + 1 frames.'
        )
    if generator_type == 'recurrent':
        return Window(gt, lq, gt, [], has_neighbours=True, version=version_of(gt))
    middle = num_frame // 2
    gt_window = gt[:, middle - radius : middle + radius + 1]
    if fake == 'mixed':
        return Window(gt_window, lq, gt[:, middle], [], has_neighbours=True, version=version_of(gt))
    # The sample contains the generator's input, plus N frames at each end for restoring the neighbors.
    length = 1 if generator_type == 'image' else num_frame - 2 * radius
    if taken not in (None, length) and generator_type == 'sliding_window':
        raise InvalidValueError(
            f'datasets.train.num_frame must be {taken + 2 * radius} ({taken} frames for network_g plus {2 * radius} '
            f'for train.{section}.fake: generated), got {num_frame}.'
        )
    start = middle - length // 2
    # BasicSR's EDVR calls view() on its input, so the input must be contiguous.
    inputs = [lq[:, start + n : start + n + length].contiguous() for n in range(-radius, radius + 1)]
    return Window(gt_window, inputs.pop(radius), gt[:, middle], inputs, has_neighbours=True, version=version_of(gt))


def version_of(gt: Tensor) -> int:
    """Return a counter of the in-place changes to a tensor."""
    return private(gt, '_version', 'in-place changes to gt are not detected') or 0


class Change(NamedTuple):
    """A combination of frame selection, transpose, flip and crop, applied in that order.

    Attributes:
        frames: Indices of the selected frames in their new order, or None to keep all frames.
        transposed: Whether height and width are swapped.
        flipped: Dimensions to flip, a subset of -2 and -1.
        crop: Top, left, height and width of the crop, or None for no crop.
    """

    frames: tuple[int, ...] | None = None
    transposed: bool = False
    flipped: tuple[int, ...] = ()
    crop: tuple[int, int, int, int] | None = None

    def apply(self, clip: Tensor, *, in_time: bool, scale: int = 1) -> Tensor:
        """Apply the transform to a clip (B, T, C, H, W). Frames are selected only if ``in_time`` is True.

        For low-resolution clips, the crop coordinates are divided by ``scale``.
        """
        if in_time and self.frames is not None:
            clip = clip[:, list(self.frames)]
        if self.transposed:
            clip = clip.transpose(-2, -1)
        if self.flipped:
            clip = clip.flip(self.flipped)
        if self.crop is not None:
            top, left, height, width = (value // scale for value in self.crop)
            clip = clip[..., top : top + height, left : left + width]
        return clip


class _UnfollowedError(Exception):
    """Raised when the augmentation that a BasicSR model applied to the ground truth cannot be identified."""


def follow(window: Window, gt: Tensor, lq: Tensor) -> Window:
    """Detect how the BasicSR model augmented the ground truth, and apply the same augmentation to ``window``.

    Supported augmentations are rotations, flips, crops, and temporal reversal, mirroring and trimming. Candidates are
    tested by exact comparison, first on the whole batch and then per sample. If several candidates match (for example,
    on black frames), candidates that also reproduce ``lq`` are preferred, followed by the identity. The search is
    skipped in the common case that the ground truth is unchanged.

    Args:
        window: The temporal window from the dataset, before augmentation.
        gt: The ground truth that the host model passes to its losses: (B, C, H, W), (B, S, C, H, W) or (B*S, C, H, W).
        lq: The input that the host model passes to the generator.

    Raises:
        InvalidValueError: If the transform is unsupported or ambiguous. The caller must prefix the message with the
            name of the host model.
    """
    restored = window.restored
    frames = _as_clips(gt, restored)
    if frames is not None and _is_same_memory(frames, restored):
        if version_of(window.gt) != window.version:
            raise InvalidValueError(
                "modifies gt in place, which also changes the loss network's input. Clone gt before modifying it."
            )
        return window
    try:
        if frames is None:
            raise _UnfollowedError('the number of samples or frames differs')
        return _follow_samples(window, frames, lq)
    except _UnfollowedError as problem:
        raise InvalidValueError(
            f'passes gt {tuple(gt.shape)} to its losses, but the dataset returned gt {tuple(window.gt.shape)}, and '
            f'the transform between them could not be identified: {problem}. Only flips, rotations, temporal reversal '
            'and crops are supported in the host model. Apply other transforms in the dataset instead.'
        ) from None


def _as_clips(gt: Tensor, restored: Tensor) -> Tensor | None:
    """Reshape the host model's ground truth to (B, S, C, h, w), or return None if its shape is incompatible."""
    batch = restored.shape[0]
    if gt.dim() == 4 and len(gt) % batch == 0:  # (B*S, C, h, w) -> (B, S, C, h, w)
        gt = gt.unflatten(0, (batch, -1))
    if gt.dim() != 5 or gt.shape[0] != batch or gt.shape[2] != restored.shape[2]:
        return None
    return gt


def _is_same_memory(one: Tensor, other: Tensor) -> bool:
    same_strides = one.squeeze().stride() == other.squeeze().stride()  # an axis of size 1 can have any stride
    return one.data_ptr() == other.data_ptr() and one.shape == other.shape and same_strides


def _follow_samples(window: Window, frames: Tensor, lq: Tensor) -> Window:
    """Detect the augmentation that produced ``frames`` and apply it to ``window``.

    If no single transform matches the whole batch, each sample is matched separately.
    """
    samples: Iterable[int | slice] = (slice(None),)
    change = _find_change(window, frames, lq)
    if change is None and len(frames) > 1:
        samples = [slice(index, index + 1) for index in range(len(frames))]
    parts = []
    for sample in samples:
        part = window._replace(
            gt_window=window.gt_window[sample],
            lq=window.lq[sample],
            gt=window.gt[sample],
            lq_neighbours=[neighbour[sample] for neighbour in window.lq_neighbours],
        )
        change = change or _find_change(part, frames[sample], lq[sample])
        if change is None:
            raise _UnfollowedError(_difference(window.restored, frames))
        parts.append(_changed(part, change))
        change = None
    gt_windows, neighbours = zip(*parts, strict=True)
    return window._replace(
        gt_window=torch.cat(gt_windows),
        gt=frames if window.is_clip else frames[:, 0],
        lq_neighbours=[torch.cat(each) for each in zip(*neighbours, strict=True)],
    )


def _difference(expected: Tensor, frames: Tensor) -> str:
    if expected.shape != frames.shape:
        return 'it is not a crop of the original frames'
    return f'the values differ by up to {float((expected - frames).abs().max()):.3g}'


def _changed(window: Window, change: Change) -> tuple[Tensor, list[Tensor]]:
    """Apply a transform to the ground-truth window and to the low-quality inputs of the neighboring frames."""
    scale = window.gt.shape[-1] // window.lq.shape[-1]
    if window.lq_neighbours and any(value % scale for value in change.crop or ()):
        raise _UnfollowedError(f'the crop {change.crop} is not aligned with the lq pixel grid')
    neighbours = [change.apply(each, in_time=False, scale=scale) for each in window.lq_neighbours]
    return change.apply(window.gt_window, in_time=window.is_clip), neighbours


def _find_change(window: Window, frames: Tensor, lq: Tensor) -> Change | None:
    """Return the transform that maps the dataset's ground truth to the augmented ``frames``, or None.

    Raises:
        _UnfollowedError: If several transforms match but produce different windows.
    """
    found = []
    for change in _changes(window.restored, frames):
        found.append(change)
        if change == Change() and torch.equal(_input_clip(window, lq), _as_clip(lq)):
            return change  # nothing was changed
    if len(found) > 1:
        found = [change for change in found if _turns_into(window, change, lq)] or found
    if len(found) <= 1 or Change() in found:
        return min(found, key=lambda change: change != Change(), default=None)
    first, *others = (change.apply(window.gt_window, in_time=window.is_clip) for change in found)
    if not all(torch.equal(first, other) for other in others):
        raise _UnfollowedError('the crop position is ambiguous, because several regions are identical')
    return found[0]


def _changes(expected: Tensor, frames: Tensor) -> Iterator[Change]:
    """Yield all supported transforms that map ``expected`` to ``frames``. Both are batches of clips."""
    for order, transposed, flipped in product(_orders(expected.shape[1], frames.shape[1]), (False, True), _FLIPS):
        change = Change(order, transposed, flipped)
        clip = change.apply(expected, in_time=True)
        if clip.shape == frames.shape:
            if torch.equal(clip, frames):
                yield change
        elif clip.shape[-2] >= frames.shape[-2] and clip.shape[-1] >= frames.shape[-1]:
            for top, left in _places(clip, frames):
                yield change._replace(crop=(top, left, frames.shape[-2], frames.shape[-1]))


def _orders(num_frame: int, num_taken: int) -> list[tuple[int, ...] | None]:
    """Return all frame orders that could result from reversing, mirroring or trimming a clip."""
    forwards = tuple(range(num_frame))
    if num_taken == num_frame:
        return [None, forwards[::-1]] if num_frame > 1 else [None]
    if num_taken == 2 * num_frame and num_frame > 1:
        return [forwards + forwards[::-1]]
    parts = [forwards[start : start + num_taken] for start in range(num_frame - num_taken + 1)]
    return [*parts, *(part[::-1] for part in parts)]


def _places(clip: Tensor, part: Tensor) -> list[tuple[int, int]]:
    """Return all (top, left) offsets at which cropping ``clip`` gives exactly ``part`` for the whole batch."""
    height, width = part.shape[-2:]
    places = _likely_places(clip[:, :1], part[:, :1])
    if len(places) > _MAX_CROPS:  # the first frame is flat; the others may not be
        places = _likely_places(clip, part)[:_MAX_CROPS]
    return [
        (top, left) for top, left in places if torch.equal(clip[..., top : top + height, left : left + width], part)
    ]


def _likely_places(clip: Tensor, part: Tensor) -> list[tuple[int, int]]:
    """Find candidate (top, left) offsets of the crop ``part`` in ``clip`` by comparing only a few pixels."""
    height, width = part.shape[-2:]
    rows, columns = clip.shape[-2] - height + 1, clip.shape[-1] - width + 1
    fits = torch.ones(rows, columns, dtype=torch.bool, device=clip.device)
    for probe in range(_PROBES):
        y, x = probe * (height - 1) // (_PROBES - 1), probe * 7 * (width - 1) // (_PROBES - 1) % width
        region = clip[..., y : y + rows, x : x + columns]
        fits &= (region == part[..., y : y + 1, x : x + 1]).flatten(0, 2).all(0)
        if not fits.any():
            return []
    return [(top, left) for top, left in fits.nonzero().tolist()]


def _as_clip(lq: Tensor) -> Tensor:
    return lq.unsqueeze(1) if lq.dim() == 4 else lq  # (B, C, h, w) -> (B, 1, C, h, w)


def _input_clip(window: Window, lq: Tensor) -> Tensor:
    """Return the low-quality input before augmentation, with shape (B, T, C, h, w)."""
    clip = _as_clip(window.lq)
    middle = clip.shape[1] // 2
    return clip[:, middle : middle + 1] if lq.dim() == 4 else clip


def _turns_into(window: Window, change: Change, lq: Tensor) -> bool:
    """Return True if applying ``change`` to the original low-quality frames reproduces ``lq``."""
    clip, scale = _input_clip(window, lq), window.gt.shape[-1] // window.lq.shape[-1]
    if any(value % scale for value in change.crop or ()):
        return False
    inputs = [change.apply(clip, in_time=window.is_clip, scale=scale)]
    if not window.is_clip:  # reversing the neighbors does not change the center frame
        inputs.append(inputs[0].flip(1))
    return any(torch.equal(each, _as_clip(lq)) for each in inputs)


def store_window(model: Any, data: dict[str, Any]) -> None:
    """Save the ground-truth frames for the loss network, and trim ``data`` to the frames used by the generator."""
    options = model.options
    model.sample_window = model.window = take_window(
        data['lq'],
        data['gt'],
        generator_type=model.generator_type,
        radius=options.radius,
        fake=options.fake,
        section=options.section,
        taken=find_num_frame(model.opt.get('network_g')),
    )
    data['lq'], data['gt'] = model.window.lq, model.window.gt
    model.num_frame = data['lq'].shape[1] if data['lq'].dim() == 5 else 1
    model.radius = options.radius if model.window.has_neighbours else 0
    if model.radius < options.radius and not model.said_no_window:
        get_root_logger().info(f'{model.without_window}, because the dataset returns single ground-truth frames.')
        model.said_no_window = True


def follow_augmentation(model: Any, gt: Tensor) -> None:
    """Augment the loss network's input in the same way that the BasicSR model augmented ``gt``."""
    host, num_needed = model.perceptual_calls.host, 2 * model.radius + 1
    try:
        model.window = follow(model.sample_window, gt, model.lq)
    except InvalidValueError as error:
        raise InvalidValueError(f'host_model: {host} {error}') from None
    if model.window.gt_window.shape[1] < num_needed:
        raise InvalidValueError(
            f'host_model: {host} passes {model.window.gt_window.shape[1]} frames per clip to its perceptual loss, '
            f'but the loss network requires {num_needed}. Reduce train.{model.options.section}.radius.'
        )
