"""Reads clips from frame folders, LMDB datasets or videos.

PyAV is imported only for video files, so that the datasets work without it.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from hashlib import sha256
from itertools import chain, islice
from pathlib import Path
from typing import TYPE_CHECKING, Literal, TypeVar

import numpy as np

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.data.clips.clip_folders import common_suffix, find_videos, list_below, log_once
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.clips.provenance import find_restored, is_restored, log_restored, not_named
from dlvr_plugin.data.clips.transparency import on_black, read_opacity
from dlvr_plugin.data.video.reading import VideoReading

if TYPE_CHECKING:
    from dlvr_plugin.data.video.source import VideoSource

ClipKind = Literal['frames', 'videos']
_BATCH = 32  # frames per hashing task


def find_clips(
    root: Path, *, subfolder: str = '', allow_images: bool = True, without: Collection[Path] = ()
) -> ClipStore | dict[str, Path]:
    """Return the clips at a path: a ``ClipStore`` for frames, or the file of each video by clip name.

    See ``ClipStore`` for the arguments, and ``find_videos`` for folders that contain both videos and images.

    Raises:
        DataError: The root does not exist, contains no clips, or contains both videos and frame folders.
    """
    videos = find_videos(root, without)
    return videos or ClipStore(root, subfolder=subfolder, allow_images=allow_images, without=without)


class ClipReader:
    """Reads restored or ground-truth clips from frame folders, an LMDB dataset or video files.

    Args:
        root: A folder of clip folders, an LMDB dataset, a folder tree with one video per clip, or a single video.
        allow_cut_videos: Use the readable part of a truncated video instead of raising an error.
        allow_images: Accept a flat folder of single images.
        reading: The treatment of HDR and interlaced videos. See ``open_source``.
        without: Files and folders under ``root`` to ignore.

    Attributes:
        store: The frames, or None for videos.
        videos: The file of each video by clip name.
        cut_videos: Maps the name of each truncated video to a warning message.

    Raises:
        DataError: The root does not exist, contains no clips, or contains both videos and frame folders.
    """

    def __init__(
        self,
        root: str | Path,
        *,
        allow_cut_videos: bool = False,
        allow_images: bool = False,
        reading: VideoReading | None = None,
        without: Collection[Path] = (),
    ) -> None:
        self.without = without
        self.root, self.allow_cut_videos, self.reading = Path(root), allow_cut_videos, reading
        self.cut_videos: dict[str, str] = {}
        found = find_clips(self.root, allow_images=allow_images, without=without)
        self.store = found if isinstance(found, ClipStore) else None
        self.videos = found if isinstance(found, dict) else {}
        self._sources: dict[Path, VideoSource] = {}
        self._num_frames: dict[str, int] = {}
        self._digests: dict[str, list[str]] = {}  # the file digests of each clip that has been hashed

    @property
    def kind(self) -> ClipKind:
        """The storage format of the clips, either 'frames' or 'videos'."""
        return 'frames' if self.store else 'videos'

    @property
    def names(self) -> list[str]:
        """The sorted clip names."""
        return list(self.store.clips if self.store else self.videos)

    @property
    def nested_videos(self) -> list[Path]:
        """The videos in subfolders, if there are also videos at the top level."""
        nested = [path for path in self.videos.values() if path.parent != self.root]
        return nested if len(nested) < len(self.videos) else []

    def name_like(self, known: Sequence[str]) -> None:
        """Strip a common suffix, such as ``_x4``, from the clip names so that they match the ``known`` names."""
        if suffix := common_suffix(known, self.names):
            self.videos = {name.removesuffix(suffix): path for name, path in self.videos.items()}
            if self.store:
                self.store.clips = {name.removesuffix(suffix): clip for name, clip in self.store.clips.items()}

    def name_images_like(self, known: Sequence[str]) -> None:
        """Strip a common suffix from image names to match the ``known`` names. Only affects single-image datasets."""
        if self.store:
            self.store.name_images_like(known)

    def name_video_like(self, other: 'ClipReader') -> None:
        """If both roots are single video files, use the other clip's name, because the two can only be a pair."""
        if self.root.is_file() and other.root.is_file():
            self.videos = dict(zip(other.names, self.videos.values(), strict=True))

    def num_frames(self, clip: str) -> int:
        """Return the number of frames in a clip. For a video, this decodes the entire file, which can be slow.

        Raises:
            DataError: A video is truncated or interlaced, and the arguments of the reader do not allow that.
        """
        if self.store:
            return len(self.store.clips[clip].frames)
        if clip not in self._num_frames:
            self._num_frames[clip] = self._source(clip).count_frames(on_cut=self._on_cut(clip))
        return self._num_frames[clip]

    def _source(self, clip: str) -> 'VideoSource':
        from dlvr_plugin.data.video.source import open_source

        path = self.videos[clip]
        if path not in self._sources:
            self._sources[path] = open_source(path, self.reading)
        return self._sources[path]

    def _on_cut(self, clip: str) -> Callable[[str], None] | None:
        def remember(problem: str) -> None:
            self.cut_videos[clip] = problem

        return remember if self.allow_cut_videos else None

    def frame_names(self, clip: str) -> list[str] | None:
        """Return the file names of a clip's frames without extensions, or None if the clip is a video."""
        return self.store.clips[clip].frame_names if self.store else None

    def frame_rate(self, clip: str) -> float | None:
        """Return the frame rate from a video's metadata, or None if the clip is stored as frames."""
        return None if self.store else self._source(clip).frame_rate

    def hash_files(self, clip: str) -> dict[str, str]:
        """Return the SHA-256 hex digests of a clip's frame files, LMDB records or video file, keyed by name.

        After this call, reading the clip raises an error if its content no longer matches the digests.

        Raises:
            DataError: A frame is missing or empty.
        """
        if not self.store:
            names, digests = [self.videos[clip].name], [hash_file(self.videos[clip])]
        else:
            names = [Path(frame).name for frame in self.store.clips[clip].frames]
            first = self._hash_frames(clip, range(1))  # opens the LMDB first, as two threads cannot open it at once
            batches = [range(start, min(start + _BATCH, len(names))) for start in range(1, len(names), _BATCH)]
            with ThreadPoolExecutor() as pool:
                digests = [*first, *chain.from_iterable(pool.map(partial(self._hash_frames, clip), batches))]
        self._digests[clip] = digests
        return dict(zip(names, digests, strict=True))

    def _hash_frames(self, clip: str, indices: Iterable[int]) -> list[str]:
        assert self.store is not None
        return [sha256(self.store.read_bytes(self.store.clips[clip], index)).hexdigest() for index in indices]

    def check_frames(self, clips: Iterable[str]) -> None:
        """Check the image headers and raise DataError if ``read_frames`` would reject a frame's format."""
        if self.store:
            self.store.check_frames(self.store.clips[clip] for clip in clips if not self._is_restored(clip, 0))

    def _is_restored(self, clip: str, index: int) -> bool:
        return self.store is not None and is_restored(self.root / self.store.clips[clip].frames[index])

    def hides_pixels(self, clip: str) -> bool:
        """Return True if a clip is a video with a crop in its container, or with transparent pixels."""
        return clip in self.videos and self._source(clip).hides_pixels

    def where(self, clip: str, index: int) -> str:
        """Return the location of a frame for use in error messages."""
        if self.store:
            return self.store.where(self.store.clips[clip], index)
        return f'{self.videos[clip]} (clip {clip}, frame {index})'

    def read_frames(self, clip: str, start: int = 0, stop: int | None = None) -> Iterator[np.ndarray]:
        """Yield the images (h, w, 3), BGR, uint8, of a clip from ``start`` (inclusive) to ``stop`` (exclusive).

        The frames of ``dlvr restore`` are read like videos: with 8 bits, and with black in transparent areas.
        Other 16-bit frames may use only a part of their range.

        Raises:
            DataError: A frame is corrupt, has 16 bits per channel or transparent pixels, or has changed since
                ``hash_files`` was called. Also raised for a truncated video.
        """
        if self.store:
            for index in range(start, self.num_frames(clip) if stop is None else stop):
                yield self._read(self.store, clip, index)
        else:  # videos are always decoded from the beginning
            yield from islice(self._source(clip).read_bgr(on_cut=self._on_cut(clip)), start, stop)
            if clip in self._digests:
                self._check_unchanged(clip, 0, hash_file(self.videos[clip]))

    def _read(self, store: ClipStore, clip: str, index: int) -> np.ndarray:
        content = store.read_bytes(store.clips[clip], index)
        if clip in self._digests:
            self._check_unchanged(clip, index, sha256(content).hexdigest())
        losses: list[str] = []
        image = store.decode(content, store.clips[clip], index, on_loss=losses.append)
        if losses and not self._is_restored(clip, index):
            raise DataError(f'{self.where(clip, index)} {losses[0]}. {store.how_to_convert}')
        return on_black(image, read_opacity(content, self.where(clip, index))) if losses else image

    def _check_unchanged(self, clip: str, index: int, digest: str) -> None:
        if digest != self._digests[clip][index]:
            raise DataError(
                f'{self.where(clip, index)} has changed while it was being read. Make sure that no other '
                'process is writing to it, then run the command again.'
            )


_Reader = TypeVar('_Reader', bound=ClipReader)


def open_related(
    open_clips: Callable[..., _Reader],
    sources: Sequence[Path],
    results: Sequence[Path] = (),
    *,
    clips: Collection[str] = (),
    out: Path | None = None,
) -> list[_Reader]:
    """Return a reader for each source and each result. No path is read as a part of another.

    Restored files among the sources, and videos in subfolders, are skipped unless they have partners in all paths.

    Args:
        open_clips: The reader class, which is called with a path and ``without``.
        sources: The ground truth and the input, if present.
        results: The restored clips.
        clips: Names that the user has listed. These clips are never skipped.
        out: The output folder of the command.
    """
    roots = [*sources, *results]
    inner = {root: not_named(root, _inside(root, [*roots, out or root]), clips) for root in roots}
    readers, outputs = [], []
    for root in sources:
        restored, has_originals = find_restored(root)
        outputs.append([path for path in restored if {path, *path.parents}.isdisjoint(inner[root])])
        skipped = not_named(root, outputs[-1], clips) if has_originals else []
        readers.append(open_clips(root, without=[*inner[root], *skipped]))
    readers += [open_clips(root, without=inner[root]) for root in results]
    if not _have_equal_counts(readers):
        nested = [_unnamed_subfolders(each, clips) for each in readers]
        fewer = [[*each.without, *paths] for each, paths in zip(readers, nested, strict=True)]
        for choice in ([inner[root] for root in roots], fewer):
            with suppress(DataError):  # the outputs can make a layout invalid
                others = [
                    each if paths == each.without else open_clips(each.root, without=paths)
                    for each, paths in zip(readers, choice, strict=True)
                ]
                if _have_equal_counts(others):
                    readers = others
                    break
    for reader, restored in zip(readers, outputs + [[]] * len(results), strict=True):
        _log_skipped(reader, restored)
    return readers


def _inside(root: Path, paths: Sequence[Path]) -> list[Path]:
    """Return the existing paths that are under ``root``, directly or through a link, with ``root`` as their prefix."""
    existing = [path for path in paths if path.exists()]
    pairs = ((locate(root), locate(path)) for locate in (Path.absolute, Path.resolve) for path in existing)
    below = {path.relative_to(top) for top, path in pairs if top in path.parents}
    return sorted(root / path for path in below if '..' not in path.parts)


def _unnamed_subfolders(reader: ClipReader, clips: Collection[str]) -> list[Path]:
    """Return the subfolders with videos, unless the user has named one of these videos."""
    videos = reader.nested_videos
    return sorted({path.parent for path in videos}) if not_named(reader.root, videos, clips) == videos else []


def _have_equal_counts(readers: Sequence[ClipReader]) -> bool:
    return len({len(each.names) for each in readers}) == 1


def _log_skipped(reader: ClipReader, restored: Collection[Path]) -> None:
    root, skipped = reader.root, set(reader.without)
    log_restored(root, restored, skipped.intersection(restored))
    if others := skipped.difference(restored):
        log_once(f'Skipping paths in {root} that are passed separately or have no partner: {list_below(root, others)}.')
