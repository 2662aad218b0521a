"""Selects clips by name, and checks them against a meta info file and the length of a window."""

import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.data.clips.clip_folders import find_missing, list_some
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.ops.frame_windows import Padding, window_indices


def choose_clips(available: Collection[str], options: Mapping[str, Any], root: Path, section: str = '') -> list[str]:
    """Return the clips of the dataset at ``root`` that the options ``clips`` and ``exclude_clips`` select.

    ``section`` is the name of the options in an option file. Without it, the errors name the command's flags.

    Raises:
        DataError: A name is not a clip, or no clip remains.
    """
    keys = {key: f'{section}.{key}' if section else f'--{key.replace("_", "-")}' for key in ('clips', 'exclude_clips')}
    chosen, excluded = (set(read_clip_names(options.get(key), available, shown, root)) for key, shown in keys.items())
    if not (found := [name for name in available if (not chosen or name in chosen) and name not in excluded]):
        raise DataError(f'{keys["exclude_clips"]}: no clips in {root} remain after filtering.')
    return found


def read_clip_names(values: Iterable[str | int] | None, available: Collection[str], key: str, root: Path) -> list[str]:
    """Return the names in the option ``key``, which must be clips of the dataset at ``root``.

    Raises:
        DataError: A name is not a clip, or YAML has read it as a number that is spelled differently.
    """
    names = []
    for value in values or ():
        if str(value) not in available:
            meant = next((name for name in available if _is_read_as(name, value)), None)
            if meant is not None:
                raise DataError(
                    f'{key}: {value} is not a clip in {root}. YAML reads {meant} as the number {value}, so put the '
                    f"name in quotes: '{meant}'."
                )
            hint = f'{nearest(str(value), available)} Available clips: {list_some(available, 20)}.'
            raise DataError(f'{key}: {value} is not a clip in {root}.{hint}')
        names.append(str(value))
    return names


def _is_read_as(name: str, value: str | int) -> bool:
    """Return True if YAML reads a name without quotes as the integer ``value``, such as 010 as 8, or 1_000 as 1000."""
    if not isinstance(value, int) or not re.fullmatch('[-+]?[0-9][0-9a-fA-Fx_:]*(?<!:)', name):
        return False
    try:
        return bool(yaml.safe_load(name) == value)
    except ValueError:  # a prefix without digits, such as 0x_
        return False


def check_listed(store: ClipStore, name: str, num_frames: int, meta_info_file: object) -> None:
    """Raise DataError unless a clip that a meta info file lists exists with the listed number of frames."""
    if name not in store.clips:
        raise DataError(f'{meta_info_file} lists clip {name}, which does not exist in {store.root}.')
    if (length := len(store.clips[name].frames)) != num_frames:
        missing = find_missing(store.clips[name].frame_names)
        raise DataError(
            f'Clip {name} in {store.root} has {length} frames, but {meta_info_file} specifies {num_frames}.'
            + (f' Missing: {missing}.' if missing else '')
        )


def pads_beyond(length: int, num_frame: int, padding: Padding) -> bool:
    """Return True if a clip is so short that a padded window of ``num_frame`` frames reaches beyond its other end."""
    windows = (window_indices(frame, length, num_frame, padding) for frame in range(length))
    return length < num_frame and any(min(window) < 0 or max(window) >= length for window in windows)
