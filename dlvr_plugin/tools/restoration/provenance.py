"""Provenance tags, which identify restored outputs by embedding hashes of the input and the options.

Videos store the hashes in the encoder tag of the video stream, the only field that MP4, MOV and Matroska all support.
PNG frames store them in the Software field.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from dlvr_plugin.data.clips.own_outputs import Mark

_INPUT_KEYS = ('input', 'time_base')
_OUTPUT_KEYS = ('video_result', 'frames_result')


def mark_of(parameters: Mapping[str, Any], without: Sequence[str] = ()) -> Mark:
    """Compute the provenance tag of an output from the job parameters and the excluded stream types (``without``)."""
    of_input = {name: value for name, value in parameters.items() if name in _INPUT_KEYS}
    options = {name: value for name, value in parameters.items() if name not in (*_INPUT_KEYS, *_OUTPUT_KEYS)}
    if without:
        options['without'] = list(without)
    return Mark(_hash(of_input), _hash(options))


def _hash(values: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:12]
