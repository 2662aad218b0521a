"""Detects validation sets whose images would be scored while normalized, or would replace each other when saved."""

from itertools import takewhile
from pathlib import Path
from typing import Any

from basicsr.models.base_model import BaseModel

from dlvr_plugin.core.basicsr_api import from_basicsr, get_logger
from dlvr_plugin.data.samples import (
    is_normalized,
    list_frames,
    list_inputs,
    name_outputs,
)
from dlvr_plugin.options.locations import repeats_earlier_set
from dlvr_plugin.runs.evaluation.own_loops import has_stock_loop
from dlvr_plugin.runs.evaluation.validation_frames import (
    has_stock_frames,
)

_IMAGE_NAMES = 'dlvr_image_names'  # an attribute of the model


def outgrows_stock_loop(model: BaseModel, dataset: Any) -> bool:
    """Return True if BasicSR's own loop would score normalized images, or save several images under one name."""
    return has_stock_loop(type(model)) and has_stock_frames(model) and _needs_care(model, dataset)


def warn_of_own_loop(model: BaseModel, dataset: Any) -> None:
    """Warn once per set if custom code validates a set that BasicSR's loop would get wrong."""
    warned = vars(model).setdefault('_dlvr_warned_sets', set())
    if _needs_care(model, dataset) and (name := dataset.opt.get('name')) not in warned:
        warned.add(name)
        problem, fix = 'images with the same name', 'gives them different names, or they replace each other'
        if is_normalized(dataset):
            problem, fix = 'mean and std', 'undoes them before it scores and saves the images'
        get_logger().warning(f'{name} has {problem}. Check that the validation of {type(model).__name__} {fix}.')


def _needs_care(model: BaseModel, dataset: Any) -> bool:
    if not (paths := list_inputs(dataset)):
        return False
    has_folders = isinstance(model, from_basicsr('models.video_base_model', 'VideoBaseModel'))
    is_recurrent = isinstance(model, from_basicsr('models.video_recurrent_model', 'VideoRecurrentModel'))
    if is_recurrent or (
        has_folders and 'vimeo' in str(dataset.opt.get('name')).lower()
    ):  # these names include the folders
        return False
    clips = (clip if has_folders else '' for clip, _, _ in list_frames(dataset))
    names = {(clip, Path(path).stem.lower()) for clip, path in zip(clips, paths, strict=True)}
    return is_normalized(dataset) or bool((model.opt.get('val') or {}).get('save_img') and len(names) < len(paths))


def needs_own_folder(model: BaseModel, dataset: Any) -> bool:
    """Return True if a validation set's images would replace the images of an earlier set."""
    name, sets = str(getattr(dataset, 'opt', {}).get('name')), vars(model).setdefault(_IMAGE_NAMES, {})
    sets[name] = {each.lower() for (clip, _), each in name_outputs(dataset).items() if not clip}
    is_shared = any(sets[name] & sets[other] for other in takewhile(name.__ne__, sets))
    return is_shared or repeats_earlier_set(model.opt.get('datasets') or {}, name)
