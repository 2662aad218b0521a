"""Conversion of the ``val.metrics`` sections of an option file to ``Measurement`` objects.

Each section names a function in BasicSR's metric registry. If the function belongs to a ``MetricSpec``, the metric is
computed exactly as in ``dlvr evaluate``. Any other function is called with the images that its signature accepts:
``img`` and ``img2``, plus ``previous_img`` and ``previous_img2`` for a temporal metric. A function with the attribute
``takes_clip`` receives all frames of a clip.
"""

import inspect
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import numpy as np

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.registries import METRIC_REGISTRY
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.frames import Frame, crop_slices
from dlvr_plugin.metrics.spec import IMAGE_ARGUMENTS, Direction, MetricContext
from dlvr_plugin.options.validation_options import ValidationOptions
from dlvr_plugin.runs.evaluation.measuring import Measurement
from dlvr_plugin.runs.evaluation.protocol import Protocol, format_protocol


def find_spec(options: Mapping[str, Any]) -> MetricSpec:
    """Return the ``MetricSpec`` of a metric that is configured under ``val.metrics``."""
    function = METRIC_REGISTRY.get(options['type'])
    found = next((spec for spec in METRICS.values() if spec.function is function), None)
    return found or _spec_of_function(options['type'], function)


def specify(options: Mapping[str, Any]) -> MetricSpec:
    """Return the ``MetricSpec`` for an entry in ``val.metrics``, omitting dependencies that its options do not need."""
    spec = find_spec(options)
    return spec.under(_settings(spec, _arguments(options))) if spec.needs_less else spec


def direction_of(options: Mapping[str, Any]) -> Direction:
    """Return 'higher' or 'lower' to indicate which values of a metric are better.

    The metric's ``better`` option takes precedence over its default direction.
    """
    return options.get('better') or find_spec(options).direction


def measurement_of(name: str, options: Mapping[str, Any]) -> Measurement:
    """Build a ``Measurement`` from a metric's config in ``val.metrics``, and load the metric's network if it has one.

    Raises:
        DataError: If the weights are missing, are corrupt or cannot be downloaded.
    """
    spec, arguments = find_spec(options), _arguments(options)
    if spec.function is None:
        return Measurement(name, spec, MetricContext(arguments))
    settings = _settings(spec, arguments)
    spec = spec.under(settings)
    network = spec.weights.load(**spec.weights.taken_of(_all_options(spec, arguments))) if spec.weights else None
    return Measurement(name, spec, MetricContext(settings, network))


def load_metrics(val: Mapping[str, Any] | None) -> dict[str, Measurement]:
    """Load all metrics of a ``val`` section and return them by name. Missing weights are downloaded up front.

    With ``missing: leave-out``, an unavailable metric is removed from the section, unless ``keep_best`` needs it.

    Raises:
        DataError: If a metric's weights or external program are unavailable.
    """
    found, val = {}, val or {}
    for name, options in list((val.get('metrics') or {}).items()):
        try:
            measurement = measurement_of(name, options)
            if (check_tools := measurement.spec.check_tools) is not None:
                check_tools()
            found[name] = measurement
        except UserError as error:
            is_needed = options.get('weights') or name == str(val.get('keep_best')).rpartition('/')[2]
            if val.get('missing') != 'leave-out' or is_needed or not isinstance(error, DataError):
                raise DataError(f'val.metrics.{name}: {error}') from error
            get_logger().warning(f'Skipping val.metrics.{name}. {error}')
            del val['metrics'][name]
    return found


def describe_protocol(options: ValidationOptions, measurements: Iterable[Measurement]) -> str:
    """Return a one-line description of the validation protocol and the metric settings."""
    described: dict[str, Any] = Protocol(skip_frames=options.skip_frames, nan=options.nan).describe(())
    for each in measurements:
        settings = each.spec.effective(each.how.settings)
        if each.how.network is not None:
            settings['weights'] = each.how.network.origin
        if settings:
            described[each.name] = '(' + ', '.join(f'{key} {value}' for key, value in settings.items()) + ')'
    return format_protocol(described)


def check_clip_lengths(lengths: Mapping[str, int], set_name: str, options: Mapping[str, Any]) -> None:
    """Raise DataError if a clip has too few frames left to evaluate after ``val.skip_frames`` is applied.

    Single images, which have an empty clip name, are ignored.
    """
    skipped = ValidationOptions.from_section(options).skip_frames
    specs = [find_spec(metric) for metric in (options.get('metrics') or {}).values()]
    needed = 2 * skipped + 1 + any(spec.looks_at != 'frame' for spec in specs)
    for clip, length in lengths.items():
        if clip and specs and length < needed:
            raise DataError(
                f'Clip {clip} in {set_name} is too short: got {length} frames, but at least {needed} are required for '
                f'val.metrics with val.skip_frames {skipped}. Reduce val.skip_frames or exclude the clip.'
            )


def _arguments(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in options.items() if name not in ('type', 'better')}


def _all_options(spec: MetricSpec, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Return all options of a metric's function, with defaults filled in."""
    parameters = inspect.signature(spec.function).parameters if spec.function else {}
    options = {key: each.default for key, each in parameters.items() if key not in IMAGE_ARGUMENTS}
    defaults = {key: default for key, default in options.items() if default is not inspect.Parameter.empty}
    return {**defaults, **arguments}


def _settings(spec: MetricSpec, arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the keyword arguments of a metric function to the settings that ``MetricSpec.measure`` expects."""
    given = _all_options(spec, arguments)
    if spec.read_options is not None:
        return spec.read_options(given)
    network_options = spec.weights.arguments if spec.weights else ()
    return {key: value for key, value in given.items() if key in spec.settings or key not in network_options}


def _spec_of_function(name: str, function: Callable[..., Any]) -> MetricSpec:
    """Build a ``MetricSpec`` for a third-party metric function by inspecting its signature."""
    parameters = inspect.signature(function).parameters
    takes_clip = getattr(function, 'takes_clip', False)
    return MetricSpec(
        name=name,
        label=name,
        summary='registered metric function',
        direction='higher',
        decimals=4,
        aspect='distortion',
        looks_at='clip' if takes_clip else 'previous' if 'previous_img' in parameters else 'frame',
        needs_ground_truth=bool({'img2', 'previous_img2'} & set(parameters)),
        measure=partial(_call_with_clips if takes_clip else _call_with_frames, function),
    )


def _call_with_frames(
    function: Callable[..., Any], restored: Frame, truth: Frame | None, context: MetricContext
) -> float:
    images = {'img': restored.image, 'img2': truth.image if truth else None}
    # Reject an empty crop here, because BasicSR's metrics do not check for it.
    crop_slices(restored.image.shape, 'border', context.settings.get('crop_border', 0))
    if restored.previous is not None:
        previous_truth = truth.previous if truth else None
        images['previous_img'] = restored.previous.image
        images['previous_img2'] = previous_truth.image if previous_truth else None
    return function(**_accepted_images(function, images), **context.settings)


def _call_with_clips(
    function: Callable[..., Any],
    restored: Iterable[np.ndarray],
    truth: Iterable[np.ndarray] | None,
    context: MetricContext,
) -> list[float]:
    images = {'img': list(restored), 'img2': None if truth is None else list(truth)}
    return function(**_accepted_images(function, images), **context.settings)


def _accepted_images(function: Callable[..., Any], images: Mapping[str, Any]) -> dict[str, Any]:
    """Return the names of the image arguments that a metric function accepts.

    A function with ``**kwargs`` is assumed to also accept ``img`` and ``img2``.
    """
    parameters = inspect.signature(function).parameters
    takes_all = any(each.kind is inspect.Parameter.VAR_KEYWORD for each in parameters.values())
    found = {name: image for name, image in images.items() if name in parameters}
    if takes_all:
        found.update({name: images[name] for name in ('img', 'img2') if images[name] is not None})
    return found
