"""The data loaders of a run. The order and augmentation of training samples are reproducible on resume.

Neither depends on how many workers read, on how many processes share a batch, on what a process has drawn before, or
on where a run was resumed.
"""

from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from typing import Any

import numpy as np
import torch
from basicsr.data import build_dataloader
from basicsr.data.prefetch_dataloader import CPUPrefetcher, CUDAPrefetcher
from basicsr.utils import get_root_logger
from torch.utils.data import DataLoader, Dataset, Sampler

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.random_state import cpu_states_kept, mix_seeds, seed_cpu, seed_everything, shared_draws
from dlvr_plugin.core.workers import describe_dead_worker, ignore_stop_signals
from dlvr_plugin.data.framework_sets import build_checked_dataset
from dlvr_plugin.data.sample_errors import read_sample
from dlvr_plugin.options.error_context import naming_sections
from dlvr_plugin.training.protocols import GivenOptions

Place = tuple[int, int]  # epoch, place in the enlarged data set

_ITERATION = 1  # distinguishes the seeds of iterations from the seeds of samples
_MOST_SAMPLES = 10**8  # of an epoch, whose order takes 8 bytes for each


def check_epoch(num_samples: int) -> None:
    """Demand that the samples of an epoch, each as often as it is drawn, can be put in order in memory.

    Raises:
        InvalidValueError: They are too many.
    """
    if num_samples > _MOST_SAMPLES:
        raise InvalidValueError(
            f'datasets.train.dataset_enlarge_ratio must be lower: it makes {num_samples} samples an epoch, at most '
            f'{_MOST_SAMPLES} are possible. A run goes through as many epochs as it needs.'
        )


@dataclass(frozen=True, kw_only=True)
class DataOrder:
    """The order of the samples of a run.

    Attributes:
        num_samples: Samples of the data set.
        enlarge_ratio: How often each is drawn in an epoch (``dataset_enlarge_ratio``).
        batch_size: Samples of a batch of one process.
        seed: ``manual_seed``.
        accum_iter: Batches that each process takes for one iteration.
        variant: Number of the order; another one after each roll-back.
        rank: Process that draws.
        world_size: Processes that share the samples.

    Raises:
        InvalidValueError: An epoch has fewer samples than an iteration takes, or more than can be put in order.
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
                f'datasets.train has {self.num_samples * self.enlarge_ratio} samples an epoch, but an iteration takes '
                f'{self.global_batch}. Raise dataset_enlarge_ratio or lower batch_size_per_gpu.'
            )

    @property
    def samples_per_iter(self) -> int:
        """Samples that one process takes for one iteration, all its batches together."""
        return self.batch_size * self.accum_iter

    @property
    def global_batch(self) -> int:
        """Samples that all processes take together for one iteration."""
        return self.samples_per_iter * self.world_size

    @property
    def iters_per_epoch(self) -> int:
        """Iterations of an epoch; samples that fill none are left out, others in each epoch."""
        return self.num_samples * self.enlarge_ratio // self.global_batch

    def epoch_of(self, current_iter: int) -> int:
        """Return the epoch, from 0, of an iteration, from 1."""
        return (current_iter - 1) // self.iters_per_epoch

    def places(self, epoch: int) -> np.ndarray:
        """Return the places that this process draws in an epoch, in order.

        The order of all is cut into global batches, and these into batches, which the processes take in turn.
        """
        generator = torch.Generator().manual_seed(mix_seeds(self.seed, self.variant, epoch))
        places = torch.randperm(self.num_samples * self.enlarge_ratio, generator=generator).numpy()
        batches = places[: self.iters_per_epoch * self.global_batch].reshape(-1, self.world_size, self.batch_size)
        return batches[:, self.rank].ravel()

    def batch_in_iteration(self, index: int) -> int:
        """Return which batch of an iteration, over all processes, this process takes as its own one of an index."""
        return index * self.world_size + self.rank

    @property
    def division(self) -> dict[str, int]:
        """Return how an iteration's samples are divided, for a training state."""
        return {'world_size': self.world_size, 'accum_iter': self.accum_iter, 'batch_size': self.batch_size}


def random_numbers_of(order: DataOrder, current_iter: int, index: int) -> AbstractContextManager[None]:
    """Seed the step for a batch by its place in the iteration, whichever process takes it.

    Returns:
        A context in which ``shared_generator`` is the same for all batches of the iteration.
    """
    numbers = order.seed, order.variant, current_iter
    seed_everything(*numbers, order.batch_in_iteration(index), _ITERATION)
    return shared_draws(*numbers, 0, _ITERATION)


class ResumableSampler(Sampler[Place]):
    """Draws the samples of the iterations from one to another, over as many epochs as that takes.

    Args:
        order: Order of the samples.
        start_iter: Iterations done already.
        total_iter: Last iteration.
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
    """A data set whose random choices for a sample follow from seed, epoch and place.

    Python's, NumPy's and torch's random states are as before after each sample; a GPU's is not touched.

    Args:
        dataset: Data set that draws from Python's, NumPy's or torch's global generator.
        order: Order of the samples.
    """

    def __init__(self, dataset: Dataset, order: DataOrder) -> None:
        self.dataset, self.order = dataset, order
        self.opt = getattr(dataset, 'opt', {})

    def __len__(self) -> int:
        return self.order.num_samples

    def __getitem__(self, place: Place) -> Any:
        epoch, index = place
        with cpu_states_kept():  # what a dataset draws, it draws on the CPU
            seed_cpu(self.order.seed, self.order.variant, epoch, index)
            return read_sample(self.dataset, index % self.order.num_samples)


def build_val_loaders(opt: Mapping[str, Any], given: GivenOptions) -> dict[str, DataLoader]:
    """Build the loaders of all validation sets by phase, in the order of the options."""
    loaders = {}
    for phase, dataset in opt['datasets'].items():
        if phase.split('_')[0] == 'val':
            with naming_sections(given, 'datasets', phase):
                loaders[phase] = _build_loader(opt, build_checked_dataset(dataset), dataset)
    return loaders


def build_train_loader(
    opt: Mapping[str, Any], *, accum_iter: int, seed: int, variant: int, start_iter: int, total_iter: int
) -> tuple[DataLoader, DataOrder]:
    """Build the loader of the training samples, and say how many there are.

    Args:
        opt: Options, parsed and checked.
        accum_iter: Batches of an iteration.
        seed: Of the order and of what is random in a sample.
        variant: Number of the order; another one after each roll-back.
        start_iter: Iterations done already.
        total_iter: Last iteration.

    Returns:
        The loader, and the order in which it draws.

    Raises:
        InvalidValueError: An epoch has fewer samples than an iteration takes.
    """
    options = opt['datasets']['train']
    dataset = build_checked_dataset(options)
    num_gpus = 1 if opt['dist'] else max(opt['num_gpu'], 1)
    order = DataOrder(
        num_samples=len(dataset),
        enlarge_ratio=options.get('dataset_enlarge_ratio', 1),
        batch_size=options['batch_size_per_gpu'] * num_gpus,
        seed=seed,
        accum_iter=accum_iter,
        variant=variant,
        rank=opt['rank'],
        world_size=opt['world_size'],
    )
    sampler = ResumableSampler(order, start_iter, total_iter)
    loader = _build_loader(opt, SeededDataset(dataset, order), without_racing_thread(options), sampler)
    loader.worker_init_fn = partial(_start_worker, loader.worker_init_fn)
    get_root_logger().info(
        f'Training statistics:\n\tSamples: {len(dataset)}, {order.enlarge_ratio} times an epoch'
        f'\n\tSamples an iteration: {order.global_batch} in {order.world_size} process(es)'
        f'\n\tIterations: {order.iters_per_epoch} an epoch, {total_iter} in all, {start_iter} done'
    )
    return loader, order


def without_racing_thread(options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the options of a training set without ``prefetch_mode: cpu`` if the set has no workers.

    The prefetching thread would read the samples itself, and reseed the random generators in the middle of a step.
    """
    is_racing = options.get('prefetch_mode') == 'cpu' and not options.get('num_worker_per_gpu')
    return {**options, 'prefetch_mode': None} if is_racing else options


def prefetch(
    loader: DataLoader, opt: Mapping[str, Any]
) -> tuple[dict[str, Any] | None, Generator[dict[str, Any], None, None]]:
    """Return the first batch, and a generator of all, by the prefetcher that ``prefetch_mode`` names."""
    on_gpu = opt['datasets']['train'].get('prefetch_mode') == 'cuda'
    prefetcher = CUDAPrefetcher(loader, opt) if on_gpu else CPUPrefetcher(loader)
    first = prefetcher.next()
    return first, _batches(prefetcher, first)


def describe_loader_error(error: Exception) -> str:
    """Return the message of a data loader's error, without the traceback that a worker process adds to it."""
    name = type(error).__name__
    text = str(error).rsplit(f'{name}: ', 1)[-1].strip()
    if isinstance(error, UserError):
        return text
    if message := describe_dead_worker(error):
        return message
    return f'The data loader failed ({name}: {text.rstrip(".")}). Run dlvr data check on the option file.'


def _batches(
    prefetcher: CPUPrefetcher | CUDAPrefetcher, first: dict[str, Any] | None
) -> Generator[dict[str, Any], None, None]:
    batch = first
    while batch is not None:
        yield batch
        batch = prefetcher.next()


def _build_loader(opt: Mapping[str, Any], dataset: Any, options: Mapping[str, Any], sampler: Any = None) -> DataLoader:
    return build_dataloader(
        dataset, options, num_gpu=opt['num_gpu'], dist=opt['dist'], sampler=sampler, seed=opt['manual_seed']
    )


def _start_worker(host_worker_init: Callable[[int], None] | None, worker_id: int) -> None:
    ignore_stop_signals()
    if host_worker_init is not None:
        host_worker_init(worker_id)
