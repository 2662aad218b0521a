"""Looks for the files that BasicSR's datasets name without listing them, and would miss only when they sample them.

This takes one listing per folder, or one lookup per LMDB key.
"""

import os
import posixpath
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from itertools import dropwhile
from pathlib import Path
from typing import Any, NamedTuple

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.random_state import random_states_kept
from dlvr_plugin.data.clips.clip_folders import describe_invalid_root, list_some
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.data.clips.lmdb_records import check_lmdb, open_environment
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.runs.checks.pairs import isolated

REDS_DATASETS = ('REDSDataset', 'REDSRecurrentDataset')
_REDS_LENGTH = 100
_MOST_NAMED = 3


class _Files(NamedTuple):
    """The files of one folder, or the keys of an LMDB with one prefix."""

    option: str  # the option that has their root
    folder: str  # for files on disk, including the root
    names: Sequence[str]
    clip: str = ''


def check_files(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Reject one of BasicSR's unmodified datasets if a file that it can sample does not exist."""
    kind = type(dataset).__name__
    if kind not in _LISTERS or (backend := options['io_backend']['type']) not in ('disk', 'lmdb'):
        return
    if files := _find_absent(options, _LISTERS[kind](options, dataset)):
        problem = f'{files.folder} lacks the files {list_some(files.names, _MOST_NAMED)}'
        if backend == 'lmdb':
            keys = [posixpath.join(files.folder, name) for name in files.names]
            problem = f'{options[files.option]} lacks the keys {list_some(keys, _MOST_NAMED)}'
        message = f'{problem}, which {kind} reads. {_advise(kind, dataset, files.clip)}'
        reject(opt, 'missing_data', message, error=DataError)


def _find_absent(options: Mapping[str, Any], needed: Iterable[_Files]) -> _Files | None:
    """Return the absent files of the first incomplete folder."""
    finders: dict[str, Callable[[_Files], list[str]]] = {}
    try:
        for files in needed:
            if files.option not in finders:
                # The absolute paths of a list need no root.
                if not (root := Path(options[files.option])).is_dir() and not _is_outside(files, root):
                    raise DataError(describe_invalid_root(root))
                is_lmdb = options['io_backend']['type'] == 'lmdb'
                finders[files.option] = _key_finder(root) if is_lmdb else _find_absent_files
            if absent := finders[files.option](files):
                return files._replace(names=absent)
        return None
    finally:
        finders.clear()  # a traceback must not keep an LMDB open


def _is_outside(files: _Files, root: Path) -> bool:
    return os.path.isabs(files.folder) and not Path(files.folder).is_relative_to(root)


def _advise(kind: str, dataset: Any, clip: str) -> str:
    if kind == 'FFHQDataset':
        return 'On disk, it requires the images 00000000.png to 00069999.png.'
    if kind not in REDS_DATASETS:
        return 'Add them, or remove them from the meta info file.'
    if (length := _lengths_of(dataset)[clip]) < _REDS_LENGTH:
        return f'Clip {clip} has {length} frames, but {kind} requires {_REDS_LENGTH}. Use type: ClipDataset instead.'
    return (
        'It requires the frame numbers 00000000 to 00000099. Add the frames, remove the clip from the meta_info_file, '
        'or use type: ClipDataset, which accepts any names and lengths.'
    )


def _find_absent_files(files: _Files) -> list[str]:
    found: set[str] = set()
    with suppress(OSError), os.scandir(files.folder) as entries:
        found = {entry.name for entry in entries if entry.is_file()}
    unlisted = (name for name in files.names if name not in found)
    # A file system may ignore case, and a folder may be accessible but not listable.
    return list(dropwhile(lambda name: os.path.isfile(os.path.join(files.folder, name)), unlisted))


def _key_finder(root: Path) -> Callable[[_Files], list[str]]:
    check_lmdb(root)
    environment = open_environment(root)

    def find_absent(files: _Files) -> list[str]:
        prefix = f'{files.folder}/' if files.folder else ''
        with environment.begin() as transaction:
            has = transaction.cursor().set_key  # unlike get, this does not touch the pages of the record
            # The patched LmdbBackend also tries the folder that BasicSR's script includes in the keys of REDS.
            keys = {name: f'{prefix}{name}'.encode() for name in files.names}
            return [name for name, key in keys.items() if not (has(key) or has(b'X4/' + key))]

    return find_absent


def _in_clips(options: Mapping[str, Any], option: str, clips: Iterable[str], stems: Iterable[str]) -> Iterator[_Files]:
    is_lmdb = options['io_backend']['type'] == 'lmdb'
    names = [stem if is_lmdb else f'{stem}.png' for stem in stems]
    for clip in clips:
        yield _Files(option, clip if is_lmdb else os.path.join(options[option], clip), names, clip)


def _lengths_of(dataset: Any) -> Counter[str]:
    return Counter(key.rpartition('/')[0] for key in dataset.keys)


def _list_reds(options: Mapping[str, Any], dataset: Any) -> Iterator[_Files]:
    stems_for = cache(partial(_reds_stems, dataset))
    for clip, length in _lengths_of(dataset).items():
        for option, stems in stems_for(length).items():
            yield from _in_clips(options, option, [clip], stems)


def _reds_stems(dataset: Any, length: int) -> dict[str, list[str]]:
    """Return the names that a REDS dataset can sample in a clip that is listed with ``length`` frames."""
    is_recurrent, half = type(dataset).__name__ == 'REDSRecurrentDataset', dataset.num_frame // 2
    inputs: set[int] = set()
    targets: set[int] = set()
    for step in dataset.interval_list:
        if is_recurrent:
            offsets = range(0, dataset.num_frame * step, step)
            anchors = range(min(length, _REDS_LENGTH - offsets.stop + 1))
        else:  # a window that does not fit is moved to a random place
            offsets = range(-half * step, half * step + 1, step)
            anchors = range(half * step, _REDS_LENGTH - half * step if half else min(length, _REDS_LENGTH))
        inputs.update(anchor + offset for anchor in anchors for offset in offsets)
        targets.update(inputs if is_recurrent else anchors)
    lq, gt = ([f'{number:08d}' for number in sorted(numbers)] for numbers in (inputs, targets))
    stems = {'dataroot_lq': lq, 'dataroot_gt': gt}
    if getattr(dataset, 'flow_root', None) is not None:
        stems['dataroot_flow'] = [f'{stem}_{side}{index + 1}' for stem in gt for side in 'pn' for index in range(half)]
    return stems


def _list_vimeo(options: Mapping[str, Any], dataset: Any) -> Iterator[_Files]:
    for key in dataset.keys:
        if key.count('/') != 1 or key.endswith('\n'):
            raise DataError(
                f'{options["meta_info_file"]} must have lines such as "00001/0001 7 (256,448,3)", but one starts with '
                f'{key[:60]!r}. Correct or remove it.'
            )
    stems = [f'im{number}' for number in dataset.neighbor_list]
    yield from _in_clips(options, 'dataroot_lq', dataset.keys, stems)
    is_recurrent = type(dataset).__name__ == 'Vimeo90KRecurrentDataset'
    yield from _in_clips(options, 'dataroot_gt', dataset.keys, stems if is_recurrent else ['im4'])


def _list_vimeo_test(options: Mapping[str, Any], dataset: Any) -> Iterator[_Files]:
    for lq, gt in zip(dataset.data_info['lq_path'], dataset.data_info['gt_path'], strict=True):
        yield _Files('dataroot_lq', os.path.dirname(lq[0]), [*map(os.path.basename, lq)])
        yield _Files('dataroot_gt', os.path.dirname(gt), [os.path.basename(gt)])


def _list_images(sides: Sequence[str], options: Mapping[str, Any], dataset: Any) -> Iterator[_Files]:
    is_lmdb = options['io_backend']['type'] == 'lmdb'
    for side in sides:
        folders: dict[str, list[str]] = {}
        for each in dataset.paths:
            path = each if isinstance(each, str) else each[f'{side}_path']
            folder, name = ('', path) if is_lmdb else os.path.split(path)
            folders.setdefault(folder, []).append(name)
        yield from (_Files(f'dataroot_{side}', folder, names) for folder, names in folders.items())


_LISTERS: dict[str, Callable[..., Iterator[_Files]]] = {
    **dict.fromkeys(REDS_DATASETS, _list_reds),
    **dict.fromkeys(('Vimeo90KDataset', 'Vimeo90KRecurrentDataset'), _list_vimeo),
    'VideoTestVimeo90KDataset': _list_vimeo_test,
    **dict.fromkeys(('PairedImageDataset', 'RealESRGANPairedDataset'), partial(_list_images, ('lq', 'gt'))),
    **dict.fromkeys(('RealESRGANDataset', 'FFHQDataset'), partial(_list_images, ('gt',))),
    'SingleImageDataset': partial(_list_images, ('lq',)),
}


def check_reds_samples(options: Mapping[str, Any], dataset: Any) -> None:
    """Raise InvalidValueError if a REDS dataset cannot cut its samples from a clip."""
    kind, num_frame, gt_size = type(dataset).__name__, dataset.num_frame, options['gt_size']
    if (kind, num_frame) == ('REDSRecurrentDataset', 1):
        raise InvalidValueError(f'num_frame must be at least 2 for {kind}, got 1. For single frames, use ClipDataset.')
    step = max(dataset.interval_list)
    reach = (num_frame - 1) * step + 1 if kind == 'REDSDataset' else num_frame * step
    if reach > _REDS_LENGTH:
        raise InvalidValueError(
            f'num_frame is too large: {num_frame} frames with a frame interval of {step} span {reach} frames, but '
            f'{kind} assumes a clip length of {_REDS_LENGTH} frames.'
        )
    sizes, sampled = {}, _lengths_of(dataset)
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
