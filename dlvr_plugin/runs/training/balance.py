"""Warns when the loss network T no longer learns."""

import math
from typing import Any


class BalanceMonitor:
    """Detects when the loss network T saturates, collapses or stays at chance level for many iterations.

    The accuracies are averaged over ``patience`` iterations.
    """

    def __init__(self, patience: int = 1000) -> None:
        self.patience = patience
        self._start: int | None = None
        self._accuracies: list[tuple[float, float]] = []

    def advice(self, current_iter: int, log: dict[str, Any], *, is_generator_fixed: bool = False) -> str | None:
        """Record the loss network's accuracies, and periodically check them for signs of unhealthy training.

        The check runs every ``patience`` iterations and returns a warning message if it finds a problem. Only
        ``t_acc_real`` and ``t_acc_fake`` of ``log`` are used. Both are in [0, 1]. T is expected to saturate against
        a fixed generator, so that causes no warning.
        """
        if 't_acc_real' not in log or 't_acc_fake' not in log:
            return None
        self._start = current_iter if self._start is None else self._start
        self._accuracies.append((log['t_acc_real'], log['t_acc_fake']))
        if current_iter - self._start < self.patience:
            return None
        real, fake = (math.fsum(values) / len(values) for values in zip(*self._accuracies, strict=True))
        found = (
            f'Over the last {current_iter - self._start} iterations, the loss network T had an accuracy of {real:.0%} '
            f'on real patches and {fake:.0%} on fake patches. '
        )
        self._start, self._accuracies = None, []
        if min(real, fake) > 0.99 and not is_generator_fixed:
            return found + (
                'T has saturated and may no longer adapt to the remaining errors of the generator. '
                'Reduce train.optim_t.lr or train.init_t_iters.'
            )
        if max(real, fake) > 0.99 and min(real, fake) < 0.01:
            return found + (
                'T has collapsed to a single class and may no longer guide the generator. Resume from an earlier '
                'checkpoint with a lower train.optim_t.lr, or pretrain T for longer with train.init_t_iters.'
            )
        if max(abs(real - 0.5), abs(fake - 0.5)) < 0.02:
            return found + (
                'T is at chance level. Increase train.init_t_iters or train.optim_t.lr, unless the generator already '
                'restores the frames perfectly.'
            )
        return None
