"""A validation and test dataset for custom clips, and the frame-by-frame reading of whole-clip samples.

Shapes: T is the number of frames in a clip or window, H and W are the ground-truth size, and h and w are the
low-quality size.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from functools import partial
from itertools import accumulate
from pathlib import Path
from typing import Annotated, Any, ClassVar

import numpy as np
from basicsr.utils import get_root_logger
from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.core.basicsr_api import from_basicsr, hash_source
from dlvr_plugin.core.declarations import Range, check_arguments
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.registries import DATASET_REGISTRY, register_in
from dlvr_plugin.core.stock_functions import stock_hash
from dlvr_plugin.data.any_degradation import log_degradation
from dlvr_plugin.data.clip_lists import choose_clips, pads_beyond
from dlvr_plugin.data.clips.clip_reader import ClipReader, open_related
from dlvr_plugin.data.clips.clip_store import check_pair
from dlvr_plugin.data.clips.provenance import check_ground_truth
from dlvr_plugin.data.degradations import ComputedType, Degradation, degrade_images
from dlvr_plugin.data.transforms import check_scale, crop_frames, to_float
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.ops.frame_windows import Padding, window_indices

WHOLE_CLIPS = -1
"""The ``num_frame`` value for networks that accept whole clips of any length."""
AS_PROGRESSIVE = '_as_progressive'
"""The key that a run adds to the options of a dataset if it may continue with interlaced video."""
_STOCK_SAMPLE = stock_hash('VideoRecurrentTestDataset.__getitem__')


class RecentFrames:
    """A frame reader for image folders, LMDBs and videos that caches recently read frames.

    With sequential sliding-window access, each frame is read or decoded only once. Seeking back to a video frame that
    has been evicted from the cache restarts decoding from the beginning of the video.
    """

    def __init__(self, reader: ClipReader, num_kept: int) -> None:
        self.reader, self.num_kept = reader, num_kept
        self._start('')

    def _start(self, clip: str) -> None:
        self._clip = clip
        self._kept: dict[int, np.ndarray] = {}
        self._size: tuple[int, ...] | None = None
        self._video: Iterator[np.ndarray] | None = None
        self._position = 0  # index of the next frame to decode

    def read(self, clip: str, indices: Iterable[int]) -> dict[int, np.ndarray]:
        """Return the requested frames of a clip as uint8 BGR images (h, w, 3), keyed by index.

        Raises:
            DataError: A frame is missing or corrupt, or its size differs from the rest of the clip.
        """
        if clip != self._clip:
            self._start(clip)
        return {index: self._read(index) for index in sorted(set(indices))}

    def _read(self, index: int) -> np.ndarray:
        if index not in self._kept:
            if self.reader.kind == 'videos':
                self._decode(index)
            else:
                self._keep(index, next(self.reader.read_frames(self._clip, index, index + 1)))
        return self._kept[index]

    def _decode(self, index: int) -> None:
        """Decode the video up to and including the given frame."""
        if self._video is None or index < self._position:
            self._video, self._position = self.reader.read_frames(self._clip), 0
        while self._position <= index:
            image = next(self._video, None)
            if image is None:
                raise DataError(
                    f'{self.reader.where(self._clip, self._position)} cannot be decoded: unexpected end of video.'
                )
            self._keep(self._position, image)
            self._position += 1

    def _keep(self, index: int, image: np.ndarray) -> None:
        self._size = self._size or image.shape[:2]
        if image.shape[:2] != self._size:
            raise DataError(
                f'{self.reader.where(self._clip, index)} is {image.shape[0]}x{image.shape[1]} pixels (h x w), but the '
                f'rest of the clip is {self._size[0]}x{self._size[1]}.'
            )
        self._kept[index] = image
        while len(self._kept) > self.num_kept:
            del self._kept[next(iter(self._kept))]

    def __getstate__(self) -> dict[str, object]:
        """Exclude cached frames and open videos from pickling. A spawned worker opens the videos itself."""
        return {'reader': self.reader, 'num_kept': self.num_kept}

    def __setstate__(self, state: dict[str, object]) -> None:
        self.__dict__.update(state)
        self._start('')


@dataclass(frozen=True, kw_only=True)
class ClipTestOptions:
    """Options of a ``ClipTestDataset`` section.

    Attributes:
        dataroot_gt: Path to the ground truth, which can be a folder of clip folders, an LMDB, a folder of videos or a
            video file. May be None if no metric requires ground truth.
        dataroot_lq: Path to the low-quality frames, in any format that dataroot_gt supports. If None, they are
            generated from the ground truth.
        degradation: Degradation used to generate the low-quality frames (see ``Degradation``). The default is 'BI', or
            'motion_blur' if the scale is 1.
        clips: Names of the clips to use. None uses all clips.
        exclude_clips: Names of the clips to exclude.
        num_frame: Window size of the network, which must be odd. Use 1 for single-image networks, or -1 to pass whole
            clips to recurrent networks.
        padding: Padding mode for frames beyond the ends of a clip, as in BasicSR's test datasets.
        allow_cut_videos: Whether to accept truncated videos, which have fewer frames than their header specifies.
        max_frames: Use only this many frames from the start of each clip. None uses all frames.

    Raises:
        InvalidValueError: A value is out of range, or neither data root is set.
        InvalidTypeError: A value has the wrong type.
    """

    dataroot_gt: str | None = None
    dataroot_lq: str | None = None
    degradation: ComputedType | Degradation | None = None
    clips: Sequence[str | int] | None = None
    exclude_clips: Sequence[str | int] | None = None
    num_frame: Annotated[int, Range(minimum=WHOLE_CLIPS)] = WHOLE_CLIPS
    padding: Padding = 'replicate'
    allow_cut_videos: bool = False
    max_frames: Annotated[int, Range(minimum=1)] | None = None

    @classmethod
    def from_options(cls, opt: Mapping[str, Any], where: str) -> 'ClipTestOptions':
        """Parse and validate the options of a validation or test dataset, ignoring the data loader options."""
        given = {item.name: opt[item.name] for item in fields(cls) if item.name in opt}
        for name in ('dataroot_gt', 'dataroot_lq'):  # Python callers may pass a Path
            given[name] = None if given.get(name) is None else str(given[name])
        if opt.get('phase') == 'train':
            raise InvalidValueError('type must be ClipDataset for training, not ClipTestDataset.')
        options = cls(**given)
        # The degradation is validated when it is built, because that requires the scale.
        check_arguments(cls, {name: value for name, value in given.items() if name != 'degradation'}, where)
        if options.num_frame != WHOLE_CLIPS and options.num_frame % 2 == 0:
            raise InvalidValueError(
                f'{where}.num_frame must be odd, or {WHOLE_CLIPS} for whole clips, got {options.num_frame}.'
            )
        if options.dataroot_gt is None and options.dataroot_lq is None:
            raise InvalidValueError(f'{where} must specify at least one of dataroot_lq and dataroot_gt.')
        if options.dataroot_lq is not None and options.degradation:
            raise InvalidValueError(
                f'{where}.degradation cannot be combined with dataroot_lq, which already provides the low-quality '
                'frames. Set only one of them.'
            )
        return options


@register_in(DATASET_REGISTRY)
class ClipTestDataset(Dataset):
    """Validation and test dataset that returns either a sliding window around each frame or whole clips.

    Samples match BasicSR's ``VideoTestDataset``, with ``lq`` (T, 3, h, w) and ``gt`` (3, H, W). With ``num_frame: -1``
    they match ``VideoRecurrentTestDataset``, with ``gt`` (T, 3, H, W). If ``num_frame`` is 1, ``lq`` is (3, h, w).
    Frames are RGB in [0, 1], and samples also contain ``folder``, ``idx``, ``border`` and ``lq_path``. Ground-truth
    frames are cropped at the bottom and right to a multiple of the scale. Only the frames for the current sample are
    held in memory.

    Args:
        opt: Dataset options (see ``ClipTestOptions``), plus ``name`` and the ``scale`` that BasicSR adds.

    Attributes:
        folders: Names of the clips.
        data_info: Lists with the clip name, index and path of each frame, in BasicSR's format.

    Raises:
        DataError: A clip or frame is missing or corrupt, or LQ and GT do not match in size or length.
        InvalidValueError: An option is out of range.
        InvalidTypeError: An option has the wrong type.
    """

    Options: ClassVar = ClipTestOptions
    of_phase: ClassVar = 'val'

    def __init__(self, opt: Mapping[str, Any]) -> None:
        self.opt = opt
        self.name = str(opt.get('name', type(self).__name__))
        self.options = options = ClipTestOptions.from_options(opt, self.name)
        self.scale: int = opt.get('scale', 1)
        self.num_frame, self.is_windowed = options.num_frame, options.num_frame != WHOLE_CLIPS
        self.degradation: Degradation | None = None
        if options.dataroot_lq is None:
            default = 'motion_blur' if self.scale == 1 else 'BI'
            degradation: Any = options.degradation or default
            self.degradation = Degradation.from_options(degradation, scale=self.scale, name=f'{self.name}.degradation')
            log_degradation(self.name, self.degradation, is_default=not options.degradation)
        radius = self.degradation.radius if self.degradation else 0
        num_kept = 2 * max(self.num_frame, 1) + 2 * radius + 1
        gt, lq = ([] if root is None else [Path(root)] for root in (options.dataroot_gt, options.dataroot_lq))
        reading = VideoReading(field_order='progressive') if opt.get(AS_PROGRESSIVE) else None
        open_clips = partial(ClipReader, allow_cut_videos=options.allow_cut_videos, allow_images=True, reading=reading)
        named = [str(name) for names in (options.clips, options.exclude_clips) for name in names or ()]
        self._readers = open_related(open_clips, gt, lq, clips=named)
        self._gt = RecentFrames(self._readers[0], num_kept) if gt else None
        self._lq = RecentFrames(self._readers[-1], num_kept) if lq else None
        if self._gt is not None and self._lq is not None:
            check_ground_truth(self._gt.reader.root, self._lq.reader.root)
            self._lq.reader.name_images_like(self._gt.reader.names)
            self._lq.reader.name_video_like(self._gt.reader)
        self._degraded: dict[tuple[str, int], np.ndarray] = {}
        self.folders = self._choose_clips()
        self._lengths = {clip: self._check_clip(clip) for clip in self.folders}
        for reader in self._readers:
            reader.check_frames(self.folders)
            for problem in reader.cut_videos.values():
                get_root_logger().warning(f'{self.name}: {problem}.')
        self.data_info = self._list_frames()
        self._starts = dict(zip(self._lengths, accumulate(self._lengths.values(), initial=0), strict=False))

    @property
    def _source(self) -> RecentFrames:
        """The input frame reader: the LQ reader, or the GT reader if LQ frames are generated on the fly."""
        source = self._lq or self._gt
        assert source is not None  # checked by the options
        return source

    def _choose_clips(self) -> list[str]:
        readers = self._readers
        available = dict.fromkeys(name for reader in readers for name in reader.names)
        found = choose_clips(available, vars(self.options), readers[0].root, self.name)
        for name in found:
            for reader in readers:
                if name not in reader.names:
                    raise DataError(
                        f'{self.name}: clip {name} is missing from {reader.root}. Add the clip, or list it in '
                        'exclude_clips.'
                    )
        return found

    def _check_clip(self, clip: str) -> int:
        """Validate a clip and return its number of frames.

        The LQ and GT clips must have the same length, and must be long enough for the network's input window.
        """
        length = self._source.reader.num_frames(clip)
        if self._gt is not None and self._gt.reader.num_frames(clip) != length:
            if self._gt.reader.store and self._source.reader.store:
                check_pair(self._gt.reader.store, self._source.reader.store, clip)  # names the missing frame
            raise DataError(
                f'{self.name}: clip {clip} has {length} frames in {self._source.reader.root}, but '
                f'{self._gt.reader.num_frames(clip)} in {self._gt.reader.root}.'
            )
        length = min(length, self.options.max_frames or length)
        if self.is_windowed and pads_beyond(length, self.num_frame, self.options.padding):
            raise DataError(
                f'{self.name}: clip {clip} in {self._source.reader.root} has {length} frames, which is too short for '
                f'num_frame {self.num_frame} with the padding mode {self.options.padding}. Set padding: replicate, or '
                'add the clip to exclude_clips.'
            )
        return length

    def _list_frames(self) -> dict[str, list[Any]]:
        info: dict[str, list[Any]] = {'lq_path': [], 'folder': [], 'idx': [], 'border': []}
        reach = self.num_frame // 2 if self.is_windowed else 0
        for clip, length in self._lengths.items():
            names = self._source.reader.frame_names(clip) or [f'{index:08d}' for index in range(length)]
            info['lq_path'] += [f'{clip}/{name}.png' for name in names[:length]]
            info['folder'] += [clip] * length
            info['idx'] += [f'{index}/{length}' for index in range(length)]
            info['border'] += [int(min(index, length - 1 - index) < reach) for index in range(length)]
        return info

    def __len__(self) -> int:
        return len(self.data_info['idx'] if self.is_windowed else self.folders)

    def __getitem__(self, index: int) -> dict[str, Any]:
        if not self.is_windowed:
            clip = self.folders[index]
            first = self._starts[clip]
            frames = list(range(self._lengths[clip]))
            paths = self.data_info['lq_path'][first : first + len(frames)]
            return {**self._read(clip, frames, frames), 'folder': clip, 'lq_path': paths}
        sample = {name: values[index] for name, values in self.data_info.items()}
        frame, length = (int(number) for number in sample['idx'].split('/'))
        tensors = self._read(sample['folder'], self._window(frame, length), [frame])
        if 'gt' in tensors:
            tensors['gt'] = tensors['gt'][0]
        if self.num_frame == 1:
            tensors['lq'] = tensors['lq'][0]
        return {**tensors, **sample}

    def read_frames(self, index: int) -> Iterator[dict[str, Any]]:
        """Yield ``lq`` (3, h, w), ``gt`` (3, H, W) and ``lq_path`` for each frame of a clip, one at a time."""
        first = self._starts[clip := self.folders[index]]
        for frame in range(self._lengths[clip]):
            tensors = {name: each[0] for name, each in self._read(clip, [frame], [frame]).items()}
            yield {**tensors, 'lq_path': self.data_info['lq_path'][first + frame]}

    def _window(self, frame: int, length: int) -> list[int]:
        return window_indices(frame, length, self.num_frame, padding=self.options.padding)

    def _read(self, clip: str, lq_frames: list[int], gt_frames: list[int]) -> dict[str, Tensor]:
        """Read the low-quality frames (T, 3, h, w) and, if available, the ground truth (K, 3, H, W)."""
        lq: dict[int, np.ndarray] = {}
        gt: dict[int, np.ndarray] = {}
        for frame in sorted({*lq_frames, *gt_frames}):  # in temporal order, so that a video is decoded only once
            if frame in lq_frames:
                lq[frame] = self._read_lq(clip, frame)
            if frame in gt_frames and self._gt is not None:
                gt[frame] = self._gt.read(clip, [frame])[frame]
        height, width = lq[lq_frames[0]].shape[:2]
        tensors = {'lq': to_float(crop_frames([lq[frame] for frame in lq_frames], 0, 0, height, width))}
        if gt:
            check_scale(f'{self.name}, clip {clip}', lq[lq_frames[0]], gt[gt_frames[0]], self.scale)
            size = (height * self.scale, width * self.scale)
            tensors['gt'] = to_float(crop_frames([gt[frame] for frame in gt_frames], 0, 0, *size))
        return tensors

    def _read_lq(self, clip: str, frame: int) -> np.ndarray:
        """Read or generate a low-quality frame (h, w, 3). Recently generated frames are cached."""
        if self.degradation is None:
            return self._source.read(clip, [frame])[frame]
        if (clip, frame) not in self._degraded:
            window = self.degradation.window(frame, self._source.reader.num_frames(clip))
            images = self._source.read(clip, window)
            try:
                self._degraded[clip, frame] = degrade_images([images[each] for each in window], self.degradation)
            except InvalidValueError as error:
                raise DataError(f'{self._source.reader.where(clip, frame)}: {error}') from error
            while len(self._degraded) > self._source.num_kept:
                del self._degraded[next(iter(self._degraded))]
        return self._degraded[clip, frame]

    def __getstate__(self) -> dict[str, Any]:
        """Exclude the cached frames from pickling."""
        return {**self.__dict__, '_degraded': {}}


def disable_clip_caches(opt: Mapping[str, Any]) -> None:
    """With ``val.chunk_frames``, keep BasicSR's recurrent test datasets from loading all their frames at the start."""
    for options in opt['datasets'].values() if (opt.get('val') or {}).get('chunk_frames') else ():
        if options.get('type') in DATASET_REGISTRY and _is_stock(DATASET_REGISTRY.get(options['type'])):
            options['cache_data'] = False


def read_clip_frames(dataset: Any, index: int) -> Iterator[dict[str, Any]]:
    """Yield ``lq`` (C, h, w) for each frame of a sample, with ``gt`` (C, H, W) and ``lq_path`` if available.

    A custom dataset can only provide its whole sample.
    """
    if type(dataset).__getitem__ is ClipTestDataset.__getitem__:
        yield from dataset.read_frames(index)
    elif _is_stock(type(dataset)) and not dataset.cache_data:
        clip, read = dataset.folders[index], from_basicsr('data.video_test_dataset').read_img_seq
        for lq, gt in zip(dataset.imgs_lq[clip], dataset.imgs_gt[clip], strict=True):
            yield {'lq': read([lq])[0], 'gt': read([gt])[0]}
    else:
        sample = dataset[index]
        keys = [key for key in ('lq', 'gt', 'lq_path') if not isinstance(sample.get(key, ''), str)]
        for frame in range(len(sample['lq'])):
            yield {key: sample[key][frame] for key in keys}


def _is_stock(dataset_class: Any) -> bool:
    return hash_source(getattr(dataset_class, '__getitem__', None)) == _STOCK_SAMPLE
