"""Reads the frames of clip folders, LMDBs and videos for dataset preparation."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

import numpy as np
from torch.utils.data import Dataset, IterableDataset, get_worker_info

from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore, check_gaps
from dlvr_plugin.data.clips.images import read_size
from dlvr_plugin.data.clips.lmdb_records import is_raw
from dlvr_plugin.data.clips.store_writer import encode_frame, short_digest
from dlvr_plugin.data.clips.transparency import check_visible, on_black, read_opacity
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.preparation.items import (
    SAMPLED_FRAMES,
    VISIBLE,
    Item,
    Processing,
    SourceEnd,
    estimate_bytes,
    file_stamp,
    unique_names,
)
from dlvr_plugin.data.preparation.source_files import SceneChoice
from dlvr_plugin.data.realistic.degradation import StoredCopy
from dlvr_plugin.data.video.reader import split_scenes
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.data.video.source import VideoSource, open_source
from dlvr_plugin.stored.datasets import CUT_DETECTION


def read_visible(store: ClipStore, clip: Clip, index: int, *, strict: bool = False) -> np.ndarray:
    """Read a frame like ``ClipStore.read``, with black in place of the colors that its transparency hides."""
    content = store.read_bytes(clip, index)
    opacity = None if is_raw(content) else read_opacity(content, store.where(clip, index))
    return on_black(store.read(clip, index, strict=strict), opacity)


class ClipFrames(Dataset[list[Item]]):
    """Loads and processes frames from image folders or an LMDB during dataset preparation.

    ``lossy`` and ``in_ascii`` are as in ``prepare_store`` and ``safe_name``.

    Attributes:
        num_bytes: Estimated output size in bytes.
        may_be_fewer: Whether the estimated frame count and output size are upper bounds.

    Raises:
        DataError: A clip does not exist, two names collide, or a frame cannot be read.
    """

    may_be_fewer = False

    def __init__(
        self,
        store: ClipStore,
        clips: Sequence[str],
        processing: Processing,
        *,
        lossy: bool = False,
        in_ascii: bool = False,
    ) -> None:
        self.store, self.processing, self.lossy = store, processing, lossy
        if not lossy:
            store.check_frames(store.clips[name] for name in clips)
        names = unique_names(clips, in_ascii=in_ascii)
        self._frames: dict[str, tuple[Clip, int]] = {}
        self._stamps: dict[str, str] = {}
        self._runs: list[list[str]] = []
        for name in clips:
            check_gaps(store, store.clips[name])
            self._add_clip(store.clips[name], names[name])
        self._todo = self._runs
        self._done: Container[str] = ()
        self.num_frames = len(self._frames)
        self._lengths = [(len(clip.frames), self._size(clip)) for clip in (store.clips[name] for name in clips)]
        self.num_bytes = self.estimate(processing.codec)

    def estimate(self, codec: Codec) -> int:
        """Estimate the dataset size in bytes for the given codec."""
        return estimate_bytes(replace(self.processing, codec=codec), self._lengths, self._sample())

    def _add_clip(self, clip: Clip, name: str) -> None:
        keys = [f'{name}/{frame}' for frame in clip.frame_names]
        if '/' not in clip.frames[0]:  # the name of a photograph may contain spaces and dots
            keys = [f'{name}/{name}']
        length = self.processing.run_length(len(keys), self._size(clip))
        if length > 1:
            clip = replace(clip, size=self._size(clip))  # makes reading check that all frames in a run have this size
        for index, key in enumerate(keys):
            if key in self._frames:
                raise DataError(f'Clip {clip.name} in {self.store.root} has two frames named {key.rsplit("/", 1)[1]}.')
            if key.splitlines() != [key]:  # meta files have one line per frame
                raise DataError(f'The name of {clip.frames[index]!r} in {self.store.root} has a line break. Rename it.')
            self._frames[key] = (clip, index)
        of_files = [file_stamp(self.store.root / ('data.mdb' if self.store.is_lmdb else file)) for file in clip.frames]
        if self.lossy and self.store.starts_transparent(clip):
            check_visible(map(partial(self.store.read_bytes, clip), range(len(keys))), self.store.where(clip, 0))
            of_files = [stamp + VISIBLE for stamp in of_files]
        if isinstance(blur := self.processing.degradation, Degradation) and blur.radius:  # neighbors are averaged
            windows = (blur.window(index, len(keys)) for index in range(len(keys)))
            of_files = [short_digest(of_files[each] for each in window) for window in windows]
        for first in range(0, len(keys), length):
            run, stamps = keys[first : first + length], of_files[first : first + length]
            self._runs.append(run)
            if length > 1:  # each output frame depends on the other frames in its run and on the clip length
                stamps = [short_digest([f'{len(keys)} {" ".join(stamps)}'])] * len(run)
            self._stamps.update(zip(run, stamps, strict=True))

    def _size(self, clip: Clip) -> tuple[int, int]:
        return clip.size or read_size(self.store.root / clip.frames[0])

    def _sample(self) -> Iterator[np.ndarray]:
        frames = list(self._frames.values())
        for clip, index in frames[:: max(len(frames) // SAMPLED_FRAMES, 1)][:SAMPLED_FRAMES]:
            yield self.store.read(clip, index)

    def is_current(self, key: str, stamp: str) -> bool:
        """Return True if a frame's source file has not changed since the frame was written to the dataset."""
        return self._stamps.get(key) == stamp

    def skip(self, keys: Container[str], ended: Container[str]) -> None:
        """Skip the frames that are already in the dataset."""
        self._done = keys
        self._todo = [run for run in self._runs if any(key not in keys for key in run)]

    def keys(self, records: Iterable[str]) -> list[str]:
        """Return the keys of all frames that the dataset will contain once it is complete."""
        return list(self._frames)

    def __len__(self) -> int:
        return len(self._todo)

    def __getitem__(self, index: int) -> list[Item]:
        run = self._todo[index]
        clip, first = self._frames[run[0]]
        images = self.processing.make(
            partial(read_visible, self.store, clip, strict=not self.lossy),
            range(first, first + len(run)),
            clip=run[0].rsplit('/', 1)[0],
            num_frames=len(clip.frames),
        )
        return [
            encode_frame(image, codec=self.processing.codec, key=key, stamp=self._stamps[key])
            for key, image in zip(run, images, strict=True)
            if key not in self._done
        ]


class _Part(NamedTuple):
    """A frame filter that keeps the first ``length`` frames out of every ``period`` frames."""

    length: int
    period: int

    @classmethod
    def of(cls, video: VideoSource, seconds_per_minute: float) -> '_Part':
        rate = video.frame_rate or 25
        return cls(max(1, round(seconds_per_minute * rate)), max(1, round(60 * rate)))

    def takes(self, number: int) -> bool:
        return number % self.period < self.length

    def count(self, num_frames: int) -> int:
        minutes, rest = divmod(num_frames, self.period)
        return minutes * self.length + min(rest, self.length)


def _stamp_of(name: str, video: VideoSource) -> str:
    return f'{name}{video.path.suffix} {file_stamp(video.path)}{VISIBLE * video.hides_pixels}{CUT_DETECTION}'


class VideoFrames(IterableDataset[list[Item]]):
    """Reads video files for dataset preparation and splits them into one clip per scene.

    Each video file is processed by a single worker.

    Args:
        videos: The selected videos and scenes by clip name.
        processing: Processing to apply to the frames.
        scene_threshold: Scene cut threshold. See ``split_scenes``.
        min_frames: Minimum scene length. See ``split_scenes``.
        allow_cut: Accept truncated videos, which have fewer frames than their header specifies.
        in_ascii: Restrict clip names to ASCII, to match an existing dataset.
        seconds_per_minute: The length of the clip to extract from each minute. None uses all frames.
        **reading: The fields of ``VideoReading``.

    Attributes:
        num_frames: Number of frames to extract, according to the file headers.
        may_be_fewer: Whether the frame count and the size are only upper bounds, because scenes were selected.

    Raises:
        DataError: A file cannot be opened or is truncated, two names collide, or a selected scene does not exist.
        InvalidValueError: The degradation is realistic, which requires whole clips.
    """

    def __init__(
        self,
        videos: Mapping[str, SceneChoice],
        processing: Processing,
        *,
        scene_threshold: float = 27.0,
        min_frames: int = 1,
        allow_cut: bool = False,
        in_ascii: bool = False,
        seconds_per_minute: float | None = None,
        **reading: Any,
    ) -> None:
        self.processing, self.scene_threshold, self.min_frames = processing, scene_threshold, min_frames
        self.allow_cut = allow_cut
        if isinstance(processing.degradation, StoredCopy):
            raise InvalidValueError(
                'Realistic degradations require whole clips and cannot be applied directly to video files. '
                'Convert the videos to a dataset first, then degrade that dataset.'
            )
        self._choices, self._safe_names = videos, unique_names(list(videos), in_ascii=in_ascii)
        self._sources = {name: open_source(each.path, VideoReading(**reading)) for name, each in videos.items()}
        self._videos = {_stamp_of(name, source): name for name, source in self._sources.items()}
        self.may_be_fewer = any(choice.chosen or choice.excluded for choice in videos.values())
        self._parts: dict[str, _Part] = {}
        self._lengths: list[tuple[int, tuple[int, int]]] = []
        for video, source in self._sources.items():
            assert source.info is not None
            number = source.announced
            if seconds_per_minute:
                self._parts[video] = _Part.of(source, seconds_per_minute)
                number = self._parts[video].count(number)
            self._lengths.append((number, source.info.upright_size))
        self.num_frames = sum(number for number, _ in self._lengths)
        self.num_bytes = self.estimate(processing.codec)
        self._done: Container[str] = ()
        self._ended: Container[str] = ()

    def estimate(self, codec: Codec) -> int:
        """Estimate the dataset size in bytes for the given codec."""
        first_frames = (next(source.read_bgr()) for source in list(self._sources.values())[:SAMPLED_FRAMES])
        return estimate_bytes(replace(self.processing, codec=codec), self._lengths, first_frames)

    def is_current(self, key: str, stamp: str) -> bool:
        """Return True if a frame's source video has not changed since the frame was written to the dataset."""
        return stamp in self._videos

    def skip(self, keys: Container[str], ended: Container[str]) -> None:
        """Skip finished videos, and avoid re-encoding frames that are already in the dataset."""
        self._done, self._ended = keys, ended

    def keys(self, records: Iterable[str]) -> list[str]:
        """Return the keys of all frames that the dataset will contain once it is complete."""
        return list(records)

    def __iter__(self) -> Iterator[list[Item]]:
        worker = get_worker_info()
        first, step = (worker.id, worker.num_workers) if worker else (0, 1)
        todo = [stamp for stamp in self._videos if stamp not in self._ended]
        for stamp in todo[first::step]:
            yield from self._read(stamp)

    def _read(self, stamp: str) -> Iterator[list[Item]]:
        video = self._videos[stamp]
        name, choice, part = self._safe_names[video], self._choices[video], self._parts.get(video)
        num_frames = num_split = num_scenes = 0
        cuts: list[str] = []

        def counted() -> Iterator[np.ndarray]:
            nonlocal num_frames
            frames = self._sources[video].read_bgr(on_cut=cuts.append if self.allow_cut else None)
            for number, frame in enumerate(frames):
                if part is None or part.takes(number):
                    num_frames += 1
                    yield frame

        scenes = split_scenes(
            counted(),
            threshold=self.scene_threshold,
            min_frames=self.min_frames,
            every=part.length if part is not None else 0,
        )
        for scene, index, frame in scenes:
            num_split, num_scenes = num_split + 1, scene + 1
            is_split = self.scene_threshold or part is not None
            key = f'{name}_{scene:03d}/{index:08d}' if is_split else f'{name}/{index:08d}'
            if choice.takes(scene) and key not in self._done:
                image = self.processing.make([frame].__getitem__, range(1), clip=name, num_frames=1)[0]
                yield [encode_frame(image, codec=self.processing.codec, key=key, stamp=stamp)]
        if missing := sorted(scene for scene in choice.chosen | choice.excluded if scene >= num_scenes):
            available = f'{video}_000 to {video}_{num_scenes - 1:03d}' if num_scenes else 'none'
            raise DataError(
                f'{choice.path} has no scene {video}_{missing[0]:03d}. Available scenes with at least '
                f'{self.min_frames} frames: {available}.'
            )
        warning = ' '.join(cuts).replace(str(choice.path), choice.path.name)  # the dataset may be shared
        yield [SourceEnd(stamp, num_frames - num_split, warning)]
