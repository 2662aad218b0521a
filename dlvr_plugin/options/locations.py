"""Resolves the paths and the dataset names in parsed options."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.filesystem.regular_files import read_list

_FOLDERS = ('experiments', 'results', 'tb_logger')
_OTHER_NAMES = {
    'train_sharp.lmdb': 'train_sharp_with_val.lmdb',
    'train_sharp_bicubic_X4.lmdb': 'train_sharp_bicubic_with_val.lmdb',
    'train_blur.lmdb': 'train_blur_with_val.lmdb',
    'train_input.lmdb': 'train_GT_blurred.lmdb',
}
_REDS_VALIDATION = {str(clip) for clip in range(240, 270)}  # BasicSR merges val_sharp into the training set


def resolve_output_paths(opt: dict[Any, Any], root: Path) -> list[str]:
    """Resolve relative paths under ``experiments``, ``results`` and ``tb_logger`` against the output root, in place.

    This allows a training stage to load the outputs of an earlier stage from any working directory. A path is left
    unchanged if the output root is the working directory, or if the file exists only in the working directory.

    Returns:
        A log line for each path that was changed.
    """
    notes: list[str] = []
    if root.resolve() != Path.cwd().resolve():
        _resolve(opt, root.resolve(), '', notes)
    return notes


def _resolve(part: Any, root: Path, key: str, notes: list[str]) -> None:
    for name, value in part.items() if isinstance(part, dict) else enumerate(part):
        place = f'{key}.{name}' if key else str(name)
        if isinstance(value, (dict, list)):
            _resolve(value, root, place, notes)
        elif isinstance(value, str) and len(Path(value).parts) > 1 and Path(value).parts[0] in _FOLDERS:
            resolved = root / value
            if os.path.exists(resolved) or not os.path.exists(value):  # unlike Path.exists, this never raises
                part[name] = str(resolved)
                notes.append(f'{place}: {value} resolves to {resolved}.')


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


def distinct_names(datasets: Mapping[str, Any]) -> dict[str, str]:
    """Return the name of each section except ``train``. A repeated name, in any case, gets the section as a suffix.

    >>> distinct_names({'train': {'name': 'a'}, 'val': {'name': 'a'}, 'val_blur': {'name': 'A'}})
    {'val': 'a', 'val_blur': 'A_val_blur'}
    """
    given = {key: str(each.get('name')) for key, each in datasets.items() if key != 'train'}
    names: dict[str, str] = {}
    for key, name in given.items():
        if name.lower() in map(str.lower, names.values()):
            while name.lower() in map(str.lower, (*given.values(), *names.values())):
                name = f'{name}_{key}'
        names[key] = name
    return names


def name_apart(dataset: Any, section: str, datasets: Mapping[str, Any]) -> None:
    """Rename a built dataset if an earlier one has its name. BasicSR's constructors accept only a few names."""
    name, given = distinct_names(datasets).get(section), str(datasets[section].get('name'))
    if name not in (None, given) and isinstance(getattr(dataset, 'opt', None), dict):
        dataset.opt = {**dataset.opt, 'name': name}
        get_logger().info(
            f'datasets.{section}.name: another set is also named {given}, so this one is reported and saved as {name}.'
        )


def repeats_earlier_set(datasets: Mapping[str, Any], name: str) -> bool:
    """Return True if the set with this distinct name has the given name or the ground truth of an earlier set."""
    roots = set()
    for key, each in distinct_names(datasets).items():
        root = str(datasets[key].get('dataroot_gt') or key)
        if each == name:
            return root in roots or each != str(datasets[key].get('name'))
        roots.add(root)
    return False
