"""The training loop. It follows BasicSR's order of steps, and can be stopped or killed at any time and then resumed."""

import gc
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import torch
from basicsr.utils import get_root_logger, get_time_str
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.core.errors import DivergenceError, StopRequested
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log
from dlvr_plugin.core.run_devices import describe_devices
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.options.capabilities import capabilities_of
from dlvr_plugin.runs.checks.stages import LossUse
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.pipelines.training_setup import Training, load_state, prepare
from dlvr_plugin.runs.training.determinism import chosen_algorithms
from dlvr_plugin.runs.training.progress import Progress, init_wandb_logger
from dlvr_plugin.runs.training.protocols import GivenOptions
from dlvr_plugin.runs.training.resume import keep_option_file
from dlvr_plugin.runs.training.safeguards import DIVERGENCE_ADVICE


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
            set_up_log(Path(opt['path']['log']) / f'train_{opt["name"]}_{get_time_str()}.log')
            tb_logger = None
            if opt['rank'] == 0:
                keep_option_file(option_file, folder.path / Path(opt_file).name, done)
                if tb_folder is not None:
                    # Purge events that a killed run logged after its last checkpoint, since those iterations repeat.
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

    def __init__(self, training: Training, tb_logger: SummaryWriter | None, stop_request: StopRequest) -> None:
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
