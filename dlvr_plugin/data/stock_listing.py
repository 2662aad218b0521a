"""Builds BasicSR's unmodified datasets from the folders on which their own listing fails.

BasicSR takes every file for an image, reads a root as a glob pattern, and expects an input to have the extension of
its ground truth and no subfolder. Its functions are replaced only while such a dataset is built, because a custom
dataset may call them to list other kinds of files. A dataset that works without this keeps its samples and their order.
"""

import glob
import logging
import os
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import cv2
from basicsr.utils import scandir

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.registries import DATASET_REGISTRY
from dlvr_plugin.data.clips.clip_folders import IMAGE_SUFFIXES, list_some, log_once
from dlvr_plugin.data.samples import IMAGE_DATASETS, PAIR_DATASETS, lists_clips

Build = Callable[[Mapping[str, Any]], Any]
_MOST_TRIED = 8  # the files with one unknown extension whose headers are read


def find_known_class(options: Mapping[str, Any]) -> type | None:
    """Return the class that a dataset section names, unless it is custom code."""
    names = (f'{options.get("type")}{suffix}' for suffix in ('', '_basicsr'))
    kind = next((DATASET_REGISTRY.get(name) for name in names if name in DATASET_REGISTRY), None)
    return kind if isinstance(kind, type) and is_known_code(kind) else None


def build_listed(build: Build, options: Mapping[str, Any]) -> Any:
    """Return ``build(options)``. One of BasicSR's unmodified datasets gets the corrected listing.

    Raises:
        DataError: A folder of image pairs is missing, or has an image without a counterpart.
    """
    if (kind := find_known_class(options)) is None:
        return build(options)
    if lists_clips(kind):
        with patch.multiple(sys.modules[kind.__module__], glob=SimpleNamespace(glob=_find_clips), scandir=_find_frames):
            return _build_short_clips(build, options)
    if kind.__name__ in PAIR_DATASETS:
        with patch.object(sys.modules[kind.__module__], 'paired_paths_from_folder', _pair_folders):
            dataset = build(options)
    else:
        dataset = build(options)
    if type(dataset).__name__ in IMAGE_DATASETS and options['io_backend']['type'] == 'disk':
        files = [each['gt_path'] if isinstance(each, dict) else each for each in dataset.paths]
        images = set(_only_images(files))
        dataset.paths = [each for each, file in zip(dataset.paths, files, strict=True) if file in images]
        if kind.__name__ == 'PairedImageDataset' and options.get('meta_info_file'):
            _find_listed_inputs(dataset)
    return dataset


def _only_images(paths: Sequence[str]) -> list[str]:
    """Omit the files of a type that OpenCV cannot read. A corrupt or missing image stays, so that it is reported."""
    unknown = defaultdict(list)
    for path in paths:
        if not path.lower().endswith(IMAGE_SUFFIXES) and os.path.isfile(path):
            unknown[os.path.splitext(path)[1]].append(path)
    is_image: Any = cv2.haveImageReader  # crashes on a str that is not valid UTF-8, and also accepts bytes
    groups = (each for each in unknown.values() if not any(map(is_image, map(os.fsencode, each[:_MOST_TRIED]))))
    if others := {path for group in groups for path in group}:
        log_once(f'Skipping files that are not images: {list_some(sorted(others))}.', logging.INFO)
    return [path for path in paths if path not in others]


def _find_clips(pattern: str) -> list[str]:
    root = os.path.dirname(pattern)  # unless it exists, it may be meant as a pattern
    found = glob.glob(os.path.join(glob.escape(root), '*') if os.path.isdir(root) else pattern)
    return [path for path in found if not os.path.isfile(path)]


def _find_frames(folder: str, full_path: bool) -> list[str]:
    if not (frames := _only_images(list(scandir(folder, full_path=full_path)))):
        log_once(f'{folder} contains no images, so it is not used as a clip.')
    return frames


def _build_short_clips(build: Build, options: Mapping[str, Any]) -> Any:
    """BasicSR fails to mark the border frames of a clip that is shorter than half a window, but can pad that clip."""
    if not isinstance(num_frame := options.get('num_frame'), int):
        return build(options)
    dataset = build({**options, 'num_frame': 1})
    dataset.opt['num_frame'] = num_frame
    places = (map(int, place.split('/')) for place in dataset.data_info['idx'])
    dataset.data_info['border'] = [int(min(index, length - 1 - index) < num_frame // 2) for index, length in places]
    return dataset


def _pair_folders(folders: Sequence[str], keys: Sequence[str], filename_tmpl: str) -> list[dict[str, str]]:
    """Like BasicSR's ``paired_paths_from_folder``, whose own error only reports that the file counts differ."""
    for root in map(Path, folders):
        if not root.is_dir():
            raise DataError(f'{root} does not exist or is not a folder. Check dataroot_gt and dataroot_lq.')
    inputs, truths = (_only_images(list(scandir(root, full_path=True))) for root in folders)
    parts = (os.path.splitext(os.path.basename(path)) for path in truths)
    wanted = [os.path.join(folders[0], filename_tmpl.format(stem) + suffix) for stem, suffix in parts]
    pairs = list(zip(_with_found_extensions(wanted, inputs), truths, strict=True))
    listed, used = set(inputs), {lq for lq, _ in pairs}
    if unpaired := sorted([gt for lq, gt in pairs if lq not in listed] + [*listed - used]):
        raise DataError(
            f'Found {len(unpaired)} unpaired file(s) in the LQ and GT folders: {list_some(unpaired, 10)}. '
            'Remove them, or set filename_tmpl if the LQ names have a suffix.'
        )
    return [{f'{key}_path': path for key, path in zip(keys, pair, strict=True)} for pair in pairs]


def _with_found_extensions(wanted: Sequence[str], found: Collection[str]) -> list[str]:
    """Replace each absent path with the only unused one that differs in its extension.

    >>> _with_found_extensions(['a.png', 'b.png', 'b.bmp', 'c.png'], ['a.jpg', 'b.png', 'c.jpg', 'c.bmp'])
    ['a.jpg', 'b.png', 'b.bmp', 'c.png']
    """
    unused, absent = defaultdict(list), set(wanted).difference(found)
    for path in set(found).difference(wanted):
        unused[os.path.splitext(path)[0]].append(path)
    others = {path: unused.pop(os.path.splitext(path)[0], []) for path in sorted(absent)}
    return [others[path][0] if len(others.get(path, ())) == 1 else path for path in wanted]


def _find_listed_inputs(dataset: Any) -> None:
    """Look for each input of a meta info file in the subfolder of its ground truth, and with any extension."""

    @cache
    def images_in(folder: str) -> list[str]:
        is_listable = os.path.isdir(folder) and os.access(folder, os.R_OK)
        return _only_images(list(scandir(folder, full_path=True))) if is_listable else []

    top, wanted = os.path.join(dataset.gt_folder, ''), []
    for pair in dataset.paths:
        below = os.path.dirname(pair['gt_path'].removeprefix(top))
        folder = os.path.join(dataset.lq_folder, below)
        is_nested = below and not os.path.isabs(below) and '..' not in below and images_in(folder)
        wanted.append(os.path.join(folder, os.path.basename(pair['lq_path'])) if is_nested else pair['lq_path'])
    found = [path for folder in set(map(os.path.dirname, wanted)) for path in images_in(folder)]
    uses = Counter(pair['lq_path'] for pair in dataset.paths)
    for pair, path in zip(dataset.paths, _with_found_extensions(wanted, found), strict=True):
        # The file that BasicSR expects takes precedence, unless several ground truths would share it.
        if path != (own := pair['lq_path']) and (not os.path.isfile(own) or (uses[own] > 1 and os.path.isfile(path))):
            pair['lq_path'] = path
