"""Recognizes the checkpoints of other codebases whose networks BasicSR has under other layer names."""

from collections.abc import Collection, Mapping
from typing import Any

from dlvr_plugin.weights.first_edvr_format import from_first_edvr
from dlvr_plugin.weights.mmagic_format import from_mmagic


def with_basicsr_names(content: Mapping[str, Any], wanted: Collection[str] = ()) -> dict[str, Any] | None:
    """Translate a checkpoint of MMagic or of EDVR's first release, or return None. See ``from_mmagic``."""
    return from_mmagic(content, wanted) or from_first_edvr(content, wanted)
