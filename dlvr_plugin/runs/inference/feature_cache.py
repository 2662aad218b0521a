"""Caches per-frame features, so that overlapping windows do not recompute them."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

import torch
from basicsr.models.base_model import BaseModel
from torch import Tensor, nn

from dlvr_plugin.archs.spec import NetworkSpec, WindowParts

Features = tuple[Tensor, ...]


class WindowCache:
    """Runs a sliding-window network and reuses the per-frame features of the previous window.

    Frames are matched by content, so windows can come from any clip in any order. Only the last window is cached, so
    time is saved only if consecutive windows share frames. The weights must not change while the cache is in use.
    """

    def __init__(self, net: nn.Module, parts: WindowParts, forward: Callable[[Tensor], Tensor]) -> None:
        self._net, self._parts, self._forward = net, parts, forward
        self._kept: list[tuple[Tensor, Features]] = []

    def __call__(self, window: Tensor) -> Tensor:
        """Return the network output (B, C, H, W) for windows (B, T, C, h, w). The cache is used only if B is 1."""
        if len(window) != 1 or torch.is_grad_enabled():
            return self._forward(window)
        previous, self._kept = self._kept, []
        for frame in window[0].split(1):
            self._kept.append((frame, self._find(frame, previous) or self._parts.extract(self._net, frame)))
        features = tuple(torch.cat(levels) for levels in zip(*(features for _, features in self._kept), strict=True))
        return self._parts.restore(self._net, features, window)

    def _find(self, frame: Tensor, previous: list[tuple[Tensor, Features]]) -> Features | None:
        kept = (*self._kept, *previous)
        return next((features for known, features in kept if torch.equal(known, frame)), None)


@contextmanager
def cached_windows(model: BaseModel, spec: NetworkSpec | None) -> Iterator[None]:
    """Temporarily enable per-frame feature caching (``WindowCache``) for a model's generators.

    This has no effect unless the architecture supports caching, which it declares in ``spec.parts``.
    """
    with ExitStack() as stack:
        if spec is not None and spec.parts is not None:
            for name in ('net_g', 'net_g_ema'):
                if hasattr(model, name):
                    stack.enter_context(_cached(model.get_bare_model(getattr(model, name)), spec.parts))
        yield


@contextmanager
def _cached(net: nn.Module, parts: WindowParts) -> Iterator[None]:
    own = vars(net).get('forward')  # set if other code has already wrapped forward
    net.forward = WindowCache(net, parts, net.forward)  # type: ignore[method-assign]
    try:
        yield
    finally:
        del net.forward
        if own is not None:
            net.forward = own  # type: ignore[method-assign]
