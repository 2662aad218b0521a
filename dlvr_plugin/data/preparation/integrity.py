"""Dataset integrity checks, including the alignment of low-quality frames with their ground truth."""

import math
import os
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import groupby, product
from pathlib import Path
from typing import Literal, TypeVar

import cv2
import numpy as np
from lmdb.verify import VerifyError, verify
from torch.utils.data import Dataset

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data.clips.clip_store import Clip, ClipStore, check_pair, describe_missing, read_records
from dlvr_plugin.data.clips.dataset_origin import compare_ground_truth, read_description
from dlvr_plugin.data.clips.folder_contents import list_below, reject_videos
from dlvr_plugin.data.clips.lmdb_records import RawRecord, open_environment
from dlvr_plugin.data.clips.own_outputs import find_restored
from dlvr_plugin.data.clips.store_writer import read_warnings
from dlvr_plugin.data.clips.unrelated_frames import describe_unrelated
from dlvr_plugin.data.degradations import centered_gaussian_kernel, gaussian_kernel
from dlvr_plugin.data.preparation.items import safe_name
from dlvr_plugin.data.preparation.noise_level import HIGH_NOISE, measure_noise
from dlvr_plugin.data.preparation.source_files import compare_source
from dlvr_plugin.data.video.interlacing import looks_combed
from dlvr_plugin.ops.resize import bicubic_kernel

_PATCH = 48  # size of the low-quality patches that are compared
_REACH = 2  # largest shift to search for, in low-quality pixels
_SAME_CONTENT = 0.5  # two patches with a lower correlation are considered to show different content
_OTHER_COLOR, _LEAST_CONTRAST = 32, 4  # in code values: a difference of mean colors, and a standard deviation
_LEAST_VALUES = 16  # the correlation of fewer values is mostly chance
_BETTER = 0.5  # a shift is reported only if it reduces the squared error to less than this fraction
_NUM_SAMPLES, _COMBING_FRAMES = 100, 10  # clips or frames that are examined, and frames per clip for combing

Level = Literal['error', 'warning', 'note']
_Item = TypeVar('_Item')


@dataclass(frozen=True)
class PatchAlignment:
    """The estimated offset and similarity between a low-quality patch and its ground truth."""

    offset: tuple[int, int]  # shift (down, right) in ground-truth pixels, or (0, 0) if no shift is clearly better
    degradation: str  # the downscaling that matches the patch best
    psnr: float  # PSNR against that downscaling, in dB
    correlation: float  # correlation with that downscaling, from -1 to 1

    @property
    def shows_the_same(self) -> bool:
        """Whether the low-quality and ground-truth patches show the same content."""
        return self.correlation >= _SAME_CONTENT


def align_frames(gt: np.ndarray, lq: np.ndarray, scale: int) -> list[PatchAlignment]:
    """Estimate the shift between a low-quality frame (h, w, 3) and its ground truth (H, W, 3).

    The ground truth is downscaled at every small shift and compared with the low-quality frame. Both images are uint8,
    with h = H // scale and w = W // scale.

    Returns:
        The alignment of the most textured patch in each quadrant. Flat or very small quadrants are skipped.
    """
    gt_gray, lq_gray = (cv2.cvtColor(image, cv2.COLOR_BGR2GRAY).astype(np.float32) for image in (gt, lq))
    filtered = {}
    kernels = {'BI': bicubic_kernel(scale), 'BD': gaussian_kernel(1.5), 'BD_centered': centered_gaussian_kernel(scale)}
    for name, (kernel, first) in kernels.items():
        if scale == 1 and name != 'BI':
            continue
        # Filter at full resolution, so that the downscaled image for every shift is just a strided slice.
        weights = kernel.numpy()
        filtered[name] = cv2.sepFilter2D(gt_gray, -1, weights, weights, anchor=(-first, -first))
    side = min(_PATCH, *(length // 2 - 2 * _REACH for length in lq_gray.shape))
    found = (_align_patch(filtered, lq_gray, corner, side, scale) for corner in _textured_corners(lq_gray, side))
    return [alignment for alignment in found if alignment is not None]


def _textured_corners(lq: np.ndarray, side: int) -> list[tuple[int, int]]:
    """Return the top-left corner of the most textured patch in each quadrant."""
    if side < 8:
        return []
    gradients = cv2.Sobel(lq, -1, 1, 0) ** 2 + cv2.Sobel(lq, -1, 0, 1) ** 2
    sums = cv2.boxFilter(gradients, -1, (side, side), normalize=False, anchor=(0, 0))
    corners = []
    for top in (_REACH, lq.shape[0] // 2):
        for left in (_REACH, lq.shape[1] // 2):
            quarter = sums[top : top + lq.shape[0] // 2 - side - _REACH, left : left + lq.shape[1] // 2 - side - _REACH]
            row, column = np.unravel_index(np.argmax(quarter), quarter.shape)
            corners.append((top + int(row), left + int(column)))
    return corners


def _align_patch(
    filtered: dict[str, np.ndarray], lq: np.ndarray, corner: tuple[int, int], side: int, scale: int
) -> PatchAlignment | None:
    patch = lq[corner[0] : corner[0] + side, corner[1] : corner[1] + side]
    if patch.std() < 2:  # a flat patch matches any shift
        return None
    shifts = range(-_REACH * scale, _REACH * scale + 1)
    errors = {
        (name, down, right): float(np.mean((_sample(filtered[name], corner, side, scale, down, right) - patch) ** 2))
        for name, down, right in product(filtered, shifts, shifts)
    }
    name, down, right = min(errors, key=lambda key: errors[key])
    unshifted = min(filtered, key=lambda kind: errors[kind, 0, 0])
    if errors[name, down, right] > _BETTER * errors[unshifted, 0, 0]:
        name, down, right = unshifted, 0, 0
    best = _sample(filtered[name], corner, side, scale, down, right)
    psnr = float(10 * np.log10(255**2 / max(errors[name, down, right], 1e-3)))
    return PatchAlignment((down, right), name, psnr, float(np.corrcoef(best.ravel(), patch.ravel())[0, 1]))


def _sample(image: np.ndarray, corner: tuple[int, int], side: int, scale: int, down: int, right: int) -> np.ndarray:
    rows = slice(scale * corner[0] + down, scale * (corner[0] + side) + down, scale)
    columns = slice(scale * corner[1] + right, scale * (corner[1] + side) + right, scale)
    return image[rows, columns]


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
    _hint_at_cache(report, store)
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
        if isinstance(content, RawRecord):
            expected = self.checksums.get(clip.frames[frame])
            if expected and f'{zlib.crc32(content.content):08x}' != expected:
                problem = f'{self.store.where(clip, frame)} has changed since it was written (checksum mismatch)'
        elif content[:4] == b'\x89PNG' and (damage := find_png_damage(content)):
            problem = f'{self.store.where(clip, frame)} {damage}'
        return _FrameReport(clip.name, frame, digest, image.shape[:2], problem, ' and '.join(losses))


def find_png_damage(content: bytes) -> str | None:
    """Verify the chunk checksums of a PNG and describe the first problem, or return None if it is intact."""
    position = 8  # after the signature
    while position + 12 <= len(content):
        length = int.from_bytes(content[position : position + 4], 'big')
        checksum = content[position + 8 + length : position + 12 + length]
        if zlib.crc32(content[position + 4 : position + 8 + length]).to_bytes(4, 'big') != checksum:
            return f'is corrupt: checksum mismatch in the chunk at byte {position}'
        if content[position + 4 : position + 8] == b'IEND':
            return None
        position += 12 + length
    return 'is truncated'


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


def _hint_at_cache(report: StoreReport, store: ClipStore) -> None:
    if not store.is_lmdb:
        report.add('note', 'frames are stored as image files. For faster loading, build an LMDB with dlvr data prepare')
        return
    num_bytes = (store.root / 'data.mdb').stat().st_size
    memory = os.sysconf('SC_PAGE_SIZE') * os.sysconf('SC_PHYS_PAGES') if hasattr(os, 'sysconf') else None
    if memory and num_bytes > 0.8 * memory:
        what = f'{num_bytes / 1e9:.1f} GB is too large to cache in {memory / 1e9:.1f} GB of RAM, so use an SSD'
        report.add('note', what)
    if any(record.suffix == 'png' for record in read_records(store.root)):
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
        clip = store.clips.get(name)
        if clip is None:
            yield Finding('error', path, f'lists clip {name}, which does not exist in {store.root}', name)
        elif len(clip.frames) != num_frames:
            yield Finding('error', path, f'clip {name} has {len(clip.frames)} frames, expected {num_frames}', name)
        elif (found := _size_of(store, clip)) not in (None, size):
            yield Finding('error', path, f'clip {name} has frame size {found} (h, w), expected {size}', name)


def _size_of(store: ClipStore, clip: Clip) -> tuple[int, int] | None:
    """Return the size of a clip's first frame, or None if the frame cannot be read.

    Unreadable frames are reported by a separate check.
    """
    try:
        height, width = store.read(clip, 0).shape[:2]
    except DataError:
        return None
    return height, width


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
        where = f'{lq_store.root}: clip {name}'
        try:
            check_pair(gt_store, lq_store, name)
        except DataError as error:
            yield Finding('error', where, str(error), name)
            continue
        gt_clip, lq_clip = gt_store.clips[name], lq_store.clips[name]
        gt_size, lq_size = _size_of(gt_store, gt_clip), _size_of(lq_store, lq_clip)
        if gt_size is None or lq_size is None:
            continue
        scale = scale or max(round(gt_size[0] / lq_size[0]), 1)
        if tuple(side // scale for side in gt_size) != lq_size:
            what = f'LQ frames are {lq_size} (h, w) and GT frames are {gt_size}, which does not match scale {scale}'
            yield Finding('error', where, what, name)
            continue
        for index in sorted({0, len(gt_clip.frames) // 2}):
            yield from _check_alignment(gt_store, lq_store, name, index, scale, is_known=is_known)


def _check_alignment(
    gt_store: ClipStore, lq_store: ClipStore, name: str, index: int, scale: int, *, is_known: bool
) -> Iterator[Finding]:
    try:
        gt, lq = gt_store.read(gt_store.clips[name], index), lq_store.read(lq_store.clips[name], index)
    except DataError:
        return
    patches = align_frames(gt, lq, scale)
    if is_known and not patches:
        return
    if what := describe_misalignment(patches) if patches else describe_mismatch(gt, lq, scale):
        yield Finding('error', f'{lq_store.root}: clip {name}, frame {index}', what, name)


def describe_mismatch(gt: np.ndarray, lq: np.ndarray, scale: int) -> str | None:
    """Compare whole frames that are too small or too flat for ``align_frames``. Return None if they may be a pair."""
    height, width = lq.shape[:2]
    cropped, found = gt[: height * scale, : width * scale].astype(np.float32), lq.astype(np.float32)
    expected = cv2.resize(cropped, (width, height), interpolation=cv2.INTER_AREA)
    is_different = np.abs((expected - found).mean((0, 1))).max() > _OTHER_COLOR
    grays = (cv2.cvtColor(image, cv2.COLOR_BGR2GRAY) for image in (expected, found))  # codecs subsample the chroma
    expected, found = (gray - gray.mean() for gray in grays)
    if expected.size >= _LEAST_VALUES and expected.std() >= _LEAST_CONTRAST:
        # Blur lowers the contrast and noise lowers the correlation, so both must indicate different content.
        shared = float((expected * found).mean())
        is_different |= shared <= _SAME_CONTENT * expected.std() * min(found.std(), expected.std() / 2)
    return 'LQ and GT show different content: check the clip, frame, crop and scale' if is_different else None


def describe_misalignment(patches: list[PatchAlignment]) -> str | None:
    """Describe how a low-quality frame is misaligned with its ground truth, or return None if it is aligned."""
    offsets = sorted({patch.offset for patch in patches})
    mean_psnr = float(np.mean([patch.psnr for patch in patches]))
    if not any(patch.shows_the_same for patch in patches):
        return f'LQ and GT show different content (PSNR {mean_psnr:.1f} dB): check the clip, frame, crop and scale'
    if len(offsets) == 1 and offsets[0] != (0, 0):
        return f'LQ is shifted relative to GT by {offsets[0]} ground-truth pixels (down, right)'
    if np.ptp(np.array(offsets), axis=0).max() > 1:
        return f'the LQ shift varies across the frame, {" ".join(map(str, offsets))}: wrong scale or wrong frame'
    return None
