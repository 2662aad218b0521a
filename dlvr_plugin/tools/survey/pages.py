"""The localized pages of a user study, their static hosting, and the import of signed answer files."""

import base64
import hashlib
import hmac
import re
from collections.abc import Iterable, Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.core.names import nearest
from dlvr_plugin.tools.report.report_page import data_for_page, fill_template, read_parts
from dlvr_plugin.tools.survey.answers import Answer, AnswerStore, parse_json, read_answer
from dlvr_plugin.tools.survey.study import FRAMES, Participant, Study

_SHIPPED = Path(__file__).with_name('texts')
_MAX_BYTES, _MAX_LENGTH = 2**16, 4000
_LANGUAGE = re.compile(r'[a-z]{2,3}(-[A-Za-z0-9]{2,8})*')  # the subset of BCP 47 that the page needs
_PLACEHOLDER = re.compile(r'{\w*}')
_PARTS = Path(__file__).with_name('page')
_SHARED_SCRIPTS = ('helpers.js', 'viewer.js', 'player.js')
_SCRIPTS = ('texts.js', 'stores.js', 'recording.js', 'survey.js')
_SHARED_STYLES = ('base.css', 'viewer.css')
_MAX_FILE_BYTES = 2**26
_INDEX = (
    '<!doctype html>\n<meta charset="utf-8">\n<title>Study</title>\n<p>Please open the link that you were given.</p>\n'
)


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


# Rendering of the HTML page for a user study participant.
# The server-backed and static versions of the page differ only in where they store the answers.


def build_page(study: Study, participant: Participant, *, signing_key: str | None = None) -> str:
    """Render a participant's HTML page for a user study.

    To keep the study blind, the page contains no method or clip names, and attention checks are indistinguishable from
    regular questions. With the hex-encoded ``signing_key`` for static hosting, answers are stored in the browser and
    exported as a signed file. Without it, they are submitted to the study server.
    """
    # The data is escaped so that it cannot close its element. The CSP hashes allow only the page's own script to run.
    script = '\n' + read_parts(_SHARED_SCRIPTS) + read_parts(_SCRIPTS, _PARTS)
    style = '\n' + read_parts(_SHARED_STYLES) + read_parts(['survey.css'], _PARTS)
    parts = {
        'policy': (
            f"default-src 'none'; script-src {_hash(script)}; style-src {_hash(style)}; img-src 'self' data:; "
            "connect-src 'self'; base-uri 'none'; form-action 'none'"
        ),
        'title': 'Study',  # the script replaces this with the localized title
        'style': style,
        'script': script,
        'data': data_for_page(collect_data(study, participant, signing_key)),
    }
    return fill_template('survey.html', parts, _PARTS)


def collect_data(study: Study, participant: Participant, signing_key: str | None) -> dict[str, Any]:
    """Return the JSON-serializable data to embed in a participant's study page.

    The page reuses the frame viewer of the HTML report, so the data follows the viewer's format: ``clips`` has one item
    per question, and ``methods`` contains the anonymized options A and B.
    """
    return {
        'study': study.id,
        'token': participant.token,
        'key': signing_key,
        'allow_no_difference': study.allow_no_difference,
        'texts': study.texts,
        'methods': [{'name': 'A'}, {'name': 'B'}],
        'first_shown': [0, 1],
        'clips': [_describe_turn(study, participant, index) for index in range(len(participant.turns))],
    }


def _describe_turn(study: Study, participant: Participant, index: int) -> dict[str, Any]:
    turn = participant.turns[index]
    comparison = study.comparisons[turn.comparison]
    sides = [study.stimuli[comparison.first], study.stimuli[comparison.second]]
    if turn.swapped:
        sides.reverse()
    return {
        'id': study.turn_id(participant.token, index),
        'practice': comparison.kind == 'practice',
        'mode': comparison.mode,
        'size': sides[0].size,
        'frame_rate': sides[0].frame_rate,
        'frames': list(range(len(sides[0].files))),
        'methods': [{'urls': [f'{FRAMES}/{name}' for name in side.files]} for side in sides],
    }


def _hash(content: str) -> str:
    return f"'sha256-{base64.b64encode(hashlib.sha256(content.encode()).digest()).decode()}'"


def write_pages(study: Study, site: Path) -> None:
    """Write one page per participant, plus an ``index.html`` that prevents web servers from listing the folder."""
    for participant in study.participants:
        page = build_page(study, participant, signing_key=study.signing_key(participant.token))
        write_atomic(site / f'{participant.token}.html', page.encode(), sync=False)
    write_atomic(site / 'index.html', _INDEX.encode(), sync=False)


class Collected(NamedTuple):
    """The result of importing an answer file.

    ``num_known`` counts the answers that were already in the database. ``refused`` is the reason the file was rejected,
    or an empty string.
    """

    file: Path
    num_stored: int = 0
    num_known: int = 0
    refused: str = ''


def collect_files(store: AnswerStore, files: Iterable[Path]) -> list[Collected]:
    """Import answer files into the database. Each file is imported atomically."""
    return [_collect(store, file) for file in files]


def _collect(store: AnswerStore, file: Path) -> Collected:
    try:
        participant, language, answers = _read_signed(store.study, file)
    except DataError as error:
        return Collected(file, refused=str(error))
    outcomes = store.add_all(participant.token, language, answers)
    if outcomes['refused']:
        problem = f'{outcomes["refused"]} answers conflict with the answers already stored for this participant'
        return Collected(file, refused=problem)
    return Collected(file, outcomes['stored'], outcomes['known'])


def _read_signed(study: Study, file: Path) -> tuple[Participant, str, list[Answer]]:
    signed = parse_json(read_regular(file, most_bytes=_MAX_FILE_BYTES))
    if not isinstance(signed, Mapping) or not all(isinstance(signed.get(key), str) for key in ('payload', 'signature')):
        raise DataError('invalid answer file: missing payload or signature')
    content = parse_json(signed['payload'])
    if not isinstance(content, Mapping) or content.get('study') != study.id:
        raise DataError('the answer file belongs to another study')
    token = content.get('participant')
    participant = study.participant(token) if isinstance(token, str) else None
    if participant is None:
        raise DataError('the answer file contains an unknown participant token')
    payload, given = (signed[key].encode(errors='surrogatepass') for key in ('payload', 'signature'))
    signature = hmac.new(bytes.fromhex(study.signing_key(participant.token)), payload, sha256)
    if not hmac.compare_digest(signature.hexdigest().encode(), given):
        raise DataError('signature verification failed: the answer file may have been modified')
    answers, language = content.get('answers'), content.get('language')
    if not isinstance(answers, list) or not isinstance(language, str) or language not in study.texts:
        raise DataError('invalid answer file: expected a list of answers and a supported language code')
    read = [read_answer(answer, study, participant) for answer in answers]
    if [answer.turn for answer in read] != list(range(len(read))):
        raise DataError('invalid answer file: answers are missing, duplicated or out of order')
    return participant, language, read
