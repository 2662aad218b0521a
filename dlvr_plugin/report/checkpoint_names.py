"""Parsing of ``NAME@ITER`` method names, which identify checkpoints of a run or numeric variants in a sweep."""

import re
from typing import NamedTuple


class Checkpoint(NamedTuple):
    """A parsed method name: the run name and the iteration that follows the ``@``."""

    run: str
    iteration: float | None  # can be fractional if a sweep names its configurations after loss weights


def parse_checkpoint(name: str) -> Checkpoint:
    """Split ``NAME@ITER`` into run and iteration. Any other name is treated as a run without an iteration."""
    match = re.fullmatch(r'(.+)@(\d*\.?\d+(?:e[-+]?\d{1,2})?)', name)
    if match is None:
        return Checkpoint(name, None)
    return Checkpoint(match[1], int(match[2]) if match[2].isdigit() else float(match[2]))
