"""Opens the clips of an evaluation under the names that pair them, and reopens and verifies them later."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import permutations
from pathlib import Path
from typing import TYPE_CHECKING, Any

import cv2
import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Match
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_folders import by_number
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.clip_store import Clip, describe_unrelated, read_records
from dlvr_plugin.data.clips.images import read_size
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.ops.resize import enlarge_image
from dlvr_plugin.stored.datasets import hash_frame_list
from dlvr_plugin.tools.scoring.clip_matching import mod_crop, pair_names
from dlvr_plugin.tools.scoring.evaluation_file import GROUND_TRUTH, INPUT, Evaluation, SourceEntry, input_label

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


class EvaluatedClips:
    """Reader for previously evaluated clips: a model's outputs, the ground truth or the low-quality inputs.

    Use ``open_all`` to create all readers for an evaluation. ``root`` replaces the recorded path of moved frames.
    """

    def __init__(self, evaluation: Evaluation, name: str, root: Path | None = None) -> None:
        self.name, self._evaluation = name, evaluation
        entry: Any = {'root': evaluation.get('gt_root'), 'clips': evaluation['clips']}
        if name != GROUND_TRUTH:
            entry = evaluation['input'] if name == INPUT else evaluation['methods'][name]
        root, self._measured = root or Path(entry['root']), entry['clips']
        try:
            self.clips = ComparedClips.reopen(root, evaluation, name)  # the hashes verify that the content is the same
        except DataError as error:
            raise DataError(
                f'Failed to read the evaluated frames of {name} from {root}: {error} Move the frames back to this '
                'path, or run dlvr evaluate again.'
            ) from error

    def check(self, clip: str) -> None:
        """Raise DataError if a clip is missing or has been modified since its metrics were computed."""
        frames = self._evaluation['clips'][clip]['frames']
        num_found = self.clips.num_frames(clip) if clip in self.clips.names else 0
        if num_found != len(frames):
            raise DataError(
                f'{self.name}: clip {clip} in {self.clips.root} has {num_found} frames, but the evaluation recorded '
                f'{len(frames)} frames. Put the original frames back, or run dlvr evaluate again.'
            )
        recorded = self._measured[clip]['sha256']
        found = hash_frame_list(self.clips.root, recorded) or self.clips.hash_files(clip)
        if list(found.values()) == list(recorded.values()):  # the files may have been renamed
            return
        for name, digest in found.items():
            if recorded.get(name) != digest:
                raise DataError(
                    f'{self.name}: {name} of clip {clip} in {self.clips.root} has changed since it was evaluated. Run '
                    'dlvr evaluate again.'
                )

    def warn_of_mere_list(self, clips: Sequence[str]) -> None:
        """Warn if an LMDB dataset cannot be checked for modifications because no frame checksums were recorded."""
        is_list_only = any(hash_frame_list(self.clips.root, self._measured[clip]['sha256']) for clip in clips)
        if is_list_only and not all(record.checksum for record in read_records(self.clips.root)):
            get_root_logger().warning(
                f'{self.name}: cannot verify that the frames in {self.clips.root} are unchanged since the evaluation, '
                'because it records only the frame list. Run dlvr evaluate again to record checksums.'
            )

    @property
    def scale(self) -> int:
        """The factor by which the frames are upscaled for display."""
        return self._evaluation['input']['scale'] if self.name == INPUT else 1

    @property
    def label(self) -> str:
        """The display name of the clips."""
        return input_label(self.scale) if self.name == INPUT else self.name

    def read_frames(self, clip: str, start: int = 0, stop: int | None = None) -> Iterator[np.ndarray]:
        """Yield a range of a clip's frames as BGR uint8 images (h, w, 3), cropped as in the evaluation."""
        multiple = 1 if self.name == INPUT else self._evaluation['protocol'].get('mod_crop', 1)
        return (mod_crop(image, multiple) for image in self.clips.read_frames(clip, start, stop))

    def read_shown(self, clip: str) -> Iterator[np.ndarray]:
        """Yield a clip's frames as BGR uint8 images (h, w, 3), upscaled to the output resolution for display.

        Raises:
            DataError: If a frame cannot be read, or an input frame has the wrong size.
        """
        size = tuple(self._evaluation['clips'][clip]['size'])
        for index, image in enumerate(self.read_frames(clip)):
            found = tuple(self.scale * side for side in image.shape[:2])
            if self.name == INPUT and found != size:
                raise DataError(
                    f'Size mismatch: input frame {self.clips.where(clip, index)} has size {image.shape[:2]} (h, w), '
                    f'which is {found} after {self.scale}x upscaling, but the restored frames have size {size}.'
                )
            yield enlarge_image(image, self.scale)


def open_all(evaluation: Evaluation) -> list[EvaluatedClips]:
    """Return a reader for each model's outputs, followed by readers for the inputs and ground truth, if available."""
    return [EvaluatedClips(evaluation, name) for name in _names_in(evaluation)]


def _names_in(evaluation: Evaluation) -> list[str]:
    references = [name for name, key in ((INPUT, 'input'), (GROUND_TRUTH, 'gt_root')) if key in evaluation]
    return [*evaluation['methods'], *references]


def check_remaining(evaluation: Evaluation, clips: Collection[str], roots: Mapping[str, Path] | None = None) -> None:
    """Raise DataError if an evaluated clip has changed. Deleted clips pass, because their scores remain valid."""
    for name in _names_in(evaluation):
        try:
            reader = EvaluatedClips(evaluation, name, (roots or {}).get(name))
        except DataError:
            continue
        for clip in sorted(set(clips).intersection(reader.clips.names)):
            reader.check(clip)


def choose_clips(evaluation: Evaluation, wanted: Sequence[str] | None) -> list[str]:
    """Return the clips in ``wanted``, or all if None, in evaluation order. Raise InvalidValueError for unknown ones."""
    clips = list(evaluation['clips'])
    if unknown := [clip for clip in wanted or [] if clip not in clips]:
        raise InvalidValueError(
            f'The evaluation has no clip named {", ".join(unknown)}. Available clips: {", ".join(clips)}.'
        )
    return [clip for clip in clips if not wanted or clip in wanted]
