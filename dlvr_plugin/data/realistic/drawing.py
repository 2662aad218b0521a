"""Random sampling of degradation parameters, including parameters that vary slowly from frame to frame."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol

Limits = tuple[float, float]


class RandomSource(Protocol):
    """A random number generator, either a ``random.Random`` instance or the ``random`` module."""

    def random(self) -> float:
        """Return a random float in [0, 1)."""

    def getrandbits(self, k: int, /) -> int:
        """Return an integer with k random bits."""


@dataclass(frozen=True)
class Draw:
    """Samples the random degradation parameters for one clip."""

    rng: RandomSource
    num_frames: int
    change: float  # multiplier for the per-frame step of slowly varying strengths

    def chance(self, probability: float) -> bool:
        """Return True with the given probability."""
        return self.rng.random() < probability

    def number(self, limits: Limits) -> float:
        """Sample a float uniformly from the given range."""
        return limits[0] + (limits[1] - limits[0]) * self.rng.random()

    def whole(self, limits: tuple[int, int], *, step: int = 1) -> int:
        """Sample an integer uniformly from the given inclusive range, in increments of ``step``."""
        low, high = limits
        return low + step * int(self.rng.random() * ((high - low) // step + 1))

    def kind(self, weights: Mapping[str, float]) -> Any:
        """Randomly choose a name from a mapping of names to sampling weights.

        The return type is ``Any`` so that callers can use the result as a ``Literal``.
        """
        left = self.rng.random() * sum(weights.values())
        for name, weight in weights.items():
            left -= weight
            if left < 0:
                return name
        return name  # reached only through rounding errors

    def seed(self) -> int:
        """Return a random integer for seeding another random number generator."""
        return self.rng.getrandbits(63)

    def walk(self, limits: Limits, *, step: float, start: float | None = None) -> tuple[float, ...]:
        """Sample a parameter value for each frame using a bounded random walk.

        Consecutive values differ by at most ``step`` times ``self.change``. If ``start`` is None, the first value is
        sampled uniformly from ``limits``.
        """
        place = self.number(limits) if start is None else start
        reach = step * self.change
        places = [place]
        for _ in range(self.num_frames - 1):
            if reach:
                place = min(max(place + self.number((-reach, reach)), limits[0]), limits[1])
            places.append(place)
        return tuple(places)
