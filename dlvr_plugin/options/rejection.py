"""Decides whether a mistake that a run has found stops it."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.mistakes import Check, report
from dlvr_plugin.options.capabilities import capabilities_of


def reject(
    opt: Mapping[str, Any],
    check: Check,
    message: str,
    *,
    is_certain: bool = True,
    error: type[UserError] = InvalidValueError,
) -> None:
    """Raise ``error`` for a mistake, unless ``allow`` lists the check. All processes must reach the same verdict.

    The mistake is only a warning if custom code makes it uncertain, or if the run uses nothing of the plugin.
    """
    report(opt, check, message, error, stops=is_certain and capabilities_of(opt).uses_plugin)
