"""The options that the plugin adds to the training loop and to validation."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Annotated, Any, Literal, get_args

from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH, MissingPolicy, NanPolicy
from dlvr_plugin.core.declarations import ANOTHER_ORDER, NOT_NEGATIVE, POSITIVE, Range, check_arguments, check_fields

Amp = Literal['bf16', 'fp16']
CompiledNetwork = Literal['net_g', 'net_t']
MaxNorm = Annotated[float, Range(above=0)]
Policy = Literal['stop', 'rollback']
_OF_LOGGER = ('keep_last',)


@dataclass(frozen=True, kw_only=True)
class DivergenceOptions:
    """Options in ``train.divergence``.

    Attributes:
        policy: 'stop' aborts the run, and 'rollback' resumes from the last good checkpoint with a different data order.
        max_rollbacks: Maximum number of rollbacks per run.
        max_offset: Limit on the mean absolute offset of a deformable convolution, in pixels; None disables the check.
    """

    policy: Policy = 'stop'
    max_rollbacks: Annotated[int, POSITIVE] = 3
    max_offset: Annotated[float, Range(above=0)] | None = 100.0

    def __post_init__(self) -> None:
        check_fields(self, 'train.divergence')


@dataclass(frozen=True, kw_only=True)
class RunOptions:
    """Training loop options for all model types. They belong in ``train``, except ``logger.keep_last``.

    Attributes:
        total_iter: Total number of training iterations.
        warmup_iter: Number of iterations for the learning rate warmup from 0; -1 disables warmup.
        amp: Data type for mixed precision training; None uses float32.
        channels_last: Whether to use the channels-last memory format for the generator.
        compile: Networks to compile with ``torch.compile``; true compiles all networks.
        accum_iter: Number of batches per iteration for gradient accumulation.
        grad_clip_g: Maximum gradient norm for the generator G; None disables clipping.
        grad_clip_t: Maximum gradient norm for the loss network T; None disables clipping.
        divergence: Settings for detecting and handling a diverged run.
        keep_last: Number of recent checkpoints to keep; None keeps all checkpoints.
    """

    total_iter: Annotated[int, POSITIVE]
    warmup_iter: Annotated[int, Range(minimum=-1)] = -1
    amp: Amp | None = None
    channels_last: bool = False
    compile: bool | Sequence[CompiledNetwork] = False
    accum_iter: Annotated[int, POSITIVE, ANOTHER_ORDER] = 1
    grad_clip_g: MaxNorm | None = None
    grad_clip_t: MaxNorm | None = None
    divergence: DivergenceOptions = field(default_factory=DivergenceOptions)
    keep_last: Annotated[int, POSITIVE] | None = None

    def __post_init__(self) -> None:
        values = vars(self)
        check_arguments(RunOptions, {name: each for name, each in values.items() if name not in _OF_LOGGER}, 'train')
        check_arguments(RunOptions, {name: values[name] for name in _OF_LOGGER}, 'logger')

    @property
    def networks_to_compile(self) -> tuple[str, ...]:
        """The names of the networks to compile."""
        if isinstance(self.compile, bool):
            return get_args(CompiledNetwork) if self.compile else ()
        return tuple(self.compile)

    @classmethod
    def from_options(cls, opt: Mapping[str, Any]) -> 'RunOptions':
        """Create the training loop options from a parsed option file."""
        sections = {name: opt['logger' if name in _OF_LOGGER else 'train'] for name in cls.__annotations__}
        given = {name: section[name] for name, section in sections.items() if name in section}
        return cls(**{**given, 'divergence': DivergenceOptions(**(given.get('divergence') or {}))})


@dataclass(frozen=True, kw_only=True)
class ValidationOptions:
    """Validation and test options.

    Attributes:
        skip_frames: Number of frames at the start and end of each clip that are excluded from the metrics.
        nan: Whether a NaN metric value raises an error or excludes its frame; None is 'error' in a test, and
            'leave-out' during training.
        picture_clips: Clips to show in TensorBoard; None shows one crop beside its ground truth, and [] shows nothing.
        keep_best: Metric that selects the best checkpoint to keep, as METRIC or SET/METRIC.
        pbar: Whether to show a progress bar.
        steady: Flicker removal, as in ``dlvr restore --steady``: true, or a strength between 0 and 1.
        missing: Whether a metric whose weights cannot be downloaded raises an error, or is skipped with a warning.
        chunk_frames: Frames per chunk for whole-clip networks, which limits the memory; None restores whole clips.
        chunk_overlap: Context frames on each side of a chunk.
    """

    skip_frames: Annotated[int, NOT_NEGATIVE] = 0
    nan: NanPolicy | None = None
    picture_clips: Sequence[str | int] | Literal['all'] | None = None
    keep_best: str | None = None
    pbar: bool = True
    steady: bool | Annotated[float, Range(minimum=0, maximum=1)] = False
    missing: MissingPolicy = 'error'
    chunk_frames: Annotated[int, POSITIVE] | None = None
    chunk_overlap: Annotated[int, NOT_NEGATIVE] = 10

    def __post_init__(self) -> None:
        check_fields(self, 'val')

    @property
    def steady_strength(self) -> float:
        """The strength of flicker removal, or 0 if it is off."""
        return DEFAULT_STEADY_STRENGTH if self.steady is True else float(self.steady)

    @classmethod
    def from_section(cls, section: Mapping[str, Any]) -> 'ValidationOptions':
        """Create the options from a ``val`` section, ignoring the keys that belong to BasicSR."""
        given = {each.name: section[each.name] for each in fields(cls) if section.get(each.name) is not None}
        if given.get('pbar') in (0, 1):  # BasicSR accepts numbers
            given['pbar'] = bool(given['pbar'])
        return cls(**given)
