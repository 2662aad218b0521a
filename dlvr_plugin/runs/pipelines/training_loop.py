"""Builds and runs the training of ``dlvr train``, which can be stopped or killed at any time and then resumed."""

import gc
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import torch
from basicsr.models import build_model
from basicsr.utils import get_root_logger, get_time_str

from dlvr_plugin.core.errors import DivergenceError, InvalidValueError, StopRequested
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log
from dlvr_plugin.core.system import describe_devices
from dlvr_plugin.core.workers import StopRequest
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.options.error_context import naming_sections
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.runs.checks.loss_inputs import fit_loss_inputs
from dlvr_plugin.runs.checks.loss_sections import find_loss_sections
from dlvr_plugin.runs.checks.stages import LossUse, Pairs, check_start
from dlvr_plugin.runs.checks.trial_step import take_first_step
from dlvr_plugin.runs.evaluation.measuring import load_metrics
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.training.freezing import finish_freezing
from dlvr_plugin.runs.training.loaders import build_train_loader, build_val_loaders, prefetch
from dlvr_plugin.runs.training.precision import chosen_algorithms
from dlvr_plugin.runs.training.progress import Progress, check_wandb, init_wandb_logger
from dlvr_plugin.runs.training.protocols import networks_of
from dlvr_plugin.runs.training.resume import Position, check_random_state, keep_option_file
from dlvr_plugin.runs.training.safeguards import DIVERGENCE_ADVICE, Safeguards
from dlvr_plugin.weights.training_state import load_resume_state


def prepare(opt: dict[str, Any], given: GivenOptions, pairs: Pairs = 'known') -> 'Training':
    """Set up training and run a trial step, without writing any files.

    See ``training_loop.train`` for the arguments and exceptions, and ``check_start`` for ``pairs``.
    """
    state = load_state(opt, given)
    given.keep_defaults(opt, state)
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
            fit_loss_inputs(self.model)
            self.guards = guards = Safeguards(
                self.model, options=options, given=given, position=self.position, order=self.order, state=state
            )
        self.precision, self.updates, self.naming_operators = guards.precision, guards.updates, guards.naming_operators
        with naming_sections(given, 'datasets', 'train'):
            self.first_batch, self.batches = prefetch(loader, opt)  # ``batches`` also yields the first one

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
            self._take_trial_step(kept=getattr(self.model, 'perceptual_calls', None))

    def _take_trial_step(self, kept: object = None) -> None:
        assert self.first_batch is not None
        with self.precision.suspended(is_suspended=False):
            take_first_step(self.model, self.first_batch, self.updates, self.total_iter, kept)

    @contextmanager
    def _naming(self, *key: str) -> Iterator[None]:
        with naming_sections(self.given, *key), self.naming_operators():
            yield


def train(opt: dict[str, Any], opt_file: str, given: GivenOptions) -> None:
    """Run training. No files are created or moved until the run is fully built and the first batch is loaded.

    ``opt_file`` is copied to the experiment folder. ``given`` contains the user's options, without derived values.

    Raises:
        ValueError: If the data or a checkpoint is invalid, or the options are incompatible with the resumed run.
        OSError: If a checkpoint cannot be written.
        DivergenceError: If training diverges and is not rolled back.
        InUseError: If another process is training a run with the same name.
        StopRequested: On Ctrl-C or SIGTERM, after the run has been saved.
    """
    uses_tb = opt['logger'].get('use_tb_logger') and 'debug' not in opt['name']
    tb_folder = Path(opt['root_path']) / 'tb_logger' / opt['name'] if uses_tb else None
    option_file = Path(opt_file).read_bytes() if opt['rank'] == 0 else b''  # read now: its folder may be archived
    with RunFolder(opt, tb_folder) as folder, chosen_algorithms(deterministic=opt.get('deterministic', False)):
        log_start(opt)
        capabilities_of(opt).log()
        with StopRequest() as stop_request:
            training = _prepare(opt, given, stop_request)
            done = training.position.current_iter
            if uses_tb and (opt['logger'].get('wandb') or {}).get('project'):
                init_wandb_logger(opt)  # must precede the TensorBoard writer, which wandb syncs from
            folder.take(resumes=training.is_resumed)
            if opt['rank'] == 0:  # before the log, so that a full disk causes only one message
                keep_option_file(option_file, folder.path / Path(opt_file).name, done)
            set_up_log(Path(opt['path']['log']) / f'train_{opt["name"]}_{get_time_str()}.log')
            tb_logger = None
            if opt['rank'] == 0 and tb_folder is not None:
                # Purge events that a killed run logged after its last checkpoint, since those iterations repeat.
                from torch.utils.tensorboard import SummaryWriter  # a dry run works without it

                tb_logger = SummaryWriter(str(tb_folder), purge_step=done + 1 if folder.goes_on else None)
            get_root_logger().info(describe_devices(opt, opt['train'].get('accum_iter') or 1))
            try:
                while state := TrainingLoop(training, tb_logger, stop_request).run():
                    val_loaders = training.val_loaders
                    del training  # free the diverged model before its successor is built
                    gc.collect()
                    training = Training(opt, given, state, val_loaders)
            finally:
                if tb_logger is not None:
                    tb_logger.close()


def _prepare(opt: dict[str, Any], given: GivenOptions, stop_request: StopRequest) -> Training:
    """Build the run. On some systems, a stop signal kills the workers that are still starting, which is no failure."""
    try:
        return prepare(opt, given)
    except Exception as error:
        if opt['dist'] or not stop_request.is_seen:  # the other processes cannot be asked, as they may be anywhere
            raise
        get_root_logger().warning('Stopped before the first iteration.')
        raise StopRequested(stop_request.agreed(torch.device('cpu'))) from error


class TrainingLoop:
    """The main training loop, which handles optimization, logging, validation, checkpointing and stop requests."""

    def __init__(self, training: Training, tb_logger: Any, stop_request: StopRequest) -> None:
        self.training, self.tb_logger, self.stop_request = training, tb_logger, stop_request
        self.opt, self.model, self.position = training.opt, training.model, training.position
        self.logger = get_root_logger()
        self.guards = training.guards
        self.guards.tb_logger, self.guards.stop_request = tb_logger, stop_request
        self.loss_use = LossUse(self.model, training.loss_sections)
        self.progress = Progress(self.opt, self.position.current_iter, training.order.global_batch, tb_logger)

    def run(self) -> dict[str, Any] | None:
        """Run the training loop. Return None if it completes, or the training state to roll back to if it diverges."""
        try:
            with self.loss_use:
                self._train()
        except DivergenceError as error:
            return self._state_to_roll_back_to(error)
        return None

    def _train(self) -> None:
        with self.progress, closing(self.training.batches) as batches:
            while self.position.current_iter < self.training.total_iter:
                if self.guards.is_validation_due:
                    self._validate()
                self._iterate(batches)
                self._log()
                if self.position.current_iter % self.opt['logger']['save_checkpoint_freq'] == 0:
                    self._save()
                self.guards.stop_if_asked()
        self._finish()

    def _state_to_roll_back_to(self, error: DivergenceError) -> dict[str, Any]:
        """Load the latest training state after a divergence, so that training can retry with a different data order.

        Raises:
            DivergenceError: If the divergence policy is 'stop', the rollback limit is reached, or no checkpoint exists.
        """
        where, advice = self.guards.describe_divergence(error), DIVERGENCE_ADVICE
        divergence = self.training.options.divergence
        if divergence.policy == 'stop':
            raise DivergenceError(
                f'{where} {advice} To retry automatically from the last checkpoint with a different data order, set '
                'train.divergence.policy: rollback.'
            ) from error
        if self.position.rollbacks >= divergence.max_rollbacks:
            raise DivergenceError(
                f'{where} The run has already been rolled back {self.position.rollbacks} times. {advice}'
            ) from error
        # The run's own checkpoints contain every network, including any that were ignored when it resumed.
        self.opt['path'].pop('ignore_resume_networks', None)
        state = load_state({**self.opt, 'auto_resume': True}, self.training.given)
        if state is None:
            raise DivergenceError(f'{where} Cannot roll back, because no checkpoint exists yet. {advice}') from error
        self.logger.warning(
            f'{where} Rolling back to iteration {state["iter"]} with a different data order '
            f'(rollback {self.position.rollbacks + 1} of {divergence.max_rollbacks}).'
        )
        return {**state, 'rollbacks': self.position.rollbacks + 1}

    def _iterate(self, batches: Iterator[dict[str, Any]]) -> None:
        """Load the batches for one iteration and run the training step on each."""
        self.progress.start_iteration()
        with self.progress.waiting_for_data():  # all batches first, so that a failure leaves a state that can be saved
            own_batches = self.guards.read(lambda: [next(batches) for _ in range(self.training.options.accum_iter)])
        self.guards.start_iteration(own_batches)
        self.model.update_learning_rate(
            self.position.current_iter, warmup_iter=self.opt['train'].get('warmup_iter', -1)
        )
        for index, batch in enumerate(own_batches):
            self.guards.start_batch(index)
            with self.guards.stepping():
                self.model.feed_data(batch)
                self.model.optimize_parameters(self.position.current_iter)
        self.progress.end_iteration()
        self.loss_use.after_step(self.position.current_iter)

    def _log(self) -> None:
        if (done := self.position.current_iter) % self.opt['logger']['print_freq'] == 0:
            values = self.guards.complete_log(self.model.get_current_log())
            self.progress.log(self.training.order.epoch_of(done), done, self.model.get_current_learning_rate(), values)

    def _save(self, *, is_spare: bool = False) -> None:
        if self.opt['dist']:  # so that all processes roll back together
            self.guards.agree_on_tensors()
        self.guards.save_if_needed(is_spare=is_spare)

    def _validate(self) -> None:
        """Save a checkpoint if needed, in case the process is killed, and run the validation."""
        self._save(is_spare=True)
        with self.guards.validating():
            for loader in self.training.val_loaders.values():
                save_img = self.opt['val']['save_img']
                validate(self.model, loader, self.position.current_iter, self.tb_logger, save_img, self.stop_request)
        self.guards.record_validation()

    def _finish(self) -> None:
        """Save the final weights, then validate them."""
        self._save()
        self.logger.info('Saving the latest model.')
        self.model.save(epoch=-1, current_iter=-1)
        if self.opt.get('val') is not None and self.position.last_validated != self.position.current_iter:
            self._validate()
        self.progress.summarize(self.model, self.opt)
        self.loss_use.finish()
