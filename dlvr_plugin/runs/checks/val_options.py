"""Finds the options in ``val`` that another option switches off, although they would change the scores."""

from collections.abc import Iterator, Mapping
from typing import Any

from dlvr_plugin.core.registries import METRIC_REGISTRY
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.options.yaml_reader import KeyPath, Problem
from dlvr_plugin.runs.evaluation.measuring import find_spec, specify


def find_switched_off(opt: Mapping[str, Any]) -> list[Problem]:
    """Return a problem for each such option. The types of the options must have been checked."""
    return [Problem(key, message, check='ignored_options') for key, message in _find(opt.get('val') or {})]


def _find(val: Mapping[str, Any]) -> Iterator[tuple[KeyPath, str]]:
    # An explicit chunk_frames: ~ switches chunks off on purpose, for example on the command line.
    if val.get('chunk_overlap') not in (None, ValidationOptions.chunk_overlap) and 'chunk_frames' not in val:
        yield (
            ('val', 'chunk_overlap'),
            f'{val["chunk_overlap"]} has no effect without val.chunk_frames. Set that option, or remove this one.',
        )
    for name, options in (val.get('metrics') or {}).items():
        if options.get('type') not in METRIC_REGISTRY:  # a fork may register it later
            continue
        spec = find_spec(options)  # a user's function has neither settings nor weights
        if 'crop' in spec.settings and options.get('crop_border') and options.get('crop') not in (None, 'border'):
            yield (
                ('val', 'metrics', name, 'crop_border'),
                f'{options["crop_border"]} has no effect with crop: {options["crop"]}. Remove one of the two options.',
            )
        for key in ('weights', 'random_weights'):
            if options.get(key) and spec.weights and not specify(options).weights:
                yield (
                    ('val', 'metrics', name, key),
                    f'{options[key]} has no effect without flow: raft. Set that option, or remove this one.',
                )
