"""Reads the frames of clip folders and LMDBs for dataset preparation."""

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace

import numpy as np
from torch.utils.data import Dataset

from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore, check_gaps
from dlvr_plugin.data.clips.images import read_size
from dlvr_plugin.data.clips.store_writer import encode_frame, short_digest
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.preparation.items import (
    SAMPLED_FRAMES,
    Item,
    Processing,
    estimate_bytes,
    file_stamp,
    unique_names,
)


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
            lambda frame: self.store.read(clip, frame, strict=not self.lossy),
            range(first, first + len(run)),
            clip=run[0].rsplit('/', 1)[0],
            num_frames=len(clip.frames),
        )
        return [
            encode_frame(image, codec=self.processing.codec, key=key, stamp=self._stamps[key])
            for key, image in zip(run, images, strict=True)
            if key not in self._done
        ]
