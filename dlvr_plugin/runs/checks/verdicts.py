"""Stops all processes of a run if one of them has found a mistake, as in its own node's copy of a file."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from dlvr_plugin.core.mistakes import Check, is_allowed
from dlvr_plugin.core.workers import gather
from dlvr_plugin.options.rejection import reject


class Mistake(NamedTuple):
    """The name of a check, and its message with the cause and the fix."""

    check: Check
    message: str
    is_certain: bool = True


def reject_together(opt: Mapping[str, Any], found: list[Mistake]) -> list[str]:
    """Pass the mistakes of all processes to ``reject``, and return the messages that were only warnings.

    All processes must call this.
    """
    gathered = gather(found) if opt.get('dist') else [found]
    mistakes: list[Mistake] = list(dict.fromkeys(each for own in gathered for each in own))
    for check, message, is_certain in mistakes:
        reject(opt, check, message, is_certain=is_certain)
    return [each.message for each in mistakes if not is_allowed(opt, each.check)]
