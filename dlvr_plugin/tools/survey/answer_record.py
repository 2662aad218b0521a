"""Strict validation of the answers submitted by the study page, which are untrusted input."""

import json
from typing import Annotated, Any, Literal, NamedTuple

from annotated_types import Len
from pydantic import BaseModel, Strict, StringConstraints

from dlvr_plugin.core.declarations import Range
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.scoring.evaluation_check import read_content
from dlvr_plugin.tools.survey.study import Participant, Study

MOST_BYTES = 2**16
"""Maximum size of an answer in bytes. The events for a few hundred switches use about a tenth of this limit."""

_Pixels = Annotated[float, Range(minimum=0, maximum=1e5)]
_Fraction = Annotated[float, Range(minimum=0, maximum=1)]
_Time = Annotated[float, Range(minimum=0, maximum=1e9)]
_Action = Literal['switch', 'zoom', 'pan', 'play', 'pause', 'hide', 'show']
_Event = Annotated[tuple[_Time, _Action, Literal['key', 'button', 'picture', '']], Strict(False)]
"""A UI event: milliseconds since the images were displayed, the action, and the input method."""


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
