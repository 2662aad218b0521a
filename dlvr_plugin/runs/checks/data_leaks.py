"""Finds test and validation clips that are also training clips, of this run or of its starting weights."""

import os
import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from basicsr.data import build_dataset

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.log import muted
from dlvr_plugin.data.clips.clip_folders import list_some
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.data.clips.provenance import PIXELS, read_description
from dlvr_plugin.data.samples import REDS_DATASETS, list_clips, reds_lengths
from dlvr_plugin.data.stock_listing import build_listed, find_known_class
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.weights.model_zoo import FINETUNED_MODELS, NAMED_MODELS

_REDS4 = {'000', '011', '015', '020'}
_PARTITIONS = {'REDS4': _REDS4, 'official': {str(clip) for clip in range(240, 270)}}
_VAL_SHARP = {f'{clip:03d}' for clip in range(30)}  # the clips 240 to 269, under the names of the download
_FILES = {name: model.option_path.name for name, model in NAMED_MODELS.items() if model.option_path}
# The model names and file names of the weights that were trained on all clips of REDS except REDS4.
_TRAINED_ON_REDS = {*FINETUNED_MODELS, *(each for names in _FILES.items() if 'REDS' in names[1] for each in names)}


def is_resumed(opt: Mapping[str, Any]) -> bool:
    """Return True for a resumed run, which must keep its data, and therefore only gets a warning about it."""
    return bool((opt.get('path') or {}).get('resume_state'))


def _reds_weights(opt: Mapping[str, Any]) -> str | None:
    name = Path(str((opt.get('path') or {}).get('pretrain_network_g'))).name.removesuffix('.safetensors')
    return name if name in _TRAINED_ON_REDS else None


def check_partition(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any, *, is_known: bool) -> None:
    """Reject a REDS training set that has parts of its test clips, or whose partition is not that of the weights."""
    partition, is_certain = options['val_partition'], is_known and not is_resumed(opt)
    clips = reds_lengths(dataset)
    held_out = _PARTITIONS[partition]
    if parts := [clip for clip in clips if clip not in held_out and re.split(r'\D', clip)[0] in held_out]:
        message = (
            f'val_partition: {partition} matches only exact names, and does not hold out {list_some(parts)}, which are '
            f'named like parts of its test clips. Remove them from {options["meta_info_file"]}.'
        )
        is_numbered = any(re.fullmatch(r'\d+(\D.*\d|[\W_]?[a-zA-Z])', clip) for clip in parts)  # unlike 000_beach
        reject(opt, 'test_clips_in_training', message, is_certain=is_certain and is_numbered, error=DataError)
    if partition == 'official' and (weights := _reds_weights(opt)):
        message = (
            f'val_partition: official holds out the REDS clips 240 to 269, but {weights} was trained on them. Set '
            'val_partition: REDS4, and test on REDS4.'
        )
        reject(opt, 'test_clips_in_training', message, is_certain=is_certain and _is_reds(options))


def _is_reds(options: Mapping[str, Any]) -> bool:
    """Return True if the path names REDS. The classes and the set names of REDS are also used for other data."""
    return bool(re.search(r'(?i)\breds(?![a-z])|(train|val)_sharp', str(options['dataroot_gt'])))


def check_test_clips(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Report the clips or images of a test or validation set that the starting weights or the training set contain."""
    train = opt['datasets'].get('train', {}) if opt.get('is_train') else {}
    if not options.get('dataroot_gt'):
        return
    if clips := dict.fromkeys((getattr(dataset, 'data_info', None) or {}).get('folder', ())):
        _check_weights(opt, options, clips)
        if train.get('type') in REDS_DATASETS and _is_reds(train) and _is_reds(options):
            _check_reds_dataset(opt, options, clips, train)
    if train.get('dataroot_gt') and find_known_class(train):
        _check_shared(opt, options, dataset, train)


def _check_weights(opt: Mapping[str, Any], options: Mapping[str, Any], clips: Collection[str]) -> None:
    if not (weights := _reds_weights(opt)):
        return
    root, seen = str(options['dataroot_gt']), [clip for clip in clips if re.fullmatch(r'[0-2]\d\d', clip)]
    if 'val_sharp' not in root and {*clips} != _VAL_SHARP:
        seen = [clip for clip in seen if clip not in _REDS4]
    is_in_reds = 'val_sharp' in root or 'train_sharp' in root
    if seen and (is_in_reds or str(options.get('name')).lower() == 'redsofficial'):
        message = (
            f'{root} has the clips {list_some(seen)}, and {weights} was trained on the REDS clips of these names. '
            'Use REDS4 (000, 011, 015 and 020 of train_sharp), which its training held out.'
        )
        # Users give their own clips the folder names of REDS, or one of the three set names that BasicSR accepts.
        is_named = is_in_reds and 'reds' in f'{root} {options.get("name")}'.lower()
        is_certain = is_named or {*clips} == _VAL_SHARP or {*clips} <= _PARTITIONS['official']
        reject(opt, 'test_clips_in_training', message, is_certain=is_certain and not is_resumed(opt), error=DataError)


def _check_reds_dataset(
    opt: Mapping[str, Any], options: Mapping[str, Any], clips: Collection[str], train: Mapping[str, Any]
) -> None:
    """Reject a validation on the clips that only the other partition holds out."""
    name, partition = str(options.get('name')).lower(), train['val_partition']
    if 'val_sharp' in str(options['dataroot_gt']) or name == 'redsofficial':
        clips, needed = [str(240 + int(clip)) if clip in _VAL_SHARP else clip for clip in clips], 'official'
    elif name == 'reds4':
        needed = 'REDS4'
    else:
        return
    if partition == needed:
        return
    with suppress(DataError):  # BasicSR accepts lists with other columns
        clips = read_meta_info(train['meta_info_file']).keys() & clips
    if shared := sorted(_PARTITIONS[needed].intersection(clips)):
        message = (
            f'{options.get("name")} validates on the REDS clips {list_some(shared)}, but val_partition: {partition} '
            f'trains on them. Set datasets.train.val_partition: {needed}, or validate on the clips that it holds out.'
        )
        reject(opt, 'test_clips_in_training', message, is_certain=not is_resumed(opt), error=DataError)


def _list_truths(options: Mapping[str, Any], dataset: Any) -> list[str]:
    """Return the names of a dataset's clips, or else the paths of its images below ``dataroot_gt``."""
    top, clips = os.path.join(options['dataroot_gt'], ''), list(list_clips(dataset))
    images = [path.removeprefix(top) for clip in clips if not clip.name for path in clip.files.get('gt', ())]
    return images or [clip.name for clip in clips if clip.name]


def _check_shared(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any, train: Mapping[str, Any]) -> None:
    """Warn about shared clips. Equal names mean nothing, so compare the folders, or the digests of prepared clips."""
    root, train_root = Path(options['dataroot_gt']), Path(train['dataroot_gt']).resolve()
    digests = read_description(root).get(PIXELS, {})
    by_digest = {digest: name for name, digest in read_description(train_root).get(PIXELS, {}).items() if digest}
    shared = []
    for name in _list_truths(options, dataset):
        if (path := (root / name).resolve()) == (train_root / name).resolve():
            shared.append(name)
        elif path.is_relative_to(train_root) and path.exists():
            shared.append(path.relative_to(train_root).as_posix())
        elif digests.get(name) in by_digest:
            shared.append(by_digest[digests[name]])
    if not shared:
        return
    if train['type'] == 'ClipDataset':  # building it again would take long
        listed = read_meta_info(file) if (file := train.get('meta_info_file')) else None
        excluded = {*map(str, train.get('exclude_clips') or ())}
        names = {name: {name, os.path.dirname(name)} for name in shared}  # an image may be the frame of a clip
        shared = [key for key, each in names.items() if (listed is None or each & {*listed}) and not each & excluded]
        fix = 'add them to datasets.train.exclude_clips'
    else:
        with muted():
            trained = set(_list_truths(train, build_listed(build_dataset, train)))
        shared = [name for name in shared if name in trained or os.path.dirname(name) in trained]
        fix = 'remove them from the folder or the meta info file of datasets.train'
    if shared:
        kind = 'clips' if hasattr(dataset, 'data_info') else 'images'
        message = (
            f'{options.get("name")} validates on {kind} that are also in the training set: {list_some(shared)}. To '
            f'measure how the model does on other {kind}, {fix}.'
        )
        reject(opt, 'test_clips_in_training', message, is_certain=False)
