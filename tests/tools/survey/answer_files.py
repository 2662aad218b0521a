"""Writes the answer files that participants of a static study return."""

import hashlib
import hmac
import json
import re

from tests.tools.survey.helpers import body_of


def write_file(store, path, participant=0, *, choice='a', key=None, **changes):
    """Write a participant's answer file, signed with HMAC (RFC 2104) using the key embedded in their page."""
    study = store.study
    token = study.participants[participant].token
    answers = [body_of(study, token, index, choice) for index in range(len(study.participants[participant].turns))]
    payload = json.dumps({'study': study.id, 'participant': token, 'language': 'en', 'answers': answers, **changes})
    page = (store.path.parent / f'site/{token}.html').read_text()
    key = key or re.search(r'"key": "([0-9a-f]{64})"', page)[1]
    signature = hmac.digest(bytes.fromhex(key), payload.encode(), hashlib.sha256).hex()
    path.write_text(json.dumps({'payload': payload, 'signature': signature}))
    return path
