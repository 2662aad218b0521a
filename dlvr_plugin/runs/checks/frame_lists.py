"""Orders and checks the frames of BasicSR's test datasets, which sort names as text and pair them by position."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import cv2

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.data.clip_lists import pads_beyond
from dlvr_plugin.data.clips.clip_folders import (
    IMAGE_SUFFIXES,
    by_number,
    find_missing,
    frame_order,
    list_folders,
    list_frames,
    list_some,
)
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject


def lists_clips(dataset: Any) -> bool:
    """Return True for ``VideoTestDataset`` and its subclasses, also in a fork."""
    return any(each.__name__ == 'VideoTestDataset' for each in type(dataset).__mro__)


def _clips_of(info: Mapping[str, Any]) -> Iterator[tuple[str, slice]]:
    """Yield the name of each clip, and its part of the lists in ``data_info``."""
    for start, (clip, place) in enumerate(zip(info['folder'], info['idx'], strict=True)):
        if place.startswith('0/'):
            yield clip, slice(start, start + int(place[2:]))


def _stems(paths: Sequence[str]) -> list[str]:
    return [os.path.splitext(os.path.basename(path))[0] for path in paths]


def order_frames(opt: Mapping[str, Any], dataset: Any, *, is_known: bool) -> None:
    """Sort the frames of each clip by number. Custom code and runs without the plugin only get a warning."""
    info, is_reported = dataset.data_info, False
    for side in ('lq', 'gt'):
        paths, sorted_clips = info[f'{side}_path'], set()
        for clip, part in _clips_of(info):
            names = _stems(listed := paths[part])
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
        used = {
            Path(dataset.data_info[f'{side}_path'][part][0]).parent.name for _, part in _clips_of(dataset.data_info)
        }
        clips = sorted(name for name in list_folders(root) if name not in used and list_frames(root / name))
        if clips and len(list_folders(root)) != len(list_folders(partner)):
            message = (
                f'Clip {list_some(clips)} is missing from {partner}. Add it, or list only the clips to test in a '
                'meta_info_file.'
            )
            reject(opt, 'missing_data', message, is_certain=is_known, error=DataError)


def check_frame_numbers(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Reject clips with fewer frames than their list specifies, or whose two folders lack different frames."""
    info, listed, shifted = dataset.data_info, {}, []
    if file := options.get('meta_info_file'):
        with suppress(DataError):  # BasicSR reads only the first column
            listed = read_meta_info(file)
    for clip, part in _clips_of(info):
        lq, gt = info['lq_path'][part], info['gt_path'][part]
        if clip in listed and len(gt) < (length := listed[clip][0]):
            message = (
                f'Clip {clip} has {len(gt)} frames in {options["dataroot_gt"]}, but {file} specifies {length}. Add the '
                'missing frames, or correct the list.'
            )
            reject(opt, 'missing_data', message, error=DataError)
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


def check_readable(options: Mapping[str, Any], dataset: Any) -> None:
    """Raise UserError if a clip is too short for its padding, or has files that are not frames."""
    info, padding, num_frame = dataset.data_info, options.get('padding'), options['num_frame']
    has_windows = padding and num_frame % 2 and not hasattr(dataset, 'folders')
    for clip, part in _clips_of(info):
        if has_windows and pads_beyond(length := part.stop - part.start, num_frame, options['padding']):
            raise too_short(clip, length, options)
        for paths in (info['lq_path'][part], info['gt_path'][part]):
            folder = os.path.dirname(paths[0])
            for name in sorted({*list_frames(folder)}.difference(map(os.path.basename, paths))):
                check_regular(os.path.join(folder, name))  # BasicSR silently skips anything that is not a regular file
            for path in paths:
                if not (path.lower().endswith(IMAGE_SUFFIXES) or cv2.haveImageReader(path)):
                    raise DataError(f'{path} is not an image, but BasicSR reads every file of a clip. Move it away.')


def too_short(clip: str, length: int, options: Mapping[str, Any]) -> InvalidValueError:
    """Return the error for a clip whose padded windows reach beyond its other end."""
    return InvalidValueError(
        f'num_frame is too large: clip {clip} has only {length} frames, which is too short for a window of '
        f'{options["num_frame"]} frames with the padding mode {options["padding"]}. Reduce num_frame or set padding: '
        'replicate.'
    )
