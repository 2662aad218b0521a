"""Rendering of the HTML page for a user study participant.

The server-backed and static versions of the page differ only in where they store the answers.
"""

import base64
import hashlib
from pathlib import Path
from typing import Any

from dlvr_plugin.tools.report.page_template import data_for_page, fill_template, read_parts
from dlvr_plugin.tools.survey.study import FRAMES, Participant, Study

_PARTS = Path(__file__).with_name('page')
_SHARED_SCRIPTS = ('helpers.js', 'viewer.js', 'player.js')
_SCRIPTS = ('texts.js', 'stores.js', 'recording.js', 'survey.js')
_SHARED_STYLES = ('base.css', 'viewer.css')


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
