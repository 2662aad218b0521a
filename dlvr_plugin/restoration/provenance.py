"""By what a result is known again: hashes of the input and of the options that it was made with, in the file itself.

A video has them as the encoder of its video stream, the only place that MP4, MOV and Matroska share; a frame as its
software.
"""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from dlvr_plugin.clips.png_metadata import read_software
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.video.probe import open_video

_MARK = re.compile(r'dlvr ([0-9a-f]{12}) ([0-9a-f]{12})')  # MP4 takes 31 characters
_OF_INPUT = ('input', 'time_base')
_PLACES = ('video_result', 'frames_result')


class Mark(NamedTuple):
    """What a result was made of.

    >>> str(Mark('0123456789ab', 'ba9876543210'))
    'dlvr 0123456789ab ba9876543210'
    """

    source: str  # hash of the input
    options: str  # hash of all else that the result depends on, the network included

    def __str__(self) -> str:
        return f'dlvr {self.source} {self.options}'


def mark_of(parameters: Mapping[str, Any], without: Sequence[str] = ()) -> Mark:
    """Return the mark of results by their parameters, see ``Plan``, and the kinds of streams that they do not have."""
    of_input = {name: value for name, value in parameters.items() if name in _OF_INPUT}
    options = {name: value for name, value in parameters.items() if name not in (*_OF_INPUT, *_PLACES)}
    if without:
        options['without'] = list(without)
    return Mark(_hash(of_input), _hash(options))


def _hash(values: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:12]


def read_mark(path: Path) -> Mark | None:
    """Return the mark of a video, a picture, or a folder of frames; None where it is no result of a restoration."""
    if path.is_dir():
        text = next((read_software(each) for each in sorted(path.glob('[!.]*.png'))), None)
    else:
        text = read_software(path) if path.suffix.lower() == '.png' else _encoder_of(path)
    match = _MARK.fullmatch(text or '')
    return Mark(*match.groups()) if match else None


def _encoder_of(path: Path) -> str | None:
    try:
        with open_video(path) as (_, stream):
            facts = {name.lower(): text for name, text in stream.metadata.items()}  # Matroska has names in capitals
    except DataError:  # no video, or a damaged one
        return None
    return facts.get('encoder')
