"""Stops a run whose model never builds or never calls a configured loss of the plugin. It only observes the model.

A custom model may start a loss at any iteration. The mistake is therefore certain only if no code refers to the loss,
which stops the run after its first steps, or if a whole run has not called the loss, which is an error after saving.
A short trial is no whole run.

Forks that have another name or no registries also use this module, so it does not import BasicSR.
"""

import inspect
import itertools
import json
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any, NamedTuple

import torch.distributed as dist
from torch import nn
from torch.jit import ScriptModule

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import is_allowed, with_opt_out
from dlvr_plugin.core.versions import private
from dlvr_plugin.core.workers import gather
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.method.trainer_support.calls import RECORDS
from dlvr_plugin.options.yaml_reader import KeyPath, OptionsError, dotted, value_at
from dlvr_plugin.runs.checks.conflicts.setup import Setup
from dlvr_plugin.runs.checks.loss_advice import Call, advise, record_call
from dlvr_plugin.runs.checks.loss_sections import LossSection, match_losses
from dlvr_plugin.runs.checks.model_code import ModelCode
from dlvr_plugin.weights.held_losses import log_recipes, modules_of

PATIENCE = 3
"""The number of generator steps after which a loss that has not been called is reported."""
_T: KeyPath = ('network_t',)  # stands for the losses of a model with a loss network, which its host model must call
_CALL_T = "Add the result of self.cri_perceptual(output, gt) to the host model's loss, or choose another host_model."
_MAY_BE_LATE = 'Ignore this if the model delays it on purpose. A full run that never calls it ends with an error.'
_VERDICTS = itertools.count()  # one process group may serve several runs
_HAS_KWARGS = 'with_kwargs' in inspect.signature(nn.Module.register_forward_hook).parameters


class _Unused(NamedTuple):
    """The finding of one process about an unused loss."""

    fact: str
    is_unreachable: bool


class LossUse:
    """Watches the losses of a model until all have been called, and logs the recipe of a loss at its first call.

    Use it as a context manager around the training, call ``after_step`` after each iteration, and ``finish`` after the
    last weights are saved. A loss counts as used if any process has called it.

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
        self._opt: Mapping[str, Any] = getattr(model, 'opt', None) or {}
        self._reported: list[LossSection] = []
        self._open: dict[KeyPath, _Unused] | None = None  # what all processes have last found unused
        self._num_steps, self._first_iter, self._last_iter = 0, 0, 0
        self._hooks, self._is_watching, self._has_ended = ExitStack(), False, False

    def __enter__(self) -> 'LossUse':
        model = self._model()
        self._is_watching, self._of_t = True, getattr(model, 'perceptual_calls', None)
        RECORDS.append(self._noted)
        with self._never_failing():
            self._is_setup_known = is_known_code(getattr(type(model), 'init_training_settings', type(model)))
            self._find_losses()
        return self

    def __exit__(self, error_type: object, *error: object) -> None:
        # A modified loop may end early, or without the last save.
        is_due = error_type is None and self._num_steps and not is_allowed(self._opt, 'unused_loss')
        if is_due and (found := self._still_open()):
            get_logger().warning(' '.join(f'{each.fact} in this run.' for each in found.values()))
        self._stop()

    @property
    def has_doubts_at_end(self) -> bool:
        """Whether the last iteration is done, and ``finish`` has a loss to report. All processes agree on this."""
        return self._has_ended and bool(self._open)

    def after_step(self, current_iter: int) -> None:
        """Count a completed iteration. All processes must call this method.

        Raises:
            OptionsError: If ``PATIENCE`` generator steps have not called a loss that no code refers to.
        """
        if (not self._is_watching and self._open == {}) or current_iter == self._last_iter:
            return
        self._first_iter, self._last_iter = self._first_iter or current_iter, current_iter
        is_counted, had_ended, model = False, self._has_ended, self._model()
        with self._never_failing():
            is_counted = _expects_losses(model, current_iter)
            self._num_steps += is_counted
            is_last = 0 < int(value_at(self._opt, ('train', 'total_iter')) or 0) <= current_iter
            # Another check reports a run that trains no generator. A loss that would start after the end has no effect.
            self._has_ended = is_last and (self._num_steps > 0 or _expects_losses(model, current_iter, is_final=True))
        with self._never_failing():
            if self._is_watching:
                self._update()
                if is_counted and self._num_steps < PATIENCE and self._unused():
                    self._find_losses()  # a subclass with its own forward does not note its calls, so it needs its hook
                if not (self._unused() or self._is_t_unused or self._learned().keys() - self._logged):
                    self._stop()
        if self._has_ended and not had_ended:
            self._agree()
        elif is_counted and self._num_steps == PATIENCE and not self._has_ended and (found := self._agree()):
            self._report(found, f'in the first {PATIENCE} generator steps')

    def finish(self, *, is_collective: bool = True) -> None:
        """Report the losses that the run has not called, once its last weights are saved.

        With ``is_collective``, all processes must call this method, and each waits until the others have saved.
        Otherwise, rank 0 must call it, and the other ranks may.

        Raises:
            OptionsError: If a loss is certain to have had no effect. A resumed run may have called it earlier.
        """
        if self.has_doubts_at_end and (found := self._agree() if is_collective else self._follow_rank_0()):
            self._open = {}
            self._report(found, 'in this run' if self._first_iter == 1 else 'since resuming', is_final=True)

    @contextmanager
    def trying(self, current_iter: int, warnings: list[str]) -> Iterator[None]:
        """Watch one trial step instead of a run. Raise as ``after_step`` does, and add a doubt to ``warnings``."""
        with self:
            yield
            if _expects_losses(self._model(), current_iter) and (found := self._find_unused()):
                self._report(found, f'in a trial of iteration {current_iter}', warn=warnings.append)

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
        off = [each for each in self._sections if each.is_off]
        idle = [each for each in self._sections if each.is_of_plugin and each not in used and each not in off]
        idle = [each for each in idle if not any(outer.contains(each) for outer in off)]
        idle = [each for each in idle if not any(map(each.contains, used))]
        return [each for each in idle if not any(outer.contains(each) for outer in idle)]

    def _find_unused(self) -> dict[KeyPath, _Unused]:
        """Return the losses that this process has not called."""
        with self._never_failing():
            if self._is_watching:
                self._take_notes()
                self._find_losses()
            if not (self._is_watching and (self._unused() or self._is_t_unused)):
                return {}
            code, found = ModelCode(self._model()), {}
            for each in self._unused():
                fact = f'{each} is not used: {self._name}'
                if (loss := self._matched.get(each.key)) is None:
                    words = (*(str(part) for part in each.key if part != 'train'), each.loss_class.__name__)
                    found[each.key] = _Unused(f'{fact} has not built this loss', not code.may_build(words))
                elif not (code.may_call(loss) and code.of_others & _unwatched_parts(loss)):
                    # The model may call a copy of the loss, or build it again.
                    twins = [other for other in self._held.values() if type(other) is type(loss)]
                    twins = [other for other in twins if other is loss or other not in self._matched.values()]
                    is_reachable = any(map(code.may_call, twins)) or code.may_build_late
                    found[each.key] = _Unused(f'{fact} has built this loss, but has not called it', not is_reachable)
            if self._is_t_unused:
                fact = f'network_t is not used: host_model {self._of_t.host} has not called its perceptual loss'
                found[_T] = _Unused(fact, not code.may_read('cri_perceptual'))
            return found
        return {}

    def _still_open(self) -> dict[KeyPath, _Unused]:
        """Return the losses that were unused when the processes last met, and that this one has not called since."""
        found = self._find_unused() if self._open != {} else {}
        return {key: each for key, each in found.items() if self._open is None or key in self._open}

    def _follow_rank_0(self) -> dict[KeyPath, _Unused]:
        """Return the unused losses of rank 0. Unlike a collective call, this never makes rank 0 wait for the others."""
        found = self._still_open()
        if not (self._opt.get('dist') and dist.is_initialized()):
            return found
        get_store = private(dist.distributed_c10d, '_get_default_store', 'only rank 0 reports an unused loss')
        name, is_first = f'dlvr_unused_losses_{next(_VERDICTS)}', dist.get_rank() == 0
        if get_store is None:
            return found if is_first else {}
        with suppress(RuntimeError):  # rank 0 serves the store, and may have exited already
            if is_first:
                get_store().set(name, json.dumps([*map(dotted, found)]))
            else:
                keys = json.loads(get_store().get(name))
                return {key: each for key, each in (self._open or {}).items() if dotted(key) in keys}
        return found

    def _agree(self) -> dict[KeyPath, _Unused]:
        """Return the losses that no process has called. Once there are none, the processes need not meet again."""
        if self._open != {}:
            everyone = gather(self._find_unused()) if self._opt.get('dist') else [self._find_unused()]
            self._open = {
                key: _Unused(first.fact, all(each[key].is_unreachable for each in everyone))
                for key, first in everyone[0].items()
                if all(key in each for each in everyone)
            }
        return self._open or {}

    def _report(
        self,
        found: Mapping[KeyPath, _Unused],
        when: str,
        *,
        is_final: bool = False,
        warn: Callable[[str], object] | None = None,
    ) -> None:
        """Decide as ``reject`` does, which would import BasicSR."""
        is_whole_run = is_final and self._first_iter == 1 and not Setup(self._opt).is_trial
        certain = {key: each for key, each in found.items() if each.is_unreachable or is_whole_run}
        if certain:
            remark = (
                'The saved weights were trained without it.' if is_final else "The model's code never refers to it."
            )
        else:
            remark = 'Ignore this if the model uses it only in other iterations.' if is_final else _MAY_BE_LATE
        facts = ' '.join(f'{each.fact} {when}.' for each in (certain or found).values())
        message = f'{facts} {remark}'
        self._reported = [each for each in self._sections if each.key in (certain or found)]
        if is_allowed(self._opt, 'unused_loss'):
            self._open, self._reported = {}, []
            get_logger().info(f'Continuing, because allow lists unused_loss: {facts}')
        elif certain:  # the advice comes last, because it ends with YAML
            self._open = {}
            raise OptionsError(f'{with_opt_out(message, "unused_loss")} {self._advise(_T in certain)}')
        else:
            (warn or get_logger().warning)(f'{message} {self._advise(_T in found)}')

    def _advise(self, has_t: bool) -> str:
        advice = [_CALL_T] * has_t
        with self._never_failing():
            built = [each.key for each in self._reported if each.key in self._matched and not self._is_setup_known]
            calls = ((each, self._calls.get(id(self._matched.get(each.key)))) for each in self._sections)
            if self._reported:
                advice.append(advise(self._reported, [(each, call) for each, call in calls if call], built))
        return ' '.join(advice)


def _unwatched_parts(loss: nn.Module) -> set[str]:
    """Return the attributes through which a model can use a loss without a note or a hook, such as its network."""
    own = [each for each in type(loss).__mro__ if each not in nn.Module.__mro__]
    methods = {name for each in own for name, member in vars(each).items() if inspect.isfunction(member)}
    parts = (methods | {name for name, _ in loss.named_children()}) - {*dir(nn.Module), 'losses'}
    if not getattr(loss.forward, '__module__', '').startswith('dlvr_plugin.'):
        parts.add('forward')
    return parts.union(*map(_unwatched_parts, loss.losses if isinstance(loss, CombinedLoss) else ()))


def _learns(module: nn.Module) -> bool:
    return getattr(type(module), 'trains_itself', False)


def _expects_losses(model: Any, current_iter: int, *, is_final: bool = False) -> bool:
    """Return False if the iteration trains only T or a discriminator, or precedes the model's declared first call.

    With ``is_final``, return True if a run that ends here has trained the generator, but precedes that first call.
    """
    settings: Mapping[str, Any] = {'net_d_iters': 1, 'net_d_init_iters': 0, 'first_perceptual_iter': 1}
    every, skipped, first = (int(getattr(model, name, None) or default) for name, default in settings.items())
    current_iter -= int(getattr(getattr(model, 'options', None), 'init_t_iters', 0))
    if is_final:
        return current_iter < first and current_iter - current_iter % every > skipped
    return current_iter >= max(skipped + 1, first) and current_iter % every == 0
