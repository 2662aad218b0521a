"""A random generator that is shared by all micro-batches and ranks within a training iteration."""

from collections.abc import Iterator
from contextlib import contextmanager

import torch

_shared: list[torch.Generator] = []


@contextmanager
def sharing(generator: torch.Generator) -> Iterator[None]:
    """Make ``shared_generator()`` return the given random generator inside the context."""
    _shared.append(generator)
    try:
        yield
    finally:
        _shared.pop()


def shared_generator() -> torch.Generator | None:
    """Return the random generator shared across the global batch, or None if no ``sharing`` context is active."""
    return _shared[-1] if _shared else None
