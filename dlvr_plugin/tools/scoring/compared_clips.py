"""The inputs of an evaluation: videos, clips or single images, under the names that pair them with each other."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from typing import TYPE_CHECKING

import cv2

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Match
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_folders import by_number
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.clip_store import Clip
from dlvr_plugin.data.clips.images import read_size
from dlvr_plugin.data.clips.unrelated_frames import describe_unrelated
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.tools.scoring.clip_matching import pair_names
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, SourceEntry

if TYPE_CHECKING:
    from dlvr_plugin.data.video.probe import VideoInfo

_AFTER_FADE = 25  # a frame index; black frames at the start look the same in HDR and SDR
_SHORTEST_CLIP = 6  # frames; the default protocol needs two in addition to the four that it skips


class ComparedClips(ClipReader):
    """A ``ClipReader`` whose clips can be renamed, and that reads a flat folder as single images or as one clip.

    Use ``pair_clips`` to prepare several readers for an evaluation, and ``reopen`` to read evaluated clips again.

    Attributes:
        stored_names: The original name of each renamed clip.
    """

    def __init__(
        self,
        root: str | Path,
        *,
        allow_cut_videos: bool = False,
        reading: VideoReading | None = None,
        without: Collection[Path] = (),
    ) -> None:
        super().__init__(root, allow_cut_videos=allow_cut_videos, allow_images=True, reading=reading, without=without)
        self.stored_names: dict[str, str] = {}

    @classmethod
    def reopen(cls, root: str | Path, evaluation: Evaluation, name: str) -> 'ComparedClips':
        """Open the clips of a method, ``GROUND_TRUTH`` or ``INPUT`` in the same way as an earlier evaluation."""
        source = evaluation.get('sources', {}).get(name, {})
        reading = VideoReading(**source['reading']) if 'reading' in source else None
        skipped = [Path(root, path) for path in source.get('skipped', ())]
        clips = cls(root, allow_cut_videos=True, reading=reading, without=skipped)
        if clips.is_flat and any(len(clip['frames']) > 1 for clip in evaluation['clips'].values()):
            clips.join_images()
        names = source.get('names', {})
        if names and set(names.values()) <= set(clips.names):
            clips.rename(names)
        else:
            clips.pair_with(list(evaluation['clips']))
        return clips

    def describe(self, clips: Sequence[str]) -> SourceEntry:
        """Return the settings that ``reopen`` needs in addition to the path."""
        source: SourceEntry = {}
        if names := {clip: self.stored_names[clip] for clip in clips if clip in self.stored_names}:
            source['names'] = names
        if reading := stored_reading(self):
            source['reading'] = reading
        if self.without:
            source['skipped'] = sorted(path.relative_to(self.root).as_posix() for path in self.without)
        return source

    @property
    def has_single_images(self) -> bool:
        """True if every clip is one image."""
        return self.store is not None and self.store.has_single_images

    @property
    def is_flat(self) -> bool:
        """True if the images are directly in the root folder, and each is a clip."""
        return self.has_single_images and not (self.store and self.store.is_lmdb) and '/' not in self._joined.frames[0]

    @property
    def _joined(self) -> Clip:
        assert self.store is not None
        return Clip(self.root.resolve().name, tuple(clip.frames[0] for clip in self.store.clips.values()))

    def has_one_size(self) -> bool:
        """Return True if all images of a flat folder have the same size."""
        sizes = (read_size(self.root / frame) for frame in self._joined.frames)
        first = next(sizes)
        return all(size == first for size in sizes)

    def looks_like_video(self) -> bool:
        """Return True if the images of a flat folder are numbered, and the first ones resemble each other."""
        assert self.store is not None
        is_sequence = (
            len(self.names) >= _SHORTEST_CLIP and len({re.sub('[0-9]+', '0', name) for name in self.names}) == 1
        )
        return is_sequence and describe_unrelated(self.store, self._joined) is None

    def join_images(self) -> None:
        """Read the images of a flat folder as the frames of one clip, which has the name of the folder."""
        assert self.store is not None
        clip = self._joined
        self.store.clips = {clip.name: clip}

    def probe_videos(self) -> list['VideoInfo']:
        """Return the stream properties of all videos."""
        from dlvr_plugin.data.video.probe import probe_video

        return [probe_video(path) for path in self.videos.values()]

    def hdr_transfer(self, clip: str) -> str | None:
        """Return the transfer function of a clip that is read as HDR, or None for SDR video and for frames."""
        info = self._source(clip).info if clip in self.videos else None
        return info.transfer if info and info.is_hdr else None

    def is_tone_mapped_in(self, other: 'ComparedClips', clip: str) -> bool:
        """Return True if untagged frames resemble the tone-mapped version of an HDR clip more than its code values."""
        mapped = ClipReader(self.videos[clip], reading=replace(self.reading or VideoReading(), tonemap=True))
        index = min(self.num_frames(clip), other.num_frames(clip), 2 * _AFTER_FADE) // 2
        found, *versions = (
            cv2.resize(next(each.read_frames(name, index)), (16, 16), interpolation=cv2.INTER_AREA)
            for each, name in ((other, clip), (mapped, mapped.names[0]), (self, clip))
        )
        return cv2.norm(found, versions[0]) < cv2.norm(found, versions[1])

    def pair_with(self, known: Sequence[str], wanted: Sequence[str] | None = None, match: Match = 'name') -> None:
        """Give the clips the names of their partners in ``known``. Clips without a partner keep their names.

        Clips are paired by name, ignoring suffixes. If that fails, a single clip is paired with the only ``wanted``
        clip, and with ``match='order'``, equally many clips are paired by position.
        """
        names, wanted = self.names, wanted or known
        pairs = dict(zip(pair_names(known, names), names, strict=True))
        pairs = {clip: pairs[clip] for clip in known if clip in pairs}
        if not pairs.keys() >= set(wanted):
            if len(names) == len(wanted) == 1 and not pairs:
                pairs = {wanted[0]: names[0]}
                message = f'Pairing {names[0]}, the only clip in {self.root}, with {wanted[0]}.'
                if len(known) > 1:
                    get_logger().warning(f'{message} The names differ, so check that it is not another clip.')
                else:
                    get_logger().info(message)
            elif match == 'order' and len(names) == len(known):
                pairs = dict(zip(sorted(known, key=by_number), sorted(names, key=by_number), strict=True))
                get_logger().info(f'Pairing {pairs[known[0]]} in {self.root} with {known[0]}, and so on.')
        self.rename(pairs)

    def rename(self, names: Mapping[str, str], *, keep_others: bool = True) -> None:
        """Rename clips before they are read. ``names`` maps each new name to the current name."""
        taken = {*names, *names.values()}
        pairs = {**names, **{name: name for name in self.names if keep_others and name not in taken}}
        self.stored_names = {new: old for new, old in pairs.items() if new != old}
        if self.store:
            self.store.clips = {new: self.store.clips[old] for new, old in pairs.items()}
        else:
            self.videos = {new: self.videos[old] for new, old in pairs.items()}


def stored_reading(clips: ClipReader) -> dict[str, bool | str]:
    """Return the settings that affect the frames of videos. Frame folders and default settings give an empty dict."""
    return clips.reading.to_store() if clips.reading and clips.kind == 'videos' else {}


def pair_clips(
    readers: Sequence[ComparedClips],
    clips: Sequence[str] | None = None,
    *,
    match: Match = 'name',
    needs_video: bool = False,
) -> None:
    """Interpret flat folders, and rename the clips of all readers to match the first reader.

    A flat folder is one clip if it is compared with videos or clips, or if its images look like the frames of a video.
    Otherwise, each image is a clip of one frame. ``match_clips`` reports the clips that remain without a partner.

    Args:
        readers: The ground truth, the input and the results, in this order and if present.
        clips: Names of the clips to evaluate, or None for all.
        match: See ``ComparedClips.pair_with``.
        needs_video: Whether a temporal metric was requested, so that equally sized images are always one clip.
    """
    reference, flat = readers[0], [each for each in readers if each.is_flat]
    if flat:
        others = [each for each in readers if each not in flat]
        if others:
            is_clip = not any(each.has_single_images for each in others)
        else:
            has_chosen_images = bool(clips) and set(clips or ()) <= set(reference.names)
            is_clip = not has_chosen_images and (needs_video or reference.looks_like_video())
        is_clip = is_clip and flat[0].has_one_size()
        kind = 'the frames of one clip' if is_clip else 'single images'
        get_logger().info(f'Reading the {len(flat[0].names)} files in {flat[0].root} as {kind}.')
        for each in flat if is_clip else ():
            each.join_images()
    for each in readers[1:]:
        each.pair_with(reference.names, clips, match)


def assign_reading(readers: Sequence[ComparedClips], reading: VideoReading) -> None:
    """Apply each conversion in ``reading`` only to the readers whose videos need it.

    The results of an interlaced input are usually progressive, and deinterlacing would damage them. If no video is
    flagged as interlaced or shows combing, the first reader with videos is deinterlaced.
    """
    videos = [each for each in readers if each.kind == 'videos']
    order = reading.field_order if reading.field_order == 'progressive' else None
    chosen = []
    if videos and (reading.deinterlace or reading.field_mode):
        from dlvr_plugin.data.video.interlacing import find_interlacing

        chosen = [each for each in videos if any(find_interlacing(info).evidence for info in each.probe_videos())]
        chosen = chosen or videos[:1]
    for each in videos:
        tonemap = reading.tonemap and any(info.is_hdr for info in each.probe_videos())
        each.reading = replace(reading if each in chosen else VideoReading(field_order=order), tonemap=tonemap)


def check_dynamic_range(readers: Sequence[ComparedClips], clips: Sequence[str] | None = None) -> None:
    """Raise DataError if the code values of an HDR clip would be compared with SDR, or with another kind of HDR."""
    for one, other in permutations(readers, 2):
        for clip in sorted(set(clips or one.names).intersection(one.names, other.names)):
            transfer = one.hdr_transfer(clip)
            if transfer is None or transfer == other.hdr_transfer(clip):
                continue
            if other.kind == 'videos' or one.is_tone_mapped_in(other, clip):
                raise DataError(
                    f'Clip {clip} is HDR ({transfer}) in {one.root}, but {other.hdr_transfer(clip) or "SDR"} in '
                    f'{other.root}, so the values are not comparable. Add --tonemap to compare both in SDR (BT.709).'
                )
