"""The training loop: the host's steps in the host's order, which can be stopped, killed and resumed at any moment."""

import gc
import warnings
from collections.abc import Iterator
from contextlib import closing, nullcontext
from functools import partial
from pathlib import Path
from typing import Any

from basicsr.models import build_model
from basicsr.utils import get_root_logger, get_time_str
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.core.errors import DataError, DivergenceError, InvalidValueError, StopRequested
from dlvr_plugin.core.log import log_start, set_up_log
from dlvr_plugin.core.run_folder import RunFolder
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.core.system import name_device
from dlvr_plugin.evaluation.validation import try_validation, validate
from dlvr_plugin.evaluation.validation_metrics import load_metrics
from dlvr_plugin.options.error_context import naming_sections
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.training.determinism import OperatorWatch, chosen_algorithms
from dlvr_plugin.training.first_step import take_first_step
from dlvr_plugin.training.loaders import (
    build_train_loader,
    build_val_loaders,
    describe_loader_error,
    prefetch,
    random_numbers_of,
)
from dlvr_plugin.training.precision import Precision
from dlvr_plugin.training.processes import any_process, check_same_start, gather
from dlvr_plugin.training.progress import Progress, init_wandb_logger
from dlvr_plugin.training.protocols import GivenOptions, HasPhases, networks_of
from dlvr_plugin.training.resume import check_random_state, compare_divisions, keep_option_file, with_new_options
from dlvr_plugin.training.updates import BalanceMonitor, GuardedUpdates
from dlvr_plugin.weights.training_state import add_validation, load_resume_state, remove_old_states, remove_state


def train(opt: dict[str, Any], opt_file: str, given: GivenOptions) -> None:
    """Train as the options say; nothing is made or moved on the disk before all is built and the first batch is read.

    Args:
        opt: Options, parsed and checked.
        opt_file: Their file, which is copied to the experiment.
        given: The options without what was made of them.

    Raises:
        ValueError: Data, checkpoints, or options for a run that goes on, that cannot be used. OSError: a checkpoint
            cannot be written.
        DivergenceError: The numbers went wrong, and the options do not say to go on.
        InUseError: Another process trains a run of this name.
        StopRequested: Ctrl-C or SIGTERM; everything is saved.
    """
    # A resumed run steps the schedule first, rightly: the optimizer's step before it was taken before the stop.
    warnings.filterwarnings('ignore', r'Detected call of `lr_scheduler.step\(\)` before', UserWarning)
    uses_tb = opt['logger'].get('use_tb_logger') and 'debug' not in opt['name']
    tb_folder = Path(opt['root_path']) / 'tb_logger' / opt['name'] if uses_tb else None
    option_file = Path(opt_file).read_bytes() if opt['rank'] == 0 else b''  # it may lie in a folder that is moved
    with RunFolder(opt, tb_folder) as folder, chosen_algorithms(deterministic=opt.get('deterministic', False)):
        log_start(opt)
        with StopRequest() as stop_request:
            training = prepare(opt, given)
            done = training.current_iter
            if uses_tb and (opt['logger'].get('wandb') or {}).get('project'):
                init_wandb_logger(opt)  # before TensorBoard's writer, which it watches
            folder.take(resumes=training.is_resumed)
            set_up_log(Path(opt['path']['log']) / f'train_{opt["name"]}_{get_time_str()}.log')
            tb_logger = None
            if opt['rank'] == 0:
                keep_option_file(option_file, folder.path / Path(opt_file).name, done)
                if tb_folder is not None:
                    # What a killed run logged after the checkpoint is done, and logged, once more.
                    tb_logger = SummaryWriter(str(tb_folder), purge_step=done + 1 if folder.goes_on else None)
            try:
                training.run(tb_logger, stop_request)
            finally:
                if tb_logger is not None:
                    tb_logger.close()


def prepare(opt: dict[str, Any], given: GivenOptions) -> 'Training':
    """Build a run and try its first step; nothing is written.

    Args, Raises: as ``train``.
    """
    state = load_resume_state(opt, partial(_check_state, given))
    with naming_sections(given, 'val'):
        load_metrics(opt.get('val'))  # before the work: what they need may have to be downloaded
    training = Training(opt, given)
    training.build(state)
    training.try_out(training.read_first_batch())
    return training


def _check_state(given: GivenOptions, state: dict[str, Any], file: Path) -> None:
    """Refuse a state whose random numbers, or whose options, no run can go on with."""
    check_random_state(state, file, manual_seed=given.values.get('manual_seed'))
    given.check_resumable(state, file)


class Training:
    """One run of training.

    Args:
        opt: Options, parsed and checked.
        given: The options without what was made of them.
    """

    def __init__(self, opt: dict[str, Any], given: GivenOptions) -> None:
        self.opt, self.given = opt, given
        self.options = RunOptions.from_options(opt)
        self.logger = get_root_logger()
        self.total_iter = int(opt['train']['total_iter'])
        self.rollbacks = 0
        self.val_loaders: dict[str, Any] = {}

    def run(self, tb_logger: SummaryWriter | None, stop_request: StopRequest) -> None:
        """Train what was built to the last iteration.

        Args:
            tb_logger: Writer for TensorBoard, or None.
            stop_request: Tells when to end early.
        """
        self.tb_logger, self.stop_request = tb_logger, stop_request
        self.logger.info(f'Training on {name_device(self.model.device)}.')
        while True:
            try:
                self._train()
                return
            except DivergenceError as error:
                state = self._roll_back(error)
            self.build(state)
            self.read_first_batch()

    def _roll_back(self, error: DivergenceError) -> dict[str, Any]:
        """Return the last good state, with which to go on in another order of the data.

        Raises:
            DivergenceError: The options say to stop, or it was rolled back too often, or there is no state.
        """
        where = f'Iteration {self.current_iter}, samples {self.sample_names}: {error}.'
        advice = (
            'No step was taken with these numbers, and the checkpoints are intact. Lower the learning rates, set '
            'train.grad_clip_g and grad_clip_t, or look at these samples; --auto_resume goes on with what you change.'
        )
        divergence = self.options.divergence
        if divergence.policy == 'stop':
            raise DivergenceError(
                f'{where} {advice} With train.divergence.policy: rollback, a run goes on from its last checkpoint, in '
                'another order of the data.'
            ) from error
        if self.rollbacks >= divergence.max_rollbacks:
            raise DivergenceError(f'{where} It was rolled back {self.rollbacks} times before. {advice}') from error
        # Its own checkpoints hold every network, those too that the run began without.
        self.opt['path'].pop('ignore_resume_networks', None)
        state = load_resume_state({**self.opt, 'auto_resume': True}, partial(_check_state, self.given))
        if state is None:
            raise DivergenceError(f'{where} There is no checkpoint yet to roll back to. {advice}') from error
        self.logger.warning(
            f'{where} Rolling back to iteration {state["iter"]}, in another order of the data: '
            f'{self.rollbacks + 1} of at most {divergence.max_rollbacks} times.'
        )
        del self.model, self.precision, self.updates  # before the next ones take memory
        gc.collect()
        return {**state, 'rollbacks': self.rollbacks + 1}

    def _build_model(self, state: dict[str, Any] | None) -> None:
        """Build the model, and put everything around it that the options ask for."""
        options = self.options
        self.model: Any = build_model(self.opt)  # one of BasicSR, which may have more that ``protocols`` names
        if not networks_of(self.model, 'g'):
            raise InvalidValueError(f'model_type: {self.opt["model_type"]} has no network net_g to train.')
        if state:
            self._resume(state)
        self.precision = Precision(
            self.model, amp=options.amp, channels_last=options.channels_last, compiled=options.networks_to_compile
        )
        for letter, scaler in self.precision.scalers.items():
            if state and letter in state.get('scalers', {}):
                scaler.load_state_dict(state['scalers'][letter])
        self.updates = GuardedUpdates(
            self.model,
            accum_iter=options.accum_iter,
            max_norms={'g': options.grad_clip_g, 't': options.grad_clip_t},
            max_offset=options.divergence.max_offset,
            scalers=self.precision.scalers,
        )
        self.naming_operators = OperatorWatch(self.model).naming if self.opt.get('deterministic') else nullcontext
        self.model.run_state = lambda: {
            'options': self.given.values,
            'seed': self.seed,
            'rollbacks': self.rollbacks,
            'division': self.order.division,
            'validated': self.last_validated,
            'is_spare': bool(self.spare),
            'scalers': {letter: scaler.state_dict() for letter, scaler in self.precision.scalers.items()},
        }

    def _resume(self, state: dict[str, Any]) -> None:
        """Give the model what a state holds, and say what the options change from here on."""
        for message in state.get('left_out', ()):
            self.logger.warning(message)
        self.logger.info(f'Resuming training from iteration {state["iter"]}.')
        changes = self.given.changes_since(state)
        if changes is None:
            self.logger.info(
                'The state does not say with which options it was saved, so differences cannot be told. Those of '
                f'{self.opt["name"]} count from iteration {state["iter"] + 1}.'
            )
        for change in changes or ():
            self.logger.info(change)
        if line := compare_divisions(state.get('division'), self.order.division):
            self.logger.info(line)
        if changes != []:
            state = with_new_options(
                self.model, state, warmup_iter=self.options.warmup_iter, total_iter=self.total_iter
            )
        self.model.resume_training(state)

    def build(self, state: dict[str, Any] | None) -> None:
        """Build the data and the model, to train from a state, or from the start."""
        self.is_resumed = state is not None
        start_iter = self.current_iter = state['iter'] if state else 0
        check_same_start(start_iter, self.opt['path']['experiments_root'])
        self.rollbacks = state.get('rollbacks', 0) if state else 0
        self.seed = self.opt['manual_seed']
        if state and self.given.values.get('manual_seed') is None:  # drawn once for a run, not for each part of it
            self.seed = state['seed']
        # States of 0.2.0 and before were saved after their validation, and do not say so.
        self.last_validated = state.get('validated', start_iter) if state else 0
        folder = Path(self.opt['path']['training_states'])
        is_own = state and Path(self.opt['path']['resume_state']).resolve().parent == folder.resolve()
        self.last_saved = start_iter if is_own else -1
        # Iteration of a checkpoint that is there for its validation alone, until the next one is saved; 0 for none.
        self.spare = start_iter if is_own and state and state.get('is_spare') else 0
        self.sample_names = ''
        self.phase = ''
        with naming_sections(self.given, 'datasets', 'train'):
            self.train_loader, self.order = build_train_loader(
                self.opt,
                accum_iter=self.options.accum_iter,
                seed=self.seed,
                variant=self.rollbacks,
                start_iter=start_iter,
                total_iter=self.total_iter,
            )
        self.val_loaders = self.val_loaders or build_val_loaders(self.opt, self.given)
        with naming_sections(self.given):
            self._build_model(state)

    def read_first_batch(self) -> dict[str, Any] | None:
        """Begin to read the data; those that cannot be read are often found at once.

        Returns:
            The first batch, None where the run is at its end.
        """
        with naming_sections(self.given, 'datasets', 'train'):
            first, self.batches = prefetch(self.train_loader, self.opt)
        del self.train_loader  # so that the files of the data are closed with the training
        return first

    def try_out(self, batch: dict[str, Any] | None) -> None:
        """Take a step with a batch, restore a frame of each validation set, and leave all as it was."""
        if batch is None:
            return
        with naming_sections(self.given), self.naming_operators():
            take_first_step(self.model, batch, self.updates, self.total_iter)
        for phase, loader in self.val_loaders.items() if self.opt.get('val') is not None else ():
            with naming_sections(self.given, 'datasets', phase), self.naming_operators(), self.precision.suspended():
                try_validation(self.model, loader)

    def _train(self) -> None:
        self.balance = BalanceMonitor()
        self.progress = Progress(
            self.opt, self.current_iter, self.order.samples_per_iter * self.opt['world_size'], self.tb_logger
        )
        with self.progress, closing(self.batches) as batches:
            del self.batches
            while self.current_iter < self.total_iter:
                self._validate_if_due()  # the iteration before, which is saved, or that of a run that goes on
                self._iterate(batches)
                self._log()
                if self.current_iter % self.opt['logger']['save_checkpoint_freq'] == 0:
                    self._save()
                self._stop_if_asked()
        self._finish()

    def _iterate(self, batches: Iterator[dict[str, Any]]) -> None:
        """Take the batches of an iteration, and a step."""
        self.progress.start_iteration()
        own_batches = self._read_batches(batches)
        self.current_iter += 1
        self._say_phase()
        self.model.update_learning_rate(self.current_iter, warmup_iter=self.opt['train'].get('warmup_iter', -1))
        names: list[str] = []
        for index, batch in enumerate(own_batches):
            names += batch.get('key') or batch.get('lq_path') or []
            self.sample_names = ', '.join(map(str, names))
            with random_numbers_of(self.order, self.current_iter, index), self.naming_operators():
                self._step(index, batch)
        self.progress.end_iteration()

    def _read_batches(self, batches: Iterator[dict[str, Any]]) -> list[dict[str, Any]]:
        """Read all batches of the next iteration before it changes anything, so that a failure can save the run.

        Raises:
            DataError: The loader failed in one of the processes. The finished iterations are saved.
        """
        own_batches, failure = [], None
        try:
            with self.progress.waiting_for_data():
                own_batches = [next(batches) for _ in range(self.options.accum_iter)]
        except Exception as error:
            failure = error
        if not any_process(failure is not None, self.model.device):
            return own_batches
        if self.current_iter > 0 and self.last_saved != self.current_iter:
            self._save()
        # After saving, because a launcher kills all processes when the first one exits.
        problem = next(filter(None, gather(failure and describe_loader_error(failure))))
        saved = f' Iteration {self.current_iter} is saved. Resume with --auto_resume.' if self.current_iter else ''
        raise DataError(f'{problem}{saved}') from failure

    def _step(self, index: int, batch: dict[str, Any]) -> None:
        with self.updates.batch(index):
            self.model.feed_data(batch)
            self.model.optimize_parameters(self.current_iter)

    def _say_phase(self) -> None:
        """Log what is trained, where that changes."""
        phase = self.model.phase(self.current_iter) if isinstance(self.model, HasPhases) else ''
        if phase != self.phase:
            self.logger.info(f'From iteration {self.current_iter}: {phase}.')
        self.phase = phase

    def _log(self) -> None:
        if self.current_iter % self.opt['logger']['print_freq']:
            return
        values = {**self.model.get_current_log()}
        values |= {f'grad_norm_{letter}': float(norm) for letter, norm in self.updates.grad_norms.items()}
        if self.updates.offset is not None:
            values['dcn_offset'] = float(self.updates.offset)
        learning_rates = self.model.get_current_learning_rate()
        self.progress.log(self.order.epoch_of(self.current_iter), self.current_iter, learning_rates, values)
        if advice := self.balance.advice(self.current_iter, values):
            self.logger.warning(advice)

    def _validate_if_due(self) -> None:
        val = self.opt.get('val')
        if val is not None and self.last_validated != self.current_iter and self.current_iter % val['val_freq'] == 0:
            self._validate()

    def _validate(self) -> None:
        """Validate an iteration that is on the disk, and add the best metrics to its state."""
        if self.last_saved != self.current_iter:
            self._save(is_spare=True)
        try:
            with self.precision.suspended(), self.naming_operators():
                for loader in self.val_loaders.values():
                    save_img = self.opt['val']['save_img']
                    validate(self.model, loader, self.current_iter, self.tb_logger, save_img, self.stop_request)
        except StopRequested:
            self._say_stopped()
            raise
        except Exception:
            self.logger.warning(
                f'The validation of iteration {self.current_iter} failed; the iteration itself is saved. Fix what '
                'follows, and go on with --auto_resume, which begins with this validation.'
            )
            raise
        self.last_validated = self.current_iter
        self._flush_log()
        if self.opt['rank'] == 0:
            add_validation(self.opt, self.model, self.current_iter)

    def _save(self, *, is_spare: bool = False) -> None:
        self.logger.info('Saving models and training states.')
        self._flush_log()
        last_spare, self.spare = self.spare, self.current_iter if is_spare else 0
        self.model.save(self.order.epoch_of(self.current_iter), self.current_iter)
        self.last_saved = self.current_iter
        if self.opt['rank'] == 0:
            if last_spare:
                remove_state(self.opt, last_spare)
            if self.options.keep_last:
                remove_old_states(self.opt, self.options.keep_last)

    def _flush_log(self) -> None:
        """Let TensorBoard's file hold all that a run which goes on from here does not log again."""
        if self.tb_logger is not None:
            self.tb_logger.flush()

    def _stop_if_asked(self) -> None:
        if signal_number := self.stop_request.agreed(self.model.device):
            if self.last_saved != self.current_iter:
                self._save()
            self._say_stopped()
            raise StopRequested(signal_number)

    def _say_stopped(self) -> None:
        self.logger.warning(f'Stopped and saved at iteration {self.current_iter}: --auto_resume goes on from here.')

    def _finish(self) -> None:
        """Save the last weights, then validate them."""
        if self.last_saved != self.current_iter:
            self._save()
        self.logger.info('Save the latest model.')
        self.model.save(epoch=-1, current_iter=-1)
        if self.opt.get('val') is not None and self.last_validated != self.current_iter:
            self._validate()
        self.progress.summarize(self.model, self.opt)
