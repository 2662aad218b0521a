"""Saved option files: their encoding, and the values that name something that has moved."""

import json
import locale
import os
import re
from contextlib import suppress
from pathlib import Path

WHERE_TO_FIND_T = 'The changelog shows where to get an earlier bundled T.'
"""The advice for a run whose options select the bundled T, if that T has changed since the run started."""

_HEADERS = re.compile(rb'(# GENERATE TIME: .*\n# CMD:\r?\n# .*\n\r?\n)+')


def upgrade_option_file(content: bytes) -> bytes:
    """Convert the copy of an option file in an experiment folder to UTF-8. Other files are not changed.

    A copy consists of headers and the bytes of the user's file, which up to 0.11 could be in the locale's encoding.
    The headers may have another encoding, so they become empty lines.
    """
    if headers := _HEADERS.match(content):
        body = content[headers.end() :]
        # Only getencoding, which Python 3.11 added, ignores the UTF-8 mode that the subprocesses of a sweep run in.
        for encoding in (json.detect_encoding(body), getattr(locale, 'getencoding', locale.getpreferredencoding)()):
            with suppress(UnicodeDecodeError):
                return b'\n' * headers[0].count(b'\n') + body.decode(encoding).encode()
    return content


def upgrade_weights_path(path: str | Path) -> str:
    """Return the model name for the path that a bundled model had up to 0.11. Other values are not changed."""
    file = Path(str(path))
    is_former = file.parts[-4:-1] == ('dlvr_plugin', 'inference', 'bundled') and not os.path.lexists(file)
    return file.stem if is_former else str(path)
