"""Gives each validation or test set its own name, which is the key of its frames, curves and best scores."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger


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
        get_logger().warning(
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
