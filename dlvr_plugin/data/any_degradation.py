"""Parsing and logging of the ``degradation`` option, which selects a deterministic or a realistic degradation."""

from collections.abc import Mapping
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidTypeError
from dlvr_plugin.data.degradations import Degradation
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.presets import read_options

AnyDegradation = Degradation | RealisticDegradation


def read_degradation(options: str | Mapping[str, Any], *, scale: int, name: str = 'degradation') -> AnyDegradation:
    """Build a deterministic or realistic degradation from the value of the ``degradation`` option.

    The value is either a type name, such as 'BI' or 'realistic', or a mapping with a ``type`` key and parameters. See
    ``Degradation`` and ``RealisticOptions`` for the parameters.

    Raises:
        InvalidValueError: A key is unknown or a value is out of range.
        InvalidTypeError: A value has the wrong type.
    """
    if not isinstance(options, str | Mapping):
        raise InvalidTypeError(f'{name} must be a type name or a section with a type key, got {options!r}.')
    section = {'type': options} if isinstance(options, str) else options
    if section.get('type') == 'realistic':
        # Unlike from_options, this leaves unused options to the checks of the run, which can allow them.
        return RealisticDegradation(options=read_options(section, name), scale=scale)
    return Degradation.from_options(section, scale=scale, name=name)


def log_degradation(dataset: str, degradation: AnyDegradation, *, is_default: bool) -> None:
    """Log the degradation that a dataset uses to generate its low-quality frames."""
    if isinstance(degradation, RealisticDegradation):
        kind = f'realistic, preset {degradation.options.preset}'
    else:
        details = {
            'BI': 'bicubic',
            'BD': f'sigma {degradation.sigma}',
            'BD_centered': 'Gaussian',
            'motion_blur': f'{degradation.num_frame} frames',
        }
        kind = f'{degradation.type} ({details[degradation.type]})'
    default = ' This is the default. Set the degradation option to change it.' if is_default else ''
    get_logger().info(
        f'{dataset}: low-quality frames are generated on the fly. Degradation: {kind}, x{degradation.scale}.{default}'
    )
