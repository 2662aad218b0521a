"""Localized text for the study page, loaded from bundled translations or custom YAML files."""

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

import yaml

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.core.names import nearest

_SHIPPED = Path(__file__).with_name('texts')
_MAX_BYTES, _MAX_LENGTH = 2**16, 4000
_LANGUAGE = re.compile(r'[a-z]{2,3}(-[A-Za-z0-9]{2,8})*')  # the subset of BCP 47 that the page needs
_PLACEHOLDER = re.compile(r'{\w*}')


def shipped_languages() -> list[str]:
    """Return the codes of the bundled languages.

    >>> shipped_languages()
    ['de', 'en']
    """
    return sorted(path.stem for path in _SHIPPED.glob('*.yml'))


def read_texts(wanted: Sequence[str]) -> dict[str, dict[str, str]]:
    """Load the translations for the user study page.

    Args:
        wanted: Codes of bundled languages or paths to YAML translation files. Each file must map keys to strings and
            include a ``language`` key. Files that customize a bundled language only need the keys they override.

    Returns:
        A nested dict of the form ``{language: {key: text}}``.

    Raises:
        DataError: If a file cannot be read, is missing a key, or contains an unknown key.
    """
    reference = _read_file(_SHIPPED / 'en.yml')
    texts: dict[str, dict[str, str]] = {}
    for name in wanted:
        is_shipped = name in shipped_languages()
        found = _read_file(_SHIPPED / f'{name}.yml' if is_shipped else Path(name))
        language = found['language']
        if not is_shipped:
            _check(name, found, reference)
        base = texts.get(language) or (
            _read_file(_SHIPPED / f'{language}.yml') if language in shipped_languages() else {}
        )
        texts[language] = {**base, **found}
        if missing := [key for key in reference if key not in texts[language]]:
            raise DataError(f'{name} is missing required keys: {", ".join(missing)}. A new language needs all keys.')
    return texts


def _read_file(path: Path) -> dict[str, str]:
    if not path.exists() and not path.suffix:
        raise DataError(
            f'{path} is neither a bundled language ({", ".join(shipped_languages())}) nor an existing file.'
        )
    content = read_regular(path, most_bytes=_MAX_BYTES)
    try:
        found = yaml.safe_load(content)
    except (yaml.YAMLError, UnicodeDecodeError, RecursionError) as error:
        raise DataError(f'{path} is not valid YAML: {" ".join(str(error).split())[:300]}') from error
    if not isinstance(found, dict) or not all(isinstance(each, str) for pair in found.items() for each in pair):
        raise DataError(f'{path} must map each key to a string. Put quotes around numbers, "yes" and "no".')
    if not _LANGUAGE.fullmatch(found.get('language', '')):
        raise DataError(f'{path} must specify a language code, such as "language: en", got {found.get("language")!r}.')
    return found


def _check(path: str, found: Mapping[str, str], reference: Mapping[str, str]) -> None:
    for name, text in found.items():
        if name not in reference:
            raise DataError(f'{path}: unknown key {name}.{nearest(name, reference)}')
        if not text.strip() or len(text) > _MAX_LENGTH:
            raise DataError(
                f'{path}: {name} must be a non-blank string of at most {_MAX_LENGTH} characters, '
                f'got a string of length {len(text)}.'
            )
        if mismatched := set(_PLACEHOLDER.findall(reference[name])) ^ set(_PLACEHOLDER.findall(text)):
            raise DataError(
                f'{path}: {name} must use the same placeholders as the English version. '
                f'Missing or unexpected placeholders: {", ".join(sorted(mismatched))}.'
            )
