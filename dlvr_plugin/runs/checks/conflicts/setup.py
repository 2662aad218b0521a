"""Reads the losses and the schedule of a training run from options that have not been validated."""

import inspect
import math
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

from dlvr_plugin.core.known_code import is_known_code
from dlvr_plugin.core.mistakes import Check
from dlvr_plugin.losses.discriminative_space_loss import LEARNING_DEFAULTS
from dlvr_plugin.losses.loss_lookup import find_loss
from dlvr_plugin.options.yaml_reader import KeyPath, Problem, typed_sections, value_at

_TRAINING_METHODS = (
    'init_training_settings',
    'load_network',
    'optimize_parameters',
    'setup_optimizers',
    'setup_schedulers',
    'update_learning_rate',
)
PIXEL_LOSSES = ('L1Loss', 'MSELoss', 'CharbonnierLoss', 'PSNRLoss')
"""The names of the pixel losses of BasicSR and its forks."""
_GAN_MODELS = ('SRGANModel', 'VideoRecurrentGANModel', 'HiFaceGANModel')
_LONGEST_TRIAL = 500  # iterations; the recommended fine-tuning has 800


def number(value: Any, default: float = 1.0) -> float:
    """Return a number of an ordinary size, or the default. Other checks report invalid values."""
    with suppress(TypeError, ValueError, OverflowError):
        if abs(found := float(value)) < 1e30:  # YAML reads 1e-4 as a string
            return found
    return default


def is_own(definition: Any) -> bool:
    """Return True for a class or a function of the plugin."""
    return str(getattr(definition, '__module__', '')).startswith('dlvr_plugin.')


class Loss(NamedTuple):
    """A section of ``train`` that has a ``type``. ``cls`` is None unless that is a registered loss."""

    key: KeyPath
    section: Any
    cls: Any
    arguments: dict[str, Any]  # including the defaults

    @property
    def kind(self) -> str:
        """The name of the plugin's class that the loss is or inherits from, or ''."""
        return next((each.__name__ for each in getattr(self.cls, '__mro__', ()) if is_own(each)), '')

    @property
    def idle_defaults(self) -> dict[str, Any]:
        """The defaults of the arguments that have no effect because T is frozen, or an empty dict."""
        if self.kind != 'DiscriminativeSpaceLoss' or not is_own(self.cls.__init__) or self.arguments['train_t']:
            return {}
        return LEARNING_DEFAULTS

    def leaves_default(self, name: str) -> bool:
        """Return True if an argument has the plugin's default. A subclass's constructor may pass its own value."""
        return bool(self.kind) and is_own(self.cls.__init__) and name in self.arguments and name not in self.section


class Setup:
    """The options of a training run, with the class of its model and, if it has one, of its host model."""

    def __init__(self, opt: Mapping[str, Any], *models: Any) -> None:
        self.opt = opt
        self.bases: Sequence[type] = [base for model in models for base in getattr(model, '__mro__', ())]

    def train(self, *key: str | int) -> Any:
        """Return an option of the ``train`` section, or None."""
        return value_at(self.opt.get('train'), key)

    def path(self, name: str) -> Any:
        """Return an option of the ``path`` section, or None."""
        return value_at(self.opt.get('path'), (name,))

    def is_a(self, *names: str) -> bool:
        """Return True if the model inherits from a class with one of the names."""
        return any(each.__name__ in names for each in self.bases)

    @property
    def loads_strictly(self) -> bool:
        """Whether the checkpoint of the generator must supply all its weights."""
        return not isinstance(paths := self.opt.get('path'), Mapping) or bool(paths.get('strict_load_g', True))

    @cached_property
    def has_known_step(self) -> bool:
        """Whether the model reads its options and trains as BasicSR or the plugin does."""
        methods = [vars(base)[name] for base in self.bases for name in _TRAINING_METHODS if name in vars(base)]
        return bool(methods) and all(map(is_known_code, methods))

    def mistake(self, key: KeyPath, message: str, check: Check | None) -> Problem:
        """Return an error about the model's options, or a warning if custom code may give them another meaning."""
        return Problem(key, message, check=check) if self.has_known_step else Problem(key, message, is_harmless=True)

    @property
    def iterations(self) -> int:
        """The number of iterations after the initial phase of T. The generator's schedules count only these."""
        return int(number(self.train('total_iter'), 0) - number(self.train('init_t_iters'), 0))

    def schedule(self, name: str) -> list[float]:
        """Return a list of numbers in ``train.scheduler``, or an empty one."""
        return list(map(number, value)) if isinstance(value := self.train('scheduler', name), (list, tuple)) else []

    @property
    def is_trial(self) -> bool:
        """Whether the run is only the start of a longer one, so that it may end before a phase or a loss begins.

        A learning rate schedule that ends within the run shows that its length is the intended one.
        """
        periods, milestones = sum(self.schedule('periods')), self.schedule('milestones')
        longest = max(_LONGEST_TRIAL, (number(self.train('init_t_iters'), 0) + periods) / 100)
        end = periods or max(milestones, default=math.inf)
        return number(self.train('total_iter')) <= longest and self.iterations < end

    @property
    def gan_schedule(self) -> tuple[int, int]:
        """The number of initial iterations that skip the generator, and the interval of its later updates."""
        if not self.is_a(*_GAN_MODELS):
            return 0, 1
        return max(int(number(self.train('net_d_init_iters'), 0)), 0), max(int(number(self.train('net_d_iters'))), 1)

    @cached_property
    def losses(self) -> dict[KeyPath, Loss]:
        """The sections of ``train`` by key, also the nested ones."""
        found = {}
        for key, section in typed_sections({'train': self.opt.get('train')}):
            cls = find_loss(section['type'])
            parameters = inspect.signature(cls).parameters.items() if callable(cls) else ()
            found[key] = Loss(key, section, cls, {**{name: each.default for name, each in parameters}, **section})
        return found

    def _sum_around(self, key: KeyPath) -> Loss | None:
        outer = self.losses.get(key[:-2])
        return outer if outer and outer.kind == 'CombinedLoss' and key[-2] == 'losses' else None

    def slot_of(self, key: KeyPath) -> KeyPath:
        """Return the key, within ``train``, of the outermost ``CombinedLoss`` around a loss, or of the loss itself."""
        return self.slot_of(outer.key) if (outer := self._sum_around(key)) else key[1:]

    def outer_weight(self, key: KeyPath) -> float:
        """Return the product of the weights that each enclosing ``CombinedLoss`` applies to a loss."""
        if not (outer := self._sum_around(key)):
            return 1.0
        weights = (value_at(outer.section, each) for each in (('loss_weight',), ('weights', key[-1])))
        return math.prod(map(number, weights)) * self.outer_weight(outer.key)

    def weight_of(self, loss: Loss) -> float:
        """Return the factor with which a loss enters the total."""
        return number(loss.arguments.get('loss_weight')) * self.outer_weight(loss.key)
