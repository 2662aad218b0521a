"""Error reporting for dataset samples that fail to load, including the paths of the affected files."""

import traceback
from collections.abc import Mapping, Sequence
from typing import Any

from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.names import shorten

_MAX_MESSAGE_LENGTH = 300


def read_sample(dataset: Any, index: int) -> Any:
    """Return ``dataset[index]``. Unexpected exceptions become a DataError that names the sample's files, if listed."""
    try:
        return dataset[index]
    except UserError:
        raise
    except Exception as error:
        if key := missing_option(error):
            raise DataError(f'{type(dataset).__name__} requires the option {key}. Add it to the dataset.') from error
        # BasicSR raises ValueError with a tuple of sentence parts.
        has_parts = error.args and all(isinstance(part, str) for part in error.args)
        text = shorten(' '.join((' '.join(error.args) if has_parts else str(error)).split()), _MAX_MESSAGE_LENGTH)
        raise DataError(
            f'{name_sample(dataset, index)} failed to load ({type(error).__name__}: {text.rstrip(".")}). Fix or remove '
            'the sample. Run dlvr data check OPTION_FILE to list all invalid samples.'
        ) from error


def missing_option(error: Exception) -> str | None:
    """Return the key if an error comes from ``opt[key]``. Other dictionaries, such as an index, also raise KeyError."""
    key, line = str(*error.args[:1]), traceback.extract_tb(error.__traceback__)[-1].line or ''
    return key if isinstance(error, KeyError) and f"opt['{key}']" in line.replace('"', "'") else None


def name_sample(dataset: Any, index: int) -> str:
    """Return a string that identifies a dataset sample in error messages.

    Uses the sample's file paths or key if the dataset follows BasicSR's conventions, and the sample index otherwise.
    """
    for attribute in ('paths', 'keys'):
        entries = getattr(dataset, attribute, None)
        if isinstance(entries, Sequence) and len(entries) == len(dataset):
            entry = entries[index]
            return ' with '.join(dict.fromkeys(map(str, entry.values()))) if isinstance(entry, Mapping) else str(entry)
    return f'Sample {index} of {type(dataset).__name__}'
