"""Gives BasicSR's scripts the dataset checks of the ``dlvr`` commands, although they do not validate the options."""

import re
from collections.abc import Callable, Mapping
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.options.locations import name_apart
from dlvr_plugin.options.yaml_reader import advise_on_missing, dotted
from dlvr_plugin.runs.checks.dataset_layout import BUILD_ERRORS, build_checked_dataset
from dlvr_plugin.runs.checks.sample_errors import missing_option


def build_explained_dataset(
    build: Callable[..., Any], options: Mapping[str, Any], /, *args: Any, run_options: Mapping[str, Any], **kwargs: Any
) -> Any:
    """Like ``build_checked_dataset``, but call the script's ``build_dataset``, and name a missing or wrong option."""
    if options.get('phase') != 'train' and run_options.get('val') is None:  # the script never reads this set
        return build(options, *args, **kwargs)
    section = str(next((key for key, each in run_options['datasets'].items() if each is options), options.get('phase')))

    def build_naming_options(given: Mapping[str, Any]) -> Any:
        try:
            return build(given, *args, **kwargs)
        except BUILD_ERRORS as error:
            if not isinstance(error, UserError) and (name := _find_missing(options, error)):
                key = ('datasets', section, name)
                raise InvalidValueError(
                    f'{dotted(key)} is missing, but {options.get("type", "BasicSR")} requires it.'
                    f'{advise_on_missing(key)}'
                ) from error
            if isinstance(error, AssertionError) and str(error).partition(' ')[0] in options:
                raise InvalidValueError(f'datasets.{section}.{error}') from error  # BasicSR starts with the key
            raise

    dataset = build_checked_dataset(options, run_options, build_naming_options)
    if run_options['datasets'].get(section) is options:
        name_apart(dataset, section, run_options['datasets'])
    return dataset


def _find_missing(options: Mapping[str, Any], error: Exception) -> str | None:
    if isinstance(error, KeyError):
        return name if (name := missing_option(error)) not in options else None
    unset = [name for name in ('dataroot_gt', 'dataroot_lq') if options.get(name, '') is None]
    # An image dataset takes None for the current folder, and then finds a different number of images.
    return unset[0] if unset and re.search('NoneType|different number', str(error)) else None
