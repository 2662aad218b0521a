"""Gives BasicSR's scripts the dataset errors of the ``dlvr`` commands.

A fork's dataset may accept other layouts, so the layout is blamed only after the dataset has failed or is unusable.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.options.locations import name_apart
from dlvr_plugin.options.yaml_reader import advise_on_missing, dotted
from dlvr_plugin.runs.checks.dataset_layout import build_paired, check_layout, pairs_by_position
from dlvr_plugin.runs.checks.sample_errors import missing_option


def build_explained_dataset(
    build: Callable[..., Any], options: Mapping[str, Any], /, *args: Any, run_options: Mapping[str, Any], **kwargs: Any
) -> Any:
    """Call the script's ``build_dataset``. Raise UserError for a missing option, or mismatched or empty test data."""
    is_unused = options.get('phase') != 'train' and run_options.get('val') is None
    section = str(next((key for key, each in run_options['datasets'].items() if each is options), options.get('phase')))
    try:
        if is_unused:
            return build(options, *args, **kwargs)
        dataset = build_paired(lambda given: build(given, *args, **kwargs), options)
    except (LookupError, TypeError, AttributeError, AssertionError, ValueError, OSError, RuntimeError) as error:
        if isinstance(error, UserError) or not (name := _find_missing(options, error)):
            if problem := _find_layout_problem(options):
                raise problem from error
            if isinstance(error, AssertionError) and str(error).partition(' ')[0] in options:
                raise InvalidValueError(f'datasets.{section}.{error}') from error  # BasicSR starts with the key
            raise
        key = ('datasets', section, name)
        raise InvalidValueError(
            f'{dotted(key)} is missing, but {options.get("type", "BasicSR")} requires it.{advise_on_missing(key)}'
        ) from error
    if pairs_by_position(options) and (problem := _find_layout_problem(options)):
        get_logger().warning(f'{options["name"]}: {problem} Continuing with the clips that BasicSR pairs by position.')
    elif options.get('phase') == 'train' and (problem := _find_layout_problem(options)):
        get_logger().warning(f'{options.get("name")}: {problem} Continuing, but such a sample will abort the run.')
    if run_options['datasets'].get(section) is options:
        name_apart(dataset, section, run_options['datasets'])
    return dataset


def _find_layout_problem(options: Mapping[str, Any]) -> UserError | None:
    with suppress(KeyError, TypeError, AttributeError, OSError):  # the check expects validated options
        try:
            check_layout(options)
        except UserError as error:
            return error
    return None


def _find_missing(options: Mapping[str, Any], error: Exception) -> str | None:
    if isinstance(error, KeyError):
        return name if (name := missing_option(error)) not in options else None
    unset = [name for name in ('dataroot_gt', 'dataroot_lq') if options.get(name, '') is None]
    # An image dataset takes None for the current folder, and then finds a different number of images.
    return unset[0] if unset and re.search('NoneType|different number', str(error)) else None
