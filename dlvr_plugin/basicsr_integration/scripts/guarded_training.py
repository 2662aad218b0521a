"""Connects ``training.safeguards`` to the calls that BasicSR's unmodified training loop makes."""

import inspect
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import torch.distributed as dist

from dlvr_plugin.basicsr_integration.patch import note_skipped
from dlvr_plugin.basicsr_integration.scripts.command_line import TolerantOptions
from dlvr_plugin.basicsr_integration.scripts.seeded_training import SeededTraining
from dlvr_plugin.core.errors import DivergenceError, StopRequested
from dlvr_plugin.evaluation.validation import validate
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.training.loaders import protect_workers, without_racing_thread
from dlvr_plugin.training.position import Position
from dlvr_plugin.training.safeguards import DIVERGENCE_ADVICE, Safeguards


class GuardedTraining:
    """Adapters for the functions of BasicSR's training script and for the methods of its model.

    Each adapter receives the original function as its first argument. ``given`` contains the options as the user wrote
    them. ``resources`` is closed when the script's run ends.
    """

    def __init__(self, opt: dict[str, Any], options: RunOptions, given: TolerantOptions, resources: ExitStack) -> None:
        self._opt, self._options, self._given, self._resources = opt, options, given, resources
        self._tb_logger = self._batch = None
        self._is_stepping = False
        self._step = resources.enter_context(ExitStack())

    @property
    def adapters(self) -> dict[str, Callable[..., Any]]:
        """The adapters by the name of the script's function."""
        prefetchers = dict.fromkeys(('CPUPrefetcher', 'CUDAPrefetcher'), self._build_prefetcher)
        return {'load_resume_state': self._load_state, 'init_tb_logger': self._build_tb_logger, **prefetchers}

    def _load_state(self, load: Callable[..., Any], opt: dict[str, Any]) -> Any:
        self._state = load(opt)
        self._position = Position.at_start(self._state, opt, self._given)
        if self._state:
            self._given.check_resumable(self._state, Path(opt['path']['resume_state']))
        return self._state

    def _build_tb_logger(self, build: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        self._tb_logger = build(*args, **kwargs)
        self._resources.callback(getattr(self._tb_logger, 'close', lambda: None))
        return self._tb_logger

    def build_dataloader(self, build: Callable[..., Any], dataset: Any, options: Any, *args: Any, **kwargs: Any) -> Any:
        """Build the training loader with the data order of ``dlvr train``, unless a fork has its own sampler."""
        self._sampler = SeededTraining(self._opt, dataset, kwargs.get('sampler'), self._position)
        if capabilities_of(self._opt).has_data_order and type(kwargs.get('sampler')).__name__ == 'EnlargedSampler':
            dataset, kwargs['sampler'] = self._sampler.dataset, self._sampler
        elif capabilities_of(self._opt).has_data_order:
            note_skipped('EnlargedSampler')  # the script has built another class
        return protect_workers(build(dataset, without_racing_thread(options), *args, **kwargs))

    def attach(self, model: Any, val_loaders: list[Any]) -> None:
        """Resume the model, and route the loop's calls through the safeguards."""
        state, self._state, self._val_loaders = self._state, None, val_loaders
        self._guards = guards = Safeguards(
            model,
            options=self._options,
            given=self._given,
            position=self._position,
            order=self._sampler.order,
            state=state,
        )
        guards.updates.stops_on_losses = False  # a custom model may drop a NaN term itself
        guards.tb_logger = self._tb_logger
        self._resources.enter_context(guards.stop_request)
        model.resume_training = lambda state: state.update(epoch=self._sampler.first_epoch)
        model.validation = partial(_unless_extended, self._validate, partial(type(model).validation, model))
        model.update_learning_rate = partial(self._start_iteration, model.update_learning_rate)
        model.optimize_parameters = partial(self._optimize, model.optimize_parameters)
        get_log = model.get_current_log
        model.get_current_log = partial(_unless_extended, lambda: guards.complete_log(get_log()), get_log)
        model.save = partial(_unless_extended, partial(self._save, model.save), model.save)

    def _build_prefetcher(self, build: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        prefetcher = build(*args, **kwargs)
        prefetcher.next = partial(self._read, prefetcher.next)
        # The workers end with their iterator, which a notebook's traceback would keep alive.
        self._resources.callback(setattr, prefetcher, 'loader', None)
        self._resources.callback(setattr, getattr(prefetcher, 'ori_loader', prefetcher), '_iterator', None)
        return prefetcher

    def _read(self, load: Callable[[], Any]) -> Any:
        with self._reporting_stops():
            self._batch = self._guards.read(load)
        return self._batch

    def _start_iteration(self, update_learning_rate: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if self._is_stepping or args[:1] != (self._position.current_iter + 1,):  # the model's own call
            return update_learning_rate(*args, **kwargs)
        with self._reporting_stops():
            self._guards.stop_if_asked()
        for loader in self._val_loaders if self._guards.is_validation_due else ():
            self._validate(loader, self._position.current_iter, self._tb_logger, self._opt['val']['save_img'])
        self._guards.start_iteration([self._batch])
        result = update_learning_rate(*args, **kwargs)
        self._step.enter_context(self._guards.stepping())  # the loop calls feed_data next, which may also sample
        return result

    def _optimize(self, optimize_parameters: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if self._is_stepping:  # the model repeats its step
            return optimize_parameters(*args, **kwargs)
        self._is_stepping = True
        try:
            with self._reporting_stops(), self._step:
                return optimize_parameters(*args, **kwargs)
        finally:
            self._is_stepping = False

    def _save(self, save: Callable[..., Any], epoch: Any, current_iter: Any) -> Any:
        with self._reporting_stops():
            if current_iter == self._position.current_iter:
                return self._guards.save(epoch)
            if current_iter == -1 and self._position.current_iter >= self._options.total_iter:
                self._guards.save_if_needed()  # so that the run can be extended
        return save(epoch, current_iter)

    def _validate(self, loader: Any, current_iter: int, tb_logger: Any, save_img: bool = False) -> None:
        with self._reporting_stops():
            if loader in self._val_loaders:  # a model may validate its own loader in only one process
                self._guards.agree_on_tensors()
            with self._guards.validating():
                validate(self._guards.model, loader, current_iter, tb_logger, save_img, self._guards.stop_request)
        if loader in self._val_loaders[-1:]:
            self._guards.record_validation()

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


def _unless_extended(guarded: Callable[..., Any], original: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call ``guarded``, unless a custom model passes arguments that only its own method accepts."""
    try:
        inspect.signature(guarded).bind(*args, **kwargs)
    except TypeError:
        return original(*args, **kwargs)
    return guarded(*args, **kwargs)
