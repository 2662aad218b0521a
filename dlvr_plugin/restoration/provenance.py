"""Provenance tags, which identify restored outputs by embedding hashes of the input and the options.

Videos store the hashes in the encoder tag of the video stream, the only field that MP4, MOV and Matroska all support.
PNG frames store them in the Software field.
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

_MARK = re.compile(r'dlvr ([0-9a-f]{12}) ([0-9a-f]{12})')  # MP4 allows 31 characters
_INPUT_KEYS = ('input', 'time_base')
_OUTPUT_KEYS = ('video_result', 'frames_result')


class Mark(NamedTuple):
    """A provenance tag, consisting of hashes of the input and the options that produced an output.

    >>> str(Mark('0123456789ab', 'ba9876543210'))
    'dlvr 0123456789ab ba9876543210'
    """

    source: str  # hash of the input
    options: str  # hash of everything else that affects the output, including the network

    def __str__(self) -> str:
        return f'dlvr {self.source} {self.options}'


def mark_of(parameters: Mapping[str, Any], without: Sequence[str] = ()) -> Mark:
    """Compute the provenance tag of an output from the job parameters and the excluded stream types (``without``)."""
    of_input = {name: value for name, value in parameters.items() if name in _INPUT_KEYS}
    options = {name: value for name, value in parameters.items() if name not in (*_INPUT_KEYS, *_OUTPUT_KEYS)}
    if without:
        options['without'] = list(without)
    return Mark(_hash(of_input), _hash(options))


def _hash(values: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:12]


def read_mark(path: Path) -> Mark | None:
    """Read the provenance tag of a video, image or frame folder. Return None if it is not a restored output."""
    if path.is_dir():
        text = next((read_software(each) for each in sorted(path.glob('[!.]*.png'))), None)
    else:
        text = read_software(path) if path.suffix.lower() == '.png' else _encoder_of(path)
    match = _MARK.fullmatch(text or '')
    return Mark(*match.groups()) if match else None


def _encoder_of(path: Path) -> str | None:
    try:
        with open_video(path) as (_, stream):
            facts = {name.lower(): text for name, text in stream.metadata.items()}  # Matroska uses uppercase tags
    except DataError:  # not a video, or corrupt
        return None
    return facts.get('encoder')
