"""Data loaders with a reproducible sample order and augmentation.

The order and augmentation do not depend on the number of workers or processes, on the global random state, or on the
iteration from which the run was resumed.
"""

import multiprocessing
import os
import signal
import sys
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

import numpy as np
import torch
from basicsr.data import build_dataloader
from basicsr.data.prefetch_dataloader import CPUPrefetcher, CUDAPrefetcher
from basicsr.utils import get_root_logger
from torch.utils.data import DataLoader, Dataset, Sampler

from dlvr_plugin.core.errors import InvalidValueError, UserError, message_of
from dlvr_plugin.core.random_state import cpu_states_kept, mix_seeds, seed_cpu, seed_everything
from dlvr_plugin.core.system import explain_machine_error
from dlvr_plugin.core.workers import STOP_SIGNALS, describe_dead_worker, ignore_stop_signals, protect_resource_tracker
from dlvr_plugin.data.clip_test_dataset import disable_clip_caches
from dlvr_plugin.data.samples import read_sample
from dlvr_plugin.options.error_context import Refuses, naming_sections
from dlvr_plugin.options.locations import name_apart
from dlvr_plugin.runs.checks.stages import build_checked_dataset

Place = tuple[int, int]  # epoch, index in the enlarged dataset

_ITERATION = 1  # distinguishes the seeds of iterations from the seeds of samples
_MAX_SAMPLES = 10**8  # per epoch; the permutation takes 8 bytes per sample


def check_epoch(num_samples: int) -> None:
    """Raise InvalidValueError if the shuffled indices of one epoch, including repeats, do not fit in memory."""
    if num_samples > _MAX_SAMPLES:
        raise InvalidValueError(
            f'datasets.train.dataset_enlarge_ratio is too large: {num_samples} samples per epoch exceeds the limit of '
            f'{_MAX_SAMPLES}. Use a smaller ratio. This does not shorten training, which always runs until total_iter.'
        )


@dataclass(frozen=True, kw_only=True)
class DataOrder:
    """The order in which a run reads its training samples.

    Attributes:
        num_samples: Number of samples in the dataset.
        enlarge_ratio: Number of times each sample occurs per epoch (``dataset_enlarge_ratio``).
        batch_size: Batch size per process.
        seed: The ``manual_seed`` of the run.
        accum_iter: Number of gradient accumulation steps per iteration.
        variant: Index that selects a different order. It is incremented after each rollback.
        rank: Rank of this process.
        world_size: Number of processes.

    Raises:
        InvalidValueError: If an epoch has too few samples for one iteration, or too many to shuffle in memory.
    """

    num_samples: int
    enlarge_ratio: int
    batch_size: int
    seed: int
    accum_iter: int = 1
    variant: int = 0
    rank: int = 0
    world_size: int = 1

    def __post_init__(self) -> None:
        check_epoch(self.num_samples * self.enlarge_ratio)
        if self.iters_per_epoch < 1:
            raise InvalidValueError(
                f'datasets.train has {self.num_samples * self.enlarge_ratio} samples per epoch, but one iteration '
                f'requires {self.global_batch}. Increase dataset_enlarge_ratio or reduce batch_size_per_gpu.'
            )

    @classmethod
    def from_options(
        cls, opt: Mapping[str, Any], num_samples: int, *, seed: int, variant: int, accum_iter: int = 1
    ) -> 'DataOrder':
        """Return the order of this process for the parsed options of a training run."""
        options = opt['datasets']['train']
        num_gpus = 1 if opt['dist'] else max(opt['num_gpu'], 1)
        return cls(
            num_samples=num_samples,
            enlarge_ratio=options.get('dataset_enlarge_ratio', 1),
            batch_size=options['batch_size_per_gpu'] * num_gpus,
            seed=seed,
            accum_iter=accum_iter,
            variant=variant,
            rank=opt['rank'],
            world_size=opt['world_size'],
        )

    @property
    def samples_per_iter(self) -> int:
        """The number of samples per iteration in one process, including gradient accumulation."""
        return self.batch_size * self.accum_iter

    @property
    def global_batch(self) -> int:
        """The number of samples per iteration across all processes."""
        return self.samples_per_iter * self.world_size

    @property
    def iters_per_epoch(self) -> int:
        """The number of iterations per epoch. Leftover samples, which differ between epochs, are dropped."""
        return self.num_samples * self.enlarge_ratio // self.global_batch

    def epoch_of(self, current_iter: int) -> int:
        """Return the 0-based epoch that contains a 1-based iteration."""
        return (current_iter - 1) // self.iters_per_epoch

    def places(self, epoch: int) -> np.ndarray:
        """Return the shuffled sample indices for this process in the given epoch.

        The indices range over the dataset repeated ``enlarge_ratio`` times. All processes compute the same permutation,
        split it into batches, and take batches in round-robin order.
        """
        generator = torch.Generator().manual_seed(mix_seeds(self.seed, self.variant, epoch))
        places = torch.randperm(self.num_samples * self.enlarge_ratio, generator=generator).numpy()
        batches = places[: self.iters_per_epoch * self.global_batch].reshape(-1, self.world_size, self.batch_size)
        return batches[:, self.rank].ravel()

    def batch_in_iteration(self, index: int) -> int:
        """Convert a local gradient accumulation index to a global batch index across all processes."""
        return index * self.world_size + self.rank

    @property
    def division(self) -> dict[str, int]:
        """The world size, gradient accumulation steps and batch size, as a dict for saving in checkpoints."""
        return {'world_size': self.world_size, 'accum_iter': self.accum_iter, 'batch_size': self.batch_size}


def seed_batch(order: DataOrder, current_iter: int, index: int) -> torch.Generator:
    """Seed the random number generators for one batch.

    The seed depends on the iteration and the global batch index, but not on the number of processes.

    Returns:
        The generator for ``sharing``, which produces the same sequence for every batch in the iteration.
    """
    numbers = order.seed, order.variant, current_iter
    seed_everything(*numbers, order.batch_in_iteration(index), _ITERATION)
    return torch.Generator().manual_seed(mix_seeds(*numbers, 0, _ITERATION))


class ResumableSampler(Sampler[Place]):
    """A sampler that yields the samples for a range of iterations, spanning as many epochs as needed.

    The range starts after ``start_iter`` completed iterations and ends with iteration ``total_iter``.
    """

    def __init__(self, order: DataOrder, start_iter: int, total_iter: int) -> None:
        self.order, self.start_iter, self.total_iter = order, start_iter, total_iter

    def __len__(self) -> int:
        return max(self.total_iter - self.start_iter, 0) * self.order.samples_per_iter

    def __iter__(self) -> Iterator[Place]:
        left = len(self)
        epoch, iters_done = divmod(self.start_iter, self.order.iters_per_epoch)
        skipped = iters_done * self.order.samples_per_iter
        while left > 0:
            places = self.order.places(epoch)[skipped : skipped + left]
            for place in places:
                yield epoch, int(place)
            left -= len(places)
            epoch, skipped = epoch + 1, 0


class SeededDataset(Dataset):
    """A dataset wrapper that seeds the global random generators from the run's seed, the epoch and the sample index.

    The Python, NumPy and PyTorch CPU random states are restored after each sample. The GPU random state is not touched.
    """

    def __init__(self, dataset: Dataset, order: DataOrder) -> None:
        self.dataset, self.order = dataset, order
        self.opt = getattr(dataset, 'opt', {})

    def __len__(self) -> int:
        return self.order.num_samples

    def __getitem__(self, place: Place) -> Any:
        epoch, index = place
        with cpu_states_kept():  # datasets only use the CPU random generators
            seed_cpu(self.order.seed, self.order.variant, epoch, index)
            return read_sample(self.dataset, index % self.order.num_samples)


def build_val_loaders(opt: Mapping[str, Any], given: Refuses) -> dict[str, DataLoader]:
    """Build the loaders of the validation sets in option file order, or of all sets of a test, sorted by their keys."""
    disable_clip_caches(opt)
    datasets, loaders = opt['datasets'], {}
    for phase in [each for each in datasets if each.split('_')[0] == 'val'] if opt['is_train'] else sorted(datasets):
        with naming_sections(given, 'datasets', phase):
            name_apart(built := build_checked_dataset(datasets[phase], opt), phase, datasets)
            get_root_logger().info(f'{datasets[phase]["name"]}: {len(built)} samples')
            loaders[phase] = _build_loader(opt, built, datasets[phase])
    return loaders


def build_train_loader(
    opt: Mapping[str, Any], *, accum_iter: int, seed: int, variant: int, start_iter: int, total_iter: int
) -> tuple[DataLoader, DataOrder]:
    """Build the training data loader and log the dataset statistics.

    See ``DataOrder`` and ``ResumableSampler`` for the arguments.

    Raises:
        InvalidValueError: If an epoch has too few samples for one iteration.
    """
    options = opt['datasets']['train']
    dataset = build_checked_dataset(options, opt)
    order = DataOrder.from_options(opt, len(dataset), seed=seed, variant=variant, accum_iter=accum_iter)
    sampler = ResumableSampler(order, start_iter, total_iter)
    loader = _build_loader(opt, SeededDataset(dataset, order), without_racing_thread(options), sampler)
    get_root_logger().info(
        f'Training statistics:\n\tSamples: {len(dataset)}, enlarge ratio: {order.enlarge_ratio}'
        f'\n\tSamples per iteration: {order.global_batch} across {order.world_size} process(es)'
        f'\n\tIterations: {order.iters_per_epoch} per epoch, {total_iter} total, {start_iter} completed'
    )
    return protect_workers(loader), order


def protect_workers(loader: DataLoader) -> DataLoader:
    """Make the workers of a loader survive a stop signal to the whole job, and return the loader."""
    loader.worker_init_fn = partial(_start_worker, loader.worker_init_fn)
    return loader


@contextmanager
def starting_workers(loader: Any) -> Iterator[None]:
    """Protect the workers that start in this context until ``protect_workers`` takes effect, which can take seconds.

    They inherit blocked stop signals. This process receives its own signals at the end of the context, at the latest.
    """
    is_protected = getattr(getattr(loader, 'worker_init_fn', None), 'func', None) is _start_worker
    # A fork server would pass the blocked signals on to all its later processes.
    if sys.platform != 'linux' or not (is_protected and loader.num_workers) or _start_method(loader) == 'forkserver':
        yield
        return
    protect_resource_tracker()  # starting it later would unblock SIGINT and SIGTERM
    others = set(multiprocessing.active_children())
    blocked = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        yield
    finally:
        # BasicSR discards its first workers, and PyTorch terminates those that are still importing. With SIGTERM
        # blocked, they would survive and print a traceback. Persistent workers must exit with 0, so they are left out.
        if _start_method(loader) == 'spawn' and not loader.persistent_workers:
            for worker in set(multiprocessing.active_children()) - others:
                vars(worker)['terminate'] = partial(os.kill, cast(int, worker.pid), signal.SIGKILL)
        signal.pthread_sigmask(signal.SIG_SETMASK, blocked)


def _start_method(loader: DataLoader) -> str | None:
    return (loader.multiprocessing_context or multiprocessing).get_start_method()


def without_racing_thread(options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the training dataset options, disabling CPU prefetching if the loader has no worker processes.

    In that case, the prefetch thread would load samples in the main process and reseed the global random number
    generators in the middle of a training step.
    """
    is_racing = options.get('prefetch_mode') == 'cpu' and not options.get('num_worker_per_gpu')
    return {**options, 'prefetch_mode': None} if is_racing else options


def prefetch(
    loader: DataLoader, opt: Mapping[str, Any]
) -> tuple[dict[str, Any] | None, Generator[dict[str, Any], None, None]]:
    """Start the prefetcher selected by ``prefetch_mode``. Return the first batch and a generator over all batches."""
    on_gpu = opt['datasets']['train'].get('prefetch_mode') == 'cuda'
    with starting_workers(loader):
        prefetcher = CUDAPrefetcher(loader, opt) if on_gpu else CPUPrefetcher(loader)
    first = prefetcher.next()
    return first, _batches(prefetcher, first)


def describe_loader_error(error: Exception) -> str:
    """Extract the error message from a data loader exception, removing the worker's traceback."""
    name = type(error).__name__
    text = message_of(error).strip()
    if isinstance(error, UserError):
        return text
    if message := explain_machine_error(error) or describe_dead_worker(error):
        return message
    return f'The data loader failed ({name}: {text.rstrip(".")}). Run dlvr data check on the option file.'


def _batches(
    prefetcher: CPUPrefetcher | CUDAPrefetcher, batch: dict[str, Any] | None
) -> Generator[dict[str, Any], None, None]:
    while batch is not None:
        yield batch
        batch = prefetcher.next()


def _build_loader(opt: Mapping[str, Any], dataset: Any, options: Mapping[str, Any], sampler: Any = None) -> DataLoader:
    return build_dataloader(
        dataset, options, num_gpu=opt['num_gpu'], dist=opt['dist'], sampler=sampler, seed=opt['manual_seed']
    )


def _start_worker(host_worker_init: Callable[[int], None] | None, worker_id: int) -> None:
    ignore_stop_signals()
    if sys.platform == 'linux':  # the dataset's own handlers and subprocesses must not inherit starting_workers' mask
        signal.pthread_sigmask(signal.SIG_UNBLOCK, set(STOP_SIGNALS) - {signal.SIGTERM})
    if host_worker_init is not None:
        host_worker_init(worker_id)
