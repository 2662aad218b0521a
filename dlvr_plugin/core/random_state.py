"""Utilities for seeding and preserving the global random generators of Python, NumPy and PyTorch."""

import random
from collections.abc import Iterator
from contextlib import contextmanager

import numpy as np
import torch


def mix_seeds(*numbers: int) -> int:
    """Combine a sequence of non-negative integers into one seed below 2^63.

    >>> mix_seeds(1, 2) == mix_seeds(1, 2), mix_seeds(1, 2) == mix_seeds(2, 1)
    (True, False)
    """
    return int(np.random.SeedSequence(numbers).generate_state(1, np.uint64)[0] >> np.uint64(1))


def seed_cpu(*numbers: int) -> int:
    """Seed the Python, NumPy and PyTorch CPU generators from non-negative integers, and return the combined seed."""
    seed = mix_seeds(*numbers)
    random.seed(seed)
    np.random.seed(seed % 2**32)
    torch.random.default_generator.manual_seed(seed)
    return seed


def seed_everything(*numbers: int) -> None:
    """Seed the CPU generators from non-negative integers, and also the GPU generators if CUDA is initialized."""
    seed = seed_cpu(*numbers)
    if torch.cuda.is_initialized():
        torch.cuda.manual_seed_all(seed)


@contextmanager
def seeded_on_cpu(seed: int) -> Iterator[None]:
    """Seed PyTorch's CPU generator, and restore its state on exit. GPUs are neither initialized nor seeded."""
    with torch.random.fork_rng([]):
        torch.random.default_generator.manual_seed(seed)
        yield


@contextmanager
def cpu_states_kept() -> Iterator[None]:
    """Restore the states of the CPU random generators when the context exits."""
    states = random.getstate(), np.random.get_state(), torch.random.get_rng_state()
    try:
        yield
    finally:
        random.setstate(states[0])
        np.random.set_state(states[1])
        torch.random.set_rng_state(states[2])


@contextmanager
def random_states_kept() -> Iterator[None]:
    """Restore the states of the CPU and GPU random generators when the context exits."""
    cuda_states = torch.cuda.get_rng_state_all() if torch.cuda.is_initialized() else []
    with cpu_states_kept():
        try:
            yield
        finally:
            if cuda_states:
                torch.cuda.set_rng_state_all(cuda_states)
