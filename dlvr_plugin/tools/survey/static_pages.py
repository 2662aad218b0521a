"""Static hosting for user studies: generate one page per participant and import their signed answer files."""

import hmac
from collections.abc import Iterable, Mapping
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.tools.survey.answer_record import Answer, parse_json, read_answer
from dlvr_plugin.tools.survey.answers import AnswerStore
from dlvr_plugin.tools.survey.page_template import build_page
from dlvr_plugin.tools.survey.study import Participant, Study

_MAX_FILE_BYTES = 2**26
_INDEX = (
    '<!doctype html>\n<meta charset="utf-8">\n<title>Study</title>\n<p>Please open the link that you were given.</p>\n'
)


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
