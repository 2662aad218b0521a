"""Suggestions for misspelled names, and validation of folder names."""

import unicodedata
from collections.abc import Iterable
from difflib import SequenceMatcher, get_close_matches
from pathlib import Path

from dlvr_plugin.core.platforms import FORBIDDEN_IN_NAMES
from dlvr_plugin.core.program import project_root

LONGEST_NAME = 221
"""The maximum length of a run or dataset name, in bytes. File names allow 255, and prefixes and suffixes use 34."""

BACKSLASH_HINT = (
    ' In YAML, a backslash inside double quotes starts an escape sequence. Put Windows paths in single quotes, or use '
    'forward slashes.'
)

_UNPRINTABLE = ('Cc', 'Cs', 'Zl', 'Zp')  # Unicode categories: controls, surrogates, line and paragraph separators


def shorten(text: str, most: int = 60) -> str:
    """Truncate a string to ``most`` characters, ending with an ellipsis, for use in an error message."""
    return text if len(text) <= most else f'{text[: most - 3]}...'


def nearest(name: object, known: Iterable[object]) -> str:
    """Return a "Did you mean" hint with the closest known names, or an empty string if none is close.

    >>> nearest('warmup_itr', ['warmup_iter', 'total_iter'])
    ' Did you mean warmup_iter?'
    """
    by_text = {str(each): each for each in known}
    text = str(name)
    near = get_close_matches(text, by_text) or [each for each in by_text if each.lower() == text.lower()]
    ratios = [SequenceMatcher(a=each, b=text).ratio() for each in near]
    near = [each for each, ratio in zip(near, ratios, strict=True) if ratio == ratios[0]]
    return f' Did you mean {" or ".join(near)}?' if near else ''


def nearest_beside(path: Path) -> str:
    """Return a "Did you mean" hint for a missing path, searching the project root and the path's parent folder."""
    if any(character < ' ' for character in str(path)):
        return BACKSLASH_HINT
    root = project_root()
    if not path.is_absolute() and (root / path).exists():
        return f' Did you mean {root / path}?'
    siblings = [each.name for each in path.parent.iterdir()] if path.parent.is_dir() else []
    return nearest(path.name, (name for name in siblings if name.startswith('.') == path.name.startswith('.')))


def why_not_a_folder(name: str) -> str:
    """Return the reason why a name is not a valid folder or file name, or an empty string if it is valid.

    >>> why_not_a_folder('../elsewhere')
    'it contains the path separator /'
    """
    unprintable = next((each for each in name if unicodedata.category(each) in _UNPRINTABLE), None)
    separator = next((each for each in name if each in '/\\'), None)
    if not name:
        return 'it is empty'
    if separator is not None:
        return f'it contains the path separator {separator}'
    if unprintable is not None:
        return f'it contains the control character {unprintable!a}'
    if forbidden := next((each for each in name if each in FORBIDDEN_IN_NAMES), None):
        return f'it contains {forbidden}, which Windows does not allow in file names'
    if name.startswith('.'):
        return 'it starts with a dot, which is reserved for hidden and temporary files'
    if name != name.strip():
        return 'it starts or ends with a space'
    if len(name) > LONGEST_NAME:
        return f'it is {len(name)} characters long'
    if (num_bytes := len(name.encode())) > LONGEST_NAME:
        return f'it is {num_bytes} bytes long in UTF-8, and the limit is {LONGEST_NAME}'
    return ''
