"""Options shared by all models that train a generator with a loss network T."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import Annotated, Any, ClassVar

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Built, NoOption, OnResume, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.method.paper.loss_network import BNStatistics, Fake
from dlvr_plugin.models.host_contract import GeneratorType
from dlvr_plugin.options.rejection import reject

_OTHER_STATISTICS = OnResume(
    'applied',
    'T was trained with the other kind of batch norm statistics, so '
    'restore the earlier value to keep the run unchanged',
)


@dataclass(frozen=True, kw_only=True)
class LossNetworkTrainOptions:
    """The ``train`` options that every model with a loss network T adds to its host model's options.

    Attributes:
        optim_t: Optimizer for the loss network T. The default is Adam with the paper's learning rate of 1e-5, or 3e-5
            as a tuned default of the bundled T.
        scheduler_t: Learning rate scheduler for T, which defaults to the generator's scheduler.
        init_t_iters: Number of initial iterations that train only T; they count toward total_iter.
    """

    optim_t: Annotated[Mapping[str, Any], Built('optimizer')] | None = None
    scheduler_t: Annotated[Mapping[str, Any], Built('scheduler')] | None = field(default_factory=dict)
    init_t_iters: Annotated[int, NOT_NEGATIVE] = 0


@dataclass(frozen=True, kw_only=True)
class LossNetworkOptions:
    """Base class for the loss network options in a ``train`` subsection. Subclasses add the generator's loss options.

    Attributes:
        fake: Type of fake sequence for T: 'mixed' puts a generated frame between ground-truth neighbors, and
            'generated' also uses generated neighbors, so a sliding-window generator needs 2N more frames in num_frame.
        bn_statistics: Batch norm statistics in T: 'joint' computes them over real and fake sequences together, and
            'per_sequence' computes them separately, as the paper's option files do.
        random_shift: Number of rows and columns to crop from T's input, at a random offset per iteration; 0 disables
            cropping, as in the paper, and 16 covers every alignment with T's strided convolutions uniformly.
        flips: Whether the random shift also flips and transposes T's input at random.
        init_t_iters: Number of initial iterations that train only T, copied from ``train.init_t_iters``.

    Raises:
        InvalidValueError: If a value is out of range.
        InvalidTypeError: If a value has the wrong type.
    """

    section: ClassVar[str]
    """The name of the ``train`` subsection that contains all of these options except ``init_t_iters``."""

    fake: Fake = 'mixed'
    bn_statistics: Annotated[BNStatistics, _OTHER_STATISTICS] = 'joint'
    random_shift: Annotated[int, NOT_NEGATIVE] = 0
    flips: bool = False
    init_t_iters: Annotated[int, NOT_NEGATIVE, NoOption()] = 0

    def __post_init__(self) -> None:
        values = {item.name: getattr(self, item.name) for item in fields(self)}
        check_arguments(type(self), {'init_t_iters': values.pop('init_t_iters')}, 'train')
        check_arguments(type(self), values, f'train.{self.section}')
        if self.flips and not self.random_shift:
            raise InvalidValueError(f'train.{self.section}.flips requires a random shift. Set random_shift: 16.')

    @property
    def radius(self) -> int:
        """The temporal radius N."""
        raise NotImplementedError

    def check_generator(self, generator_type: GeneratorType) -> None:
        """Check that the options are compatible with the generator type. The base class accepts every type.

        Raises:
            InvalidValueError: If they are incompatible.
        """

    def for_network(self, net_t: Any, given: Mapping[str, Any]) -> 'LossNetworkOptions':
        """Complete the options that depend on the built loss network. ``given`` is the contents of the subsection."""
        return self

    @classmethod
    def from_options(cls, opt: Mapping[str, Any]) -> 'LossNetworkOptions':
        """Create an instance from the options of a training run.

        Args:
            opt: The full option dict.

        Raises:
            InvalidValueError: If a key or value is unknown, or a required section is missing.
            InvalidTypeError: If a value has the wrong type.
        """
        train = opt['train']
        if not opt.get('network_t'):  # missing, or ~
            raise InvalidValueError(
                'network_t is missing from the options, but the loss network T requires it. See docs/options.md.'
            )
        if opt['network_t'].get('norm') == 'sync' and not opt.get('dist') and opt.get('num_gpu', 0) > 1:
            reject(
                opt,
                'ignored_options',
                f'network_t.norm: sync has no effect on {opt["num_gpu"]} GPUs in one process, where each GPU uses its '
                'own statistics. Start one process per GPU with torchrun and --launcher pytorch, or use norm: batch.',
            )
        values = cls.read_section(dict(train.get(cls.section) or {}), opt)
        return cls(**values, init_t_iters=train.get('init_t_iters', 0))

    @classmethod
    def read_section(cls, given: dict[str, Any], opt: Mapping[str, Any]) -> dict[str, Any]:
        """Parse this class's subsection of the ``train`` options into constructor arguments.

        Args:
            given: The contents of the subsection.
            opt: The full option dict.

        Raises:
            InvalidValueError: If the subsection contains an unknown option.
        """
        cls.refuse_unknown(given, [item.name for item in fields(cls) if item.name != 'init_t_iters'])
        return given

    @classmethod
    def refuse_unknown(cls, given: Mapping[str, Any], known: list[str]) -> None:
        """Raise InvalidValueError if the subsection contains a key that is not in ``known``."""
        for name in given:
            if name not in known:
                raise InvalidValueError(f'train.{cls.section}.{name}: unknown option.{nearest(name, known)}')


def check_norm(norm: str | None, *, on_gpu: bool, where: str = 'network_t') -> None:
    """Raise InvalidValueError if synchronized batch norm ('sync') is used on a CPU.

    Error messages are prefixed with the option path given in ``where``.
    """
    if norm == 'sync' and not on_gpu:
        raise InvalidValueError(f'{where}.norm: sync requires a GPU. On a CPU, use batch or frozen.')
