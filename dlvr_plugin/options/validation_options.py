"""Options that the plugin adds to the ``val`` section of an option file."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Annotated, Any, Literal

from dlvr_plugin.core.choices import DEFAULT_STEADY_STRENGTH, MissingPolicy, NanPolicy
from dlvr_plugin.core.declarations import NOT_NEGATIVE, POSITIVE, Range, check_fields


@dataclass(frozen=True, kw_only=True)
class ValidationOptions:
    """Validation and test options.

    Attributes:
        skip_frames: Number of frames at the start and end of each clip that are excluded from the metrics.
        nan: Whether a NaN metric value raises an error or excludes its frame.
        picture_clips: Clips to show in TensorBoard; None shows one crop beside its ground truth, and [] shows nothing.
        keep_best: Metric that selects the best checkpoint to keep, as METRIC or SET/METRIC.
        pbar: Whether to show a progress bar.
        steady: Flicker removal, as in ``dlvr restore --steady``: true, or a strength between 0 and 1.
        missing: Whether a metric whose weights cannot be downloaded raises an error, or is skipped with a warning.
        chunk_frames: Frames per chunk for whole-clip networks, which limits the memory; None restores whole clips.
        chunk_overlap: Context frames on each side of a chunk.
    """

    skip_frames: Annotated[int, NOT_NEGATIVE] = 0
    nan: NanPolicy = 'leave-out'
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
        return cls(**{each.name: section[each.name] for each in fields(cls) if section.get(each.name) is not None})
