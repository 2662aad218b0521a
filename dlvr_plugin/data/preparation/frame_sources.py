"""Frame sources for dataset preparation: clip folders, LMDBs and video files."""

import logging
import re
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
from torch.utils.data import Dataset

from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_folders import list_frames, log_once
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore, check_gaps
from dlvr_plugin.data.clips.folder_contents import find_videos, list_below
from dlvr_plugin.data.clips.images import read_size
from dlvr_plugin.data.clips.store_writer import encode_frame, short_digest
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.preparation.items import (
    SAMPLED_FRAMES,
    Item,
    Processing,
    estimate_bytes,
    file_stamp,
    safe_name,
    unique_names,
)
from dlvr_plugin.data.preparation.video_source import SceneChoice, VideoFrames
from dlvr_plugin.data.video.reading import VideoReading


class ClipFrames(Dataset[list[Item]]):
    """Loads and processes frames from image folders or an LMDB during dataset preparation.

    ``lossy`` and ``in_ascii`` are as in ``find_source``.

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


def find_source(
    root: Path,
    processing: Processing,
    *,
    subfolder: str = '',
    clips: Sequence[str] = (),
    exclude_clips: Sequence[str] = (),
    scene_threshold: float = 27.0,
    min_frames: int = 1,
    allow_cut_videos: bool = False,
    lossy: bool = False,
    in_ascii: bool = False,
    seconds_per_minute: float | None = None,
    without: Collection[Path] = (),
    **reading: Any,
) -> ClipFrames | VideoFrames:
    """Return a frame reader for an LMDB, a folder of clips, a folder of videos or a single video file.

    Args:
        root: Source path.
        processing: Processing to apply to the frames.
        subfolder: Subfolder of each clip that contains its frames.
        clips: Names of the clips, videos or video scenes (``VIDEO_000``) to use. All are used by default.
        exclude_clips: Names of the clips, videos or video scenes to exclude.
        scene_threshold: Scene cut threshold for videos. See ``split_scenes``.
        min_frames: Minimum scene length for videos. See ``split_scenes``.
        allow_cut_videos: Accept truncated videos, which have fewer frames than their header specifies.
        lossy: Allow lossy conversion of images to 8-bit RGB.
        in_ascii: Restrict clip names to ASCII, to match an existing dataset.
        seconds_per_minute: For videos, the length of the clip to extract from each minute. None uses all frames.
        without: Files and folders under ``root`` to ignore.
        **reading: For videos, the fields of ``VideoReading``.

    Raises:
        DataError: The path is not a supported source, or a selected clip does not exist.
        InvalidValueError: A video-only option is used with a source that is not a video.
    """
    if videos := find_videos(root, without):
        are_split = scene_threshold > 0 or seconds_per_minute is not None
        return VideoFrames(
            choose_scenes(videos, clips, exclude_clips, root, are_split=are_split),
            processing,
            scene_threshold=scene_threshold,
            min_frames=min_frames,
            allow_cut=allow_cut_videos,
            in_ascii=in_ascii,
            seconds_per_minute=seconds_per_minute,
            reading=VideoReading(**reading),
            names={video: name for name, video in videos.items()},
        )
    if seconds_per_minute is not None:
        raise InvalidValueError(
            f'--seconds-per-minute applies only to videos, but {root} contains frames without a frame rate. Remove '
            'the option.'
        )
    store = ClipStore(root, subfolder=subfolder, without=without)
    chosen = choose_clips(list(store.clips), clips, exclude_clips, root)
    if not store.is_lmdb and '/' in store.clips[chosen[0]].frames[0]:
        subfolders = [root / name for name in chosen]
        log_once(f'Including the subfolders of {root}: {list_below(root, subfolders)}.', logging.INFO)
        if loose := [root / name for name in list_frames(root, set(without))]:
            log_once(f'Skipping the images next to the clip folders of {root}: {list_below(root, loose)}.')
    return ClipFrames(store, chosen, processing, lossy=lossy, in_ascii=in_ascii)


def choose_clips(names: Sequence[str], clips: Sequence[str], exclude_clips: Sequence[str], root: Path) -> list[str]:
    """Return the selected clip names. Raise DataError if a name is unknown or no clip remains."""
    if unknown := [name for name in (*clips, *exclude_clips) if name not in names]:
        raise DataError(
            f'{root} has no clip named {unknown[0]}. Available clips: {", ".join(names[:20])}'
            f'{" ..." * (len(names) > 20)}'
        )
    chosen = [name for name in names if (not clips or name in clips) and name not in exclude_clips]
    if not chosen:
        raise DataError(f'No clips in {root} remain after filtering.')
    return chosen


def choose_scenes(
    videos: Mapping[str, Path], clips: Sequence[str], exclude_clips: Sequence[str], root: Path, *, are_split: bool
) -> dict[Path, SceneChoice]:
    """Resolve the requested video and scene names into a mapping from video paths to selected scenes."""
    by_name = {safe_name(name): video for name, video in videos.items()} | dict(videos)

    def find(name: str) -> tuple[Path, int | None]:
        if name in by_name:
            return by_name[name], None
        match = re.fullmatch(r'(.+)_(\d{3,})', name) if are_split else None
        if match and match[1] in by_name:
            return by_name[match[1]], int(match[2])
        known = list(videos)
        hint = f' Scenes of {known[0]} are named {known[0]}_000, {known[0]}_001 and so on.' if are_split else ''
        raise DataError(
            f'{root} has no video or scene named {name}. Available videos: {", ".join(known[:20])}'
            f'{" ..." * (len(known) > 20)}.{hint}'
        )

    chosen, excluded = [find(name) for name in clips], [find(name) for name in exclude_clips]
    taken = {}
    for video in videos.values():
        scenes = {scene for each, scene in chosen if each == video}
        if (video, None) in excluded or (clips and not scenes):
            continue
        numbers = frozenset() if None in scenes else frozenset(scene for scene in scenes if scene is not None)
        without = frozenset(scene for each, scene in excluded if each == video and scene is not None)
        taken[video] = SceneChoice(numbers, without)
    if not taken:
        raise DataError(f'No videos in {root} remain after filtering.')
    return taken
