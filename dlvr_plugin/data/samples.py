"""The samples of a built dataset: their clips, files, sizes, value range and output names.

The checks, the validation and the error messages all take these facts from here. They come from the dataset's own
lists, because the plugin's readers list a folder differently. Listing them reads no image.
"""

import os
import re
import traceback
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple

from torch import Tensor
from torch.utils.data import Dataset

from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import with_opt_out
from dlvr_plugin.core.names import shorten
from dlvr_plugin.core.registries import is_of_plugin

REDS_DATASETS = ('REDSDataset', 'REDSRecurrentDataset')
VIMEO_DATASETS = ('Vimeo90KDataset', 'Vimeo90KRecurrentDataset')
PAIR_DATASETS = ('PairedImageDataset', 'RealESRGANPairedDataset')
IMAGE_DATASETS = (*PAIR_DATASETS, 'SingleImageDataset', 'RealESRGANDataset', 'FFHQDataset')
REDS_LENGTH = 100
_WIDEST_BORDER = 16  # ground-truth pixels; benchmarks crop to a multiple of 12 or 16 before they downscale
_MAX_MESSAGE_LENGTH = 300


class Clip(NamedTuple):
    """The files from which a dataset takes some of its samples. All single images form one clip without a name."""

    name: str
    files: Mapping[str, Sequence[str]]  # the paths or LMDB keys in dataroot_lq, dataroot_gt and dataroot_flow, by side
    start: int = 0  # the position of its first frame in the lists of data_info


def list_clips(dataset: Any) -> Iterator[Clip]:
    """Yield all files that one of BasicSR's datasets can read. Those of a ``ClipTestDataset`` are only names."""
    kind, info = type(dataset).__name__, getattr(dataset, 'data_info', None)
    if kind in REDS_DATASETS:
        stems_for = cache(partial(_reds_stems, dataset))
        yield from (_computed_clip(dataset, clip, stems_for(length)) for clip, length in reds_lengths(dataset).items())
    elif kind in VIMEO_DATASETS:
        stems = [f'im{number}' for number in dataset.neighbor_list]
        sides = {'lq': stems, 'gt': ['im4'] if kind == 'Vimeo90KDataset' else stems}
        yield from (_computed_clip(dataset, key, sides) for key in dataset.keys)
    elif kind in IMAGE_DATASETS:
        sides = {'lq' if kind == 'SingleImageDataset' else 'gt': dataset.paths}
        if kind in PAIR_DATASETS:
            sides = {side: [pair[f'{side}_path'] for pair in dataset.paths] for side in ('lq', 'gt')}
        yield Clip('', sides)
    elif info and kind == 'VideoTestVimeo90KDataset':
        for start, (lq, gt) in enumerate(zip(info['lq_path'], info['gt_path'], strict=True)):
            yield Clip('/'.join(Path(gt).parts[-3:-1]), {'lq': lq, 'gt': [gt]}, start)
    elif info:
        sides = {side: info[f'{side}_path'] for side in ('lq', 'gt') if f'{side}_path' in info}
        for start, (clip, place) in enumerate(zip(info['folder'], info['idx'], strict=True)):
            if place.startswith('0/'):
                yield Clip(clip, {side: paths[start : start + int(place[2:])] for side, paths in sides.items()}, start)


def _computed_clip(dataset: Any, clip: str, stems: Mapping[str, Sequence[str]]) -> Clip:
    files = {}
    for side, names in stems.items():
        folder = f'{clip}/' if dataset.is_lmdb else os.path.join(dataset.opt[f'dataroot_{side}'], clip, '')
        files[side] = [f'{folder}{name}{"" if dataset.is_lmdb else ".png"}' for name in names]
    return Clip(clip, files)


def reds_lengths(dataset: Any) -> Counter[str]:
    """Return the listed number of frames of each clip that a REDS dataset samples."""
    return Counter(key.rpartition('/')[0] for key in dataset.keys)


def _reds_stems(dataset: Any, length: int) -> dict[str, list[str]]:
    """Return the names that a REDS dataset can sample in a clip that is listed with ``length`` frames."""
    is_recurrent, half = type(dataset).__name__ == 'REDSRecurrentDataset', dataset.num_frame // 2
    inputs: set[int] = set()
    targets: set[int] = set()
    for step in dataset.interval_list:
        if is_recurrent:
            offsets = range(0, dataset.num_frame * step, step)
            anchors = range(min(length, REDS_LENGTH - offsets.stop + 1))
        else:  # a window that does not fit is moved to a random place
            offsets = range(-half * step, half * step + 1, step)
            anchors = range(half * step, REDS_LENGTH - half * step if half else min(length, REDS_LENGTH))
        inputs.update(anchor + offset for anchor in anchors for offset in offsets)
        targets.update(inputs if is_recurrent else anchors)
    lq, gt = ([f'{number:08d}' for number in sorted(numbers)] for numbers in (inputs, targets))
    stems = {'lq': lq, 'gt': gt}
    if getattr(dataset, 'flow_root', None) is not None:
        stems['flow'] = [f'{stem}_{side}{index + 1}' for stem in gt for side in 'pn' for index in range(half)]
    return stems


def lists_clips(dataset_class: type) -> bool:
    """Return True for ``VideoTestDataset`` and its subclasses, also in a fork."""
    return any(each.__name__ == 'VideoTestDataset' for each in dataset_class.__mro__)


def list_frames(dataset: Dataset[Any]) -> list[tuple[str, int, int]]:
    """Return the clip name, frame index (0 for a whole clip) and clip length of each sample in a dataset."""
    info = getattr(dataset, 'data_info', None)
    length = len(dataset)  # type: ignore[arg-type]
    if not info:
        return [('', index, length) for index in range(length)]
    if length == len(info['idx']):
        counts = [text.split('/') for text in info['idx']]
        return [(clip, int(i), int(n)) for clip, (i, n) in zip(info['folder'], counts, strict=True)]
    lengths = Counter(info['folder'])
    return [(clip, 0, lengths[clip]) for clip in dataset.folders]  # type: ignore[attr-defined]


def has_whole_clips(dataset: Any) -> bool:
    """Return True if each sample of a dataset is a clip, and not a frame or its window."""
    info = getattr(dataset, 'data_info', None)
    return bool(info) and len(info['idx']) != len(dataset)  # type: ignore[index]


def has_independent_frames(dataset: Any) -> bool:
    """Return True if a dataset labels frames of different sequences as one clip, as BasicSR's Vimeo-90K set does."""
    if any(each.__name__ == 'VideoTestVimeo90KDataset' for each in type(dataset).__mro__):
        return True
    info = getattr(dataset, 'data_info', None) or {}
    files, clips = flatten_strings(info.get('gt_path')), info.get('folder', ())
    # A folder per frame is not enough, because consecutive frames can also be stored in that way.
    is_vimeo = 'vimeo' in f'{type(dataset).__name__} {set(clips)}'.lower()
    is_vimeo = is_vimeo or all(re.fullmatch(r'im\d', Path(each).stem) for each in files)
    return is_vimeo and len({*clips}) < len(clips) == len(files) == len({Path(each).parent for each in files})


def flatten_strings(value: Any) -> list[str]:
    """Return a flat list of the strings in a collated value, which can be a string or nested lists of strings."""
    if isinstance(value, (list, tuple)):
        return [text for each in value for text in flatten_strings(each)]
    return [value] if isinstance(value, str) else []


def list_inputs(dataset: Any) -> list[str]:
    """Return the input file after which each output is named. Custom datasets and whole clips have no such list."""
    if not is_known_code(type(dataset)) or has_whole_clips(dataset):
        return []
    if info := getattr(dataset, 'data_info', None):
        return [each if isinstance(each, str) else each[len(each) // 2] for each in info.get('lq_path', ())]
    return [path for clip in list_clips(dataset) if not clip.name for path in clip.files.get('lq', ())]


def name_output(dataset: Any, path: Path, *, is_center_only: bool) -> str:
    """Return BasicSR's name for a frame. All Vimeo-90K sequences form one clip, and have the same file names."""
    options = getattr(dataset, 'opt', {})
    is_video = bool(getattr(dataset, 'data_info', None)) and not is_of_plugin(type(dataset))
    if is_video and is_center_only:
        return '_'.join(path.parts[-3:-1]) or path.stem
    if is_video and 'vimeo' in f'{options.get("name")} {type(dataset).__name__}'.lower():
        return '_'.join((*path.parts[-3:-1], path.stem))
    return path.stem


def name_outputs(dataset: Any, *, is_center_only: bool = False) -> dict[tuple[str, int], str]:
    """Return the names for ``list_inputs`` by clip and frame. A repeated one gets its folder, extension or number."""
    if not (paths := [Path(path).absolute() for path in list_inputs(dataset)]):
        return {}
    clips, indices, _ = zip(*list_frames(dataset), strict=True)
    depth = len(os.path.commonprefix([path.parent.parts for path in paths]))  # noqa: RUF071 (it compares parts)
    names = [name_output(dataset, path, is_center_only=is_center_only) for path in paths]
    for form in ('{stem}', '{stem}_{suffix}', '{stem}_{index}'):
        counts = Counter(zip(clips, map(str.lower, names), strict=True))  # a file system may ignore case
        for place, (clip, index, path) in enumerate(zip(clips, indices, paths, strict=True)):
            if counts[clip, names[place].lower()] > 1:
                stem = '_'.join((*path.parts[depth:-1], path.stem))
                names[place] = form.format(stem=stem, suffix=path.suffix[1:], index=index)
    return dict(zip(zip(clips, indices, strict=True), names, strict=True))


def is_normalized(dataset: Any) -> bool:
    """Return True if one of BasicSR's image datasets applies its options ``mean`` and ``std``."""
    kind = type(dataset)
    has_options = kind.__name__ in IMAGE_DATASETS and all(vars(dataset).get(key) is not None for key in ('mean', 'std'))
    return has_options and is_known_code(kind)


def undo_normalization(dataset: Any, frames: Tensor) -> Tensor:
    """Convert frames (..., C, h, w) from the range of a dataset that ``is_normalized`` to [0, 1]."""
    mean, std = (frames.float().new_tensor(each).reshape(-1, 1, 1) for each in (dataset.mean, dataset.std))
    return frames * std + mean if len(mean) in (1, frames.shape[-3]) else frames


def crop_border(sample: dict[str, Any], scale: int) -> dict[str, Any]:
    """Crop the ground truth of an image pair to the size of the output.

    Raises:
        DataError: More than a border would be removed, so the two images probably show different areas.
    """
    lq, gt = sample['lq'].shape[-2:], sample['gt'].shape[-2:]
    borders = (max(scale - 1, min(_WIDEST_BORDER, side // 8)) for side in gt)
    if any(large - scale * small > border for small, large, border in zip(lq, gt, borders, strict=True)):
        problem = (
            f'{sample["gt_path"]} has {gt[0]}x{gt[1]} pixels (h x w), but its input {sample["lq_path"]} has '
            f'{lq[0]}x{lq[1]}, so only the top left part of the ground truth would be scored. Check that scale '
            f'({scale}) fits the set, and fix or remove this pair.'
        )
        raise DataError(with_opt_out(problem, 'oversized_ground_truth'))
    return {**sample, 'gt': sample['gt'][:, : scale * lq[0], : scale * lq[1]].contiguous()}


def isolated(dataset: Any) -> Any:
    """Return a copy of a known dataset that can be read without changing the original, or else the dataset itself."""
    if not is_known_code(dataset):  # only dry runs read it, and a copy could run its __del__
        return dataset
    copied = copy(dataset)
    if hasattr(copied, 'io_backend_opt'):  # BasicSR's datasets remove its type when they open their files
        copied.io_backend_opt = dict(copied.io_backend_opt)
    return copied


def read_sample(dataset: Any, index: int) -> Any:
    """Return ``dataset[index]``. Unexpected exceptions become a DataError that names the sample's files, if listed."""
    try:
        return dataset[index]
    except UserError:
        raise
    except Exception as error:
        if key := missing_option(error):
            raise DataError(f'{type(dataset).__name__} requires the option {key}. Add it to the dataset.') from error
        # BasicSR raises ValueError with a tuple of sentence parts.
        has_parts = error.args and all(isinstance(part, str) for part in error.args)
        text = shorten(' '.join((' '.join(error.args) if has_parts else str(error)).split()), _MAX_MESSAGE_LENGTH)
        raise DataError(
            f'{name_sample(dataset, index)} failed to load ({type(error).__name__}: {text.rstrip(".")}). Fix or remove '
            'the sample. Run dlvr data check OPTION_FILE to list all invalid samples.'
        ) from error


def missing_option(error: Exception) -> str | None:
    """Return the key if an error comes from ``opt[key]``. Other dictionaries, such as an index, also raise KeyError."""
    key, line = str(*error.args[:1]), traceback.extract_tb(error.__traceback__)[-1].line or ''
    return key if isinstance(error, KeyError) and f"opt['{key}']" in line.replace('"', "'") else None


def name_sample(dataset: Any, index: int) -> str:
    """Return a string that identifies a dataset sample in error messages.

    Uses the sample's file paths or key if the dataset follows BasicSR's conventions, and the sample index otherwise.
    """
    for attribute in ('paths', 'keys'):
        entries = getattr(dataset, attribute, None)
        if isinstance(entries, Sequence) and len(entries) == len(dataset):
            entry = entries[index]
            return ' with '.join(dict.fromkeys(map(str, entry.values()))) if isinstance(entry, Mapping) else str(entry)
    if type(dataset).__name__ == 'VideoTestVimeo90KDataset' and is_known_code(type(dataset)):
        return str(dataset.data_info['gt_path'][index])
    return f'Sample {index} of {type(dataset).__name__}'
