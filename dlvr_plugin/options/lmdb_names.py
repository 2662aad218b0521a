"""Finds the LMDBs of the paper's datasets under the names that BasicSR's and KAIR's ``create_lmdb.py`` give them."""

import os
from pathlib import Path
from typing import Any

from dlvr_plugin.core.filesystem.regular_files import read_list

_OTHER_NAMES = {
    'train_sharp.lmdb': 'train_sharp_with_val.lmdb',
    'train_sharp_bicubic_X4.lmdb': 'train_sharp_bicubic_with_val.lmdb',
    'train_blur.lmdb': 'train_blur_with_val.lmdb',
    'train_input.lmdb': 'train_GT_blurred.lmdb',
}
_REDS_VALIDATION = {str(clip) for clip in range(240, 270)}  # BasicSR merges val_sharp into the training set


def find_existing_lmdbs(opt: dict[Any, Any]) -> list[str]:
    """Replace each missing LMDB of the training set with its counterpart in the same folder, in place.

    The options do not need to be valid.

    Returns:
        A log line for each change.
    """
    datasets = opt.get('datasets')
    dataset, notes = datasets.get('train') if isinstance(datasets, dict) else None, []
    if not isinstance(dataset, dict):
        return []
    for key in ('dataroot_gt', 'dataroot_lq'):
        given = Path(os.path.expanduser(str(dataset.get(key))))
        found = given.parent / _OTHER_NAMES.get(given.name, given.name)
        if os.path.lexists(given) or not os.path.isfile(found / 'meta_info.txt'):
            continue
        dataset[key] = str(found)
        notes.append(f'datasets.train.{key}: {given} does not exist, so {found} is used.')
        if (meta_file := Path(os.path.expanduser(str(dataset.get('meta_info_file'))))).parent == given:
            dataset['meta_info_file'] = str(found / meta_file.name)
        if key == 'dataroot_gt' and dataset.get('type') == 'ClipDataset':  # REDS datasets have val_partition instead
            notes += _exclude_validation_clips(dataset, found)
    return notes


def _exclude_validation_clips(dataset: dict[str, Any], root: Path) -> list[str]:
    clips = sorted(_REDS_VALIDATION & {line.partition('/')[0] for line in read_list(root / 'meta_info.txt').values()})
    if not clips or not isinstance(excluded := dataset.get('exclude_clips') or [], list):
        return []
    dataset['exclude_clips'] = [*excluded, *(clip for clip in clips if clip not in excluded)]
    return [f'datasets.train: the validation clips {clips[0]} to {clips[-1]} are excluded.']
