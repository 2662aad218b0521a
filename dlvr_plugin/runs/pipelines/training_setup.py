"""Builds the data loaders, model and progress counters for a new or resumed training run."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from basicsr.models import build_model

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.error_context import naming_sections
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.runs.checks.loss_sections import find_loss_sections
from dlvr_plugin.runs.checks.stages import LossUse, Pairs, check_start
from dlvr_plugin.runs.checks.trial_step import take_first_step
from dlvr_plugin.runs.evaluation.validation_metrics import load_metrics
from dlvr_plugin.runs.training.freezing import finish_freezing
from dlvr_plugin.runs.training.loaders import build_train_loader, build_val_loaders, prefetch
from dlvr_plugin.runs.training.position import Position
from dlvr_plugin.runs.training.progress import check_wandb
from dlvr_plugin.runs.training.protocols import GivenOptions, networks_of
from dlvr_plugin.runs.training.resume import check_random_state
from dlvr_plugin.runs.training.safeguards import Safeguards
from dlvr_plugin.weights.training_state import load_resume_state


def prepare(opt: dict[str, Any], given: GivenOptions, pairs: Pairs = 'known') -> 'Training':
    """Set up training and run a trial step, without writing any files.

    See ``training_loop.train`` for the arguments and exceptions, and ``check_start`` for ``pairs``.
    """
    state = load_state(opt, given)
    with naming_sections(given, 'val'):
        load_metrics(opt.get('val'))  # load them before training, because their weights may have to be downloaded
    training = Training(opt, given, state)
    training.try_out(pairs)
    try:
        check_wandb(opt)
    except InvalidValueError as problem:  # a dry run may check a file for another machine, and a real run stops next
        vars(training.model).setdefault('start_warnings', []).append(str(problem))
    return training


def load_state(opt: dict[str, Any], given: GivenOptions) -> dict[str, Any] | None:
    """Load the training state to resume from, or return None for a new run.

    Raises:
        UserError: If the saved seed or options are incompatible with the current options.
    """

    def check(state: dict[str, Any], file: Path) -> None:
        check_random_state(state, file, manual_seed=given.values.get('manual_seed'))
        given.check_resumable(state, file)

    return load_resume_state(opt, check)


class Training:
    """The data loaders, model and progress counters of a training run.

    The constructor builds all components and starts the data loader. Pass the instance to ``TrainingLoop`` to
    train, and close ``batches`` to stop the data loader. A new instance is built after each rollback. The instance
    resumes from ``state`` and reuses ``val_loaders``, if they are given.
    """

    def __init__(
        self,
        opt: dict[str, Any],
        given: GivenOptions,
        state: dict[str, Any] | None = None,
        val_loaders: dict[str, Any] | None = None,
    ) -> None:
        self.opt, self.given = opt, given
        self.options = options = RunOptions.from_options(opt)
        self.total_iter = int(opt['train']['total_iter'])
        self.is_resumed = state is not None
        self.position = Position.at_start(state, opt, given)
        with naming_sections(given, 'datasets', 'train'):
            loader, self.order = build_train_loader(
                opt,
                accum_iter=options.accum_iter,
                seed=self.position.seed,
                variant=self.position.rollbacks,
                start_iter=self.position.current_iter,
                total_iter=self.total_iter,
            )
        self._train_set = getattr(loader.dataset, 'dataset', None)
        self.val_loaders = val_loaders or build_val_loaders(opt, given)
        self.loss_sections = find_loss_sections(opt)
        with naming_sections(given):
            self.model: Any = build_model(opt)  # a BasicSR model, which may also implement ``protocols``
            if not networks_of(self.model, 'g'):
                raise InvalidValueError(f'model_type: {opt["model_type"]} does not define a generator (net_g).')
            finish_freezing(self.model)
            self.guards = guards = Safeguards(
                self.model, options=options, given=given, position=self.position, order=self.order, state=state
            )
        self.precision, self.updates, self.naming_operators = guards.precision, guards.updates, guards.naming_operators
        with naming_sections(given, 'datasets', 'train'):
            self.first_batch, self.batches = prefetch(loader, opt)  # ``batches`` also yields the first one

    @property
    def doubts(self) -> list[str]:
        """The warnings of the start check that a dry run reports as errors."""
        return list(getattr(self.model, 'start_conflicts', ()))

    def try_out(self, pairs: Pairs = 'known') -> None:
        """Run the start check with a trial training step, without side effects. See ``check_start`` for ``pairs``."""
        if self.first_batch is None:  # the run is finished
            return
        with self.precision.suspended():
            check_start(
                self.model,
                self.val_loaders if self.opt.get('val') is not None else {},
                train_set=self._train_set,
                pairs=pairs,
                trial_step=self._try_losses if pairs == 'all' else self._take_trial_step,
                naming=self._naming,
            )

    def _try_losses(self) -> None:
        """Also report unused losses. A real run waits for its real steps instead."""
        with LossUse(self.model, self.loss_sections).trying(self.total_iter, self.model.start_warnings):
            self._take_trial_step()

    def _take_trial_step(self) -> None:
        assert self.first_batch is not None
        with self.precision.suspended(is_suspended=False):
            take_first_step(self.model, self.first_batch, self.updates, self.total_iter)

    @contextmanager
    def _naming(self, *key: str) -> Iterator[None]:
        with naming_sections(self.given, *key), self.naming_operators():
            yield
