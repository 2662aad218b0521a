"""Tells a user's own top-level key, such as ``notes``, from a misspelled or misplaced option."""

from collections.abc import Mapping
from difflib import get_close_matches
from typing import Any

from dlvr_plugin.options.run import run_options
from dlvr_plugin.options.yaml_reader import typed_sections

_SECTIONS = (('train',), ('path',), ('val',), ('logger',), ('network_g',), ('datasets', 'train'))
_FLAGS = ('auto_resume', 'launcher', 'debug')  # only the command line sets these
_MIN_SIMILARITY, _MIN_NESTED_SIMILARITY = 0.75, 0.85  # among so many nested options, most words have a loose match


def resembles_option(opt: Mapping[Any, Any], name: str | int) -> bool:
    """Return True if an unknown top-level key is spelled like an option of any section, or contains options."""
    text, value = str(name).lower(), opt[name]
    top, nested = [*run_options(True).merged().options, *_FLAGS], set[str]()
    for key in _SECTIONS:
        schema: Any = run_options(True)
        for part in key:
            schema = schema and getattr(schema.find_in(opt, part), 'section', None)
        nested.update(schema.merged().options if schema else ())
    if any(typed_sections([value])) or (isinstance(value, Mapping) and value.keys() & nested - {*top}):
        return True
    if get_close_matches(text, top, 1, _MIN_SIMILARITY) or get_close_matches(text, nested, 1, _MIN_NESTED_SIMILARITY):
        return True
    return any(f'_{text}_' in f'_{each}_' for each in top)  # such as seed for manual_seed
