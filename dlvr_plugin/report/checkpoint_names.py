"""Parsing of method names of the form ``NAME@ITER``.

The number after the ``@`` is the iteration of a training checkpoint, or the value of a hyperparameter in a sweep.
"""

import re
from typing import NamedTuple


class Checkpoint(NamedTuple):
    """A parsed method name: the run name and the iteration that follows the ``@``."""

    run: str
    iteration: float | None  # can be fractional if a sweep names its configurations after loss weights


def parse_checkpoint(name: str) -> Checkpoint:
    """Split ``NAME@ITER`` into a run name and an iteration. For any other name, the iteration is None."""
    match = re.fullmatch(r'(.+)@(\d*\.?\d+(?:e[-+]?\d{1,2})?)', name)
    if match is None:
        return Checkpoint(name, None)
    return Checkpoint(match[1], int(match[2]) if match[2].isdigit() else float(match[2]))
