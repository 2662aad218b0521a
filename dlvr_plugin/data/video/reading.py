"""The settings for reading and encoding videos that are needed without PyAV."""

from dataclasses import asdict, dataclass
from typing import Any, Literal

from dlvr_plugin.core.choices import FieldMode

FieldOrder = Literal['tff', 'bff', 'progressive']  # top or bottom field first, or whole frames despite any flags
REPRODUCIBLE_X264 = {'x264-params': 'cpu-independent=1'}
"""The x264 options for bit-exact output. Without them, the output varies between runs on CPUs with AVX-512."""


@dataclass(frozen=True, kw_only=True)
class VideoReading:
    """The treatment of HDR and interlaced video. See ``VideoSource`` for the fields."""

    deinterlace: bool = False
    tonemap: bool = False
    field_order: FieldOrder | None = None
    field_mode: FieldMode | None = None

    def to_store(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults, as JSON-serializable constructor arguments.

        >>> VideoReading(tonemap=True).to_store()
        {'tonemap': True}
        """
        return {name: value for name, value in asdict(self).items() if value}
