"""Validates BasicSR's single-image and paired-image datasets by loading every sample."""

import copy
from collections.abc import Iterator, Mapping
from typing import Any

from torch.utils.data import Dataset

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data.preparation.integrity import Finding
from dlvr_plugin.runs.checks.dataset_layout import build_checked_dataset
from dlvr_plugin.runs.checks.sample_errors import name_sample, read_sample

IMAGE_DATASETS = ('PairedImageDataset', 'RealESRGANPairedDataset', 'SingleImageDataset')


def check_image_set(where: str, options: Mapping[str, Any], *, num_workers: int = 0) -> tuple[int, list[Finding]]:
    """Try to load every sample of an image dataset, and return the number of samples and the errors found."""
    try:
        dataset = build_checked_dataset(copy.deepcopy(dict(options)))
    except KeyError as error:
        return 0, [Finding('error', where, f'the required option {error} is missing')]
    except (UserError, OSError, ValueError, AssertionError) as error:
        return 0, [Finding('error', where, str(error))]
    if len(dataset) == 0:
        return 0, [Finding('error', where, 'contains no images')]
    problems: Iterator[str] = iter(load_items(_Problems(dataset, options['scale']), num_workers))
    shown = progress_bar(problems, total=len(dataset), desc=where, unit='image')
    return len(dataset), [Finding('error', where, problem) for problem in shown if problem]


class _Problems(Dataset[str]):
    """A dataset wrapper that returns the error message for each invalid sample and an empty string for valid ones."""

    def __init__(self, dataset: Any, scale: int) -> None:
        self._dataset, self._scale = dataset, scale

    def __len__(self) -> int:
        return len(self._dataset)

    def __getitem__(self, index: int) -> str:
        try:
            sample = read_sample(self._dataset, index)
        except UserError as error:
            return str(error).partition(' Fix or remove the sample.')[0]
        # BasicSR compares LQ and GT sizes only when cropping, which is done only for training samples.
        if 'gt' in sample:
            gt, lq = (tuple(sample[name].shape[-2:]) for name in ('gt', 'lq'))
            if gt != tuple(self._scale * side for side in lq):
                return f'{name_sample(self._dataset, index)}: GT {gt} is not {self._scale} times LQ {lq} (h, w)'
        return ''
