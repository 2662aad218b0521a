"""Deterministic sampling and seeding for BasicSR's training loop, so that it reproduces ``dlvr train``."""

import math
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import Any

from torch.utils.data import Sampler

from dlvr_plugin.training.loaders import DataOrder, Place, ResumableSampler, SeededDataset, random_numbers_of
from dlvr_plugin.training.processes import gather


class SeededTraining(Sampler[Place]):
    """A sampler that reproduces the data order of ``dlvr train`` in BasicSR's epoch-based training loop.

    Args:
        opt: The parsed options.
        dataset: The training set.
        epoch_sampler: BasicSR's original sampler, which provides the current epoch.

    Attributes:
        dataset: A wrapper around the training set that seeds the random number generators for each sample.
    """

    def __init__(self, opt: Mapping[str, Any], dataset: Any, epoch_sampler: Any) -> None:
        options = opt['datasets']['train']
        ratio, batch_size = options.get('dataset_enlarge_ratio', 1), options['batch_size_per_gpu']
        self._order = DataOrder(
            num_samples=len(dataset),
            enlarge_ratio=ratio,
            batch_size=batch_size * (1 if opt['dist'] else max(opt['num_gpu'], 1)),
            seed=gather(opt['manual_seed'])[0],  # without a seed in the file, each process has sampled its own
            rank=opt['rank'],
            world_size=opt['world_size'],
        )
        self.dataset = SeededDataset(dataset, self._order)
        self._epoch_sampler, self._total_iter, self._start_iter = epoch_sampler, int(opt['train']['total_iter']), 0
        # This matches the formula in BasicSR's loop. Shorter epochs would end the run before total_iter.
        self._iters_per_epoch = math.ceil(len(dataset) * ratio / (batch_size * opt['world_size']))
        self._random_numbers = ExitStack()

    def __len__(self) -> int:
        return self._iters_per_epoch * self._order.samples_per_iter

    def __iter__(self) -> Iterator[Place]:
        first = self._epoch_sampler.epoch * self._iters_per_epoch
        stop = min(first + self._iters_per_epoch, self._total_iter)
        return iter(ResumableSampler(self._order, max(first, self._start_iter), stop))

    def attach(self, model: Any) -> None:
        """Patch the model to seed every training step, and to restore the sampler's position on resume."""
        resume, update, optimize = model.resume_training, model.update_learning_rate, model.optimize_parameters

        def resume_training(state: dict[str, Any]) -> None:
            resume(state)
            self._start_iter, state['epoch'] = state['iter'], state['iter'] // self._iters_per_epoch

        def update_learning_rate(current_iter: int, warmup_iter: int = -1) -> None:
            update(current_iter, warmup_iter=warmup_iter)
            self._random_numbers.enter_context(random_numbers_of(self._order, current_iter, 0))

        def optimize_parameters(current_iter: int) -> None:
            with self._random_numbers:
                optimize(current_iter)

        model.resume_training, model.update_learning_rate = resume_training, update_learning_rate
        model.optimize_parameters = optimize_parameters
