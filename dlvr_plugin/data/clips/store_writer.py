"""A resumable writer for frame datasets. If the process is killed, only the last few frames are lost.

The dataset is first written to a hidden folder next to the output path, along with a journal of the frames written so
far. When the dataset is complete, the folder is renamed to the output path.
"""

import hashlib
import json
import os
import secrets
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, get_args

import cv2
import lmdb
import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Codec
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import free_name, naming, partial_path, write_atomic
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.filesystem.outputs import has_stamp
from dlvr_plugin.core.filesystem.outputs import stamp as with_stamp
from dlvr_plugin.core.filesystem.regular_files import read_json, read_regular
from dlvr_plugin.core.filesystem.removal import Proof, foreign_files, is_plain_file, remove_own
from dlvr_plugin.core.platforms import FileInUseError, rename
from dlvr_plugin.data.clips.clip_folders import DESCRIPTION, frame_order
from dlvr_plugin.data.clips.clip_store import Record, format_meta_line
from dlvr_plugin.data.clips.lmdb_records import encode_raw
from dlvr_plugin.data.clips.provenance import (
    ANY_SCRIPT,
    GROUND_TRUTH,
    PIXELS,
    SOURCE_FILES,
    STAMPED,
    WARNINGS,
    read_description,
)
from dlvr_plugin.stored.datasets import upgrade_journal

CODECS: tuple[Codec, ...] = get_args(Codec)

_COMMIT_BYTES = 2**26  # the size of a write batch, which is the most that is lost if the process is killed
_NOT_SETTINGS = (WARNINGS, ANY_SCRIPT, STAMPED, PIXELS, GROUND_TRUTH, SOURCE_FILES)
_META_FILES = ('meta_info.txt', 'meta_info_clips.txt')
_JOURNAL = '.journal.jsonl'


@dataclass(frozen=True)
class EncodedFrame:
    """A frame encoded for storage in a dataset."""

    key: str  # ``clip/frame``
    suffix: str  # 'npy' for a raw frame, or 'png'
    size: tuple[int, int]
    content: bytes
    stamp: str  # identifies the source file and its current version
    pixels: str = ''  # a checksum of the image, which does not depend on the codec


def encode_frame(image: np.ndarray, *, codec: Codec, key: str, stamp: str) -> EncodedFrame:
    """Encode an image (h, w, 3), BGR, uint8, as a raw or PNG frame."""
    if codec == 'raw':
        content, suffix = encode_raw(image), 'npy'
    else:
        content, suffix = cv2.imencode('.png', image, [cv2.IMWRITE_PNG_COMPRESSION, 1])[1].tobytes(), 'png'
    pixels = f'{image.shape[1]} {zlib.crc32(np.ascontiguousarray(image).data):08x}'
    return EncodedFrame(key, suffix, (image.shape[0], image.shape[1]), content, stamp, pixels)


def short_digest(lines: Iterable[str]) -> str:
    """Return a 64-bit hex digest of some strings."""
    return hashlib.sha256('\n'.join(lines).encode(errors='surrogatepass')).hexdigest()[:16]


class _LmdbSink:
    """Writes frames as LMDB records."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        is_new = not (folder / 'data.mdb').exists()
        try:
            with self._writing():
                # The folder exists, and on Windows, py-lmdb would try to create it under a garbled name.
                self.env = lmdb.open(str(folder), map_size=2**24, lock=False, max_readers=1, create=False)
        except OSError:
            if is_new:  # an incomplete header would prevent resuming
                remove_own(folder / 'data.mdb')
            raise
        self.page_size = self.env.stat()['psize']

    def put(self, frames: Sequence[EncodedFrame]) -> None:
        info = self.env.info()
        used = (info['last_pgno'] + 1) * self.page_size
        needed = used + 2 * sum(len(frame.content) for frame in frames) + 2**24
        with self._writing():
            if needed > info['map_size']:
                self.env.set_mapsize(needed + _COMMIT_BYTES)  # Windows allocates the whole map on disk
            with self.env.begin(write=True) as transaction:
                for frame in frames:
                    transaction.put(frame.key.encode(), frame.content)

    @contextmanager
    def _writing(self) -> Iterator[None]:
        try:
            yield
        except lmdb.Error as error:
            raise OSError(
                f'Failed to write to {self.folder}: {error}. Run the same command again to resume.'
            ) from error

    def has(self, record: Record) -> bool:
        with self.env.begin() as transaction:
            return transaction.cursor().set_key(record.key.encode())  # ``get`` would read the whole record

    def keep_only(self, keys: set[str]) -> None:
        wanted = {key.encode() for key in keys}
        with self._writing(), self.env.begin(write=True) as transaction:
            if transaction.stat()['entries'] == len(keys):
                return
            for key in list(transaction.cursor().iternext(values=False)):
                if key not in wanted:
                    transaction.delete(key)

    def close(self) -> None:
        used = (self.env.info()['last_pgno'] + 1) * self.page_size
        self.env.close()
        if (self.folder / 'data.mdb').stat().st_size > used:
            os.truncate(self.folder / 'data.mdb', used)


class _FolderSink:
    """Writes frames as files, with one folder per clip."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def _path(self, key: str, suffix: str) -> Path:
        return self.folder / f'{key}.{suffix}'

    def put(self, frames: Sequence[EncodedFrame]) -> None:
        for frame in frames:
            path = self._path(frame.key, frame.suffix)
            path.parent.mkdir(parents=True, exist_ok=True)
            write_atomic(path, with_stamp(frame.content, path.suffix))

    def has(self, record: Record) -> bool:
        return self._path(record.key, record.suffix).is_file()

    def keep_only(self, keys: set[str]) -> None:
        for folder, _, files in os.walk(self.folder, topdown=False):
            clip = Path(folder).relative_to(self.folder).as_posix()
            for name in files if clip != '.' else ():
                if name.startswith('.') or f'{clip}/{Path(name).stem}' not in keys:
                    remove_own(Path(folder) / name)
            if not os.listdir(folder):
                remove_own(Path(folder))

    def close(self) -> None:
        pass


class StoreWriter:
    """Writes frames to a new dataset, or resumes writing a dataset after an interruption.

    Each source file is identified by a "stamp", a string that changes whenever the file changes.

    Args:
        target: The output path. An LMDB is written if it ends in ``.lmdb``, and one folder per clip otherwise.
        description: JSON-serializable metadata (the source and the preparation settings) to save with the dataset.
        force: Overwrite an existing dataset, or restart an incomplete one that was created with different settings.

    Attributes:
        records: The ``(record, stamp)`` pair of each frame written so far, keyed by frame key.
        ended: The number of frames dropped from scenes that are too short, keyed by stamp. Contains only multi-frame
            sources that have been fully processed.
        warnings: Warnings about incomplete source files, keyed by stamp. They are saved in the dataset's metadata.

    Raises:
        FileExistsError: The target already exists and ``force`` is False.
        DataError: The target is not a dataset, or was started with different settings.
        InUseError: Another process is writing the dataset.
    """

    def __init__(self, target: Path, description: Mapping[str, Any], *, force: bool = False) -> None:
        self.target, self.description, self.folder = target, description, partial_path(target)
        self._lock = FolderLock(lock_beside(target), target)
        self._lock.acquire()
        try:
            self._begin(force)
        except BaseException:
            self._lock.release()
            raise

    def _begin(self, force: bool) -> None:
        target, description = self.target, self.description
        check_replaceable(target)
        if target.exists() and not force:
            raise FileExistsError(f'{target} already exists. Use --force to overwrite it.')
        if self.folder.is_symlink():  # this program never creates such a link, and it could point anywhere
            remove_own(self.folder)
        self.folder.mkdir(exist_ok=True)
        self.records: dict[str, tuple[Record, str]] = {}
        self.ended: dict[str, int] = {}
        self.warnings: dict[str, str] = {}
        self._clip_sizes: dict[str, tuple[str, tuple[int, int]]] = {}
        self._pending: list[EncodedFrame] = []
        self._pending_bytes = 0
        self._pixels: dict[str, str] = {}
        previous = unfinished_settings(self.target)
        if previous is not None and previous != dict(description) and not force:
            changed = changed_settings(self.folder, description)
            raise DataError(
                f'{target} was started with different settings ({", ".join(changed)}). Use the original settings to '
                'resume, or pass --force to start over.'
            )
        if previous != dict(description):
            for path in self.folder.iterdir():
                remove_own(path)
            self._describe({**description, ANY_SCRIPT: True, STAMPED: True})
        self._sink = _LmdbSink(self.folder) if target.suffix == '.lmdb' else _FolderSink(self.folder)
        self._read_journal()
        self._journal = (self.folder / _JOURNAL).open('a', encoding='utf-8')

    def _describe(self, content: Mapping[str, Any]) -> None:
        write_atomic(self.folder / DESCRIPTION, json.dumps(content, indent=2).encode())

    def _read_journal(self) -> None:
        path = self.folder / _JOURNAL
        if not path.exists():
            return
        content = read_regular(path)
        whole = content.rfind(b'\n') + 1
        if whole < len(content):  # the process was killed in the middle of a line
            os.truncate(path, whole)
        entries = [json.loads(line) for line in content[:whole].splitlines()]
        upgrade_journal(entries, self.description)
        for entry in entries:
            stamp = entry.pop('stamp')
            if 'key' not in entry:
                self._end(stamp, entry['num_short'], entry['warning'])
                continue
            pixels = entry.pop('pixels')
            record = Record(**{**entry, 'size': tuple(entry['size'])})
            if self._sink.has(record):
                self.records[record.key], self._pixels[record.key] = (record, stamp), pixels

    def keep(self, is_current: Callable[[str, str], bool]) -> None:
        """Discard previously written frames for which ``is_current(key, stamp)`` returns False."""
        self.records = {key: entry for key, entry in self.records.items() if is_current(key, entry[1])}
        self.ended = {stamp: number for stamp, number in self.ended.items() if is_current('', stamp)}
        self.warnings = {stamp: warning for stamp, warning in self.warnings.items() if stamp in self.ended}
        self._clip_sizes = {record.clip: (key, record.size) for key, (record, _) in self.records.items()}

    def put(self, frame: EncodedFrame) -> None:
        """Add a frame to the write buffer. The buffer is flushed to disk automatically when it is full.

        Raises:
            DataError: The frame differs in size from the other frames in its clip.
            OSError: The frames cannot be written.
        """
        clip = frame.key.rsplit('/', 1)[0]
        first, size = self._clip_sizes.setdefault(clip, (frame.key, frame.size))
        if frame.size != size:
            raise DataError(
                f'Frame {frame.key} has size {frame.size} (h, w), but {first} has size {size}. All frames in a clip '
                'must have the same size.'
            )
        self._pending.append(frame)
        self._pending_bytes += len(frame.content)
        if self._pending_bytes >= _COMMIT_BYTES:
            self.flush()

    def flush(self) -> None:
        """Write the buffered frames to disk and record them in the journal file that is used for resuming."""
        if not self._pending:
            return
        self._sink.put(self._pending)
        lines: list[dict[str, Any]] = []
        for frame in self._pending:
            # PNG files have their own checksums, and BasicSR's tools do not expect an extra column.
            checksum = f'{zlib.crc32(frame.content):08x}' if frame.suffix == 'npy' else None
            record = Record(frame.key, frame.suffix, frame.size, checksum)
            self.records[frame.key], self._pixels[frame.key] = (record, frame.stamp), frame.pixels
            lines.append({**asdict(record), 'stamp': frame.stamp, 'pixels': frame.pixels})
        self._write_journal(lines)
        self._pending, self._pending_bytes = [], 0

    def end_source(self, stamp: str, num_short: int = 0, warning: str = '') -> None:
        """Mark a source file as fully processed, and record the number of skipped frames and an optional warning."""
        self.flush()
        self._end(stamp, num_short, warning)
        self._write_journal([{'stamp': stamp, 'num_short': num_short, 'warning': warning}])

    def _end(self, stamp: str, num_short: int, warning: str) -> None:
        self.ended[stamp] = num_short
        if warning:
            self.warnings[stamp] = warning

    def _write_journal(self, entries: Sequence[Mapping[str, Any]]) -> None:
        with naming(self.folder / _JOURNAL):
            self._journal.write(''.join(json.dumps(entry) + '\n' for entry in entries))
            self._journal.flush()
            os.fsync(self._journal.fileno())

    def close(self) -> None:
        """Flush buffered frames and release the lock. A non-empty partial dataset is kept so that it can be resumed."""
        try:
            if not self._journal.closed:
                self.flush()
                self._journal.close()
                self._sink.close()
                if not self.records and not self.ended:
                    remove_own(self.folder)
        finally:
            self._lock.release()

    def finish(self, keys: Sequence[str], origin: Mapping[str, Any] | None = None) -> None:
        """Finalize the dataset: drop frames not in ``keys``, write the meta info files, and move it to its final path.

        ``origin`` is added to the description. See ``provenance``.

        Raises:
            DataError: A frame is missing.
        """
        self.flush()
        if missing := [key for key in keys if key not in self.records]:
            raise DataError(f'{self.target}: {len(missing)} frames are missing, starting with {missing[0]}.')
        self._sink.keep_only(set(keys))
        records = [self.records[key][0] for key in sorted(keys, key=frame_order)]
        description = {**read_json(self.folder / DESCRIPTION), **(origin or {}), PIXELS: self._clip_digests(records)}
        if self.target.suffix == '.lmdb':
            write_atomic(self.folder / 'meta_info_clips.txt', ''.join(_clip_lines(records)).encode())
            write_atomic(self.folder / 'meta_info.txt', ''.join(f'{record}\n' for record in records).encode())
            description[STAMPED] = {name: _digest(self.folder / name) for name in _META_FILES}  # users edit them
        if self.warnings:
            description[WARNINGS] = list(self.warnings.values())
        self._describe(description)
        self._journal.close()
        self._sink.close()
        self._replace_target()

    def _clip_digests(self, records: Sequence[Record]) -> dict[str, str]:
        """Return a digest of each clip's pixels. A clip is omitted if one of its frames has no checksum."""
        clips: dict[str, list[str]] = {}
        for record in records:
            clips.setdefault(record.clip, []).append(self._pixels[record.key])
        return {clip: short_digest(checksums) for clip, checksums in clips.items() if all(checksums)}

    def _replace_target(self) -> None:
        """Move the new dataset to its final path.

        An existing dataset at that path is deleted. If the user has added files to it, it is renamed instead.
        """
        old = free_name(self.target, '_kept')
        if self.target.exists():
            rename(self.target, old)
        rename(self.folder, self.target)
        remove_own(self.target / _JOURNAL, is_plain_file)
        proof = _files_of_dataset(old)
        if next(foreign_files(old, proof), None) is None:
            try:
                remove_own(old, proof)
            except FileInUseError:  # the new dataset is already in place
                get_logger().warning(f'The previous dataset is open in another program. Delete {old} later.')
        else:
            get_logger().warning(
                f'The previous dataset at {self.target} contains files that are not recognized as output of this '
                f'program, so it was renamed to {old}. Delete it when you no longer need it.'
            )


def _settings_of(root: Path) -> dict[str, Any]:
    return {key: value for key, value in read_description(root).items() if key not in _NOT_SETTINGS}


def changed_settings(root: Path, description: Mapping[str, Any]) -> dict[str, tuple[Any, Any]]:
    """Return the recorded and the new value of each setting of a dataset that differs from ``description``."""
    previous = _settings_of(root)
    values = {key: (previous.get(key), description.get(key)) for key in {**previous, **description}}
    return {key: (old, new) for key, (old, new) in values.items() if old != new}


def unfinished_settings(target: Path) -> dict[str, Any] | None:
    """Return the settings with which a dataset was begun, or None if nothing has been written to it yet."""
    journal = partial_path(target) / _JOURNAL
    return (_settings_of(journal.parent) or None) if journal.is_file() and journal.stat().st_size else None


def check_replaceable(target: Path) -> None:
    """Raise DataError if a path exists and is anything other than an unmodified dataset written by this package."""
    if not os.path.lexists(target):
        return
    if target.is_symlink() or not is_plain_file(target / DESCRIPTION):
        raise DataError(
            f'{target} already exists and is not a dataset written by dlvr data prepare, so it will not be '
            'overwritten. Move or rename it, or choose a different output path.'
        )
    if target.suffix != '.lmdb' and not read_description(target)[STAMPED]:
        return  # its frames have no stamp, so the whole folder is kept under another name
    if foreign := next(foreign_files(target, _files_of_dataset(target)), None):
        raise DataError(
            f'Cannot overwrite {target} because {foreign} was added or edited after the dataset was created. '
            'Move that file out of the dataset, or choose a different output path.'
        )


def _files_of_dataset(root: Path) -> Proof:
    """Return a predicate that checks whether a file in a dataset was written by ``StoreWriter``."""
    names = (DESCRIPTION, _JOURNAL, *(('data.mdb', 'lock.mdb', *_META_FILES) if root.suffix == '.lmdb' else ()))
    digests = read_description(root).get(STAMPED)

    def is_own(path: Path) -> bool:
        if path.parent != root or path.name not in names or not is_plain_file(path):
            return has_stamp(path)
        return not isinstance(digests, dict) or path.name not in digests or digests[path.name] == _digest(path)

    return is_own


def _digest(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def read_warnings(root: Path) -> list[str]:
    """Return the warnings about incomplete source files that are stored in a dataset's metadata."""
    return list(read_description(root).get(WARNINGS, ()))


def _clip_lines(records: Sequence[Record]) -> list[str]:
    """Return the ``clip frames (h,w,c)`` lines of a meta info file."""
    sizes = {record.clip: record.size for record in records}
    counts = Counter(record.clip for record in records)
    return [format_meta_line(clip, counts[clip], size) for clip, size in sizes.items()]


def stamp_files(names: Iterable[str], paths: Iterable[str | Path]) -> str:
    """Return a digest of some names, and of the sizes and times of files.

    If a file is missing, the result differs from all other results.
    """
    try:
        states = [os.stat(path) for path in paths]
    except OSError:  # such as a broken link, which is reported when the file is read
        return secrets.token_hex(8)
    # Unlike the modification time, the change time is not preserved if a file is replaced by a copy.
    return short_digest([*names, *(f'{each.st_size} {each.st_mtime_ns} {each.st_ctime_ns}' for each in states)])
