"""Metric definitions (``MetricSpec``), their pretrained networks, and the metric registry.

Each metric has its own module with pure functions, a ``MetricSpec``, and a ``calculate_NAME`` function for use in
option files and BasicSR's scripts. To register a metric, import its module in ``dlvr_plugin.metrics``.
"""

import functools
import inspect
import os
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Literal, Protocol, TypeVar, cast

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.choices import WeightedNetwork
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import METRIC_REGISTRY, register_in
from dlvr_plugin.core.system import gpus_of_run
from dlvr_plugin.weights.pretrained import check_one_source

Direction = Literal['higher', 'lower']
LooksAt = Literal['frame', 'previous', 'clip']
Aspect = Literal['distortion', 'perception', 'motion', 'consistency', 'sharpness', 'steadiness']
_Function = TypeVar('_Function', bound=Callable[..., Any])
IMAGE_ARGUMENTS = ('img', 'img2', 'previous_img', 'previous_img2')
"""Names of the images that validation passes to a registered function. All other arguments are options."""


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


class NoValueError(InvalidValueError):
    """Raised if a metric is undefined for a frame. Evaluation handles this error like a NaN value."""


class TooSmallError(NoValueError):
    """Raised if a frame is too small for a full-reference or motion metric, or for its crop."""


@dataclass(frozen=True)
class MetricContext:
    """The settings, network and device that ``MetricSpec.measure`` receives.

    Attributes:
        settings: Values of the metric's settings, keyed by the names in ``MetricSpec.settings``.
        network: The network loaded by ``MetricSpec.weights``, or None if the metric has no weights.
        device: GPU for metrics that support one, or None. A network has its own device.
    """

    settings: Mapping[str, Any] = field(default_factory=dict)
    network: Any = None
    device: torch.device | None = None


@dataclass(frozen=True, kw_only=True)
class MetricSpec:
    """Description of a metric: how to compute it, what it requires, and how to display it.

    Pass a spec to ``register`` to make the metric available to evaluation, validation and reports.

    Attributes:
        name: Identifier used on the command line and in files.
        label: Display name for tables.
        summary: One-line description for the help text.
        direction: Whether 'higher' or 'lower' values are better.
        decimals: Number of decimal places shown in tables.
        measure: Function that takes the restored ``Frame``, the ground-truth ``Frame`` and a ``MetricContext``, and
            returns the value. If ``looks_at`` is 'clip', it takes the restored images, the ground-truth images and a
            ``MetricContext``, and returns one value per frame.
        unit: Unit of the values, or an empty string.
        aspect: Category of the metric, such as distortion or motion. Trade-off plots show a distortion metric against
            a metric from another category.
        looks_at: Temporal extent: 'frame', 'previous' (the current and previous frames, so the first frame has no
            value), or 'clip'.
        settings: Mapping from each setting name in ``MetricContext`` to the protocol key that provides it.
        version: Version of the implementation. Increment it whenever the values change, to invalidate cached results.
        packages: Python packages whose versions can affect the values.
        tool_versions: Functions that return the versions of external programs that can affect the values, by name.
        needs_ground_truth: Whether the metric requires ground truth.
        needs_input: Whether the metric requires the low-quality input. ``measure`` then receives the input ``Frame``
            instead of the ground truth. Only supported for per-frame metrics.
        weights: Weights of the metric's network, or None. If set, ``function`` also accepts the weight options.
        may_use_device: Whether the metric can run on a GPU.
        check_tools: Function that raises ``DataError`` if a required external program is missing.
        function: Function in BasicSR's metric registry that option files refer to, or None.
        read_options: Function that converts the options of ``function`` to settings, or None if they are identical.
        needs_less: Function that takes the settings and returns overrides for the attributes above, for settings with
            fewer requirements or another unit. None if the attributes do not depend on the settings.
    """

    name: str
    label: str
    summary: str
    direction: Direction
    decimals: int
    measure: Callable[..., Any]
    unit: str = ''
    aspect: Aspect
    looks_at: LooksAt = 'frame'
    settings: Mapping[str, str] = field(default_factory=dict)
    version: int = 1
    packages: tuple[str, ...] = ()
    tool_versions: Mapping[str, Callable[[], str]] = field(default_factory=dict)
    needs_ground_truth: bool = True
    needs_input: bool = False
    weights: WeightsSpec | None = None
    may_use_device: bool = False
    check_tools: Callable[[], object] | None = None
    function: Callable[..., Any] | None = None
    read_options: Callable[[Mapping[str, Any]], dict[str, Any]] | None = None
    needs_less: Callable[[Mapping[str, Any]], dict[str, Any]] | None = None

    def under(self, settings: Mapping[str, Any]) -> 'MetricSpec':
        """Return this spec without the dependencies that are unnecessary for the given metric settings.

        For example, the warping error does not need RAFT weights unless RAFT is the selected flow estimator.
        """
        return replace(self, **self.needs_less(settings)) if self.needs_less else self

    def effective(self, settings: Mapping[str, Any]) -> dict[str, Any]:
        """Return the settings that affect the metric's value. ``crop_border`` is omitted if it is unused."""
        crops_border = settings.get('crop', 'border') == 'border'
        return {name: value for name, value in settings.items() if name != 'crop_border' or crops_border}


def for_basicsr(
    function: _Function, name: str = '', *, options_of: Callable[..., Any] | None = None, fixed: Collection[str] = ()
) -> _Function:
    """Wrap a metric function and add it to BasicSR's metric registry, so that option files can refer to it.

    BasicSR's validation loops always pass the ``better`` option and the ground truth. The returned wrapper discards
    ``better`` and any image that ``function`` does not accept. Its image arguments are ordered as in
    ``IMAGE_ARGUMENTS``, with optional images last.

    Args:
        function: The metric function.
        name: Name to register. Defaults to the function's name.
        options_of: Function to which ``function`` forwards its ``**options``. Its signature defines the valid options.
        fixed: Names of the ``options_of`` arguments that ``function`` hard-codes and that users cannot set.
    """
    taken = inspect.signature(function).parameters
    images = [taken[each] for each in IMAGE_ARGUMENTS if each in taken]
    images.sort(key=lambda each: each.default is not each.empty)
    declared = inspect.signature(options_of or function).parameters.values()
    options = [each for each in declared if each.name not in (*IMAGE_ARGUMENTS, *fixed)]
    signature = inspect.Signature([*images, *options])
    not_taken = set(IMAGE_ARGUMENTS) - set(taken)
    is_temporal = any(each.name == 'previous_img' and each.default is each.empty for each in images)

    @functools.wraps(function)
    def measure(*images: Any, better: str | None = None, **options: Any) -> Any:
        given = {name: value for name, value in options.items() if name not in not_taken}
        if is_temporal and not images and 'previous_img' not in given:  # as in BasicSR's own loop
            raise TypeError(
                f"{measure.__name__} requires previous_img, which only the plugin's validation passes. Remove the "
                'metric from val.metrics, or unset DLVR_PATCHES.'
            )
        return function(**signature.bind(*images, **given).arguments)

    measure.__name__ = measure.__qualname__ = name or function.__name__
    measure.__signature__ = signature  # type: ignore[attr-defined]
    if options_of is not None:
        measure.__annotations__ = {**options_of.__annotations__, **function.__annotations__}
        measure.__doc__ = f'{inspect.getdoc(function)}\n\n{inspect.getdoc(options_of)}'
    register_in(METRIC_REGISTRY)(measure)
    return cast(_Function, measure)


METRICS: dict[str, MetricSpec] = {}
"""All registered metrics by name, in registration order."""


def register(spec: MetricSpec) -> MetricSpec:
    """Add a metric to the ``METRICS`` registry and return it.

    Args:
        spec: The metric to register.

    Raises:
        ValueError: If a metric with the same name is already registered.
    """
    if spec.name in METRICS:
        raise ValueError(f'A metric named {spec.name} already exists.')
    METRICS[spec.name] = spec
    return spec


def check_metrics(names: Iterable[str]) -> None:
    """Check that a list of metric names is non-empty and contains only known, unique names.

    Raises:
        InvalidValueError: If the list is empty, or a name is unknown or repeated.
    """
    names = list(names)
    for name in names:
        if name not in METRICS:
            raise InvalidValueError(f'metrics must be one of {", ".join(METRICS)}, got {name!r}.')
    if not names or len(set(names)) < len(names):
        raise InvalidValueError(f'metrics must be non-empty and have no duplicates, got {" ".join(names) or "none"}.')


def check_references(specs: Iterable[MetricSpec], *, has_truth: bool, has_input: bool) -> None:
    """Check that the reference frames required by each metric are available.

    Raises:
        InvalidValueError: If a metric requires ground truth or the low-quality input, and it is missing.
    """
    for spec in specs:
        if spec.needs_ground_truth and not has_truth:
            known = ', '.join(metrics_without_truth(has_input=has_input))
            raise InvalidValueError(
                f'{spec.name} requires ground truth. Pass it with --gt, or choose metrics that do not need it: {known}.'
            )
        if spec.needs_input and not has_input:
            raise InvalidValueError(f'{spec.name} requires the low-quality input frames. Pass them with --input.')


def metrics_without_truth(*, has_input: bool) -> list[str]:
    """Return the names of the metrics that can be computed without ground truth.

    Metrics that require the low-quality input are only included if ``has_input`` is True.
    """
    return [
        name for name, spec in METRICS.items() if not spec.needs_ground_truth and (has_input or not spec.needs_input)
    ]
