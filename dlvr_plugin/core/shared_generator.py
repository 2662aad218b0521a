"""The random generator that all batches and processes of one iteration share."""

from collections.abc import Iterator
from contextlib import contextmanager

import torch

_shared: list[torch.Generator] = []


@contextmanager
def sharing(generator: torch.Generator) -> Iterator[None]:
    """Make ``shared_generator`` return a generator inside the context."""
    _shared.append(generator)
    try:
        yield
    finally:
        _shared.pop()


def shared_generator() -> torch.Generator | None:
    """Return the generator for random choices that apply to a whole global batch, or None outside ``sharing``."""
    return _shared[-1] if _shared else None
