"""Builds the datasets of both entry points, and checks that the data has the layout that BasicSR's classes expect.

BasicSR's datasets compute frame numbers instead of listing files, and pair LQ and GT frames by position. Without these
checks, mismatched data could crash a run after hours, or outputs could be compared with the wrong ground-truth frames.

The checks inspect the built dataset, because the plugin's own readers list a folder differently. Those readers only
explain why a dataset could not be built.
"""

import os
import re
import weakref
from collections.abc import Callable, Iterator, Mapping, Sized
from contextlib import suppress
from functools import lru_cache, partial
from pathlib import Path
from typing import Any

from basicsr.data import build_dataset
from basicsr.utils import scandir

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InterlacedError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.data.clip_lists import pads_beyond
from dlvr_plugin.data.clip_test_dataset import AS_PROGRESSIVE
from dlvr_plugin.data.clips.clip_folders import list_some
from dlvr_plugin.data.clips.clip_store import ClipStore, check_pair, read_meta_info, release_lmdbs
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.runs.checks import computed_names, data_leaks, frame_lists
from dlvr_plugin.runs.checks.dataset_options import LIST_OPTIONS, check_unused_options

BUILD_ERRORS = (LookupError, TypeError, AttributeError, AssertionError, ValueError, OSError, RuntimeError)
_PATH_KEYS = ('dataroot', 'meta_info')
_TEST_SET_NAMES = ('vid4', 'reds4', 'redsofficial')
_Build = Callable[[Mapping[str, Any]], Any]


def build_checked_dataset(
    options: Mapping[str, Any], opt: Mapping[str, Any] | None = None, build: _Build = build_dataset
) -> Any:
    """Build a dataset, order its frames by number, and check it against the files and the run's options ``opt``.

    Custom classes, and runs that use nothing of the plugin, keep their order. Their mistakes are only warnings, unless
    the dataset cannot be built, is an empty test set, or pairs a clip with the ground truth of another.

    Raises:
        DataError: The files that the section refers to are unusable.
        InvalidValueError: An option does not match the data.
        Exception: Any error raised by BasicSR's dataset classes.
    """
    opt = opt or {}
    try:
        dataset = _build_paired(build, options)
    except InterlacedError as error:
        reject(opt, 'interlaced_video', str(error), is_certain=not data_leaks.is_resumed(opt), error=DataError)
        dataset = _build_paired(build, {**options, AS_PROGRESSIVE: True})
    except BUILD_ERRORS as error:
        if not isinstance(error, InvalidValueError) and (problem := _find_layout_problem(options)):
            raise problem from error
        raise
    for check in _checks_of(opt, options, dataset):
        try:
            check()
        except UserError as error:
            if capabilities_of(opt).uses_plugin:
                raise
            get_logger().warning(f'{options.get("name")}: {error}')
        except Exception as error:  # a script does not validate its options, and custom code has other attributes
            get_logger().info(f'A check of the dataset {options.get("name")} is skipped: {error!r:.200}')
    return dataset


def _checks_of(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> Iterator[Callable[[], None]]:
    kind, is_known, is_test = type(dataset).__name__, is_known_code(type(dataset)), _is_test(options)
    if frame_lists.lists_clips(dataset):
        yield partial(frame_lists.check_clip_counts, opt, options, dataset, is_known=is_known)
        yield partial(frame_lists.order_frames, opt, dataset, is_known=is_known)
    if kind in computed_names.REDS_DATASETS:
        yield partial(data_leaks.check_partition, opt, options, dataset, is_known=is_known)
    if not is_known:
        return
    yield partial(check_unused_options, opt, options, dataset)
    if kind in computed_names.REDS_DATASETS:
        yield partial(computed_names.check_reds_samples, options, dataset)
    if frame_lists.lists_clips(dataset):
        yield partial(frame_lists.check_readable, options, dataset)
        yield partial(frame_lists.check_frame_numbers, opt, options, dataset)
    yield partial(computed_names.check_files, opt, options, dataset)
    if is_test:
        yield partial(data_leaks.check_test_clips, opt, options, dataset)
        if kind in LIST_OPTIONS and not options.get(LIST_OPTIONS[kind]) and capabilities_of(opt).uses_plugin:
            yield partial(frame_lists.order_images, dataset)


def _is_test(options: Mapping[str, Any]) -> bool:
    return bool(options.get('phase', 'train') != 'train')


def _find_layout_problem(options: Mapping[str, Any]) -> UserError | None:
    with suppress(KeyError, TypeError, AttributeError, OSError):  # another class, or options that are not validated
        try:
            _EXPLANATIONS[options['type']](options)
        except UserError as error:
            return error
    return None


def _build_paired(build: _Build, options: Mapping[str, Any]) -> Any:
    """Build a dataset. Raise DataError if it is an empty test set, or pairs a clip with another clip's ground truth."""
    is_of_clips = _EXPLANATIONS.get(options.get('type', '')) is _check_test_clips
    if is_of_clips and options.get('meta_info_file', '') is None:  # BasicSR would try to open None
        options = {key: value for key, value in options.items() if key != 'meta_info_file'}
    dataset = build(options)
    if hasattr(dataset, '__dict__'):
        RUN_RESOURCES.callback(_close_lmdbs, weakref.ref(dataset))
    if _is_test(options) and isinstance(dataset, Sized) and not len(dataset):
        paths = [f'{key} ({value})' for key, value in options.items() if value and key.startswith(_PATH_KEYS)]
        raise DataError(f'The dataset {options.get("name")} is empty. Check {" and ".join(paths) or "its options"}.')
    if frame_lists.lists_clips(dataset):
        _check_partners(info := getattr(dataset, 'data_info', {}))
        _check_clip_names(info)
    return dataset


def _close_lmdbs(reference: Callable[[], Any]) -> None:
    """Close the LMDBs of a dataset that outlives its run, as in a traceback. A process cannot open an LMDB twice."""
    release_lmdbs()
    files: Any = getattr(dataset := reference(), 'file_client', None)
    if getattr(files, 'backend', None) == 'lmdb' and hasattr(dataset, 'io_backend_opt'):
        for environment in getattr(files.client, '_client', {}).values():
            environment.close()
        dataset.file_client, dataset.io_backend_opt['type'] = None, 'lmdb'  # as before its first sample


def _check_partners(info: Mapping[str, Any]) -> None:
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


def _check_clip_names(info: Mapping[str, Any]) -> None:
    """Reject listed clips such as a/000 and b/000. BasicSR names both 000, and reads the second one in their place."""
    first_paths: dict[str, Any] = {}
    for clip, index, path in zip(*(info.get(key, ()) for key in ('folder', 'idx', 'lq_path')), strict=False):
        if str(index).startswith('0/') and first_paths.setdefault(clip, path) != path:
            raise DataError(
                f'The clips of {first_paths[clip]} and {path} both get the name {clip}, so BasicSR would confuse them. '
                'Use type: ClipTestDataset, which supports nested folders.'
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


def _check_test_clips(options: Mapping[str, Any]) -> None:
    """Check that the LQ and GT test clips match and have enough frames for ``num_frame`` and the padding mode."""
    if options['name'].lower() not in _TEST_SET_NAMES:
        raise InvalidValueError(
            f'name must be one of {", ".join(_TEST_SET_NAMES)} for {options["type"]}, got {options["name"]!r}. For '
            'other names, use type: ClipTestDataset.'
        )
    for name in ('dataroot_gt', 'dataroot_lq'):
        if (Path(options[name]) / 'data.mdb').is_file():
            raise DataError(
                f'{options[name]} is an LMDB, but {options["type"]} supports only folders of frames. Use type: '
                'ClipTestDataset instead.'
            )
    gt_store, lq_store = (
        ClipStore(options[name], is_lmdb=False, allow_images=False) for name in ('dataroot_gt', 'dataroot_lq')
    )
    meta_info_file, padding, num_frame = options.get('meta_info_file'), options.get('padding'), options['num_frame']
    clips = list(read_meta_info(meta_info_file) if meta_info_file else {**gt_store.clips, **lq_store.clips})
    if not meta_info_file and any('/' in clip for clip in clips):
        raise DataError(
            f'{gt_store.root} has clips in nested folders, but {options["type"]} searches only its direct subfolders. '
            'Use type: ClipTestDataset instead.'
        )
    for clip in clips:
        _check_clip_pair(gt_store, lq_store, clip)
        length = len(gt_store.clips[clip].frames)
        if padding and num_frame % 2 and pads_beyond(length, num_frame, padding):
            raise frame_lists.too_short(clip, length, options)


def _check_clip_pair(gt_store: ClipStore, lq_store: ClipStore, clip: str) -> None:
    for store in (gt_store, lq_store):
        if clip not in store.clips:
            raise DataError(
                f'Clip {clip} is missing from {store.root}. Add it, or list only the clips to test in a meta_info_file.'
            )
        for frame in store.clips[clip].frames:
            check_regular(store.root / frame)  # BasicSR silently skips anything that is not a regular file
    # If the counts match, the names may differ, for example by a suffix.
    if len(gt_store.clips[clip].frames) != len(lq_store.clips[clip].frames):
        check_pair(gt_store, lq_store, clip)


def _check_pair_names(options: Mapping[str, Any]) -> None:
    """Raise a DataError that lists the LQ and GT images that have no counterpart in the other folder.

    BasicSR's own error only reports that the file counts differ.
    """
    if options['io_backend']['type'] != 'disk' or options.get('meta_info_file') or options.get('meta_info'):
        return
    gt_root, lq_root = Path(options['dataroot_gt']), Path(options['dataroot_lq'])
    for root in (gt_root, lq_root):
        if not root.is_dir():
            raise DataError(f'{root} does not exist or is not a folder. Check dataroot_gt and dataroot_lq.')
    template = options.get('filename_tmpl') or '{}'
    partners = {template.format(Path(name).stem) + Path(name).suffix: name for name in scandir(str(gt_root))}
    lq_names = set(scandir(str(lq_root)))
    unpaired = [gt_root / partners[name] for name in partners.keys() - lq_names]
    unpaired += [lq_root / name for name in lq_names - partners.keys()]
    if unpaired:
        raise DataError(
            f'Found {len(unpaired)} unpaired file(s) in the LQ and GT folders: {list_some(sorted(unpaired), 10)}. '
            'Remove them, or set filename_tmpl if the LQ names have a suffix.'
        )


_EXPLANATIONS: dict[str, Callable[[Mapping[str, Any]], None]] = {
    'PairedImageDataset': _check_pair_names,
    'RealESRGANPairedDataset': _check_pair_names,
    'VideoTestDataset': _check_test_clips,
    'VideoTestDUFDataset': _check_test_clips,
    'VideoRecurrentTestDataset': _check_test_clips,
}
