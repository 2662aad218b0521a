"""A training dataset for clips of any length, resolution and image format, and its options.

Shapes: T is the number of frames per sample, H and W are the ground-truth crop size, and h and w are the low-quality
crop size.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any, ClassVar, Literal

import numpy as np
import torch
from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.core.choices import AnyDegradationType
from dlvr_plugin.core.declarations import NOT_EMPTY, POSITIVE, Built, NoOption, Range, check_arguments
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.registries import DATASET_REGISTRY, register_in
from dlvr_plugin.data.any_degradation import AnyDegradation, log_degradation, read_degradation
from dlvr_plugin.data.clip_lists import check_listed, read_clip_names
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore, check_gaps, check_pair, read_meta_info
from dlvr_plugin.data.clips.provenance import check_ground_truth, skip_restored
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.options import RealisticOptions
from dlvr_plugin.data.transforms import (
    ColorJitter,
    check_scale,
    crop_frames,
    degrade_clip_crop,
    degrade_crop,
    draw_walk,
    flip_and_transpose,
    permute_channels,
    to_float,
)

GTFrames = Literal['all', 'middle']


@dataclass(frozen=True, kw_only=True)
class ClipDatasetOptions:
    """Options of a ``ClipDataset`` section, excluding the data loader options.

    Attributes:
        dataroot_gt: Path to the ground truth, either a folder of clip folders or an LMDB with PNG or raw records.
        dataroot_lq: Path to the low-quality frames, with the same clip and frame names as the ground truth. If a list
            of paths is given, each sample picks one at random. If None, the frames are generated on the fly.
        degradation: Degradation used to generate low-quality frames on the fly. The default is BI (bicubic), or
            motion_blur if the scale is 1.
        io_backend: Storage backend for the frames, disk or lmdb.
        meta_info_file: File that lists the clips to use, one 'clip frames (h,w,c)' line per clip. None uses all clips.
        exclude_clips: Clips to exclude, such as clips held out for validation.
        skip_restored: Whether to skip outputs of dlvr restore that lie among the original clips. Outputs that
            meta_info_file lists, or that have low-quality frames in dataroot_lq, are always used.
        num_frame: Number of frames per sample.
        gt_frames: Return the ground truth for all frames, or only for the middle frame as BasicSR's sliding-window
            models expect. With middle and a num_frame of 1, lq is also a single image, as single-image models expect.
        gt_size: Size of the square ground-truth crop in pixels. Must be a multiple of the scale.
        scale: Scale factor between the ground truth and the low-quality frames.
        interval_list: Temporal strides to sample from.
        random_reverse: Whether to randomly reverse the frame order.
        use_hflip: Whether to apply random horizontal flips.
        use_rot: Whether to apply random vertical flips and transposes.
        moving_first_frame: Probability that a sample repeats its first frame with a randomly moving crop, which gives
            known motion. TecoGAN trains with 0.3. Not supported with on-the-fly motion blur.
        moving_first_frame_step: Maximum crop movement per frame along each axis, in ground-truth pixels. With
            dataroot_lq, the crop moves in whole low-quality pixels.
        palindrome: Whether to play each sample forward and then backward (2 * num_frame - 1 frames), for the ping-pong
            loss.
        color_jitter: Random color augmentation, sampled once per training sample.
        permute_channels: Whether to randomly permute the RGB channels.
    """

    dataroot_gt: str | Path
    dataroot_lq: str | Path | Annotated[Sequence[str | Path], NOT_EMPTY] | None = None
    degradation: AnyDegradationType | Degradation | RealisticOptions | None = None
    io_backend: Annotated[Mapping[str, Any], Built('io_backend')]
    meta_info_file: str | Path | None = None
    exclude_clips: Sequence[str | int] | None = None
    skip_restored: bool = True
    num_frame: Annotated[int, POSITIVE]
    gt_frames: GTFrames = 'all'
    gt_size: Annotated[int, POSITIVE]
    scale: Annotated[int, POSITIVE, NoOption()] = 1
    interval_list: Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY] = (1,)
    random_reverse: bool = False
    use_hflip: bool = False
    use_rot: bool = False
    moving_first_frame: Annotated[float, Range(minimum=0, maximum=1)] = 0.0
    moving_first_frame_step: Annotated[int, POSITIVE] = 4
    palindrome: bool = False
    color_jitter: ColorJitter | None = None
    permute_channels: bool = False

    @property
    def lq_roots(self) -> list[Path]:
        """The ``dataroot_lq`` paths as a list, which is empty if low-quality frames are generated on the fly."""
        return list_roots(self.dataroot_lq)

    @classmethod
    def from_options(cls, opt: Mapping[str, Any], name: str) -> 'ClipDatasetOptions':
        """Parse and validate the options of a training dataset, ignoring the data loader options.

        Raises:
            InvalidValueError: A value is missing or out of range.
            InvalidTypeError: A value has the wrong type.
        """
        for key in ('dataroot_gt', 'io_backend', 'num_frame', 'gt_size'):
            if opt.get(key) is None:
                raise InvalidValueError(f'{name}.{key} is missing.')
        given = {key: opt[key] for key in cls.__annotations__ if key in opt}
        # The degradation is validated when it is built, because that requires the scale.
        plain = {key: value for key, value in given.items() if key not in ('degradation', 'color_jitter')}
        check_arguments(cls, plain, name)
        if given.get('color_jitter') is not None:
            given['color_jitter'] = ColorJitter.from_options(given['color_jitter'], f'{name}.color_jitter')
        options = cls(**given)
        for root in options.lq_roots:
            if options.lq_roots.count(root) > 1:
                raise InvalidValueError(f'{name}.dataroot_lq: {root} is listed twice.')
        if options.gt_size % options.scale:
            below = options.gt_size // options.scale * options.scale
            raise InvalidValueError(
                f'{name}.gt_size must be a multiple of the scale {options.scale}, got {options.gt_size}. Use '
                f'{below or options.scale} or {below + options.scale}.'
            )
        if options.palindrome and options.gt_frames == 'middle':
            raise InvalidValueError(f'{name}.palindrome requires gt_frames: all, got gt_frames: middle.')
        if options.gt_frames == 'middle' and options.num_frame % 2 == 0:
            raise InvalidValueError(f'{name}.num_frame must be odd with gt_frames: middle, got {options.num_frame}.')
        return options


def list_roots(dataroot_lq: Any) -> list[Path]:
    """Convert an option value (a path, a list of paths or None) to a list of paths."""
    if not dataroot_lq:
        return []
    return [Path(root) for root in ([dataroot_lq] if isinstance(dataroot_lq, str | Path) else dataroot_lq)]


@register_in(DATASET_REGISTRY)
class ClipDataset(Dataset):
    """Training dataset that returns random crops of video clips and is compatible with all model types.

    Each sample contains ``lq`` (T, 3, h, w) and ``gt`` (T, 3, H, W), both RGB in [0, 1], and a ``key``. Every frame
    is the start of one sample. If too few frames remain in the clip, a random start frame is used instead.

    With ``gt_frames: middle``, ``gt`` is (3, H, W), and ``lq`` is (3, h, w) if ``num_frame`` is 1. For raw LMDB
    records, only the crop is read. Without ``dataroot_lq``, ground-truth frames are cropped at the bottom and right to
    a multiple of the scale.

    Args:
        opt: Dataset options (see ``ClipDatasetOptions``), including the top-level ``scale``.

    Raises:
        DataError: A clip or frame is missing, too short, too small or corrupt.
        InvalidValueError: An option is out of range.
        InvalidTypeError: An option has the wrong type.
    """

    Options: ClassVar = ClipDatasetOptions
    of_phase: ClassVar = 'train'

    def __init__(self, opt: Mapping[str, Any]) -> None:
        if opt.get('phase', self.of_phase) != self.of_phase:
            raise InvalidValueError('type must be ClipTestDataset for validation and testing, not ClipDataset.')
        self.opt = opt
        self.options = options = ClipDatasetOptions.from_options(opt, self._name)
        self.scale, self.gt_size = options.scale, options.gt_size
        self.num_frame, self.gt_frames = options.num_frame, options.gt_frames
        is_lmdb = options.io_backend.get('type') == 'lmdb'
        self.gt_store = ClipStore(options.dataroot_gt, is_lmdb=is_lmdb)
        self.lq_stores = [ClipStore(root, is_lmdb=is_lmdb) for root in options.lq_roots]
        if options.skip_restored:
            self._skip_restored()
        for store in self.lq_stores:
            check_ground_truth(self.gt_store.root, store.root)
            store.name_images_like(self.gt_store.clips)
        self.degradation = self._read_degradation()
        self._check_motion()
        self.clips = self._choose_clips()
        for store in (self.gt_store, *self.lq_stores):
            store.check_frames(store.clips[name] for name in self.clips)
        self.samples = [(name, start) for name, clip in self.clips.items() for start in range(len(clip.frames))]

    @property
    def _name(self) -> str:
        return str(self.opt.get('name', type(self).__name__))

    def _skip_restored(self) -> None:
        root, file = self.gt_store.root, self.options.meta_info_file
        wanted = [*read_meta_info(file)] if file else [name for store in self.lq_stores for name in store.clips]
        if skipped := skip_restored(root, wanted, [*map(str, self.options.exclude_clips or ())]):
            self.gt_store = ClipStore(root, is_lmdb=self.gt_store.is_lmdb, without=skipped)

    def _read_degradation(self) -> AnyDegradation | None:
        options: Any = self.options.degradation
        if not self.lq_stores:
            default = 'motion_blur' if self.scale == 1 else 'BI'
            degradation = read_degradation(options or default, scale=self.scale, name=f'{self._name}.degradation')
            log_degradation(self._name, degradation, is_default=not options)
            return degradation
        if options:
            raise InvalidValueError(
                f'{self._name}.degradation cannot be combined with dataroot_lq, which already provides the low-quality '
                'frames. Set only one of them.'
            )
        return None

    def _check_motion(self) -> None:
        blurs = isinstance(self.degradation, Degradation) and self.degradation.radius
        if blurs and self.gt_store.has_single_images:
            raise InvalidValueError(
                f'{self._name}.degradation: motion_blur averages consecutive frames, but {self.gt_store.root} contains '
                'single images. Choose a different degradation or set dataroot_lq.'
            )
        if self.options.moving_first_frame and blurs:
            raise InvalidValueError(
                f'{self._name}.moving_first_frame is not supported with on-the-fly motion_blur, because averaging a '
                'repeated frame produces no blur. Remove the option, or generate blurred frames with dlvr data prepare '
                '--degradation motion_blur and set dataroot_lq.'
            )

    def _choose_clips(self) -> dict[str, Clip]:
        """Select and validate the ground-truth clips to train on."""
        available, meta_info_file = self.gt_store.clips, self.options.meta_info_file
        info = read_meta_info(meta_info_file) if meta_info_file else None
        key = f'{self._name}.exclude_clips'
        excluded = set(read_clip_names(self.options.exclude_clips, available, key, self.gt_store.root))
        clips = {}
        for name in info if info is not None else available:
            if name in excluded:
                continue
            if info is not None:
                check_listed(self.gt_store, name, info[name][0], meta_info_file)
            clip = available[name] if info is None else replace(available[name], size=info[name][1])
            check_gaps(self.gt_store, clip)
            self._check_length(clip)
            for lq_store in self.lq_stores:
                check_pair(self.gt_store, lq_store, name)
            clips[name] = clip
        if not clips:
            raise DataError(f'{self._name}: no clips in {self.gt_store.root} remain after filtering.')
        return clips

    def _check_length(self, clip: Clip) -> None:
        interval = max(self.options.interval_list)
        needed = (self.num_frame - 1) * interval + 1
        if len(clip.frames) < needed and self.gt_store.has_single_images:
            raise DataError(
                f'{self.gt_store.root} contains single images, but num_frame is {self.num_frame}. Set num_frame to 1. '
                'If the images are the frames of one clip, use the parent folder.'
            )
        if len(clip.frames) < needed:
            raise DataError(
                f'Clip {clip.name} in {self.gt_store.root} has {len(clip.frames)} frames, but num_frame '
                f'{self.num_frame} with a frame interval of {interval} requires at least {needed}. Add the clip to '
                'exclude_clips, or reduce num_frame or interval_list.'
            )

    def __len__(self) -> int:
        return len(self.samples)

    def __getitem__(self, index: int) -> dict[str, Any]:
        name, start = self.samples[index]
        clip = self.clips[name]
        frames = self._choose_frames(clip, start)
        middle = self.num_frame // 2
        kept = slice(None) if self.gt_frames == 'all' else slice(middle, middle + 1)  # frames with ground truth
        windows = self._windows(frames, len(clip.frames))
        needed = sorted({*frames[kept], *(neighbor for window in windows for neighbor in window)})
        images = dict(zip(needed, self.gt_store.read_frames(clip, needed), strict=True))
        gt_images = [images[frame] for frame in frames[kept]]
        height, width = (side // self.scale for side in gt_images[0].shape[:2])  # low-quality frame size
        lq_size = self.gt_size // self.scale
        if min(height, width) < lq_size:
            raise DataError(
                f'gt_size must be at most {min(height, width) * self.scale}, got {self.gt_size}. The frames of clip '
                f'{name} in {self.gt_store.root} are only {gt_images[0].shape[0]}x{gt_images[0].shape[1]} pixels.'
            )
        corners = self._choose_corners(frames, height - lq_size, width - lq_size)
        gt = self._crop_all(gt_images, corners[kept], self.gt_size)
        if self.lq_stores:
            lq_store = random.choice(self.lq_stores) if len(self.lq_stores) > 1 else self.lq_stores[0]
            lq_images = list(lq_store.read_frames(lq_store.clips[name], frames))
            check_scale(f'Clip {name}', lq_images[0], gt_images[0], self.scale)
            lq_corners = [(row // self.scale, column // self.scale) for row, column in corners]
            lq = self._crop_all(lq_images, lq_corners, lq_size)
        else:
            lq = self._degrade(images, windows, corners)
        lq, gt = self._augment(lq, gt)
        if self.options.palindrome:
            lq, gt = (torch.cat((clip, clip[:-1].flip(0))) for clip in (lq, gt))
        if self.gt_frames == 'middle':
            gt = gt[0]
            lq = lq[0] if self.num_frame == 1 else lq
        return {'lq': lq, 'gt': gt, 'key': f'{name}/{clip.frame_name(start)}'}

    def _windows(self, frames: list[int], num_frames: int) -> list[list[int]]:
        """Return the ground-truth frame indices needed to generate each low-quality frame.

        Returns an empty list if the low-quality frames are loaded from disk instead of generated on the fly.
        """
        if isinstance(self.degradation, Degradation):
            return [self.degradation.window(frame, num_frames) for frame in frames]
        return [[frame] for frame in frames] if self.degradation else []

    def _degrade(
        self, images: Mapping[int, np.ndarray], windows: list[list[int]], corners: list[tuple[int, int]]
    ) -> Tensor:
        """Generate low-quality crops (T, 3, h, w) from a mapping of frame indices to ground-truth images."""
        if isinstance(self.degradation, RealisticDegradation):
            clip = [images[frame] for (frame,) in windows]
            return degrade_clip_crop(self.degradation, clip, corners, self.gt_size)
        assert self.degradation is not None
        places = {frame: place for place, frame in enumerate(images)}
        rows = torch.tensor([[places[frame] for frame in window] for window in windows])
        found = list(images.values())
        if len(set(corners)) == 1:
            return degrade_crop(self.degradation, found, rows, corners[0], self.gt_size)
        pairs = zip(rows, corners, strict=True)
        return torch.cat([degrade_crop(self.degradation, found, row[None], each, self.gt_size) for row, each in pairs])

    def _choose_frames(self, clip: Clip, start: int) -> list[int]:
        interval = random.choice(self.options.interval_list)
        last_start = len(clip.frames) - 1 - (self.num_frame - 1) * interval
        if start > last_start:
            start = random.randint(0, last_start)
        frames = list(range(start, start + self.num_frame * interval, interval))
        if self.options.random_reverse and random.random() < 0.5:
            frames.reverse()
        probability = self.options.moving_first_frame
        if probability and random.random() < probability:
            frames = frames[:1] * self.num_frame
        return frames

    def _choose_corners(self, frames: list[int], last_row: int, last_column: int) -> list[tuple[int, int]]:
        """Sample the top-left crop coordinates for each frame, in ground-truth pixels.

        All frames normally share the same coordinates. If the sample consists of one repeated frame, the coordinates
        follow a random walk to simulate camera motion.

        Args:
            frames: Frame indices of the sample.
            last_row: Maximum top coordinate, in low-quality pixels.
            last_column: Maximum left coordinate, in low-quality pixels.
        """
        top, left = random.randint(0, last_row) * self.scale, random.randint(0, last_column) * self.scale
        if len(frames) == 1 or len(set(frames)) > 1:
            return [(top, left)] * len(frames)
        step, unit = self.options.moving_first_frame_step, self.scale if self.lq_stores else 1
        rows = draw_walk(len(frames) - 1, top, largest_step=step, last=last_row * self.scale, unit=unit)
        columns = draw_walk(len(frames) - 1, left, largest_step=step, last=last_column * self.scale, unit=unit)
        return list(zip(rows, columns, strict=True))

    def _crop_all(self, images: list[np.ndarray], corners: list[tuple[int, int]], size: int) -> Tensor:
        """Crop each image at the given top-left corner and return uint8 RGB frames (T, 3, size, size)."""
        if len(set(corners)) == 1:
            return crop_frames(images, *corners[0], size, size)
        crops = [crop_frames([image], *corner, size, size) for image, corner in zip(images, corners, strict=True)]
        return torch.cat(crops)

    def _augment(self, lq: Tensor, gt: Tensor) -> tuple[Tensor, Tensor]:
        """Apply the same random augmentations to the LQ frames (T, 3, h, w) and the GT frames (T, 3, H, W).

        The inputs may be uint8. The outputs are floats in [0, 1].
        """
        options = self.options
        lq, gt = flip_and_transpose(lq, gt, use_hflip=options.use_hflip, use_rot=options.use_rot)
        lq, gt = to_float(lq), to_float(gt)
        if options.color_jitter is not None:
            lq, gt = options.color_jitter(lq, gt)
        return permute_channels(lq, gt) if options.permute_channels else (lq, gt)
