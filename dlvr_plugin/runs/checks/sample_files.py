"""Checks the list of a dataset's samples against its folders, with one listing per folder or one lookup per LMDB key.

BasicSR's datasets compute frame numbers instead of listing files, sort names as text, and pair frames by position.
Mismatched data could therefore crash a run after hours, or outputs could be compared with the wrong ground truth.
"""

import os
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from itertools import dropwhile, groupby
from operator import itemgetter
from pathlib import Path
from typing import Any, get_args

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.data.clip_lists import pads_beyond
from dlvr_plugin.data.clips.clip_folders import (
    by_number,
    describe_invalid_root,
    find_missing,
    frame_order,
    list_folders,
    list_frames,
    list_some,
)
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.data.clips.lmdb_records import check_lmdb, open_environment
from dlvr_plugin.data.samples import (
    REDS_DATASETS,
    REDS_LENGTH,
    VIMEO_DATASETS,
    isolated,
    list_clips,
    reds_lengths,
)
from dlvr_plugin.ops.frame_windows import Padding
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject

_MOST_NAMED = 3


def check_files(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Reject one of BasicSR's unmodified datasets if a file that it can sample does not exist."""
    kind, is_lmdb = type(dataset).__name__, options['io_backend']['type'] == 'lmdb'
    for key in dataset.keys if kind in VIMEO_DATASETS else ():
        if key.count('/') != 1 or key.endswith('\n'):
            raise DataError(
                f'{options["meta_info_file"]} must have lines such as "00001/0001 7 (256,448,3)", but one starts with '
                f'{key[:60]!r}. Correct or remove it.'
            )
    finders: dict[str, Callable[[Sequence[str]], str | None]] = {}
    try:
        for clip in list_clips(dataset):
            for side, paths in clip.files.items():
                if paths and side not in finders:
                    finders[side] = _finder(Path(options[f'dataroot_{side}']), Path(paths[0]), is_lmdb=is_lmdb)
                if paths and (problem := finders[side](paths)):
                    message = f'{problem}, which {kind} reads. {_advise(dataset, clip.name, paths[0])}'
                    reject(opt, 'missing_data', message, error=DataError)
                    return
    finally:
        finders.clear()  # a traceback must not keep an LMDB open


def _finder(root: Path, first: Path, *, is_lmdb: bool) -> Callable[[Sequence[str]], str | None]:
    is_outside = first.is_absolute() and not first.is_relative_to(root)  # such paths in a list need no root
    if not root.is_dir() and not is_outside:
        raise DataError(describe_invalid_root(root))
    if not is_lmdb:
        return _describe_absent_files
    check_lmdb(root)
    return partial(_describe_absent_keys, root, open_environment(root))


def _describe_absent_files(paths: Sequence[str]) -> str | None:
    for folder, group in groupby(sorted(map(os.path.split, paths), key=itemgetter(0)), itemgetter(0)):
        found: set[str] = set()
        with suppress(OSError), os.scandir(folder) as entries:
            found = {entry.name for entry in entries if entry.is_file()}
        unlisted = (os.path.join(folder, name) for _, name in group if name not in found)
        # A file system may ignore case, and a folder may be accessible but not listable.
        if absent := [os.path.basename(path) for path in dropwhile(os.path.isfile, unlisted)]:
            return f'{folder} lacks the files {list_some(absent, _MOST_NAMED)}'
    return None


def _describe_absent_keys(root: Path, environment: Any, keys: Sequence[str]) -> str | None:
    with environment.begin() as transaction:
        has = transaction.cursor().set_key  # unlike get, this does not touch the pages of the record
        # The patched LmdbBackend also tries the folder that BasicSR's script includes in the keys of REDS.
        absent = [key for key in keys if not (has(key.encode()) or has(f'X4/{key}'.encode()))]
    return f'{root} lacks the keys {list_some(absent, _MOST_NAMED)}' if absent else None


def _advise(dataset: Any, clip: str, path: str) -> str:
    kind, folder = type(dataset).__name__, os.path.dirname(path)
    if kind == 'FFHQDataset':
        return 'On disk, it requires the images 00000000.png to 00069999.png.'
    suffixes = {Path(name).suffix for name in list_frames(folder)} if clip and os.path.isdir(folder) else set()
    if suffixes and '.png' not in suffixes:
        return f'It requires the extension .png, got {min(suffixes)}. Use type: ClipDataset or ClipTestDataset instead.'
    if kind not in REDS_DATASETS:
        return 'Add them, or remove them from the meta info file.'
    if (length := reds_lengths(dataset)[clip]) < REDS_LENGTH:
        return f'Clip {clip} has {length} frames, but {kind} requires {REDS_LENGTH}. Use type: ClipDataset instead.'
    return (
        'It requires the frame numbers 00000000 to 00000099. Add the frames, remove the clip from the meta_info_file, '
        'or use type: ClipDataset, which accepts any names and lengths.'
    )


def check_reds_samples(options: Mapping[str, Any], dataset: Any) -> None:
    """Raise InvalidValueError if a REDS dataset cannot cut its samples from a clip."""
    kind, num_frame, gt_size = type(dataset).__name__, dataset.num_frame, options['gt_size']
    if (kind, num_frame) == ('REDSRecurrentDataset', 1):
        raise InvalidValueError(f'num_frame must be at least 2 for {kind}, got 1. For single frames, use ClipDataset.')
    step = max(dataset.interval_list)
    reach = (num_frame - 1) * step + 1 if kind == 'REDSDataset' else num_frame * step
    if reach > REDS_LENGTH:
        raise InvalidValueError(
            f'num_frame is too large: {num_frame} frames with a frame interval of {step} span {reach} frames, but '
            f'{kind} assumes a clip length of {REDS_LENGTH} frames.'
        )
    sizes, sampled = {}, reds_lengths(dataset)
    with suppress(DataError):  # BasicSR ignores the column of the sizes
        sizes = {clip: size for clip, (_, size) in read_meta_info(options['meta_info_file']).items() if clip in sampled}
    clip = min(sizes, key=lambda name: min(sizes[name]), default='')
    if clip and min(size := sizes[clip]) < gt_size and _is_too_small(dataset, clip):
        raise InvalidValueError(
            f'gt_size must be at most {min(size)}, got {gt_size}. The frames of clip {clip} are only '
            f'{size[0]}x{size[1]} pixels (h x w).'
        )


def _is_too_small(dataset: Any, clip: str) -> bool:
    """Try to crop a sample, because the size in the list may be wrong."""
    try:
        with random_states_kept():
            isolated(dataset)[dataset.keys.index(f'{clip}/00000000')]
    except ValueError as error:
        return 'smaller than patch size' in str(error)
    return False


def check_partners(info: Mapping[str, Any]) -> None:
    """Check the folders that a dataset has paired. Their names may differ consistently, as in city and city_x4."""
    frames = zip(info.get('lq_path', ()), info.get('gt_path', ()), strict=False)
    pairs = sorted({(Path(lq).parent, Path(gt).parent) for lq, gt in frames if isinstance(lq, str)})
    for lq, gt in pairs:
        if lq.name == gt.name or lq.parent == gt.parent:
            continue
        lq_names, gt_names = ({each.name for each in clip.parent.glob('[!.]*') if each.is_dir()} for clip in (lq, gt))
        lq_cores, gt_cores = _cores_of(frozenset(lq_names)), _cores_of(frozenset(gt_names))
        fewer, more = sorted((set(lq_cores.values()), set(gt_cores.values())), key=len)
        is_reordered = len(fewer) > 1 and fewer <= more and lq_cores.get(lq.name) != gt_cores.get(gt.name)
        has_other_partner = lq.name in gt_names or gt.name in lq_names or is_reordered
        are_all_renamed = len(lq_names) == len(gt_names) and not lq_names & gt_names
        if has_other_partner or not (are_all_renamed or lq.name in gt.name or gt.name in lq.name):
            raise DataError(
                f'{lq} would be compared with {gt}, because BasicSR pairs clips by position. Give both folders the '
                'same clips with the same names, or list the clips in a meta_info_file.'
            )


@lru_cache(maxsize=2)
def _cores_of(names: frozenset[str]) -> dict[str, tuple[str, ...]]:
    """Return the words and numbers of each name, without the prefix and the suffix that all names share.

    >>> sorted(_cores_of(frozenset({'clip01_x4', 'Clip10_x4'})).values())
    [('1',), ('10',)]
    """
    cores = [tuple(word.lstrip('0') for word in re.findall(r'\d+|[^\W\d_]+', name.lower())) for name in names]
    for _ in ('prefix', 'suffix'):
        shared = len(os.path.commonprefix(cores))  # noqa: RUF071 (these are not paths)
        cores = [each[shared:][::-1] for each in cores]
    return dict(zip(names, cores, strict=True))


def check_clip_names(info: Mapping[str, Any]) -> None:
    """Reject listed clips such as a/000 and b/000. BasicSR names both 000, and reads the second one in their place."""
    first_paths: dict[str, Any] = {}
    for clip, index, path in zip(*(info.get(key, ()) for key in ('folder', 'idx', 'lq_path')), strict=False):
        if str(index).startswith('0/') and first_paths.setdefault(clip, path) != path:
            raise DataError(
                f'The clips of {first_paths[clip]} and {path} both get the name {clip}, so BasicSR would confuse them. '
                'Use type: ClipTestDataset, which supports nested folders.'
            )


def check_padding(options: Mapping[str, Any], dataset: Any) -> None:
    """Raise InvalidValueError if the padded windows of a clip reach beyond its other end."""
    padding, num_frame = options.get('padding'), options['num_frame']
    has_windows = padding in get_args(Padding) and num_frame % 2 and not hasattr(dataset, 'folders')
    for clip in list_clips(dataset) if has_windows else ():
        if pads_beyond(length := len(clip.files['gt']), num_frame, options['padding']):
            raise InvalidValueError(
                f'num_frame is too large: clip {clip.name} has only {length} frames, which is too short for a window '
                f'of {num_frame} frames with the padding mode {padding}. Reduce num_frame or set padding: replicate.'
            )


def _stems(paths: Sequence[str]) -> list[str]:
    return [os.path.splitext(os.path.basename(path))[0] for path in paths]


def order_frames(opt: Mapping[str, Any], dataset: Any, *, is_known: bool) -> None:
    """Sort the frames of each clip by number. Custom code and runs without the plugin only get a warning."""
    info, is_reported = dataset.data_info, False
    for side in ('lq', 'gt'):
        paths, sorted_clips = info[f'{side}_path'], set()
        for clip, files, start in list_clips(dataset):
            names, part = _stems(listed := files[side]), slice(start, start + len(listed))
            order = sorted(range(len(names)), key=[frame_order(name) for name in names].__getitem__)
            # Names of one length are padded, and may be hexadecimal.
            if order == sorted(order) or len(set(map(len, names))) == 1:
                continue
            if is_known and capabilities_of(opt).uses_plugin and not _is_ambiguous(names):
                paths[part] = [listed[index] for index in order]
                if clip not in sorted_clips:  # a meta info file can list a clip twice
                    frames = getattr(dataset, f'imgs_{side}')
                    frames[clip] = frames[clip][order] if dataset.cache_data else paths[part]
                sorted_clips.add(clip)
            elif not is_reported:
                is_reported = True
                message = (
                    f'{os.path.dirname(listed[0])} is listed in the order {list_some(names)}, because BasicSR sorts '
                    'names as text. Number the frames with leading zeros, such as 00000001.png.'
                )
                reject(opt, 'frame_order', message, is_certain=is_known, error=DataError)
        if sorted_clips:
            get_logger().info(f'{dataset.opt[f"dataroot_{side}"]}: the frames are ordered by number, and not as text.')


def _is_ambiguous(names: Sequence[str]) -> bool:
    """Return True if a number occurs twice, or if the names may be decimal fractions.

    >>> _is_ambiguous(['1', '01']), _is_ambiguous(['0.25', '0.5']), _is_ambiguous(['9.5', '10.0'])
    (True, True, False)
    """
    decimals = {len(digits) for name in names for digits in re.findall(r'(?<=\d\.)\d+', name)}
    return len(decimals) > 1 or len({tuple(by_number(name)) for name in names}) < len(names)


def order_images(dataset: Any) -> None:
    """Sort the samples of an image test set by number. BasicSR keeps the order of the file system, or sorts as text."""
    dataset.paths.sort(key=lambda each: by_number(each if isinstance(each, str) else each['gt_path']))


def check_clip_counts(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any, *, is_known: bool) -> None:
    """Reject clips that are in only one of the two folders. BasicSR silently drops the last clips of the other one."""
    if options.get('meta_info_file'):
        return
    for side, other in (('lq', 'gt'), ('gt', 'lq')):
        root, partner = Path(options[f'dataroot_{side}']), options[f'dataroot_{other}']
        used = {Path(clip.files[side][0]).parent.name for clip in list_clips(dataset)}
        clips = sorted(name for name in list_folders(root) if name not in used and list_frames(root / name))
        if clips and len(list_folders(root)) != len(list_folders(partner)):
            message = (
                f'Clip {list_some(clips)} is missing from {partner}. Add it, or list only the clips to test in a '
                'meta_info_file.'
            )
            reject(opt, 'missing_data', message, is_certain=is_known, error=DataError)


def check_frames(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Reject clips with fewer frames than their list specifies, or whose two folders lack different frames."""
    clips, listed, shifted = {clip.name: clip.files for clip in list_clips(dataset)}, {}, []
    for paths in (paths for files in clips.values() for paths in files.values()):
        folder = os.path.dirname(paths[0])
        for name in sorted({*list_frames(folder)}.difference(map(os.path.basename, paths))):
            check_regular(os.path.join(folder, name))  # BasicSR silently skips anything that is not a regular file
    if file := options.get('meta_info_file'):
        with suppress(DataError):  # BasicSR reads only the first column
            listed = read_meta_info(file)
    for clip, (length, _) in listed.items():
        if (found := len(clips.get(os.path.basename(clip), {}).get('gt', ()))) < length and not clip.endswith('/'):
            message = (
                f'Clip {clip} has {found} frames in {options["dataroot_gt"]}, but {file} specifies {length}. Add the '
                'missing frames, or correct the list.'
            )
            reject(opt, 'missing_data', message, error=DataError)
    for lq, gt in (files.values() for files in clips.values()):
        lq_numbers, gt_numbers = _numbers_of(lq), _numbers_of(gt)
        # Folders that share few numbers have been numbered independently.
        if lq_numbers == gt_numbers or 2 * len({*lq_numbers} & {*gt_numbers}) <= len(gt):
            continue
        offsets = [one - other for one, other in zip(lq_numbers, gt_numbers, strict=True)]
        place = next(index for index, offset in enumerate(offsets) if offset)
        pair = f'{lq[place]} is paired with {gt[place]}'
        if len(set(offsets)) > 1 and (gaps := find_missing(_stems(lq)) or find_missing(_stems(gt))):
            message = f'{pair}, because frames are missing: {gaps}. Add them, or give both folders the same frames.'
            reject(opt, 'missing_data', message, error=DataError)
        else:
            shifted.append(pair)
    if shifted:
        message = f'{shifted[0]}, because BasicSR pairs frames by position. Check that they show the same frame.'
        reject(opt, 'frame_order', message, is_certain=False)


def _numbers_of(paths: Sequence[str]) -> Sequence[int]:
    """Return the frame numbers, or nothing unless exactly one number differs between the names.

    >>> _numbers_of(['take2_07_x4.png', 'take2_08_x4.png'])
    (7, 8)
    """
    columns = zip(*(map(int, re.findall('[0-9]+', name)) for name in _stems(paths)), strict=False)
    varying = [column for column in columns if len(set(column)) > 1]
    return varying[0] if len(varying) == 1 else ()
