"""The safeguards of a training run. ``dlvr train`` and BasicSR's script both attach them to their model here.

The two loops decide only when to read data, step, log, save and validate.
"""

import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from typing import Any, TypeVar

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import CheckpointError, DataError, DivergenceError, StopRequested
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed
from dlvr_plugin.core.shared_generator import sharing
from dlvr_plugin.core.workers import StopRequest, gather
from dlvr_plugin.options.given_options import GivenOptions, changed_keys
from dlvr_plugin.options.run_options import RunOptions
from dlvr_plugin.options.yaml_reader import dotted
from dlvr_plugin.runs.checks.loss_inputs import log_fitted_inputs
from dlvr_plugin.runs.checks.verdicts import Mistake, reject_together
from dlvr_plugin.runs.training.loaders import DataOrder, describe_loader_error, seed_batch
from dlvr_plugin.runs.training.loss_log import log_learning_rates, loss_values
from dlvr_plugin.runs.training.optimizer_states import describe_optimizers, name_tensors, plain, with_new_options
from dlvr_plugin.runs.training.precision import OperatorWatch, Precision
from dlvr_plugin.runs.training.processes import any_process, check_unused_parameters
from dlvr_plugin.runs.training.protocols import HasPhases, networks_of
from dlvr_plugin.runs.training.resume import Position, compare_divisions
from dlvr_plugin.runs.training.updates import BalanceMonitor, GuardedUpdates
from dlvr_plugin.stored.states import had_unfitted_losses, upgrade_state
from dlvr_plugin.weights.held_losses import log_kept
from dlvr_plugin.weights.training_state import add_validation, remove_old_states, remove_state

Data = TypeVar('Data')

DIVERGENCE_ADVICE = (
    'This iteration was not saved, and the checkpoints are intact. Reduce the learning rates, set train.grad_clip_g '
    'and train.grad_clip_t, or inspect these samples. Then resume with --auto_resume, which applies your changes.'
)


class Safeguards:
    """Resumes a model, guards its updates, and saves it before the run stops. All processes must call each method.

    ``model`` must be newly built, and ``state`` is the training state to resume from. This object advances
    ``position``, and takes the seeds from ``order``.

    Attributes:
        stop_request: The stop signals. The loop sets it.
        tb_logger: The TensorBoard writer, or None. The loop sets it.
        resume_result: The result of the model's ``resume_training``, or None for a new run.
    """

    def __init__(
        self,
        model: Any,
        *,
        options: RunOptions,
        given: GivenOptions,
        position: Position,
        order: DataOrder,
        state: dict[str, Any] | None,
    ) -> None:
        self.model, self.options, self.given, self.position, self.order = model, options, given, position, order
        self.stop_request, self.logger = StopRequest(), get_root_logger()
        self.tb_logger: Any = None
        self._save_model, self._balance, self._phase = model.save, BalanceMonitor(), ''
        self._sample_names: list[Any] = []
        self._index, self._shared = 0, torch.Generator()  # of the current batch
        self._setups, self._tensor_names = describe_optimizers(model), dict[Any, str]()
        name_tensors(model, self._tensor_names)
        check_unused_parameters(model, position.current_iter, options.total_iter)
        self.resume_result = self._resume(state) if state else None
        # Before the networks are compiled. Custom code may replace a NaN before it is used.
        is_known = all(map(is_known_code, (type(model), *networks_of(model, 'gtd').values())))
        self.precision = Precision(
            model, amp=options.amp, channels_last=options.channels_last, compiled=options.networks_to_compile
        )
        if options.amp:
            self.logger.info(f'Training with mixed precision ({options.amp}).')
        for letter, scaler in self.precision.scalers.items():
            if state and letter in upgrade_state(state)['scalers']:
                scaler.load_state_dict(state['scalers'][letter])
        self.updates = GuardedUpdates(
            model,
            accum_iter=options.accum_iter,
            max_norms={'g': options.grad_clip_g, 't': options.grad_clip_t},
            max_offset=None if is_allowed(model.opt, 'large_offsets') else options.divergence.max_offset,
            scalers=self.precision.scalers,
        )
        name = self.updates.tensors.corrupt_at_start
        reject_together(
            model.opt, [Mistake('non_finite_weights', self._describe_corrupt(name, state), is_known)] if name else []
        )
        self._keep_last = None if name and state else options.keep_last
        self.naming_operators = OperatorWatch(model).naming if model.opt.get('deterministic') else nullcontext
        model.run_state, self._saved_rates = self._run_state, self._rates()

    def _describe_corrupt(self, name: str, state: dict[str, Any] | None) -> str:
        if not state:
            return f'{name} is NaN or infinite in the starting weights. Start from another checkpoint.'
        return (
            f'{name} is NaN or infinite in the checkpoint of iteration {state["iter"]}. Set path.resume_state to an '
            'earlier state, and choose a new name.'
        ) + ' logger.keep_last removes none of the earlier states.' * bool(self.options.keep_last)

    def _rates(self) -> Any:
        groups = (group for each in self.model.optimizers for group in each.param_groups)
        return plain([[group.get('lr') for group in groups], self.model.schedulers])

    def _run_state(self) -> dict[str, Any]:
        """Return the plugin-specific fields to save in a training state."""
        return {
            'options': self.given.values or None,
            'defaults': self.given.defaults,
            'setups': self._setups,
            'tensor_names': name_tensors(self.model, self._tensor_names),  # the optimizers may have changed
            'seed': self.position.seed,
            'rollbacks': self.position.rollbacks,
            'division': self.order.division,
            'validated': self.position.last_validated,
            'is_spare': bool(self.position.spare),
            'scalers': {letter: scaler.state_dict() for letter, scaler in self.precision.scalers.items()},
        }

    def _resume(self, state: dict[str, Any]) -> Any:
        """Load a training state into the model, and log the options that have changed."""
        # Stepping the scheduler first is correct, because the optimizer already stepped before the run stopped.
        warnings.filterwarnings('ignore', r'Detected call of `lr_scheduler.step\(\)` before', UserWarning)
        for message in state.get('left_out', ()):
            self.logger.warning(message)
        self.logger.info(f'Resuming training from iteration {state["iter"]}.')
        for key, value in self.given.kept.items():
            log_kept(dotted(key[:-1]) or 'The run', str(key[-1]), value)
        if had_unfitted_losses(state):
            log_fitted_inputs(self.model)
        changes = self.given.changes_since(state)
        if changes is None:
            self.logger.info(
                'Cannot check for changed options, because the training state does not record them. Using the current '
                f'options of {self.model.opt["name"]} from iteration {state["iter"] + 1} onward.'
            )
        layout = compare_divisions(upgrade_state(state)['division'], self.order.division)
        for line in filter(None, (*(changes or ()), layout)):
            self.logger.info(line)
        changed = None if changes is None else changed_keys(state, self.given.values)
        state = with_new_options(
            self.model, state, warmup_iter=self.options.warmup_iter, total_iter=self.options.total_iter, changed=changed
        )
        return self.model.resume_training(state)

    def read(self, load: Callable[[], Data]) -> Data:
        """Return the result of ``load``, which reads the data of the next iteration.

        Raises:
            DataError: If loading fails in any process. The completed iterations are saved first.
        """
        failure = None
        try:
            data = load()
        except Exception as error:
            failure = error
        if not any_process(failure is not None, self.model.device):
            return data
        self.stop_if_asked()  # a stop signal kills a worker that is still starting
        self.save_if_needed()
        # After saving, because a launcher kills all processes when the first one exits.
        problem = next(filter(None, gather(failure and describe_loader_error(failure))))
        done = self.position.current_iter
        saved = f' Progress was saved at iteration {done}. Resume with --auto_resume.' if done else ''
        raise DataError(f'{problem}{saved}') from failure

    def start_iteration(self, batches: Iterable[Any]) -> None:
        """Advance the iteration counter, remember the names of the samples, and log a new training phase."""
        self.position.current_iter += 1
        names = (each.get('key', each.get('lq_path')) for each in batches if isinstance(each, Mapping))
        self._sample_names = [name for each in names if isinstance(each, (list, tuple)) for name in each]
        has_phases = isinstance(self.model, HasPhases) and callable(self.model.phase)
        phase = self.model.phase(self.position.current_iter) if has_phases else ''
        if phase != self._phase:
            self.logger.info(f'From iteration {self.position.current_iter}: {phase}.')
            self._balance = BalanceMonitor()  # the accuracies of the previous phase must not count
        self._phase = phase

    def start_batch(self, index: int = 0) -> None:
        """Seed the random numbers for one batch of an iteration. ``index`` counts the accumulated batches from 0."""
        self._index, self._shared = index, seed_batch(self.order, self.position.current_iter, index)

    @contextmanager
    def stepping(self) -> Iterator[None]:
        """Guard the model's ``feed_data`` and ``optimize_parameters`` on the current batch, together or one by one."""
        with sharing(self._shared), self.naming_operators(), self.updates.batch(self._index):
            yield

    def describe_divergence(self, error: DivergenceError) -> str:
        """Return a sentence with the iteration, the samples and the cause."""
        samples = ', '.join(map(str, self._sample_names))
        return f'Training diverged at iteration {self.position.current_iter} (samples {samples}): {error}.'

    def complete_log(self, losses: Mapping[str, Any]) -> dict[str, Any]:
        """Add the parts of the losses, the gradient norms and the offsets, and warn if T no longer learns."""
        log_learning_rates(self.tb_logger, self.model, self.position.current_iter)
        values = {**losses, **loss_values(self.model, across_processes=True)}
        values.update({f'grad_norm_{letter}': float(norm) for letter, norm in self.updates.grad_norms.items()})
        if self.updates.offset is not None:
            values['dcn_offset'] = float(self.updates.offset)
        is_generator_fixed = 'g' not in self.updates.grad_norms
        if advice := self._balance.advice(self.position.current_iter, values, is_generator_fixed=is_generator_fixed):
            self.logger.warning(advice)
        return values

    @property
    def is_validation_due(self) -> bool:
        """Whether the last iteration still has to be validated, which also happens after an interrupted validation."""
        val, done = self.model.opt.get('val'), self.position.current_iter
        return val is not None and self.position.last_validated != done and done % val['val_freq'] == 0

    @contextmanager
    def validating(self) -> Iterator[None]:
        """Validate in float32, and save the run if the validation stops or fails."""
        self._check_tensors()  # val.keep_best saves the generator
        try:
            with self.precision.suspended(), self.naming_operators():
                yield
        except StopRequested:
            self._save_and_report_stop()
            raise
        except Exception:
            self.save_if_needed()
            self.logger.warning(
                f'Validation failed at iteration {self.position.current_iter}, but the checkpoint was saved. '
                'Fix the error below and resume with --auto_resume, which reruns this validation first.'
            )
            raise

    def record_validation(self) -> None:
        """Mark the last iteration as validated, and add the best metrics to its training state."""
        was_due = self.is_validation_due
        done = self.position.last_validated = self.position.current_iter
        is_outdated = self.position.last_saved == done and self._rates() != self._saved_rates
        if was_due and any_process(is_outdated, self.model.device):
            self._save_model(self.order.epoch_of(done), done)  # the model adapts its rate to the validation
        self._flush_log()
        if self.model.opt['rank'] == 0 and self.position.last_saved == done:
            with suppress(CheckpointError):  # a fork may save its states in another format
                add_validation(self.model.opt, self.model, done)

    def save(self, epoch: int | None = None, *, is_spare: bool = False) -> Any:
        """Save the last iteration, and remove outdated checkpoints. The next save removes a spare checkpoint.

        Raises:
            DivergenceError: If a tensor of a network has become NaN or infinite. No file is written or removed.
        """
        self._check_tensors()
        self._flush_log()
        done, opt = self.position.current_iter, self.model.opt
        last_spare, self.position.spare = self.position.spare, done if is_spare else 0
        result = self._save_model(self.order.epoch_of(done) if epoch is None else epoch, done)
        self.position.last_saved, self._saved_rates = done, self._rates()
        if opt['rank'] == 0:
            if last_spare:
                remove_state(opt, last_spare)
            if self._keep_last:
                remove_old_states(opt, self._keep_last)
        return result

    def save_if_needed(self, *, is_spare: bool = False) -> None:
        """Save the last iteration, unless it is already saved."""
        if self.position.current_iter not in (0, self.position.last_saved):
            self.logger.info('Saving models and training states.')
            self.save(is_spare=is_spare)

    def stop_if_asked(self) -> None:
        """Save the run and raise StopRequested if any process has received a stop signal."""
        if signal_number := self.stop_request.agreed(self.model.device):
            self._save_and_report_stop()
            raise StopRequested(signal_number)

    def _save_and_report_stop(self) -> None:
        self.save_if_needed()
        gather(None)  # a launcher may kill the saving process when another one exits
        self.logger.warning(f'Stopped and saved at iteration {self.position.current_iter}. Resume with --auto_resume.')

    def agree_on_tensors(self) -> None:
        """Raise DivergenceError in all processes if any has a tensor that is not finite. Their buffers can differ."""
        if name := next(filter(None, gather(self.updates.tensors.find_problem())), None):
            raise DivergenceError(f'{name} has become NaN or infinite')

    def _check_tensors(self) -> None:
        """Also cover the updates that bypass the guard, as with a model's own gradient scaler.

        This does not wait for the other processes, because a failed validation or a custom model may use only one.
        """
        if name := self.updates.tensors.find_problem():
            raise DivergenceError(f'{name} has become NaN or infinite')

    def _flush_log(self) -> None:
        if self.tb_logger is not None:
            self.tb_logger.flush()
