"""The training loop. It follows BasicSR's order of steps, and can be stopped or killed at any time and then resumed."""

import gc
import warnings
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

from basicsr.utils import get_root_logger, get_time_str
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.core.errors import DataError, DivergenceError, StopRequested
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.core.system import name_device
from dlvr_plugin.evaluation.validation import validate
from dlvr_plugin.training.determinism import chosen_algorithms
from dlvr_plugin.training.loaders import (
    describe_loader_error,
    random_numbers_of,
)
from dlvr_plugin.training.processes import any_process, gather
from dlvr_plugin.training.progress import Progress, init_wandb_logger
from dlvr_plugin.training.protocols import GivenOptions, HasPhases
from dlvr_plugin.training.resume import keep_option_file
from dlvr_plugin.training.setup import Training, load_state, prepare
from dlvr_plugin.training.updates import BalanceMonitor
from dlvr_plugin.weights.training_state import add_validation, remove_old_states, remove_state


def train(opt: dict[str, Any], opt_file: str, given: GivenOptions) -> None:
    """Run training. No files are created or moved until the run is fully built and the first batch is loaded.

    Args:
        opt: The parsed and validated options.
        opt_file: Path to the option file, which is copied to the experiment folder.
        given: The options as the user wrote them, without derived values.

    Raises:
        ValueError: If the data or a checkpoint is invalid, or the options are incompatible with the resumed run.
        OSError: If a checkpoint cannot be written.
        DivergenceError: If training diverges and is not rolled back.
        InUseError: If another process is training a run with the same name.
        StopRequested: On Ctrl-C or SIGTERM, after the run has been saved.
    """
    # A resumed run correctly steps the scheduler first, because the optimizer already stepped before the run stopped.
    warnings.filterwarnings('ignore', r'Detected call of `lr_scheduler.step\(\)` before', UserWarning)
    uses_tb = opt['logger'].get('use_tb_logger') and 'debug' not in opt['name']
    tb_folder = Path(opt['root_path']) / 'tb_logger' / opt['name'] if uses_tb else None
    option_file = Path(opt_file).read_bytes() if opt['rank'] == 0 else b''  # read now: its folder may be archived
    with RunFolder(opt, tb_folder) as folder, chosen_algorithms(deterministic=opt.get('deterministic', False)):
        log_start(opt)
        with StopRequest() as stop_request:
            training = prepare(opt, given)
            done = training.position.current_iter
            if uses_tb and (opt['logger'].get('wandb') or {}).get('project'):
                init_wandb_logger(opt)  # must precede the TensorBoard writer, which wandb syncs from
            folder.take(resumes=training.is_resumed)
            set_up_log(Path(opt['path']['log']) / f'train_{opt["name"]}_{get_time_str()}.log')
            tb_logger = None
            if opt['rank'] == 0:
                keep_option_file(option_file, folder.path / Path(opt_file).name, done)
                if tb_folder is not None:
                    # Purge events that a killed run logged after its last checkpoint, since those iterations repeat.
                    tb_logger = SummaryWriter(str(tb_folder), purge_step=done + 1 if folder.goes_on else None)
            get_root_logger().info(f'Training on {name_device(training.model.device)}.')
            try:
                while state := TrainingLoop(training, tb_logger, stop_request).run():
                    val_loaders = training.val_loaders
                    del training  # free the diverged model before its successor is built
                    gc.collect()
                    training = Training(opt, given, state, val_loaders)
            finally:
                if tb_logger is not None:
                    tb_logger.close()


class TrainingLoop:
    """The main training loop, which handles optimization, logging, validation, checkpointing and stop requests.

    Args:
        training: The model, data loaders and progress counters.
        tb_logger: The TensorBoard writer, or None.
        stop_request: Signals when to stop early.
    """

    def __init__(self, training: Training, tb_logger: SummaryWriter | None, stop_request: StopRequest) -> None:
        self.training, self.tb_logger, self.stop_request = training, tb_logger, stop_request
        self.opt, self.model, self.position = training.opt, training.model, training.position
        self.logger = get_root_logger()
        self.balance = BalanceMonitor()
        samples_per_iter = training.order.samples_per_iter * self.opt['world_size']
        self.progress = Progress(self.opt, self.position.current_iter, samples_per_iter, tb_logger)
        self.sample_names = ''  # the current iteration's samples, for the error message if training diverges
        self.phase = ''

    def run(self) -> dict[str, Any] | None:
        """Run the training loop.

        Returns:
            None if training completes, or the training state to roll back to if it diverges.
        """
        try:
            with self.progress, closing(self.training.batches) as batches:
                while self.position.current_iter < self.training.total_iter:
                    self._validate_if_due()  # the previous iteration, or the one that the run resumes from
                    self._iterate(batches)
                    self._log()
                    if self.position.current_iter % self.opt['logger']['save_checkpoint_freq'] == 0:
                        self._save()
                    self._stop_if_asked()
            self._finish()
        except DivergenceError as error:
            return self._state_to_roll_back_to(error)
        return None

    def _state_to_roll_back_to(self, error: DivergenceError) -> dict[str, Any]:
        """Load the latest training state after a divergence, so that training can retry with a different data order.

        Raises:
            DivergenceError: If the divergence policy is 'stop', the rollback limit is reached, or no checkpoint exists.
        """
        where = f'Training diverged at iteration {self.position.current_iter} (samples {self.sample_names}): {error}.'
        advice = (
            'The update was not applied, and the checkpoints are intact. Reduce the learning rates, set '
            'train.grad_clip_g and train.grad_clip_t, or inspect these samples. Then resume with --auto_resume, which '
            'applies your changes.'
        )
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
        own_batches = self._read_batches(batches)
        self.position.current_iter += 1
        self._log_phase()
        self.model.update_learning_rate(
            self.position.current_iter, warmup_iter=self.opt['train'].get('warmup_iter', -1)
        )
        names: list[str] = []
        for index, batch in enumerate(own_batches):
            names += batch.get('key') or batch.get('lq_path') or []
            self.sample_names = ', '.join(map(str, names))
            with (
                random_numbers_of(self.training.order, self.position.current_iter, index),
                self.training.naming_operators(),
            ):
                self._step(index, batch)
        self.progress.end_iteration()

    def _read_batches(self, batches: Iterator[dict[str, Any]]) -> list[dict[str, Any]]:
        """Load all batches for the next iteration.

        Loading them before the first training step ensures that a checkpoint can still be saved if loading fails.

        Raises:
            DataError: If the loader fails in any process. The completed iterations are saved first.
        """
        own_batches, failure = [], None
        try:
            with self.progress.waiting_for_data():
                own_batches = [next(batches) for _ in range(self.training.options.accum_iter)]
        except Exception as error:
            failure = error
        if not any_process(failure is not None, self.model.device):
            return own_batches
        if self.position.current_iter > 0 and self.position.last_saved != self.position.current_iter:
            self._save()
        # After saving, because a launcher kills all processes when the first one exits.
        problem = next(filter(None, gather(failure and describe_loader_error(failure))))
        saved = (
            f' Progress was saved at iteration {self.position.current_iter}. Resume with --auto_resume.'
            if self.position.current_iter
            else ''
        )
        raise DataError(f'{problem}{saved}') from failure

    def _step(self, index: int, batch: dict[str, Any]) -> None:
        with self.training.updates.batch(index):
            self.model.feed_data(batch)
            self.model.optimize_parameters(self.position.current_iter)

    def _log_phase(self) -> None:
        """Log the training phase if it has changed."""
        phase = self.model.phase(self.position.current_iter) if isinstance(self.model, HasPhases) else ''
        if phase != self.phase:
            self.logger.info(f'From iteration {self.position.current_iter}: {phase}.')
        self.phase = phase

    def _log(self) -> None:
        if self.position.current_iter % self.opt['logger']['print_freq']:
            return
        values = {**self.model.get_current_log()}
        values |= {f'grad_norm_{letter}': float(norm) for letter, norm in self.training.updates.grad_norms.items()}
        if self.training.updates.offset is not None:
            values['dcn_offset'] = float(self.training.updates.offset)
        learning_rates = self.model.get_current_learning_rate()
        self.progress.log(
            self.training.order.epoch_of(self.position.current_iter), self.position.current_iter, learning_rates, values
        )
        if advice := self.balance.advice(self.position.current_iter, values):
            self.logger.warning(advice)

    def _validate_if_due(self) -> None:
        val = self.opt.get('val')
        if (
            val is not None
            and self.position.last_validated != self.position.current_iter
            and self.position.current_iter % val['val_freq'] == 0
        ):
            self._validate()

    def _validate(self) -> None:
        """Save a checkpoint if needed, run validation, and record the best metrics in the saved training state."""
        if self.position.last_saved != self.position.current_iter:
            self._save(is_spare=True)
        try:
            with self.training.precision.suspended(), self.training.naming_operators():
                for loader in self.training.val_loaders.values():
                    save_img = self.opt['val']['save_img']
                    validate(
                        self.model, loader, self.position.current_iter, self.tb_logger, save_img, self.stop_request
                    )
        except StopRequested:
            self._log_stopped()
            raise
        except Exception:
            self.logger.warning(
                f'Validation failed at iteration {self.position.current_iter}, but the checkpoint was saved. '
                'Fix the error below and resume with --auto_resume, which reruns this validation first.'
            )
            raise
        self.position.last_validated = self.position.current_iter
        self._flush_log()
        if self.opt['rank'] == 0:
            add_validation(self.opt, self.model, self.position.current_iter)

    def _save(self, *, is_spare: bool = False) -> None:
        self.logger.info('Saving models and training states.')
        self._flush_log()
        last_spare, self.position.spare = self.position.spare, self.position.current_iter if is_spare else 0
        self.model.save(self.training.order.epoch_of(self.position.current_iter), self.position.current_iter)
        self.position.last_saved = self.position.current_iter
        if self.opt['rank'] == 0:
            if last_spare:
                remove_state(self.opt, last_spare)
            if self.training.options.keep_last:
                remove_old_states(self.opt, self.training.options.keep_last)

    def _flush_log(self) -> None:
        """Flush TensorBoard events to disk, so that they are not lost if training is interrupted."""
        if self.tb_logger is not None:
            self.tb_logger.flush()

    def _stop_if_asked(self) -> None:
        if signal_number := self.stop_request.agreed(self.model.device):
            if self.position.last_saved != self.position.current_iter:
                self._save()
            self._log_stopped()
            raise StopRequested(signal_number)

    def _log_stopped(self) -> None:
        self.logger.warning(f'Stopped and saved at iteration {self.position.current_iter}. Resume with --auto_resume.')

    def _finish(self) -> None:
        """Save the final weights, then validate them."""
        if self.position.last_saved != self.position.current_iter:
            self._save()
        self.logger.info('Saving the latest model.')
        self.model.save(epoch=-1, current_iter=-1)
        if self.opt.get('val') is not None and self.position.last_validated != self.position.current_iter:
            self._validate()
        self.progress.summarize(self.model, self.opt)
