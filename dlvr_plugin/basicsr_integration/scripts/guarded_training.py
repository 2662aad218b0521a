"""Connects ``runs.training.safeguards`` to the calls that BasicSR's unmodified training loop makes.

``attach`` replaces the model's methods on the instance. In each iteration, the loop therefore calls:

1. ``update_learning_rate``, which is ``_start_iteration``: it may stop or validate, and then seeds the iteration.
2. ``feed_data`` and ``optimize_parameters``, each of which runs the model's own method within ``_step``.
3. When they are due, ``get_current_log``, ``save`` and ``validation``, which are ``_get_log``, ``_save`` and
   ``_validate``.

A custom model may also call these methods itself, so each adapter first checks whether the call is the loop's.
"""

import inspect
import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import MethodType
from typing import Any

import torch.distributed as dist
from torch.utils.data import Sampler

from dlvr_plugin.basicsr_integration.patch import note_skipped
from dlvr_plugin.basicsr_integration.scripts.plugin_options import read_run_options
from dlvr_plugin.core.errors import DivergenceError, StopRequested
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.wrappers import wrap
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.training.loaders import (
    DataOrder,
    Place,
    ResumableSampler,
    SeededDataset,
    protect_workers,
    starting_workers,
    without_racing_thread,
)
from dlvr_plugin.runs.training.resume import Position
from dlvr_plugin.runs.training.safeguards import DIVERGENCE_ADVICE, Safeguards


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


class GuardedTraining:
    """Adapters for the functions of BasicSR's training script and for the methods of its model.

    Each adapter receives the original function as its first argument. ``given`` contains the options as the user wrote
    them. ``resources`` is closed when the script's run ends.
    """

    def __init__(self, opt: dict[str, Any], options: RunOptions, given: GivenOptions, resources: ExitStack) -> None:
        self._opt, self._options, self._given, self._resources = opt, options, given, resources
        self._tb_logger = self._batch = None
        self._validated_now = -1  # the last iteration that was validated since the script started
        self._is_stepping = self._has_final_scores = False

    @property
    def adapters(self) -> dict[str, Callable[..., Any]]:
        """The adapters by the name of the script's function."""
        prefetchers = dict.fromkeys(('CPUPrefetcher', 'CUDAPrefetcher'), self._build_prefetcher)
        return {'load_resume_state': self._load_state, 'init_tb_logger': self._build_tb_logger, **prefetchers}

    def _load_state(self, load: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        self._state = load(*args, **kwargs)
        self._position = Position.at_start(self._state, self._opt, self._given)
        if self._state:
            self._given.check_resumable(self._state, Path(self._opt['path']['resume_state']))
        with suppress(ImportError, AttributeError):  # the option check has reported that there is no schema
            self._given.keep_defaults(self._opt, self._state)
        kept = {f'train.{key[1]}': self._opt['train'][key[1]] for key in self._given.kept if key[0] == 'train'}
        self._options = read_run_options(self._opt, {**capabilities_of(self._opt).loop_options, **kept})
        return self._state

    def _build_tb_logger(self, build: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        self._tb_logger = build(*args, **kwargs)
        self._resources.callback(self._close_tb_logger)
        return self._tb_logger

    def _close_tb_logger(self) -> None:
        with suppress(OSError):  # on a full disk, this repeats the error that has ended the run
            getattr(self._tb_logger, 'close', lambda: None)()

    def build_dataloader(
        self, build: Callable[..., Any], dataset: Any, options: Any, /, *args: Any, **kwargs: Any
    ) -> Any:
        """Build the training loader with the data order of ``dlvr train``, unless a fork has its own sampler."""
        self._sampler = SeededTraining(self._opt, dataset, kwargs.get('sampler'), self._position)
        if capabilities_of(self._opt).has_data_order and type(kwargs.get('sampler')).__name__ == 'EnlargedSampler':
            dataset, kwargs['sampler'] = self._sampler.dataset, self._sampler
        elif capabilities_of(self._opt).has_data_order:
            note_skipped('EnlargedSampler')  # the script has built another class
        return protect_workers(build(dataset, without_racing_thread(options), *args, **kwargs))

    def attach(self, model: Any, val_loaders: list[Any]) -> None:
        """Resume the model, and route the loop's calls through the safeguards."""
        self._val_loaders = val_loaders
        self._guards = guards = Safeguards(
            model,
            options=self._options,
            given=self._given,
            position=self._position,
            order=self._sampler.order,
            state=self._state,
        )
        guards.updates.stops_on_losses = False  # a custom model may drop a NaN term itself
        guards.tb_logger = self._tb_logger
        self._resources.enter_context(guards.stop_request)
        model.validation = wrap(MethodType(type(model).validation, model), partial(_if_stock_call, self._validate, 4))
        model.save = wrap(model.save, partial(_if_stock_call, partial(self._save, model.save), 2))
        model.get_current_log = wrap(model.get_current_log, self._get_log)
        model.resume_training = wrap(model.resume_training, self._resume)
        model.update_learning_rate = wrap(model.update_learning_rate, self._start_iteration)
        model.feed_data = wrap(model.feed_data, self._feed)
        model.optimize_parameters = wrap(model.optimize_parameters, self._step)

    def _resume(self, resume: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._state is None or not any(each is self._state for each in (*args, *kwargs.values())):
            return resume(*args, **kwargs)  # the model's own call
        self._state['epoch'], self._state = self._sampler.first_epoch, None
        return self._guards.resume_result  # the safeguards have already made the loop's call

    def _get_log(self, get_log: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        return get_log(*args, **kwargs) if args or kwargs else self._guards.complete_log(get_log())

    def _build_prefetcher(self, build: Callable[..., Any], loader: Any, /, *args: Any, **kwargs: Any) -> Any:
        with starting_workers(loader):
            prefetcher = build(loader, *args, **kwargs)
        prefetcher.next = wrap(prefetcher.next, self._read)
        prefetcher.reset = wrap(prefetcher.reset, partial(self._reset, loader))
        # The workers end with their iterator, which a notebook's traceback would keep alive.
        self._resources.callback(setattr, prefetcher, 'loader', None)
        self._resources.callback(setattr, getattr(prefetcher, 'ori_loader', prefetcher), '_iterator', None)
        return prefetcher

    def _reset(self, loader: Any, reset: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Guard the start of an epoch, which waits for persistent workers, and with CUDA prefetching for a batch."""
        with self._reporting_stops():
            return self._guards.read(starting_workers(loader)(partial(reset, *args, **kwargs)))

    def _read(self, load: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        with self._reporting_stops():
            self._batch = self._guards.read(partial(load, *args, **kwargs))
        return self._batch

    def _start_iteration(self, update_learning_rate: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._is_stepping or args[:1] != (self._position.current_iter + 1,):  # the model's own call
            return update_learning_rate(*args, **kwargs)
        with self._reporting_stops():
            self._guards.stop_if_asked()
        for loader in self._val_loaders if self._guards.is_validation_due else ():
            self._validate(loader, self._position.current_iter, self._tb_logger, self._opt['val']['save_img'])
        self._guards.start_iteration([self._batch])
        result = update_learning_rate(*args, **kwargs)
        self._guards.start_batch()
        return result

    def _feed(self, feed_data: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Guard a training batch, whose augmentation may sample random numbers. Validations also call this method."""
        if self._batch is not None and any(each is self._batch for each in (*args, *kwargs.values())):
            return self._step(feed_data, *args, **kwargs)
        return feed_data(*args, **kwargs)

    def _step(self, method: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if self._is_stepping:  # the model repeats a part of its step
            return method(*args, **kwargs)
        self._is_stepping = True
        try:
            with self._reporting_stops(), self._guards.stepping():
                return method(*args, **kwargs)
        finally:
            self._is_stepping = False

    def _save(self, save: Callable[..., Any], epoch: Any, current_iter: Any) -> Any:
        with self._reporting_stops():
            if current_iter == self._position.current_iter:
                return self._guards.save(epoch)
            if current_iter == -1 and self._position.current_iter >= self._options.total_iter:
                self._guards.save_if_needed()  # so that the run can be extended
                # The loop always ends with a validation. Only a custom save or network can change its result.
                is_validated = self._validated_now == self._position.current_iter
                code = type(model := self._guards.model).save, model.get_bare_model(getattr(model, 'net_g', None))
                self._has_final_scores = is_validated and all(map(is_known_code, code))
        return save(epoch, current_iter)

    def _validate(self, dataloader: Any, current_iter: int, tb_logger: Any, save_img: bool = False) -> Any:
        if self._has_final_scores and dataloader in self._val_loaders:
            return None
        with self._reporting_stops():
            if dataloader in self._val_loaders:  # a model may validate its own loader in only one process
                self._guards.agree_on_tensors()
            with self._guards.validating():
                result = validate(
                    self._guards.model, dataloader, current_iter, tb_logger, save_img, self._guards.stop_request
                )
        if dataloader in self._val_loaders[-1:]:
            self._guards.record_validation()
            self._validated_now = self._position.current_iter
        return result

    @contextmanager
    def _reporting_stops(self) -> Iterator[None]:
        """Describe a divergence, and after a signal, end the script with the exit code of ``dlvr train``."""
        try:
            yield
        except DivergenceError as error:
            if isinstance(error.__cause__, DivergenceError):  # a model has saved or validated within its step
                raise
            raise DivergenceError(f'{self._guards.describe_divergence(error)} {DIVERGENCE_ADVICE}') from error
        except StopRequested as stop:
            if dist.is_initialized():
                dist.destroy_process_group()
            raise SystemExit(stop.exit_code) from None


def _if_stock_call(
    guarded: Callable[..., Any], count: int, original: Callable[..., Any], /, *args: Any, **kwargs: Any
) -> Any:
    """Call ``guarded`` with the first ``count`` arguments, or ``original`` if a custom model passes any others.

    A fork may have changed the names and the defaults of the arguments, or accept BasicSR's through ``**kwargs``.
    """
    stock_args, stock_kwargs = args, kwargs
    with suppress(TypeError, ValueError):
        call = inspect.signature(original).bind(*args, **kwargs)
        given, stock_kwargs = len(call.args), call.kwargs
        call.apply_defaults()
        stock_args = call.args[: max(given, count)]
    try:
        inspect.signature(guarded).bind(*stock_args, **stock_kwargs)
    except TypeError:
        return original(*args, **kwargs)
    return guarded(*stock_args, **stock_kwargs)
