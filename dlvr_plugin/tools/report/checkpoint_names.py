"""Utilities for parsing checkpoint labels of the form ``NAME@ITER``.

``NAME`` is the name of a training run. ``ITER`` is the training iteration or, in a sweep, a hyperparameter value.
"""

import re
from typing import NamedTuple


class Checkpoint(NamedTuple):
    """The run name and training iteration parsed from a ``NAME@ITER`` label."""

    run: str
    iteration: float | None  # can be fractional if a sweep names its configurations after loss weights


def parse_checkpoint(name: str) -> Checkpoint:
    """Split ``NAME@ITER`` into a run name and an iteration. For any other name, the iteration is None."""
    match = re.fullmatch(r'(.+)@(\d*\.?\d+(?:e[-+]?\d{1,2})?)', name)
    if match is None:
        return Checkpoint(name, None)
    return Checkpoint(match[1], int(match[2]) if match[2].isdigit() else float(match[2]))
