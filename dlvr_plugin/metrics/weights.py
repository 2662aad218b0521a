"""Utilities for describing, loading and caching the pretrained networks that metrics use."""

import functools
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.choices import WeightedNetwork
from dlvr_plugin.core.run_devices import gpus_of_run
from dlvr_plugin.weights.pretrained import check_one_source


class MetricNetwork(Protocol):
    """Interface of a network that is used to compute a metric."""

    origin: str  # human-readable source of the weights
    is_published: bool
    is_random: bool
    device: torch.device  # the device that the network runs on


@dataclass(frozen=True, kw_only=True)
class WeightsSpec:
    """Specification of the pretrained weights required by a metric.

    A metric with pretrained weights accepts the options ``weights`` and ``random_weights``, plus any options listed in
    ``settings``.
    """

    name: WeightedNetwork  # used in ``--NAME-weights``, ``--NAME-random-weights`` and the protocol key ``NAME_weights``
    label: str  # display name
    build: Callable[..., MetricNetwork]  # builds the network from weights, random_weights, device and the settings
    # Takes the settings and describes the download needed if no file is given, or returns None if none is needed.
    missing: Callable[..., str | None]
    settings: tuple[str, ...] = ()  # names of the metric settings that select the network

    @property
    def arguments(self) -> tuple[str, ...]:
        """The names of the metric options that ``load`` and ``check`` accept."""
        return (*self.settings, 'weights', 'random_weights')

    def load(
        self,
        *,
        weights: str | Path | None = None,
        random_weights: bool = False,
        device: str | None = None,
        **settings: Any,
    ) -> Any:
        """Load and cache the metric's network. Warn once if the weights differ from the published weights.

        Args:
            weights: Path to the weights. None loads the published weights, downloading them if they are not cached.
            random_weights: Whether to use seeded random weights. The metric's values are then not valid scores.
            device: Device to compute on. None selects this process's GPU if the run may use one.
            **settings: Settings that select the network.

        Raises:
            DataError: If the weights cannot be downloaded.
            CheckpointError: If the weights are missing or corrupt, or the cached file does not match the published
                weights.
            InvalidValueError: If the arguments conflict.
        """
        file = str(weights) if weights else None
        return load_network(self, file, random_weights, device or _default_device(), tuple(sorted(settings.items())))

    def check(self, *, weights: str | None = None, random_weights: bool = False, **settings: Any) -> str | None:
        """Check that the weights are usable, without downloading them. Takes the same arguments as ``load``.

        Returns:
            A message describing the required download, or None if no download is needed.

        Raises:
            CheckpointError: If the local weights cannot be used.
            InvalidValueError: If the arguments conflict.
        """
        if not weights and not random_weights and (missing := self.missing(**settings)):
            return missing
        self.load(weights=weights, random_weights=random_weights, **settings)
        return None

    def taken_of(self, options: Mapping[str, Any]) -> dict[str, Any]:
        """Return the subset of a metric's options that ``load`` and ``check`` accept."""
        return {name: options[name] for name in self.arguments if name in options}


def _default_device() -> str:
    # Use an explicit index, because validation computes metrics in threads, which default to the first GPU.
    return f'cuda:{int(os.environ.get("LOCAL_RANK", 0)) % count}' if (count := gpus_of_run()) else 'cpu'


@functools.cache
def load_network(
    spec: WeightsSpec, weights: str | None, random_weights: bool, device: str | None, settings: tuple[Any, ...]
) -> MetricNetwork:
    """Build and cache a metric network. See ``WeightsSpec.load`` for the arguments."""
    check_one_source(spec.label, weights, random_weights)
    device = device or _default_device()
    network = spec.build(weights=weights, random_weights=random_weights, device=device, **dict(settings))
    if not network.is_published:
        get_root_logger().warning(f'{spec.label} is not using the published weights: {network.origin}.')
    return network
