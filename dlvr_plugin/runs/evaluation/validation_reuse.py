"""Reuses the last validation of a dataset while neither the generator nor the data has changed.

This happens while only the loss network T is trained, and at the end of BasicSR's loop, which validates twice.
"""

import hashlib
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.workers import gather
from dlvr_plugin.data.clips.store_writer import stamp_files
from dlvr_plugin.data.samples import (
    flatten_strings,
    list_clips,
)
from dlvr_plugin.runs.evaluation.validation_results import ClipPictures, Values

SavedFrames = dict[tuple[str, str], Path]
"""The files that this process has written, by clip and frame name."""
_RECORDS = 'dlvr_last_validations'  # an attribute of the model


@dataclass(frozen=True)
class _Record:
    inputs: tuple[Any, ...]
    iteration: int
    values: Values
    images: ClipPictures
    saved: SavedFrames
    stamp: str  # of the saved frames


def measure_once(
    model: Any,
    dataset: Any,
    iteration: int | str,
    *,
    save_img: bool,
    measure: Callable[[], tuple[Values, ClipPictures, SavedFrames]],
    path_of: Callable[[str, str], Path],
) -> tuple[Values, ClipPictures]:
    """Return the result of ``measure``, or the previous result for the same inputs. All processes must call this.

    ``iteration`` is the run name in a test. With ``save_img``, ``measure`` saves the frames, and the previous frames
    are copied if it is not called. ``path_of`` returns the file for a clip and a frame name at this iteration.
    """
    train, records = model.opt.get('train') or {}, vars(model).setdefault(_RECORDS, {})
    may_repeat = isinstance(iteration, int) and model.opt['is_train']
    if not may_repeat or int(train.get('init_t_iters') or 0) < int(iteration) != int(train.get('total_iter') or 0):
        records.pop(id(dataset), None)
        return measure()[:2]
    inputs = dataset, save_img, repr(model.opt['val']), _hash_networks(model), _stamp_dataset(dataset)
    last = records.get(id(dataset))
    is_valid = last is not None and last.inputs == inputs and last.stamp == _stamp(last.saved.values())
    if not all(gather(is_valid) if model.opt['dist'] else [is_valid]):
        values, images, saved = measure()
        records[id(dataset)] = _Record(inputs, int(iteration), values, images, saved, _stamp(saved.values()))
        return values, images
    get_logger().info(f'The generator has not changed since iteration {last.iteration}, so its validation is reused.')
    for (clip, name), file in last.saved.items():
        if (target := path_of(clip, name)) != file:
            make_folder(target.parent)
            write_atomic(target, file.read_bytes())
    return last.values, last.images


def _hash_networks(model: Any) -> object:
    """Hash all networks that may take part in restoring, which includes the EMA and a custom model's own.

    If that is not possible, the result differs from all others.
    """
    digest = hashlib.sha256()
    for name, net in vars(model).items():
        if isinstance(net, nn.Module) and name not in ('net_t', 'perceptual_loss') and not name.startswith('cri_'):
            for value in filter(torch.is_tensor, net.state_dict().values()):
                try:
                    digest.update(value.detach().cpu().contiguous().reshape(-1).view(torch.uint8).numpy().data)
                except (RuntimeError, TypeError, ValueError):  # a sparse, quantized or lazy tensor
                    return object()
    return digest.hexdigest()


def _stamp(files: Iterable[str | Path]) -> str:
    names = list(map(str, files))
    return stamp_files(names, names)


def _stamp_dataset(dataset: Any) -> object:
    """Stamp the files of a dataset. A custom one may read other files, so its result differs from all others."""
    if not is_known_code(dataset):
        return object()
    info: Mapping[str, Any] = getattr(dataset, 'data_info', None) or {}
    listed = [path for clip in list_clips(dataset) for paths in clip.files.values() for path in paths]
    # The frames of an LMDB or a video are not files.
    return _stamp(listed if listed and all(map(os.path.exists, listed)) else _files_in_roots(dataset, info))


def _files_in_roots(dataset: Any, info: Mapping[str, Any]) -> Iterator[str]:
    """Yield the files of a dataset without searching its whole root, of which it may use a small part."""
    for root in flatten_strings([value for key, value in dataset.opt.items() if str(key).startswith('dataroot')]):
        for path in (root, *(os.path.join(root, clip) for clip in dict.fromkeys(info.get('folder', ())))):
            if os.path.isdir(path):
                yield from sorted(os.path.join(path, name) for name in os.listdir(path) if name != 'lock.mdb')
            elif os.path.exists(path):
                yield path
