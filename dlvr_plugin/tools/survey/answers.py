"""Validates the untrusted answers of a user study, and stores them in SQLite before they are acknowledged."""

import json
import sqlite3
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple

from annotated_types import Len
from pydantic import BaseModel, Strict, StringConstraints

from dlvr_plugin.core.declarations import Range
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.scoring.evaluation_file import read_content
from dlvr_plugin.tools.survey.study import STUDY, Participant, Study, read_study

MOST_BYTES = 2**16
"""Maximum size of an answer in bytes. The events for a few hundred switches use about a tenth of this limit."""
_Pixels = Annotated[float, Range(minimum=0, maximum=1e5)]
_Fraction = Annotated[float, Range(minimum=0, maximum=1)]
_Time = Annotated[float, Range(minimum=0, maximum=1e9)]
_Action = Literal['switch', 'zoom', 'pan', 'play', 'pause', 'hide', 'show']
_Event = Annotated[tuple[_Time, _Action, Literal['key', 'button', 'picture', '']], Strict(False)]
"""A UI event: milliseconds since the images were displayed, the action, and the input method."""
ANSWERS = 'answers.sqlite'
Outcome = Literal['stored', 'known', 'refused']
"""Result of adding an answer: newly stored, a resent duplicate, or rejected as conflicting or out of order."""
_SCHEMA = """
CREATE TABLE study (id TEXT NOT NULL, sha256 TEXT NOT NULL);
CREATE TABLE consents (participant TEXT PRIMARY KEY, language TEXT NOT NULL, received REAL NOT NULL);
CREATE TABLE answers (
    participant TEXT NOT NULL, turn INTEGER NOT NULL, submission TEXT NOT NULL, choice TEXT NOT NULL,
    received REAL NOT NULL, record TEXT NOT NULL, PRIMARY KEY (participant, turn)
);
"""
_WAIT_SECONDS = 30.0  # timeout for another process to release the write lock


class _Entry(BaseModel, extra='forbid', strict=True):
    """Base model that requires all declared fields and rejects unknown ones."""


class _Screen(_Entry):
    """Screen and window sizes, in CSS pixels."""

    width: _Pixels
    height: _Pixels
    window_width: _Pixels
    window_height: _Pixels
    pixel_ratio: Annotated[float, Range(minimum=0, maximum=100)]


class _View(_Entry):
    """Zoom and pan state of the image viewer.

    ``scale`` is the number of screen pixels per image pixel. ``x`` and ``y`` are the coordinates of the viewport
    center, normalized by the image size.
    """

    scale: Annotated[float, Range(minimum=0, maximum=1e4)]
    x: _Fraction
    y: _Fraction


class _Sent(_Entry):
    """Schema of a submitted answer. ``seconds`` is the response time, measured from when the images were displayed."""

    turn: str
    submission: Annotated[str, StringConstraints(pattern='^[0-9a-f]{32}$')]
    choice: Literal['a', 'b', 'none']
    seconds: Annotated[float, Range(minimum=0, maximum=1e6)]
    switches: Annotated[int, Range(minimum=0, maximum=10**6)]
    events: Annotated[list[_Event], Len(0, 1000)]
    means: Literal['key', 'button']
    screen: _Screen
    view: _View
    language: str


class Answer(NamedTuple):
    """A validated answer."""

    turn: int  # zero-based index of the participant's turn
    submission: str  # idempotency key, so that a resent answer is counted only once
    choice: str  # 'a', 'b', or 'none' for no difference
    record: dict[str, Any]  # timing, interaction and display details; see ``_Sent``


def parse_json(content: bytes | str) -> Any:
    """Parse untrusted JSON. Raise DataError if it is invalid or nested too deeply."""
    try:
        return json.loads(content)
    except (ValueError, RecursionError) as error:
        raise DataError(f'failed to parse JSON ({type(error).__name__})') from error


def read_answer(content: Any, study: Study, participant: Participant) -> Answer:
    """Validate a participant's submission and return it as an ``Answer``.

    Raises:
        DataError: If the submission is malformed or refers to a question not assigned to this participant.
    """
    read_content(content, _Sent, is_strict=False)  # the model itself is strict, except that lists may replace tuples
    if content['choice'] == 'none' and not study.allow_no_difference:
        raise DataError('the answer "none" (no difference) is not allowed in this study')
    if content['language'] not in study.texts:
        raise DataError('invalid answer: the language is not supported by this study')
    turns = {study.turn_id(participant.token, index): index for index in range(len(participant.turns))}
    if content['turn'] not in turns:
        raise DataError('invalid answer: the question was not assigned to this participant')
    record = {name: content[name] for name in _Sent.model_fields if name not in ('turn', 'submission', 'choice')}
    return Answer(turns[content['turn']], content['submission'], content['choice'], record)


class Progress(NamedTuple):
    """A participant's progress: whether they have consented, and how many answers they have given."""

    consented: bool
    answered: int


class StoredAnswer(NamedTuple):
    """An answer loaded from the database.

    ``turn`` is the zero-based index of the question, and ``received`` is a Unix timestamp in seconds.
    """

    participant: str
    turn: int
    choice: str
    received: float
    record: dict[str, Any]


class AnswerStore:
    """Database of a study's answers that is safe to use from multiple threads and processes.

    Raises:
        DataError: If the study file or the database is missing or corrupt, or if the study file was modified after
            the study was created.
    """

    def __init__(self, folder: Path) -> None:
        self.study, digest = read_study(folder)
        self.path = folder / ANSWERS
        if not self.path.is_file():
            raise DataError(f'{self.path} does not exist. Restore it from a backup, or recreate the study.')
        self._lock = threading.Lock()
        try:
            self._connection = _connect(self.path)
            found = self._connection.execute('SELECT id, sha256 FROM study').fetchall()
        except sqlite3.DatabaseError as error:
            raise DataError(f'Failed to read {self.path}: {error}. Restore the file from a backup.') from error
        if found != [(self.study.id, digest)]:
            self._connection.close()
            raise DataError(
                f'{folder / STUDY} was modified after the study was created. The comparisons and exclusion rules '
                'cannot be changed. Restore the original file, or create a new study.'
            )

    @staticmethod
    def create(folder: Path, study: Study, digest: str) -> None:
        """Create an empty answer database for a study. ``digest`` is the SHA-256 of the study file."""
        connection = _connect(folder / ANSWERS)
        connection.executescript(_SCHEMA)
        connection.execute('INSERT INTO study VALUES (?, ?)', (study.id, digest))
        connection.close()
        (folder / ANSWERS).chmod(0o600)

    def close(self) -> None:
        """Close the database connection."""
        self._connection.close()

    def progress(self, participant: str) -> Progress:
        """Return a participant's consent status and number of answers."""
        with self._lock:
            consents = self._connection.execute('SELECT 1 FROM consents WHERE participant = ?', (participant,))
            return Progress(consents.fetchone() is not None, self._count(participant))

    def consent(self, participant: str, language: str) -> None:
        """Record a participant's consent, unless it is already recorded."""
        with self._transaction():
            self._add_consent(participant, language)

    def add(self, participant: str, answer: Answer) -> Outcome:
        """Store an answer and flush it to disk. Out-of-order answers are rejected."""
        with self._transaction():
            return self._add(participant, answer)

    def add_all(self, participant: str, language: str, answers: Sequence[Answer]) -> dict[Outcome, int]:
        """Store a participant's answers in a single transaction, rolling back if any answer is rejected.

        Returns:
            A dict with the number of new, duplicate and rejected answers under the keys ``stored``, ``known`` and
            ``refused``, respectively.
        """
        outcomes: dict[Outcome, int] = {'stored': 0, 'known': 0, 'refused': 0}
        with self._transaction() as connection:
            self._add_consent(participant, language)
            for answer in answers:
                outcomes[self._add(participant, answer)] += 1
            if outcomes['refused']:
                connection.execute('ROLLBACK')
                outcomes['stored'] = 0
        return outcomes

    def read(self) -> list[StoredAnswer]:
        """Return all answers, sorted by participant and question index."""
        with self._lock:
            rows = self._connection.execute(
                'SELECT participant, turn, choice, received, record FROM answers ORDER BY participant, turn'
            ).fetchall()
        return [
            StoredAnswer(participant, turn, choice, received, json.loads(record))
            for participant, turn, choice, received, record in rows
        ]

    def _add_consent(self, participant: str, language: str) -> None:
        self._connection.execute(
            'INSERT OR IGNORE INTO consents VALUES (?, ?, ?)', (participant, language, time.time())
        )

    def _add(self, participant: str, answer: Answer) -> Outcome:
        known = self._connection.execute(
            'SELECT submission FROM answers WHERE participant = ? AND turn = ?', (participant, answer.turn)
        ).fetchone()
        if known is not None:
            return 'known' if known[0] == answer.submission else 'refused'
        if answer.turn != self._count(participant):
            return 'refused'
        record = json.dumps(answer.record, ensure_ascii=False)
        row = (participant, answer.turn, answer.submission, answer.choice, time.time(), record)
        self._connection.execute('INSERT INTO answers VALUES (?, ?, ?, ?, ?, ?)', row)
        return 'stored'

    def _count(self, participant: str) -> int:
        counted = self._connection.execute('SELECT COUNT(*) FROM answers WHERE participant = ?', (participant,))
        return int(counted.fetchone()[0])

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """Context manager for an exclusive write transaction that is rolled back on error."""
        with self._lock, self._connection:
            self._connection.execute('BEGIN IMMEDIATE')
            yield self._connection


def _connect(path: Path) -> sqlite3.Connection:
    # isolation_level=None disables implicit transactions, so they start and end only with explicit statements.
    connection = sqlite3.connect(path, timeout=_WAIT_SECONDS, isolation_level=None, check_same_thread=False)
    connection.execute('PRAGMA journal_mode = WAL')
    connection.execute('PRAGMA synchronous = FULL')  # commits survive a power failure as well as a process crash
    return connection
