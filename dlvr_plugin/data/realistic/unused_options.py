"""Finds the options of a realistic degradation that another of its options switches off."""

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from dlvr_plugin.data.realistic.options import (
    BlurOptions,
    LastOptions,
    NoiseOptions,
    RealisticOptions,
    ResizeOptions,
    VideoOptions,
)
from dlvr_plugin.data.realistic.presets import PRESETS


class UnusedOption(NamedTuple):
    """An explicit option that has no effect."""

    message: str
    is_certain: bool  # False if the user has also set the switch, as an ablation does


def find_unused(section: Mapping[str, Any], options: RealisticOptions, name: str) -> Iterator[UnusedOption]:
    """Yield the options in ``section`` that have no effect on its result ``options``, unless they repeat the preset."""
    return _find_unused(section, options, PRESETS[options.preset], name)


def _find_unused(given: Mapping[str, Any], options: Any, preset: Any, name: str) -> Iterator[UnusedOption]:
    switches = dict(_switches_of(options))
    for key, written in given.items():
        value, old = getattr(options, key), getattr(preset, key)
        if written is None or value == old:
            continue
        if switch := switches.get(key):
            state = '~' if (setting := getattr(options, switch)) is None else setting
            message = f'{name}.{key} has no effect, because {switch} is {state}. Remove it, or change {name}.{switch}.'
            yield UnusedOption(message, is_certain=switch not in given)
        elif dataclasses.is_dataclass(type(value)):
            yield from _find_unused(written, value, old or type(value)(), f'{name}.{key}')


def _switches_of(options: Any) -> Iterator[tuple[str, str]]:
    """Yield each key of a section that is never read, and the key that causes this. The last cause counts."""
    if isinstance(options, BlurOptions):
        kinds = {kind.partition('_')[0] for kind in options.kinds.as_mapping()}
        users = {'sigma': kinds - {'sinc'}, 'sinc_cutoff': kinds & {'sinc'}}
        users |= {f'{kind}_beta': kinds & {kind} for kind in ('generalized', 'plateau')}
        yield from ((key, 'kinds') for key, each in users.items() if not each)
    elif isinstance(options, ResizeOptions) and not (options.directions.up or options.directions.down):
        yield 'factor', 'directions'
    elif isinstance(options, NoiseOptions):
        weights = {'sigma': options.kinds.gaussian, 'poisson_scale': options.kinds.poisson}
        yield from ((key, 'kinds') for key, weight in weights.items() if not weight)
    elif isinstance(options, VideoOptions):
        codecs = options.codecs
        qualities = {'h264_crf': codecs.h264, 'h265_crf': codecs.h265, 'vp9_crf': codecs.vp9}
        qualities['mpeg_quantizer'] = codecs.mpeg2 + codecs.mpeg4
        yield from ((key, 'codecs') for key, weight in qualities.items() if not weight)
        if [*codecs.as_mapping()] == ['vp9']:
            yield 'b_frames', 'codecs'
        if options.by_bit_rate in (0, 1):
            yield from ((key, 'by_bit_rate') for key in (qualities if options.by_bit_rate else ['bits_per_pixel']))
    elif isinstance(options, LastOptions) and not (options.jpeg or options.video):
        yield 'resize_last', 'jpeg'
    if getattr(options, 'probability', 1) == 0:
        yield from ((key, 'probability') for key in vars(options) if key != 'probability')
