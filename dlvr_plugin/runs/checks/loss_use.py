"""Reports a configured loss of the plugin that a model never builds or never calls. It only observes the model.

Forks that have another name or no registries also use this module, so it does not import BasicSR.
"""

import inspect
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any

from torch import nn
from torch.jit import ScriptModule

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.method._runtime.call_record import RECORDS
from dlvr_plugin.options.problems import KeyPath, dotted, value_at
from dlvr_plugin.runs.checks.loss_advice import Call, advise, record_call
from dlvr_plugin.runs.checks.loss_sections import LossSection, match_losses
from dlvr_plugin.weights.held_losses import log_recipes, modules_of

PATIENCE = 3
"""The number of generator steps after which a loss that has not been called is reported."""

_HAS_KWARGS = 'with_kwargs' in inspect.signature(nn.Module.register_forward_hook).parameters


class LossUse:
    """Watches the losses of a model until all have been called, and logs the recipe of a loss at its first call.

    Use it as a context manager around the training, and call ``after_step`` after each iteration. The exit repeats the
    warning. No method raises an exception or communicates with other processes.

    Args:
        model: A BasicSR model.
        sections: The result of ``find_loss_sections``, from before the model was built.
    """

    def __init__(self, model: Any, sections: Sequence[LossSection]) -> None:
        self._model: Callable[[], Any] = weakref.ref(model)  # a finished model must not stay on the GPU
        self._name, self._sections, self._is_setup_known = type(model).__name__, sections, False
        self._of_t: Any = None  # a model with a loss network records its host model's calls of T
        self._held: dict[str, nn.Module] = {}
        self._matched: dict[KeyPath, nn.Module] = {}
        self._noted: dict[int, type] = {}  # the calls since the last step, which the plugin's losses note themselves
        self._calls: dict[int, Call | None] = {}
        self._unheld: set[type] = set()  # the classes of called losses that the model does not store
        self._logged: set[str] = set()
        self._reported: list[LossSection] = []
        self._num_steps, self._first_iter, self._last_iter = 0, 0, 0
        self._hooks, self._is_watching, self._is_complete = ExitStack(), False, False

    def __enter__(self) -> 'LossUse':
        model = self._model()
        self._is_watching, self._of_t = True, getattr(model, 'perceptual_calls', None)
        RECORDS.append(self._noted)
        with self._never_failing():
            self._is_setup_known = is_known_code(getattr(type(model), 'init_training_settings', type(model)))
            self._find_losses()
        return self

    def __exit__(self, *error: object) -> None:
        with self._never_failing():
            if self._is_watching and (self._num_steps or self._is_complete):
                self._update()
                self._warn('in this run', is_final=True)
                if self._is_t_unused:
                    get_logger().warning(
                        f'host_model: {self._of_t.host} has not called its perceptual loss in this run, so the loss '
                        'network T had no effect. Call self.cri_perceptual(output, gt) in its training step.'
                    )
        self._stop()

    def after_step(self, current_iter: int) -> None:
        """Count a completed iteration, and warn if it is the last of the first ``PATIENCE`` generator steps."""
        if not self._is_watching or current_iter == self._last_iter:
            return
        with self._never_failing():
            self._first_iter, self._last_iter = self._first_iter or current_iter, current_iter
            model = self._model()
            is_counted = _expects_losses(model, current_iter)
            self._num_steps += is_counted
            # If the schedule never reaches the losses, no step counts. A run that trains only T does so on purpose.
            is_last = current_iter >= int(value_at(model.opt, ('train', 'total_iter')) or 0)
            self._is_complete = is_last and self._first_iter == 1 and _generator_iter(model, current_iter) > 0
            self._update()
            if is_counted and self._num_steps < PATIENCE and self._unused():
                self._find_losses()  # a subclass with its own forward does not note its calls, so it needs its hook
            if is_counted and self._num_steps == PATIENCE:
                self._warn(f'in the first {PATIENCE} generator steps of this run', is_final=False)
            if not (self._unused() or self._is_t_unused or self._learned().keys() - self._logged):
                self._stop()

    @contextmanager
    def trying(self, current_iter: int, warnings: list[str]) -> Iterator[None]:
        """Watch one trial step instead of a run, and add the result to ``warnings``."""
        with self:
            yield
            with self._never_failing():
                self._take_notes()
                if _expects_losses(self._model(), current_iter) and (unused := self._unused()):
                    warnings.append(self._describe(unused, f'in a trial of iteration {current_iter}', is_final=False))

    @property
    def _is_t_unused(self) -> bool:
        return not getattr(self._of_t, 'seen', True)

    def _stop(self) -> None:
        self._is_watching, self._held, self._matched = False, {}, {}
        self._hooks.close()
        RECORDS[:] = [each for each in RECORDS if each is not self._noted]

    @contextmanager
    def _never_failing(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # a fork's model and options may have any form
            get_logger().info(f'dlvr_plugin: cannot check whether the losses are used: {error!r:.200}')
            self._stop()

    def _find_losses(self) -> None:
        if (model := self._model()) is None:
            return
        classes, modules = tuple(each.loss_class for each in self._sections), dict(modules_of(model))
        traced = {getattr(each, 'original_name', '') for each in modules.values() if isinstance(each, ScriptModule)}
        self._unheld.update(each for each in classes if each.__name__ in traced)  # their calls cannot be observed
        self._held = {
            path: each
            for path, each in modules.items()
            if isinstance(each, classes) or type(each).__module__.startswith('dlvr_plugin.losses.') or _learns(each)
        }
        self._matched = match_losses(self._sections, self._held)
        self._hooks.close()
        hook, options = partial(record_call, self._calls), {'with_kwargs': True} if _HAS_KWARGS else {}
        for loss in self._held.values():
            with suppress(RuntimeError):  # TorchScript has no hooks
                self._hooks.enter_context(loss.register_forward_hook(hook, **options))

    def _take_notes(self) -> None:
        held = set(map(id, self._held.values()))
        if any(key not in held and each not in self._unheld for key, each in self._noted.items()):
            self._find_losses()  # the model has built a loss during its step
            held = set(map(id, self._held.values()))
        for key, loss_class in self._noted.items():
            if key in held:
                self._calls.setdefault(key, None)
            else:
                self._unheld.add(loss_class)
        self._noted.clear()

    def _learned(self) -> dict[str, nn.Module]:
        return {path: loss for path, loss in self._held.items() if _learns(loss)}

    def _update(self) -> None:
        """Log the losses that have been called for the first time."""
        self._take_notes()
        for section in filter(self._is_used, tuple(self._reported)):
            self._reported.remove(section)
            get_logger().info(f'{section} is in use from iteration {self._last_iter}. Ignore the earlier warning.')
        names = {id(self._matched.get(each.key)): (dotted(each.key), each.options) for each in self._sections}
        called = {path: loss for path, loss in self._learned().items() if id(loss) in self._calls}
        if new := {path: names.get(id(loss)) for path, loss in called.items() if path not in self._logged}:
            self._logged.update(new)
            log_recipes(self._model(), new)

    def _is_used(self, section: LossSection) -> bool:
        if id(self._matched.get(section.key)) in self._calls or section.loss_class in self._unheld:
            return True
        # A model may copy a loss or build it again, as for each scale, and call only these further objects.
        further = self._calls.keys() - set(map(id, self._matched.values()))
        return any(id(each) in further and type(each) is section.loss_class for each in self._held.values())

    def _unused(self) -> list[LossSection]:
        """Return the outermost unused sections. A model may call the entries of a sum instead of the sum."""
        used = list(filter(self._is_used, self._sections))
        idle = [each for each in self._sections if each.is_of_plugin and each not in used]
        idle = [each for each in idle if not any(map(each.contains, used))]
        return [each for each in idle if not any(outer.contains(each) for outer in idle)]

    def _warn(self, when: str, *, is_final: bool) -> None:
        if self._unused():
            self._find_losses()
        if unused := self._unused():
            self._reported = unused
            get_logger().warning(self._describe(unused, when, is_final=is_final))

    def _describe(self, unused: Sequence[LossSection], when: str, *, is_final: bool) -> str:
        built = [each.key for each in unused if each.key in self._matched]
        facts = (
            f'{each} is not used: {self._name} '
            + (
                f'has built this loss, but has not called it {when}.'
                if each.key in built
                else 'has not built this loss.'
            )
            for each in unused
        )
        calls = ((each, self._calls.get(id(self._matched.get(each.key)))) for each in self._sections)
        advice = advise(unused, [(each, call) for each, call in calls if call], () if self._is_setup_known else built)
        remark = 'The run has trained without it.' if is_final else 'Ignore this if the model delays it on purpose.'
        return f'{" ".join(facts)} {remark} {advice}'


def _learns(module: nn.Module) -> bool:
    return getattr(type(module), 'trains_itself', False)


def _generator_iter(model: Any, current_iter: int) -> int:
    """Return the iteration as the host model counts it, which is below 1 while only T is trained."""
    return current_iter - int(getattr(getattr(model, 'options', None), 'init_t_iters', 0))


def _expects_losses(model: Any, current_iter: int) -> bool:
    """Return False if the iteration trains only T or a discriminator, or precedes the model's declared first call."""
    settings: Mapping[str, Any] = {'net_d_iters': 1, 'net_d_init_iters': 0, 'first_perceptual_iter': 1}
    every, skipped, first = (int(getattr(model, name, None) or default) for name, default in settings.items())
    current_iter = _generator_iter(model, current_iter)
    return current_iter >= max(skipped + 1, first) and current_iter % every == 0
