"""Validates user options for realistic degradations and merges them with a preset."""

import dataclasses
from collections.abc import Mapping
from typing import Any, TypeVar, get_args, get_origin

from dlvr_plugin.core.declarations import annotations_of, check_value
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.names import nearest
from dlvr_plugin.data.realistic.options import (
    BlurOptions,
    RealisticOptions,
    ResizeOptions,
    SincOptions,
    VideoOptions,
    Weights,
)
from dlvr_plugin.data.realistic.presets import PRESETS
from dlvr_plugin.data.realistic.video_codecs import check_codec

_Options = TypeVar('_Options')


def read_options(section: Mapping[str, Any], name: str) -> RealisticOptions:
    """Return the options of the selected preset, overridden by the user's degradation options.

    Nested options are merged key by key, except for sampling weights, which are replaced as a whole.

    Raises:
        InvalidValueError: A key or preset is unknown, a value is out of range, a range is reversed, or a codec is
            unavailable.
        InvalidTypeError: A value has the wrong type.

    >>> options = read_options({'preset': 'dvd', 'first': {'noise': None, 'blur': {'sigma': [1, 2]}}}, 'degradation')
    >>> options.first.noise, options.first.blur.sigma, str(options.first.blur.kinds)
    (None, (1, 2), '{iso: 0.7, aniso: 0.1, plateau_iso: 0.2}')
    """
    preset = section.get('preset', RealisticOptions.preset)
    check_value(f'{name}.preset', preset, annotations_of(RealisticOptions)['preset'])
    return _merged(PRESETS[preset], section, name)


def _merged(options: _Options, given: Any, name: str) -> _Options:
    """Return a copy of ``options`` updated with the values in ``given``, and validate it recursively."""
    declaring: Any = type(options)
    declared = annotations_of(declaring)
    if not isinstance(given, Mapping):
        raise InvalidTypeError(f'{name} must be a section, got {given!r}.')
    for key in given:
        if key not in declared:
            hint = nearest(key, declared) or f' Valid options are {", ".join(declared)}.'
            raise InvalidValueError(f'{name}.{key}: unknown option.{hint}')
    values = {**vars(options), **given}
    for key, value in values.items():
        where, old, section = f'{name}.{key}', getattr(options, key), _section_in(declared[key])
        if section is None:
            values[key] = _checked(where, value, declared[key])
        elif isinstance(value, section):
            values[key] = _merged(value, {}, where)
        elif value is not None:
            values[key] = _merged(section() if old is None or issubclass(section, Weights) else old, value, where)
        elif type(None) not in get_args(declared[key]):  # the section is required, so ~ means the preset's value
            values[key] = _merged(old, {}, where)
    _check(merged := declaring(**values), name)
    return merged


def _section_in(annotation: Any) -> type[Any] | None:
    """Return the dataclass in an annotation of the form ``X`` or ``X | None``, or None if there is no dataclass."""
    classes = (each for each in (annotation, *get_args(annotation)) if isinstance(each, type))
    return next((each for each in classes if dataclasses.is_dataclass(each)), None)


def _checked(name: str, value: Any, annotation: Any) -> Any:
    """Validate an option value and return it. A [low, high] range must be in order and is returned as a tuple."""
    check_value(name, value, annotation)
    if get_origin(annotation) is not tuple:
        return value
    low, high = value
    if low > high:
        raise InvalidValueError(f'{name} must be in ascending order, got [{low}, {high}]. Use [{high}, {low}].')
    return low, high


def _check(options: Any, name: str) -> None:
    """Check that the options in a section are consistent with each other."""
    if isinstance(options, Weights) and not options.as_mapping():
        known = ', '.join(field.name for field in dataclasses.fields(options))
        raise InvalidValueError(f'{name} must have a positive weight for at least one of {known}.')
    if isinstance(options, (BlurOptions, SincOptions)) and not all(side % 2 for side in options.size):
        raise InvalidValueError(f'{name}.size must be a range of odd numbers, got {list(options.size)}.')
    if isinstance(options, ResizeOptions):
        low, high = options.factor
        for direction, fits in (('up', high >= 1), ('down', low <= 1)):
            if getattr(options.directions, direction) and not fits:
                raise InvalidValueError(
                    f'{name}.directions.{direction} must be 0, because the factor range {list(options.factor)} does '
                    f'not allow {direction}scaling.'
                )
    if isinstance(options, VideoOptions):
        for codec in options.codecs.as_mapping():
            check_codec(codec, f'{name}.codecs.{codec}')
