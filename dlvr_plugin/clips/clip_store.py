"""Clips of frames in folders or in an LMDB: which there are, and how a frame is read."""

import io
import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

import numpy as np

from dlvr_plugin.clips.clip_folders import IMAGE_SUFFIXES as IMAGE_SUFFIXES
from dlvr_plugin.clips.clip_folders import FlatFolderError, common_suffix, find_clip_folders, find_images
from dlvr_plugin.clips.clip_folders import by_number as by_number
from dlvr_plugin.clips.images import Channels, DecodeFlag, decode_frame, decode_image, read_channels
from dlvr_plugin.clips.lmdb_records import LmdbFile, RawRecord, find_lmdb_problem, is_raw, open_lmdb, prefetch
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.files import what_is_wrong_with
from dlvr_plugin.core.regular_files import MOST_BYTES_OF_IMAGE, check_name, open_regular, read_list, read_regular

_MOST_HEADERS, _MOST_DECODED = 10_000, 50  # frames that are looked at before a run
_HEADER = 2**12  # bytes at the beginning of a record
_META_LINE = re.compile(r'(?P<name>\S+) (?P<number>\d+) \((?P<height>\d+),(?P<width>\d+)(,\d+)?\)')
_LMDB_META_LINE = re.compile(
    r'(?P<key>\S+)\.(?P<suffix>\w+) \((?P<height>\d+),(?P<width>\d+)(,\d+)?\) \d+( (?P<checksum>[0-9a-f]{8}))?'
)


@dataclass(frozen=True)
class Clip:
    """Frames that follow one another."""

    name: str
    frames: tuple[str, ...]  # file of each frame below the root, or its LMDB key, in the order of time
    size: tuple[int, int] | None = None  # height and width of every frame, None where it is not known yet

    def frame_name(self, index: int) -> str:
        """Return the name of a frame without its clip and its extension."""
        return Path(self.frames[index]).stem


@dataclass(frozen=True)
class Record:
    """A line of the ``meta_info.txt`` of an LMDB, ``clip/frame.png (h,w,c) level [checksum]``."""

    key: str  # ``clip/frame``
    suffix: str  # 'png', or 'npy' for a raw one
    size: tuple[int, int]
    checksum: str | None = None  # CRC-32, 8 hexadecimal digits; None in an LMDB of the framework's own

    @property
    def clip(self) -> str:
        """Name of its clip."""
        return self.key.rsplit('/', 1)[0]

    def __str__(self) -> str:
        level = 0 if self.suffix == 'npy' else 1
        line = f'{self.key}.{self.suffix} ({self.size[0]},{self.size[1]},3) {level}'
        return f'{line} {self.checksum}' if self.checksum else line


class NoClipsError(DataError):
    """A folder in which there are no clips."""


class ClipStore:
    """Clips below one root.

    Args:
        root: Folder of clip folders, or an LMDB as the framework or ``dlvr data prepare`` makes it.
        is_lmdb: Whether the root is an LMDB; None looks.
        subfolder: Where the frames lie below a clip's folder.
        allow_images: Accept a flat folder of images. Each image is then a clip of one frame.

    Raises:
        DataError: The root does not exist, holds no clips, or is an LMDB that is not finished or cut off.
    """

    def __init__(
        self, root: str | Path, *, is_lmdb: bool | None = None, subfolder: str = '', allow_images: bool = True
    ) -> None:
        self.root, self.subfolder, self._allow_images = Path(root), subfolder, allow_images and not subfolder
        self.is_lmdb = _looks_like_lmdb(self.root) if is_lmdb is None else is_lmdb
        self._lmdb: LmdbFile | None = None  # opened at the first read
        if not self.root.is_dir():
            raise DataError(f'{self.root} {what_is_wrong_with(self.root, wanted="a folder")}')
        self._check_kind()
        found = self._list_lmdb() if self.is_lmdb else self._list_folders()
        check_name(self.root)
        self.clips = {clip.name: clip for clip in found}
        if not self.clips:
            raise NoClipsError(f'{self.root} holds no clips: no folder with images ({", ".join(IMAGE_SUFFIXES)}).')

    @property
    def has_single_images(self) -> bool:
        """True if every clip has one frame."""
        return all(len(clip.frames) == 1 for clip in self.clips.values())

    def name_images_like(self, known: Iterable[str]) -> None:
        """Remove a suffix that follows known names in the names of all single images, such as the ``x4`` of DIV2K."""
        if self.has_single_images and (suffix := common_suffix(known, list(self.clips))):
            self.clips = {name.removesuffix(suffix): clip for name, clip in self.clips.items()}

    def _check_kind(self) -> None:
        """Demand an LMDB, or folders, as was said."""
        if (self.root / 'data.mdb').exists() and not self.is_lmdb:
            raise DataError(f'{self.root} is an LMDB, not a folder of clips. Set io_backend.type: lmdb.')
        if self.is_lmdb and not _looks_like_lmdb(self.root) and any(self._list_folders()):
            raise DataError(f'{self.root} is a folder of clips, not an LMDB. Set io_backend.type: disk.')

    def _list_folders(self) -> Iterable[Clip]:
        try:
            folders = find_clip_folders(self.root, self.subfolder)
        except FlatFolderError:
            if not self._allow_images:
                raise
            yield from (Clip(name, (file,)) for name, file in find_images(self.root).items())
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
                    f'{self.root}/meta_info.txt: frame {record.key} is {record.size}, its clip is {sizes[record.clip]}.'
                )
            keys.setdefault(record.clip, []).append(record.key)
        if problem := find_lmdb_problem(self.root):
            raise DataError(problem)
        for name in sorted(keys):
            yield Clip(name, tuple(sorted(keys[name], key=by_number)), sizes[name])

    def read(self, clip: Clip, index: int, *, strict: bool = False) -> np.ndarray:
        """Read a frame.

        Returns:
            Image (h, w, 3), BGR, uint8; of a raw record a view that is valid as long as the store.

        Raises:
            DataError: The frame is missing, damaged, or of another size than its clip; or, if ``strict``, 8-bit RGB
                cannot hold it: it has 16 bits a channel, or transparent pixels.
        """
        return self.decode(self.read_bytes(clip, index), clip, index, strict=strict)

    def decode(
        self,
        content: bytes | RawRecord,
        clip: Clip,
        index: int,
        *,
        strict: bool = False,
        flag: DecodeFlag = 'color',
        on_loss: Callable[[str], None] | None = None,
    ) -> np.ndarray:
        """Decode a frame from what ``read_bytes`` returned; otherwise as ``read``.

        Another ``flag`` than 'color' gives what ``decode_image`` gives. What 8-bit RGB cannot hold is told ``on_loss``
        in words; by default it is an error if ``strict``, and nothing else.
        """

        def refuse(loss: str) -> None:
            if strict:
                raise DataError(f'{self.where(clip, index)} {loss}. {self.how_to_convert}')

        if isinstance(content, RawRecord):
            image = content.decode()
        elif flag == 'color':
            image = decode_frame(content, self._source(clip, index), on_loss=on_loss or refuse)
        else:
            image = decode_image(content, self._source(clip, index), flag=flag)
        if clip.size is not None and image.shape[:2] != clip.size:
            raise DataError(
                f'{self.where(clip, index)} is {image.shape[0]}x{image.shape[1]} pixels (h x w), but its clip is '
                f'{clip.size[0]}x{clip.size[1]}.'
            )
        return image

    @property
    def how_to_convert(self) -> str:
        """What to do about frames that 8-bit RGB cannot hold."""
        root = self.root if self.root.name.strip('.') else self.root.resolve()  # . and .. are no names
        target = root.with_name(f'{root.stem}_rgb{root.suffix}')
        command = f'dlvr data prepare {shlex.quote(str(self.root))} {shlex.quote(str(target))} --lossy'
        return f'Convert it to 8-bit RGB first: {command}'

    def check_frames(self, clips: Iterable[Clip]) -> None:
        """Demand, before the work, frames that 8-bit RGB can hold, by their headers.

        Of more than 10,000 frames so many are looked at, spread evenly. Whether those with an alpha channel are opaque
        is seen in up to 50 of them. What is left is refused when it is read.

        Raises:
            DataError: A frame that ``read`` refuses if it is strict. What cannot be read is left to that.
        """
        try:
            self._check_headers([(clip, i) for clip in clips for i in range(1 if self.is_lmdb else len(clip.frames))])
        finally:
            self._lmdb = None  # an environment that is open must not meet a fork, nor a second one of this process

    def _check_headers(self, frames: Sequence[tuple[Clip, int]]) -> None:
        if self.is_lmdb and frames and is_raw(self._find_record(*frames[0])):  # and so are all others
            return
        with_alpha = []
        for clip, index in frames[:: -(-len(frames) // _MOST_HEADERS) or 1]:
            channels = self._read_channels(clip, index)
            if channels is not None and channels.num_bits > 8:
                raise DataError(
                    f'{self.where(clip, index)} has {channels.num_bits} bits a channel. {self.how_to_convert}'
                )
            if channels is not None and channels.has_alpha:
                with_alpha.append((clip, index))
        for clip, index in with_alpha[:: -(-len(with_alpha) // _MOST_DECODED) or 1]:
            self.read(clip, index, strict=True)

    def _read_channels(self, clip: Clip, index: int) -> Channels | None:
        """Return what channels a frame has; None for what cannot be read."""
        source = self._source(clip, index)
        try:
            if self.is_lmdb:
                return read_channels(io.BytesIO(self._find_record(clip, index)[:_HEADER]), source)
            with open_regular(source) as file:
                return read_channels(file, source)
        except DataError:
            return None

    def read_bytes(self, clip: Clip, index: int) -> bytes | RawRecord:
        """Read a frame as it is stored; ``Raises:`` as ``read``, where it is missing."""
        source = self._source(clip, index)
        if not self.is_lmdb:
            content: bytes | memoryview = read_regular(self.root / clip.frames[index], most_bytes=MOST_BYTES_OF_IMAGE)
        else:
            content = self._find_record(clip, index)
            if is_raw(content):
                return RawRecord(content, source)
        if not content:
            raise DataError(f'{source} is empty.')
        if isinstance(content, memoryview):  # in the map of an LMDB, and read whole in a moment
            prefetch([np.frombuffer(content, np.uint8)])
        return bytes(content)

    def _find_record(self, clip: Clip, index: int) -> memoryview | bytes:
        if self._lmdb is None:
            self._lmdb = open_lmdb(self.root)
        return self._lmdb.get(clip.frames[index])

    def read_frames(self, clip: Clip, indices: Iterable[int] | None = None) -> Iterator[np.ndarray]:
        """Read frames of a clip, strictly, all of them by default, and demand one size of them; see ``read``."""
        for index in range(len(clip.frames)) if indices is None else indices:
            image = self.read(clip, index, strict=True)
            clip = replace(clip, size=image.shape[:2])
            yield image

    def where(self, clip: Clip, index: int) -> str:
        """Return what an error calls a frame."""
        return f'{self._source(clip, index)} (clip {clip.name}, frame {index})'

    def _source(self, clip: Clip, index: int) -> str:
        frame = clip.frames[index]
        return f'key {frame} of {self.root}' if self.is_lmdb else str(self.root / frame)

    def __getstate__(self) -> dict[str, object]:
        """Leave the open reader behind: a spawned worker opens its own."""
        return {**self.__dict__, '_lmdb': None}


def _looks_like_lmdb(root: Path) -> bool:
    """Tell whether a path is an LMDB, or is named as one."""
    return root.suffix == '.lmdb' or (root / 'data.mdb').exists()


def find_png_loss(content: bytes | RawRecord) -> str | None:
    """Return what a PNG holds by its header that 8-bit RGB cannot, None for nothing. For older programs."""
    if isinstance(content, RawRecord) or content[:4] != b'\x89PNG':
        return None
    if content[24] == 16:  # bits a sample, then the type of colour, follow the size in the header
        return 'has 16 bits a channel'
    return 'has an alpha channel' if content[25] in (4, 6) else None


def read_records(root: str | Path) -> Iterator[Record]:
    """Read the ``meta_info.txt`` of an LMDB; one that is missing, or has a line of another form, is a DataError."""
    path = Path(root) / 'meta_info.txt'
    if not path.exists():
        raise DataError(f'{path} is missing: {root} is no LMDB of clips, or one that was not finished.')
    for number, line in read_list(path).items():
        match = _LMDB_META_LINE.fullmatch(line)
        if match is None or '/' not in match['key']:
            raise DataError(f'{path}, line {number}: expected "clip/frame.png (h,w,c) level", got {line!r}.')
        size = (int(match['height']), int(match['width']))
        yield Record(match['key'], match['suffix'], size, match['checksum'])


def read_meta_info(path: str | Path) -> dict[str, tuple[int, tuple[int, int]]]:
    """Return number of frames and size (h, w) by clip, of a meta file of lines ``clip frames (h,w,c)``.

    Raises:
        DataError: The file is missing, or a line has another form.
    """
    path = Path(path)
    if path.is_dir() or not path.exists():
        raise DataError(f'meta_info_file: {path} {what_is_wrong_with(path, wanted="a file")}')
    info = {}
    for number, line in read_list(path).items():
        match = _META_LINE.fullmatch(line)
        if match is None:
            raise DataError(f'{path}, line {number}: expected "clip frames (h,w,c)", got {line!r}.')
        info[match['name']] = (int(match['number']), (int(match['height']), int(match['width'])))
    return info


def format_meta_line(name: str, num_frames: int, size: tuple[int, ...]) -> str:
    """Return the line of a clip in a meta file, as ``read_meta_info`` takes it; ``size`` begins with (h, w).

    >>> format_meta_line('000', 100, (720, 1280)).strip()
    '000 100 (720,1280,3)'
    """
    return f'{name} {num_frames} ({size[0]},{size[1]},3)\n'


def missing_frames(clip: Clip) -> list[str]:
    """Return the names that a clip of numbered frames lacks between its first and its last; any even step is fine."""
    names = [clip.frame_name(index) for index in range(len(clip.frames))]
    if len(names) < 2 or not all(name.isdecimal() for name in names):
        return []
    numbers, width = [int(name) for name in names], len(names[0])
    step = max(1, min(after - before for before, after in pairwise(numbers)))
    present = set(numbers)
    return [f'{number:0{width}d}' for number in range(numbers[0], numbers[-1], step) if number not in present]


def check_pair(gt_store: ClipStore, lq_store: ClipStore, name: str) -> None:
    """Demand that a clip has the same frames, by name, in both stores.

    Those of low quality may have one suffix after all names, such as ``00000000x4.png``.

    Raises:
        DataError: The clip or a frame is missing in one of them.
    """
    for store in (gt_store, lq_store):
        if name not in store.clips:
            raise DataError(f'Clip {name} is missing in {store.root}.')
    gt_names, lq_names = ([Path(frame).stem for frame in store.clips[name].frames] for store in (gt_store, lq_store))
    if gt_names == lq_names or len(gt_names) == len(lq_names) == 1:  # single images are paired by their clip names
        return
    suffix = common_suffix(gt_names, lq_names)
    plain = [frame.removesuffix(suffix) for frame in lq_names]
    for store, some, others in ((gt_store, set(gt_names), plain), (lq_store, set(plain), gt_names)):
        for frame in others:
            if frame not in some:
                raise DataError(f'Frame {name}/{frame} is missing in {store.root}.')
