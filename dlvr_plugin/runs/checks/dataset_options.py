"""Finds the explicit options of a dataset or its degradation that another option switches off.

An option is harmless if the samples are as the user expects without it, such as ``gt_size`` in a validation set,
``filename_tmpl`` with an LMDB, or ``random_reverse`` with one frame. BasicSR's own files have such options.
"""

import os
from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.core.filesystem.regular_files import read_list
from dlvr_plugin.data.clip_dataset import ClipDataset, ClipDatasetOptions
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.unused_options import UnusedOption, find_unused
from dlvr_plugin.options.rejection import reject
from dlvr_plugin.runs.checks.data_leaks import is_resumed

# The option with the list of images, which these datasets do not read if they have an LMDB.
LIST_OPTIONS = {
    **dict.fromkeys(('PairedImageDataset', 'SingleImageDataset'), 'meta_info_file'),
    **dict.fromkeys(('RealESRGANDataset', 'RealESRGANPairedDataset'), 'meta_info'),
}


def check_unused_options(opt: Mapping[str, Any], options: Mapping[str, Any], dataset: Any) -> None:
    """Reject the options that have no effect on a dataset of known code."""
    for unused in _of_clips(options, dataset) if isinstance(dataset, ClipDataset) else _of_images(options, dataset):
        reject(opt, 'ignored_options', unused.message, is_certain=unused.is_certain and not is_resumed(opt))


def _of_images(options: Mapping[str, Any], dataset: Any) -> Iterator[UnusedOption]:
    key = LIST_OPTIONS.get(type(dataset).__name__)
    has_list = key and options['io_backend']['type'] == 'lmdb' and os.path.isfile(file := options.get(key) or '')
    if has_list and (count := len(read_list(file))) < len(dataset):
        message = (
            f'{key} has no effect, because io_backend is lmdb. All {len(dataset)} images of the LMDB are used, and not '
            f'only the {count} in {file}. Remove it, or read the images from folders.'
        )
        yield UnusedOption(message, is_certain=True)


def _of_clips(options: Mapping[str, Any], dataset: ClipDataset) -> Iterator[UnusedOption]:
    key, step = 'moving_first_frame_step', dataset.options.moving_first_frame_step
    if not dataset.options.moving_first_frame:
        if step != ClipDatasetOptions.moving_first_frame_step:
            message = f'{key} has no effect, because moving_first_frame is 0. Remove it, or set that probability.'
            yield UnusedOption(message, is_certain='moving_first_frame' not in options)
    elif key in options and dataset.lq_stores and step < dataset.scale:
        message = (
            f'{key} has no effect, because with dataroot_lq the crop moves in whole low-quality pixels. Set it to at '
            f'least {dataset.scale}, got {step}.'
        )
        yield UnusedOption(message, is_certain=True)
    if isinstance(dataset.degradation, RealisticDegradation) and isinstance(given := options['degradation'], Mapping):
        yield from find_unused(given, dataset.degradation.options, 'degradation')
