"""The ``study.json`` file, which defines a study's comparisons, exclusion rules and per-participant trial sequences.

Keep this file hidden from participants: it reveals which method produced each image, and it contains the secret key
used to anonymize file names and sign answers.
"""

import dataclasses
import hashlib
import hmac
import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Literal, NamedTuple

from dlvr_plugin.core.declarations import NOT_NEGATIVE, Range, check_fields
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import read_json, read_regular
from dlvr_plugin.tools.scoring.evaluation_file import read_content

STUDY, SITE, FRAMES = 'study.json', 'site', 'frames'
FORMAT = 1

Mode = Literal['toggle', 'side']
"""Presentation mode: toggle between the two images in place, or show them side by side."""

Kind = Literal['trial', 'same', 'bicubic', 'practice']
"""Comparison type: two methods, an identical-image check, an original vs. bicubic check, or a practice trial.

The original in a bicubic check is the ground truth if available, and otherwise a method's result.
"""


@dataclass(frozen=True, kw_only=True)
class Rules:
    """Rules for excluding answers. They are fixed when the study is created."""

    # Minimum number of switches between the two images in toggle mode.
    min_switches: Annotated[int, NOT_NEGATIVE] = 1
    # Minimum response time in seconds, measured from when the images are displayed.
    min_seconds: Annotated[float, Range(minimum=0, maximum=3600)] = 1.0
    # All answers from a participant who fails more attention checks than this are excluded.
    max_failed_checks: Annotated[int, NOT_NEGATIVE] = 0

    def __post_init__(self) -> None:
        check_fields(self)


@dataclass(frozen=True, kw_only=True)
class Stimulus:
    """An image or clip that is shown to participants."""

    size: tuple[int, int]  # height and width
    frame_rate: float | None  # frames per second, or None for a still image
    files: tuple[str, ...]  # anonymized file names in the frames folder, in playback order


@dataclass(frozen=True, kw_only=True)
class Comparison:
    """A pair of stimuli to compare."""

    kind: Kind
    mode: Mode
    pair: int | None  # index of the method pair, or None if this is not a trial
    clip: str
    frame: int | None  # frame index, or None for the whole clip
    first: int  # stimulus index of the pair's first method, or of the original in a bicubic check
    second: int  # index of the other stimulus


class Turn(NamedTuple):
    """A single question shown to a user study participant.

    Attributes:
        comparison: Index into ``Study.comparisons``.
        swapped: If True, the comparison's second image or clip is shown as option A (on the left).
    """

    comparison: int
    swapped: bool


@dataclass(frozen=True, kw_only=True)
class Participant:
    """A study participant and the sequence of questions assigned to them."""

    token: str  # identifies and authenticates the participant; anyone who has it can answer
    turns: tuple[Turn, ...]  # in presentation order


@dataclass(frozen=True, kw_only=True)
class Study:
    """The contents of ``study.json``."""

    id: str
    key: str  # secret, hexadecimal
    seed: int
    name: str  # name of the evaluation
    picture: str  # description of the image encoding, printed below the result tables
    allow_no_difference: bool  # whether a third answer is offered
    rules: Rules
    pairs: tuple[tuple[str, str], ...]  # names of the methods that are compared
    stimuli: tuple[Stimulus, ...]
    comparisons: tuple[Comparison, ...]
    participants: tuple[Participant, ...]
    texts: Mapping[str, Mapping[str, str]]

    def participant(self, token: str) -> Participant | None:
        """Return the participant with this token, or None if the token is unknown."""
        return next((each for each in self.participants if each.token == token), None)

    def turn_id(self, token: str, index: int) -> str:
        """Return the opaque ID that identifies a participant's question on the study page."""
        return derive(self.key, f'turn/{token}/{index}')[:24]

    def signing_key(self, token: str) -> str:
        """Return the hexadecimal key used to sign a participant's answers."""
        return derive(self.key, f'answers/{token}')


def derive(key: str, purpose: str) -> str:
    """Derive an opaque hexadecimal ID or subkey from ``key`` and ``purpose`` with HMAC-SHA256."""
    return hmac.new(bytes.fromhex(key), purpose.encode(), hashlib.sha256).hexdigest()


def format_study(study: Study) -> bytes:
    """Serialize a study to the bytes of ``study.json``."""
    content = {'format': FORMAT, **dataclasses.asdict(study)}
    return (json.dumps(content, ensure_ascii=False, indent=None, separators=(',', ':')) + '\n').encode()


def read_study(folder: Path) -> tuple[Study, str]:
    """Read ``study.json`` from a folder, and return the study and the file's hexadecimal SHA-256 digest.

    Raises:
        DataError: If the file is missing, is not a regular file, is corrupt, or has a different format version.
    """
    path = folder / STUDY
    if not path.exists():
        raise DataError(f'{path} does not exist. Expected {folder} to be the output folder of "dlvr survey make".')
    content = read_json(path)
    if not isinstance(content, dict) or content.pop('format', None) != FORMAT:
        raise DataError(f'{path} is not a valid study file (expected format version {FORMAT}). Recreate the study.')
    try:
        study = read_content(content, Study, is_strict=False)
    except DataError as error:
        raise DataError(f'{path} is corrupt or was edited: {error}. Restore the original file.') from error
    return study, hashlib.sha256(read_regular(path)).hexdigest()
