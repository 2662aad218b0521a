"""MkDocs hook that renders equations as MathML, so the documentation site does not need scripts from a CDN."""

import re
from typing import Any

from latex2mathml.converter import convert


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Convert each ``$$...$$`` equation line to MathML. GitHub renders this syntax natively, but MkDocs does not."""
    return re.sub(
        r'^\$\$(.+)\$\$$',
        lambda match: f'<div style="overflow-x: auto; margin: 1em 0">{convert(match[1], display="block")}</div>',
        markdown,
        flags=re.MULTILINE,
    )
