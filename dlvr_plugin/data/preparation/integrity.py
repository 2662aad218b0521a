"""Checks the files, the frames and the pairs of a dataset, and collects the findings."""

import io
import math
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path
from typing import Literal, TypeVar

import cv2
import numpy as np
from lmdb.verify import VerifyError, verify
from PIL.PngImagePlugin import ChunkStream
from torch.utils.data import Dataset

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data.alignment import describe_misalignment
from dlvr_plugin.data.clip_lists import check_listed
from dlvr_plugin.data.clips.clip_folders import list_below, reject_videos
from dlvr_plugin.data.clips.clip_store import ClipStore, check_pair, describe_missing, describe_unrelated, read_records
from dlvr_plugin.data.clips.lmdb_records import is_raw, open_environment
from dlvr_plugin.data.clips.provenance import compare_ground_truth, find_restored, read_description
from dlvr_plugin.data.clips.store_writer import read_warnings
from dlvr_plugin.data.preparation.items import safe_name
from dlvr_plugin.data.preparation.source_files import compare_source
from dlvr_plugin.data.transforms import check_scale
from dlvr_plugin.data.video.interlacing import looks_combed

HIGH_NOISE = 1.5
"""In gray code values. Clean photographs and video frames measure 0.5 to 1.1, and COCO's photographs about 2."""
_WINDOW = (9, 9)
_SMOOTH = (0.3, 4.0)  # the range of band-pass energy; below it, regions are clipped or synthetic and have no noise
_SECOND_DIFFERENCE = np.array([1, -2, 1], np.float32)
_NUM_SAMPLES, _COMBING_FRAMES = 100, 10  # clips or frames that are examined, and frames per clip for combing
Level = Literal['error', 'warning', 'note']
_Item = TypeVar('_Item')


def measure_noise(image: np.ndarray) -> float:
    """Return the noise of an image (h, w, 3), BGR, uint8, in gray code values, or NaN if it has no smooth region.

    The result is the median over smooth regions of the local RMS of a high-pass filter. The filter is scaled so that
    white noise gives its standard deviation.

    Source: Immerkaer, Fast Noise Variance Estimation, 1996, for the filter.
    """
    gray = cv2.cvtColor(image, cv2.COLOR_BGR2GRAY).astype(np.float32)
    energy = cv2.blur((cv2.GaussianBlur(gray, (0, 0), 1.5) - cv2.GaussianBlur(gray, (0, 0), 3)) ** 2, _WINDOW)
    is_smooth = (energy > _SMOOTH[0]) & (energy < _SMOOTH[1])
    if not is_smooth.any():
        return math.nan
    variance = cv2.blur((cv2.sepFilter2D(gray, -1, _SECOND_DIFFERENCE, _SECOND_DIFFERENCE) / 6) ** 2, _WINDOW)
    return math.sqrt(max(float(np.median(variance[is_smooth])), 0))


@dataclass(frozen=True)
class Finding:
    """A single error, warning or note from a dataset check."""

    level: Level  # 'error' would break a run, 'warning' may be intentional, 'note' is informational
    where: str  # dataset, clip or frame
    what: str
    clip: str | None = None  # name of the affected clip, or None if the whole dataset is affected


@dataclass
class StoreReport:
    """The results of checking one dataset."""

    root: Path
    store: ClipStore | None = None  # the opened dataset, or None if it cannot be opened
    findings: list[Finding] = field(default_factory=list)
    digests: dict[str, list[int | None]] = field(default_factory=dict)  # checksum of each frame's pixels, by clip

    def add(self, level: Level, what: str, clip: str | None = None, *, part: str | None = None) -> None:
        """Add an error, warning or note to the report.

        ``clip`` is None if the problem is not specific to a clip. ``part`` is a further location, such as a frame name.
        """
        place = ', '.join(each for each in (f'clip {clip}' if clip else None, part) if each)
        self.findings.append(Finding(level, f'{self.root}: {place}' if place else str(self.root), what, clip))


def check_store(root: Path, *, num_workers: int = 0) -> StoreReport:
    """Check the structure, meta files and every frame of an LMDB or a folder of clip folders."""
    report = StoreReport(root)
    if (root / 'data.mdb').exists():
        # Verify the file before the lmdb library opens it, because a corrupt file can crash the process.
        for problem in _verify_lmdb(root):
            report.add('error', problem, part='data.mdb')
        if report.findings:
            return report
    try:
        reject_videos(root)  # also if there is a cover image
        report.store = store = ClipStore(root)
    except DataError as error:
        report.add('error', str(error))
        return report
    for warning in read_warnings(root):
        report.add('warning', f'was prepared with --allow-cut-videos: {warning}')
    if doubt := compare_source(root):
        report.add('warning' if doubt.kind == 'stale' else 'note', doubt.what)
        for name in doubt.clips if read_description(root).get('degradation') else ():
            report.add('error', 'was generated from ground truth that has changed since', safe_name(name))
    _check_keys(report, store)
    _check_frames(report, store, num_workers)
    _check_repeated(report)
    for clip in () if store.has_single_images else store.clips.values():
        if unrelated := describe_unrelated(store, clip):
            report.add('warning', unrelated, clip.name)
    _hint_at_speed(report, store)
    return report


def _verify_lmdb(root: Path) -> list[str]:
    try:
        check_regular(root / 'data.mdb')
        problems = verify(str(root))
    except DataError as error:
        return [str(error)]
    except (VerifyError, OSError) as error:
        return [f'cannot be read: {error}']
    return [f'is corrupt: {problem}' for problem in problems[:3]]


def _check_keys(report: StoreReport, store: ClipStore) -> None:
    """Report gaps in the frame numbering, and LMDB records that are not listed in the meta file."""
    for clip in store.clips.values():
        if missing := describe_missing(clip):
            report.add('error' if clip.has_plain_numbers else 'warning', missing, clip.name)
    if not store.is_lmdb:
        return
    known = {frame for clip in store.clips.values() for frame in clip.frames}
    with open_environment(store.root).begin() as transaction:
        keys = {key.decode(errors='replace') for key in transaction.cursor().iternext(values=False)}
    if unlisted := sorted(keys - known):
        what = f'found {len(unlisted)} LMDB record(s) not listed in meta_info.txt'
        report.add('warning', what, part=f'key {unlisted[0]}')


@dataclass(frozen=True)
class _FrameReport:
    clip: str
    index: int
    digest: int | None = None
    size: tuple[int, int] | None = None
    problem: str | None = None
    loss: str = ''


class _FrameChecks(Dataset[_FrameReport]):
    """A dataset that decodes and checks one frame per item."""

    def __init__(self, store: ClipStore) -> None:
        self.store = store
        self.frames = [(clip, index) for clip in store.clips.values() for index in range(len(clip.frames))]
        self.checksums = {record.key: record.checksum for record in read_records(store.root)} if store.is_lmdb else {}

    def __len__(self) -> int:
        return len(self.frames)

    def __getitem__(self, index: int) -> _FrameReport:
        clip, frame = self.frames[index]
        losses: list[str] = []
        try:
            content = self.store.read_bytes(clip, frame)
            image = self.store.decode(content, clip, frame, on_loss=losses.append)
        except DataError as error:
            return _FrameReport(clip.name, frame, problem=str(error))
        digest, problem = zlib.crc32(image.tobytes()), None
        if is_raw(content):
            expected = self.checksums.get(clip.frames[frame])
            if expected and f'{zlib.crc32(content):08x}' != expected:
                problem = f'{self.store.where(clip, frame)} has changed since it was written (checksum mismatch)'
        elif content[:4] == b'\x89PNG' and not _is_intact_png(bytes(content)):
            problem = f'{self.store.where(clip, frame)} is truncated or corrupt (checksum mismatch)'
        return _FrameReport(clip.name, frame, digest, image.shape[:2], problem, ' and '.join(losses))


def _is_intact_png(content: bytes) -> bool:
    """Return True if all chunks have valid checksums. OpenCV ignores those of the optional chunks."""
    file = io.BytesIO(content[8:])  # after the signature
    try:
        ChunkStream(file).verify()
    except (OSError, SyntaxError):
        return False
    return file.read(4) == zlib.crc32(b'IEND').to_bytes(4, 'big')  # Pillow stops before the last checksum


def _check_frames(report: StoreReport, store: ClipStore, num_workers: int) -> None:
    report.digests = {name: [None] * len(clip.frames) for name, clip in store.clips.items()}
    frames = _FrameChecks(store)
    losses: dict[str, tuple[str, int]] = {}
    sizes: dict[str, tuple[int, int]] = {}
    loader = load_items(frames, num_workers)
    for frame in progress_bar(loader, desc=store.root.name, unit='frame', total=len(frames)):
        report.digests[frame.clip][frame.index] = frame.digest
        if frame.size is not None and frame.size != sizes.setdefault(frame.clip, frame.size):
            problem = f'is {frame.size} (h, w), but the previous frames are {sizes[frame.clip]}'
            report.add('error', problem, frame.clip, part=f'frame {frame.index}')
        if frame.problem:
            report.add('error', frame.problem, frame.clip, part=f'frame {frame.index}')
        if frame.loss:
            losses[frame.clip] = (frame.loss, losses.get(frame.clip, ('', 0))[1] + 1)
    for clip, (loss, number) in losses.items():
        what = f'{loss} in {number} of {len(store.clips[clip].frames)} frames. {store.how_to_convert}'
        report.add('error', what, clip)


def _check_repeated(report: StoreReport) -> None:
    """Report sequences of identical consecutive frames, and frames that occur in more than one clip."""
    seen: dict[int, str] = {}
    for name, digests in report.digests.items():
        position = 0
        for digest, run in groupby(digests):
            length = len(list(run))
            if digest is not None and length > 1:
                report.add('warning', f'frames {position} to {position + length - 1} are identical', name)
            position += length
        if twins := {seen[digest] for digest in digests if digest is not None and digest in seen}:
            report.add('warning', f'shares frames with clip {min(twins)}', name)
        seen.update({digest: name for digest in digests if digest is not None})


def _hint_at_speed(report: StoreReport, store: ClipStore) -> None:
    if not store.is_lmdb:
        report.add('note', 'frames are stored as image files. For faster loading, build an LMDB with dlvr data prepare')
    elif any(record.suffix == 'png' for record in read_records(store.root)):
        report.add('note', 'PNG records must be decoded in full for every sample. Raw records are faster to load')


def check_training_frames(store: ClipStore) -> Iterator[Finding]:
    """Report restored clips, noise and combing in the ground truth, which the generator would learn."""
    if restored := find_restored(store.root)[0]:
        what = f'contains outputs of dlvr restore: {list_below(store.root, restored)}. Train only on originals'
        yield Finding('warning', str(store.root), what)
    clips = _spread(list(store.clips.values()), _NUM_SAMPLES)
    levels = []
    for clip in clips:
        with suppress(DataError):  # reported by the check of all frames
            indices = _spread(range(len(clip.frames)), _NUM_SAMPLES // len(clips))
            levels += [measure_noise(store.read(clip, index)) for index in indices]
            if looks_combed(store.read_frames(clip, range(min(len(clip.frames), _COMBING_FRAMES)))):
                what = 'appears to be interlaced. Prepare its video again with --deinterlace or --double-rate'
                yield Finding('warning', f'{store.root}: clip {clip.name}', what, clip.name)
    if not (levels := [level for level in levels if not math.isnan(level)]):
        return
    noise = float(np.median(levels))
    what = f'noise in smooth regions: {noise:.2f} code values (median of {len(levels)} frames; clean is 0.5 to 1.1)'
    if noise > HIGH_NOISE:
        what += (
            '. The learned loss teaches the generator to reproduce this noise. Use cleaner ground truth, or run dlvr '
            'data prepare with --downscale 2'
        )
    yield Finding('warning' if noise > HIGH_NOISE else 'note', str(store.root), what)


def _spread(items: Sequence[_Item], count: int) -> Sequence[_Item]:
    """Return at most ``count`` evenly spaced items."""
    return items[:: -(-len(items) // count)]


def check_meta_info(info: Mapping[str, tuple[int, tuple[int, int]]], store: ClipStore, path: str) -> Iterator[Finding]:
    """Compare the clips listed in a meta file (the result of ``read_meta_info``) with the dataset."""
    for name, (num_frames, size) in info.items():
        try:
            check_listed(store, name, num_frames, path)
        except DataError as error:
            yield Finding('error', path, str(error), name)
            continue
        with suppress(DataError):  # reported by the check of all frames
            if (found := store.read(store.clips[name], 0).shape[:2]) != size:
                yield Finding('error', path, f'Clip {name} has frame size {found} (h, w), expected {size}', name)


def check_pairs(gt_store: ClipStore, lq_store: ClipStore, scale: int | None) -> Iterator[Finding]:
    """Check that low-quality clips match their ground truth in names, lengths, sizes, content and alignment.

    If ``scale`` is None, it is inferred from the first clip.
    """
    if (doubt := compare_ground_truth(gt_store.root, lq_store.root)) and doubt.kind != 'unverified':
        yield Finding('error' if doubt.kind == 'stale' else 'warning', str(lq_store.root), doubt.what)
    # A realistic degradation can erase a small frame, and the checksums already show where it came from.
    is_realistic = 'seed' in (read_description(lq_store.root).get('degradation') or {})
    is_known = is_realistic and doubt is None and bool(read_description(gt_store.root))
    lq_store.name_images_like(gt_store.clips)
    for name in sorted({**gt_store.clips, **lq_store.clips}):
        try:
            check_pair(gt_store, lq_store, name)
            for index, gt, lq in _some_pairs(gt_store, lq_store, name):
                scale = scale or max(round(gt.shape[0] / lq.shape[0]), 1)
                check_scale(f'Frame {index}', lq, gt, scale)
                if what := describe_misalignment(gt, lq, scale, is_pair=is_known):
                    yield Finding('error', f'{lq_store.root}: clip {name}, frame {index}', what, name)
        except DataError as error:
            yield Finding('error', f'{lq_store.root}: clip {name}', str(error), name)


def _some_pairs(gt_store: ClipStore, lq_store: ClipStore, name: str) -> Iterator[tuple[int, np.ndarray, np.ndarray]]:
    """Yield the index and the two images of the first and the middle frame of a clip."""
    for index in sorted({0, len(gt_store.clips[name].frames) // 2}):
        with suppress(DataError):  # reported by the check of all frames
            yield index, gt_store.read(gt_store.clips[name], index), lq_store.read(lq_store.clips[name], index)
