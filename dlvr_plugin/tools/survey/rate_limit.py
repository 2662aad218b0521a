"""Token bucket rate limiting, with one bucket per client."""

import time
from collections import OrderedDict
from collections.abc import Callable

_MAX_BUCKETS = 10_000  # bounds memory use regardless of the number of clients


class RateLimit:
    """Token bucket rate limiter with a sustained rate of ``per_second`` requests and a burst size of ``burst``.

    >>> limit = RateLimit(per_second=1, burst=2, clock=lambda: 0.0)
    >>> [limit.allows('somebody') for _ in range(3)]
    [True, True, False]
    """

    def __init__(self, *, per_second: float, burst: float, clock: Callable[[], float] = time.monotonic) -> None:
        self.per_second, self.burst, self._clock = per_second, burst, clock
        self._buckets: OrderedDict[str, tuple[float, float]] = OrderedDict()  # name -> (tokens left, update time)

    def allows(self, name: str) -> bool:
        """Return True and consume a token if the client is within its rate limit."""
        left, since = self._buckets.get(name, (self.burst, 0.0))
        left = min(self.burst, left + (self._clock() - since) * self.per_second)
        passes = left >= 1
        self._buckets[name] = (left - passes, self._clock())
        self._buckets.move_to_end(name)
        while len(self._buckets) > _MAX_BUCKETS:
            self._buckets.popitem(last=False)
        return passes
