"""Deterministic sampling for BasicSR's training loop, so that it reproduces ``dlvr train``."""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from torch.utils.data import Sampler

from dlvr_plugin.runs.training.loaders import DataOrder, Place, ResumableSampler, SeededDataset
from dlvr_plugin.runs.training.position import Position


class SeededTraining(Sampler[Place]):
    """A sampler that reproduces the data order of ``dlvr train`` in BasicSR's epoch-based training loop.

    Args:
        opt: The parsed options.
        dataset: The training set.
        epoch_sampler: BasicSR's original sampler, which provides the current epoch.
        position: The seed and the iteration at which the run starts.

    Attributes:
        dataset: A wrapper around the training set that seeds the random number generators for each sample.
        order: The sample order.
        first_epoch: The epoch of BasicSR's loop that contains the first iteration.
    """

    def __init__(self, opt: Mapping[str, Any], dataset: Any, epoch_sampler: Any, position: Position) -> None:
        options = opt['datasets']['train']
        ratio, batch_size = options.get('dataset_enlarge_ratio', 1), options['batch_size_per_gpu']
        self.order = DataOrder.from_options(opt, len(dataset), seed=position.seed, variant=position.rollbacks)
        self.dataset = SeededDataset(dataset, self.order)
        self._epoch_sampler = epoch_sampler
        self._start_iter, self._total_iter = position.current_iter, int(opt['train']['total_iter'])
        # This matches the formula in BasicSR's loop. Shorter epochs would end the run before total_iter.
        self._iters_per_epoch = math.ceil(len(dataset) * ratio / (batch_size * opt['world_size']))
        self.first_epoch = self._start_iter // self._iters_per_epoch

    def __len__(self) -> int:
        return self._iters_per_epoch * self.order.samples_per_iter

    def __iter__(self) -> Iterator[Place]:
        first = self._epoch_sampler.epoch * self._iters_per_epoch
        stop = min(first + self._iters_per_epoch, self._total_iter)
        return iter(ResumableSampler(self.order, max(first, self._start_iter), stop))
