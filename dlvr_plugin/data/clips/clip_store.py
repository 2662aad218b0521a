"""Access to the clips and frames of a dataset stored as frame folders or as an LMDB."""

import io
import os
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from weakref import WeakSet

import cv2
import numpy as np

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import what_is_wrong_with
from dlvr_plugin.core.filesystem.regular_files import (
    MOST_BYTES_OF_IMAGE,
    check_name,
    open_regular,
    read_lines,
    read_list,
    read_regular,
)
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.data.clips.clip_folders import (
    IMAGE_SUFFIXES,
    FlatFolderError,
    common_suffix,
    describe_invalid_root,
    find_clip_folders,
    find_images,
    find_missing,
    frame_order,
    log_once,
    reject_videos,
)
from dlvr_plugin.data.clips.images import Channels, decode_frame, read_channels
from dlvr_plugin.data.clips.lmdb_records import (
    LmdbFile,
    check_lmdb,
    decode_raw,
    is_raw,
    open_lmdb,
    prefetch,
)
from dlvr_plugin.data.clips.transparency import read_opacity

_MOST_HEADERS, _MOST_DECODED = 10_000, 50  # the maximum numbers of frames that are checked before a run
_HEADER = 2**12  # the number of bytes that are read to parse a record's image header
_META_LINE = re.compile(r'(?P<name>.+) (?P<number>\d+) \((?P<height>\d+),(?P<width>\d+)(,\d+)?\)')
_DOWNLOAD_FOLDER = re.compile(r'^X\d/|/(GT|input)$')
_LMDB_META_LINE = re.compile(  # the whitespace in a key is significant
    r'\s*(?P<key>.+)\.(?P<suffix>\w+)\s+\((?P<height>\d+)\s*,\s*(?P<width>\d+)(\s*,\s*\d+)?\)\s+\d+'
    r'(\s+(?P<checksum>[0-9a-f]{8}))?\s*'
)
_NUM_FRAMES = 6
_LEAST_CORRELATION = 0.4  # of the thumbnails of consecutive frames


@dataclass(frozen=True)
class Clip:
    """A sequence of consecutive frames."""

    name: str
    frames: tuple[str, ...]  # the relative file path or LMDB key of each frame, in temporal order
    size: tuple[int, int] | None = None  # the height and width of all frames, or None if not yet known
    is_lmdb: bool = False  # LMDB keys have no file extension

    def frame_name(self, index: int) -> str:
        """Return the name of a frame without the clip prefix and the file extension."""
        name = self.frames[index].rpartition('/')[2]
        return name if self.is_lmdb else os.path.splitext(name)[0]

    @property
    def frame_names(self) -> list[str]:
        """The ``frame_name`` of every frame."""
        return [self.frame_name(index) for index in range(len(self.frames))]

    @property
    def has_plain_numbers(self) -> bool:
        """True if all frame names are numbers. Other names, such as ``IMG_0004``, often have harmless gaps."""
        return all(map(str.isdecimal, self.frame_names))


@dataclass(frozen=True)
class Record:
    """One line of an LMDB dataset's ``meta_info.txt``, in the format ``clip/frame.png (h,w,c) level [checksum]``."""

    key: str  # ``clip/frame``
    suffix: str  # 'png', or 'npy' for a raw record
    size: tuple[int, int]
    checksum: str | None = None  # CRC-32 as 8 hex digits; None in LMDB datasets created by BasicSR

    @property
    def clip(self) -> str:
        """The name of the clip that the frame belongs to."""
        return self.key.rsplit('/', 1)[0]

    def __str__(self) -> str:
        level = 0 if self.suffix == 'npy' else 1
        line = f'{self.key}.{self.suffix} ({self.size[0]},{self.size[1]},3) {level}'
        return f'{line} {self.checksum}' if self.checksum else line


class ClipStore:
    """A dataset of clips, stored as frame folders or as an LMDB.

    Args:
        root: A folder of clip folders, or an LMDB dataset created by BasicSR or ``dlvr data prepare``.
        is_lmdb: Whether the root is an LMDB. None detects this automatically.
        subfolder: The folder inside each clip folder that contains the frames.
        allow_images: Accept a flat folder of images. Each image is then a clip of one frame.
        without: Files and folders under ``root`` to ignore.

    Raises:
        DataError: The root does not exist, contains no clips, or is an incomplete or truncated LMDB.
    """

    def __init__(
        self,
        root: str | Path,
        *,
        is_lmdb: bool | None = None,
        subfolder: str = '',
        allow_images: bool = True,
        without: Collection[Path] = (),
    ) -> None:
        self._without = frozenset(without)
        self.root, self.subfolder, self._allow_images = Path(root), subfolder, allow_images and not subfolder
        self.is_lmdb = _looks_like_lmdb(self.root) if is_lmdb is None else is_lmdb
        self._lmdb: LmdbFile | None = None  # opened at the first read
        if not self.root.is_dir():
            reject_videos(self.root)
            raise DataError(describe_invalid_root(self.root))
        self._check_kind()
        found = self._list_lmdb() if self.is_lmdb else self._list_folders()
        check_name(self.root)
        self.clips = {clip.name: clip for clip in found}
        if not self.clips:
            reject_videos(self.root)
            raise DataError(
                f'{self.root} contains no clips. Expected one subfolder of images ({", ".join(IMAGE_SUFFIXES)}) per '
                f'clip. Some commands also accept videos ({", ".join(VIDEO_SUFFIXES[:4])}, etc.).'
            )

    @property
    def has_single_images(self) -> bool:
        """True if every clip has one frame."""
        return all(len(clip.frames) == 1 for clip in self.clips.values())

    def name_images_like(self, known: Iterable[str]) -> None:
        """Rename images, and the clips of an LMDB, so that they match the ``known`` names.

        Images lose a common suffix, such as ``x4`` in DIV2K. LMDB keys are matched without the folders that BasicSR's
        script includes if it runs on an official download: ``X4/000`` in REDS, or ``scene/input`` in DVD.
        """
        known = list(known)
        if self.has_single_images and (suffix := common_suffix(known, list(self.clips))):
            self.clips = {name.removesuffix(suffix): clip for name, clip in self.clips.items()}
        elif self.is_lmdb and self.clips.keys().isdisjoint(known):
            partners = {_DOWNLOAD_FOLDER.sub('', name): name for name in known}
            renamed = {partners.get(_DOWNLOAD_FOLDER.sub('', name), name): clip for name, clip in self.clips.items()}
            if len(renamed) == len(self.clips):
                self.clips = renamed

    def _check_kind(self) -> None:
        """Raise DataError if the dataset's format (LMDB or folders) does not match ``is_lmdb``."""
        if (self.root / 'data.mdb').exists() and not self.is_lmdb:
            raise DataError(f'{self.root} is an LMDB, not a folder of clips. Set io_backend.type: lmdb.')
        if self.is_lmdb and not _looks_like_lmdb(self.root):
            reject_videos(self.root)
            if any(self._list_folders()):
                raise DataError(f'{self.root} is a folder of clips, not an LMDB. Set io_backend.type: disk.')

    def _list_folders(self) -> Iterable[Clip]:
        try:
            folders = find_clip_folders(self.root, self.subfolder, self._without)
        except FlatFolderError:
            if not self._allow_images:
                raise
            yield from (Clip(name, (file,)) for name, file in find_images(self.root, self._without).items())
            return
        for name, frames in folders.items():
            below = (Path(name) / self.subfolder).as_posix()
            yield Clip(name, tuple(f'{below}/{frame}' for frame in frames))

    def _list_lmdb(self) -> Iterable[Clip]:
        keys: dict[str, list[str]] = {}
        sizes: dict[str, tuple[int, int]] = {}
        for record in read_records(self.root):
            if sizes.setdefault(record.clip, record.size) != record.size:
                raise DataError(
                    f'{self.root}/meta_info.txt: frame {record.key} has size {record.size}, but the other frames in '
                    f'the clip have size {sizes[record.clip]}.'
                )
            keys.setdefault(record.clip, []).append(record.key)
        check_lmdb(self.root)
        for name in sorted(keys):
            yield Clip(name, tuple(sorted(keys[name], key=frame_order)), sizes[name], is_lmdb=True)

    def read(self, clip: Clip, index: int, *, strict: bool = False) -> np.ndarray:
        """Read a frame.

        Returns:
            An image (h, w, 3), BGR, uint8. For a raw record, this is a view that is valid while the dataset is open.

        Raises:
            DataError: The frame is missing, is corrupt, or differs in size from its clip. With ``strict``, also raised
                if the frame has 16 bits per channel or transparent pixels.
        """
        return self.decode(self.read_bytes(clip, index), clip, index, strict=strict)

    def decode(
        self,
        content: bytes | memoryview,
        clip: Clip,
        index: int,
        *,
        strict: bool = False,
        on_loss: Callable[[str], None] | None = None,
    ) -> np.ndarray:
        """Decode a frame from the bytes returned by ``read_bytes``. See ``read`` for the return value and exceptions.

        If the conversion to 8-bit RGB is lossy, ``on_loss`` receives the reason. Without ``on_loss``, ``strict`` raises
        DataError instead.
        """

        def reject(loss: str) -> None:
            if strict:
                raise DataError(f'{self.where(clip, index)} {loss}. {self.how_to_convert}')

        if self.is_lmdb and is_raw(content):
            image = decode_raw(content, self._source(clip, index))
        else:
            image = decode_frame(content, self._source(clip, index), on_loss=on_loss or reject)
        if clip.size is not None and image.shape[:2] != clip.size:
            raise DataError(
                f'{self.where(clip, index)} is {image.shape[0]}x{image.shape[1]} pixels (h x w), but the frame size of '
                f'this clip is {clip.size[0]}x{clip.size[1]}.'
            )
        return image

    @property
    def how_to_convert(self) -> str:
        """An error message hint that shows the command for converting the dataset to 8-bit RGB."""
        root = self.root if self.root.name.strip('.') else self.root.resolve()  # . and .. have no usable name
        target = root.with_name(f'{root.stem}_rgb{root.suffix}')
        command = f'dlvr data prepare {format_command(self.root)} {format_command(target)} --lossy'
        return f'Convert it to 8-bit RGB first: {command}'

    def check_frames(self, clips: Iterable[Clip]) -> None:
        """Check the image headers to verify that the frames can be losslessly converted to 8-bit RGB.

        At most 10,000 evenly spaced frames are checked. Up to 50 frames with an alpha channel are decoded to check that
        they are opaque. The remaining frames are checked when they are read.

        Raises:
            DataError: A frame has more than 8 bits per channel or transparent pixels. Unreadable frames are reported
                later by ``read``.
        """
        try:
            self._check_headers([(clip, i) for clip in clips for i in range(1 if self.is_lmdb else len(clip.frames))])
        finally:
            self._lmdb = None  # an open LMDB environment must not be inherited by a fork or opened twice in a process

    def _check_headers(self, frames: Sequence[tuple[Clip, int]]) -> None:
        if self.is_lmdb and frames and is_raw(self._find_record(*frames[0])):  # then all records are raw
            return
        with_alpha = []
        for clip, index in frames[:: -(-len(frames) // _MOST_HEADERS) or 1]:
            channels = self._read_channels(clip, index)
            if channels is not None and channels.num_bits > 8:
                raise DataError(
                    f'{self.where(clip, index)} has {channels.num_bits} bits per channel. {self.how_to_convert}'
                )
            if channels is not None and channels.has_alpha:
                with_alpha.append((clip, index))
        for clip, index in with_alpha[:: -(-len(with_alpha) // _MOST_DECODED) or 1]:
            self.read(clip, index, strict=True)

    def starts_transparent(self, clip: Clip) -> bool:
        """Return True if the first frame of a clip is a file with transparent pixels."""
        channels = None if self.is_lmdb else self._read_channels(clip, 0)
        has_alpha = channels is not None and channels.has_alpha
        return has_alpha and read_opacity(self.read_bytes(clip, 0), self._source(clip, 0)) is not None

    def _read_channels(self, clip: Clip, index: int) -> Channels | None:
        """Return the channel information from a frame's header, or None if the header cannot be read."""
        source = self._source(clip, index)
        try:
            if self.is_lmdb:
                return read_channels(io.BytesIO(self._find_record(clip, index)[:_HEADER]), source)
            with open_regular(source) as file:
                return read_channels(file, source)
        except DataError:
            return None

    def read_bytes(self, clip: Clip, index: int) -> bytes | memoryview:
        """Return the stored bytes of a frame without decoding them. Raise DataError if it is missing or empty."""
        if self.is_lmdb:
            content = self._find_record(clip, index)
        else:
            content = read_regular(self.root / clip.frames[index], most_bytes=MOST_BYTES_OF_IMAGE)
        if not content:
            raise DataError(f'{self._source(clip, index)} is empty.')
        if isinstance(content, memoryview) and not is_raw(content):  # it is about to be read in full
            prefetch([np.frombuffer(content, np.uint8)])
        return content

    def _find_record(self, clip: Clip, index: int) -> memoryview | bytes:
        if self._lmdb is None:
            self._lmdb = open_lmdb(self.root)
            _open_stores.add(self)
        return self._lmdb.get(clip.frames[index])

    def read_frames(self, clip: Clip, indices: Iterable[int] | None = None) -> Iterator[np.ndarray]:
        """Yield frames of a clip (all by default). Raise DataError if they differ in size or are not 8-bit RGB."""
        for index in range(len(clip.frames)) if indices is None else indices:
            image = self.read(clip, index, strict=True)
            clip = replace(clip, size=image.shape[:2])
            yield image

    def where(self, clip: Clip, index: int) -> str:
        """Return the location of a frame for use in error messages."""
        return f'{self._source(clip, index)} (clip {clip.name}, frame {index})'

    def _source(self, clip: Clip, index: int) -> str:
        frame = clip.frames[index]
        return f'key {frame} of {self.root}' if self.is_lmdb else str(self.root / frame)

    def __getstate__(self) -> dict[str, object]:
        """Exclude the open LMDB reader from pickling, so that a spawned worker opens its own."""
        return {**self.__dict__, '_lmdb': None}


_open_stores: WeakSet[ClipStore] = WeakSet()


def release_lmdbs() -> None:
    """Close the LMDB of every ``ClipStore``. Its next read opens the LMDB again."""
    while _open_stores:
        _open_stores.pop()._lmdb = None


def _looks_like_lmdb(root: Path) -> bool:
    """Return True if a path contains an LMDB file or has the ``.lmdb`` extension."""
    return root.suffix == '.lmdb' or (root / 'data.mdb').exists()


def read_records(root: str | Path) -> Iterator[Record]:
    """Parse the ``meta_info.txt`` of an LMDB dataset. Raise DataError if it is missing or has a malformed line."""
    path = Path(root) / 'meta_info.txt'
    if not path.exists():
        raise DataError(f'{path} is missing. Either {root} is not an LMDB clip dataset, or it is incomplete.')
    for number, line in enumerate(read_lines(path), start=1):
        if not line.strip():
            continue
        match = _LMDB_META_LINE.fullmatch(line)
        if match is None or '/' not in match['key']:
            raise DataError(f'{path}, line {number}: expected "clip/frame.png (h,w,c) level", got {line!r}.')
        size = (int(match['height']), int(match['width']))
        yield Record(match['key'], match['suffix'], size, match['checksum'])


def read_meta_info(path: str | Path) -> dict[str, tuple[int, tuple[int, int]]]:
    """Parse a meta info file with lines ``clip frames (h,w,c)``, and return the frame count and size (h, w) per clip.

    An LMDB's ``meta_info.txt``, which has one line per frame, is also accepted. It replaces the LMDB's
    ``meta_info_clips.txt`` if that file does not exist, because BasicSR's script does not write it.

    Raises:
        DataError: The file is missing, is empty or has a malformed line.
    """
    path = Path(path)
    if path.name == 'meta_info_clips.txt' and _looks_like_lmdb(path.parent) and not os.path.lexists(path):
        if not path.parent.is_dir():
            raise DataError(f'dataroot_gt: {describe_invalid_root(path.parent)}')
        path = path.with_name('meta_info.txt')
    if path.is_dir() or not path.exists():
        raise DataError(f'meta_info_file: {path} {what_is_wrong_with(path, wanted="a file")}')
    info: dict[str, tuple[int, tuple[int, int]]] = {}
    for number, line in read_list(path).items():
        if match := _META_LINE.fullmatch(line):
            clip, length = match['name'], int(match['number'])
        elif (match := _LMDB_META_LINE.fullmatch(line)) and (clip := match['key'].rpartition('/')[0]):
            length = info.get(clip, (0,))[0] + 1
        else:
            raise DataError(
                f'{path}, line {number}: expected "clip frames (h,w,c)" or "clip/frame.png (h,w,c) level", got '
                f'{line!r}.'
            )
        info[clip] = (length, (int(match['height']), int(match['width'])))
    if not info:
        raise DataError(f'{path} is empty. Expected one line "clip frames (h,w,c)" per clip.')
    return info


def format_meta_line(name: str, num_frames: int, size: tuple[int, ...]) -> str:
    """Format the line for a clip in a meta info file. Only the first two entries of ``size``, (h, w), are used.

    >>> format_meta_line('000', 100, (720, 1280)).strip()
    '000 100 (720,1280,3)'
    """
    return f'{name} {num_frames} ({size[0]},{size[1]},3)\n'


def describe_missing(clip: Clip) -> str | None:
    """Return the predicate of a message about the gaps in a clip's numbering, or None if there are none."""
    if not (missing := find_missing(clip.frame_names)):
        return None
    return (
        f'is missing frames: {missing}. Add them, move each part into its own clip folder, or renumber the frames if '
        'they are consecutive. For unrelated photographs, pass their own folder instead of its parent.'
    )


def check_gaps(store: ClipStore, clip: Clip, *, strict: bool = False) -> None:
    """Raise DataError if frames are missing from a clip's numbering.

    Without ``strict``, a gap in names that are not plain numbers is a warning, so that existing datasets still train.
    """
    if problem := describe_missing(clip):
        message = f'Clip {clip.name} in {store.root} {problem}'
        if strict or clip.has_plain_numbers:
            raise DataError(message)
        log_once(message)


def check_pair(gt_store: ClipStore, lq_store: ClipStore, name: str) -> None:
    """Raise DataError unless a clip has the same frame names in the ground-truth and low-quality datasets.

    The low-quality names can have a common suffix, such as ``00000000x4.png``.
    """
    for store in (gt_store, lq_store):
        if name not in store.clips:
            raise DataError(f'Clip {name} is missing from {store.root}.')
    gt_names, lq_names = (store.clips[name].frame_names for store in (gt_store, lq_store))
    if gt_names == lq_names or len(gt_names) == len(lq_names) == 1:  # single images are paired by their clip names
        return
    suffix = common_suffix(gt_names, lq_names)
    plain = [frame.removesuffix(suffix) for frame in lq_names]
    for store, some, others in ((gt_store, set(gt_names), plain), (lq_store, set(plain), gt_names)):
        for frame in others:
            if frame not in some:
                raise DataError(
                    f'Clip {name} has {len(lq_names)} frames in {lq_store.root}, and {len(gt_names)} in '
                    f'{gt_store.root}. Frame {name}/{frame} is missing from {store.root}.'
                )


def describe_unrelated(store: ClipStore, clip: Clip) -> str | None:
    """Return a warning message if the first frames of a clip look like unrelated images, or None otherwise."""
    try:
        frames = [store.read(clip, index) for index in range(min(len(clip.frames), _NUM_FRAMES))]
    except DataError:  # reported by the code that reads all frames
        return None
    thumbnails = [cv2.resize(each, (8, 8), interpolation=cv2.INTER_AREA).mean(2).ravel() for each in frames]
    correlations = [np.corrcoef(a, b)[0, 1] for a, b in pairwise(thumbnails) if min(a.std(), b.std()) > 2]
    is_one_size = len({each.shape for each in frames}) == 1
    if is_one_size and (len(correlations) < 3 or np.median(correlations) >= _LEAST_CORRELATION):
        return None
    return (
        'seems to contain unrelated images, but is used as a video. To use them as single images, pass the folder that '
        'directly contains them.'
    )
