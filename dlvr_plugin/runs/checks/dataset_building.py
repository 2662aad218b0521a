"""Builds the datasets of both entry points, runs the checks of their samples, and explains why one cannot be built."""

import re
import weakref
from collections.abc import Callable, Iterator, Mapping, Sized
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from basicsr.data import build_dataset

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InterlacedError, InvalidValueError, UserError
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed
from dlvr_plugin.core.program import RUN_RESOURCES
from dlvr_plugin.core.registries import is_of_plugin
from dlvr_plugin.data.clip_test_dataset import AS_PROGRESSIVE
from dlvr_plugin.data.clips.clip_store import ClipStore, check_pair, read_meta_info, release_lmdbs
from dlvr_plugin.data.samples import REDS_DATASETS, lists_clips, missing_option
from dlvr_plugin.data.stock_listing import Build, build_listed
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.locations import name_apart
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.options.yaml_reader import advise_on_missing, dotted
from dlvr_plugin.runs.checks import data_leaks, sample_files
from dlvr_plugin.runs.checks.dataset_options import LIST_OPTIONS, check_unused_options
from dlvr_plugin.runs.evaluation.measuring import find_spec

BUILD_ERRORS = (LookupError, TypeError, AttributeError, AssertionError, ValueError, OSError, RuntimeError)
_PATH_KEYS = ('dataroot', 'meta_info')
_TEST_SET_NAMES = ('vid4', 'reds4', 'redsofficial')
_CLIP_SETS = ('VideoTestDataset', 'VideoTestDUFDataset', 'VideoRecurrentTestDataset')


def build_checked_dataset(
    options: Mapping[str, Any], opt: Mapping[str, Any] | None = None, build: Build = build_dataset
) -> Any:
    """Build a dataset, order its frames by number, and check it against the files and the run's options ``opt``.

    Custom classes, and runs that use nothing of the plugin, keep their order. Their mistakes are only warnings, unless
    the dataset cannot be built or padded, is an empty test set, or has the wrong ground truth for an input.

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


def build_explained_dataset(
    build: Callable[..., Any], options: Mapping[str, Any], /, *args: Any, run_options: Mapping[str, Any], **kwargs: Any
) -> Any:
    """Like ``build_checked_dataset``, but call the script's ``build_dataset``, and name a missing or wrong option."""
    if options.get('phase') != 'train' and run_options.get('val') is None:  # the script never reads this set
        return build(options, *args, **kwargs)
    section = str(next((key for key, each in run_options['datasets'].items() if each is options), options.get('phase')))

    def build_naming_options(given: Mapping[str, Any]) -> Any:
        try:
            return build(given, *args, **kwargs)
        except BUILD_ERRORS as error:
            if not isinstance(error, UserError) and (name := _find_missing(options, error)):
                key = ('datasets', section, name)
                raise InvalidValueError(
                    f'{dotted(key)} is missing, but {options.get("type", "BasicSR")} requires it.'
                    f'{advise_on_missing(key)}'
                ) from error
            if isinstance(error, AssertionError) and str(error).partition(' ')[0] in options:
                raise InvalidValueError(f'datasets.{section}.{error}') from error  # BasicSR starts with the key
            raise

    dataset = build_checked_dataset(options, run_options, build_naming_options)
    if run_options['datasets'].get(section) is options:
        name_apart(dataset, section, run_options['datasets'])
    return dataset


def _find_missing(options: Mapping[str, Any], error: Exception) -> str | None:
    if isinstance(error, KeyError):
        return name if (name := missing_option(error)) not in options else None
    unset = [name for name in ('dataroot_gt', 'dataroot_lq') if options.get(name, '') is None]
    # A custom image dataset takes None for the current folder, and then finds a different number of images.
    return unset[0] if unset and re.search('NoneType|different number', str(error)) else None


def _checks_of(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> Iterator[Callable[[], None]]:
    kind, is_known, has_clips = type(dataset).__name__, is_known_code(type(dataset)), lists_clips(type(dataset))
    if has_clips:
        yield partial(sample_files.check_clip_counts, opt, options, dataset, is_known=is_known)
        yield partial(sample_files.order_frames, opt, dataset, is_known=is_known)
    if kind in REDS_DATASETS:
        yield partial(data_leaks.check_partition, opt, options, dataset, is_known=is_known)
    if not is_known:
        return
    yield partial(check_unused_options, opt, options, dataset)
    if kind in REDS_DATASETS:
        yield partial(sample_files.check_reds_samples, options, dataset)
    if has_clips:
        yield partial(sample_files.check_frames, opt, options, dataset)
    elif not is_of_plugin(type(dataset)) and options['io_backend']['type'] in ('disk', 'lmdb'):
        yield partial(sample_files.check_files, opt, options, dataset)
    if _is_test(options):
        yield partial(data_leaks.check_test_clips, opt, options, dataset)
        if kind in LIST_OPTIONS and not options.get(LIST_OPTIONS[kind]) and capabilities_of(opt).uses_plugin:
            yield partial(sample_files.order_images, dataset)
        if kind == 'PairedImageDataset' and not is_allowed(opt, 'oversized_ground_truth'):
            yield partial(_limit_cropping, opt, dataset)


def _limit_cropping(opt: Mapping[str, Any], dataset: Any) -> None:
    """Make a dataset compare the sizes of each pair when it reads it, unless the ground truth is not used."""
    metrics = ((opt.get('val') or {}).get('metrics') or {}).values()
    dataset.crops_only_borders = 'val' not in opt or any(find_spec(each).needs_ground_truth for each in metrics)


def _is_test(options: Mapping[str, Any]) -> bool:
    return bool(options.get('phase', 'train') != 'train')


def _find_layout_problem(options: Mapping[str, Any]) -> UserError | None:
    with suppress(KeyError, TypeError, AttributeError, OSError):  # another class, or options that are not validated
        try:
            if options['type'] in _CLIP_SETS:
                _check_test_clips(options)
        except UserError as error:
            return error
    return None


def _build_paired(build: Build, options: Mapping[str, Any]) -> Any:
    """Build a dataset. Raise DataError if it is an empty test set, or pairs a clip with another clip's ground truth."""
    if options.get('type') in _CLIP_SETS and options.get('meta_info_file', '') is None:  # BasicSR would open None
        options = {key: value for key, value in options.items() if key != 'meta_info_file'}
    dataset = build_listed(build, options)
    if hasattr(dataset, '__dict__'):
        RUN_RESOURCES.callback(_close_lmdbs, weakref.ref(dataset))
    if _is_test(options) and isinstance(dataset, Sized) and not len(dataset):
        paths = [f'{key} ({value})' for key, value in options.items() if value and key.startswith(_PATH_KEYS)]
        raise DataError(f'The dataset {options.get("name")} is empty. Check {" and ".join(paths) or "its options"}.')
    if lists_clips(type(dataset)):
        sample_files.check_partners(info := getattr(dataset, 'data_info', {}))
        sample_files.check_clip_names(info)
        if is_known_code(type(dataset)):
            sample_files.check_padding(options, dataset)
    return dataset


def _close_lmdbs(reference: Callable[[], Any]) -> None:
    """Close the LMDBs of a dataset that outlives its run, as in a traceback. A process cannot open an LMDB twice."""
    release_lmdbs()
    files: Any = getattr(dataset := reference(), 'file_client', None)
    if getattr(files, 'backend', None) == 'lmdb' and hasattr(dataset, 'io_backend_opt'):
        for environment in getattr(files.client, '_client', {}).values():
            environment.close()
        dataset.file_client, dataset.io_backend_opt['type'] = None, 'lmdb'  # as before its first sample


def _check_test_clips(options: Mapping[str, Any]) -> None:
    """Check that the LQ and GT test clips match. The plugin's own readers only explain a failure."""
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
    meta_info_file = options.get('meta_info_file')
    clips = list(read_meta_info(meta_info_file) if meta_info_file else {**gt_store.clips, **lq_store.clips})
    if not meta_info_file and any('/' in clip for clip in clips):
        raise DataError(
            f'{gt_store.root} has clips in nested folders, but {options["type"]} searches only its direct subfolders. '
            'Use type: ClipTestDataset instead.'
        )
    for clip in clips:
        _check_clip_pair(gt_store, lq_store, clip)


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
