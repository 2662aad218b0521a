"""Renders the equations of the documentation site as MathML, so that it needs no scripts from a CDN."""

import re
from typing import Any

from latex2mathml.converter import convert


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Replace each line of the form ``$$...$$``, which GitHub renders by itself."""
    return re.sub(
        r'^\$\$(.+)\$\$$',
        lambda match: f'<div style="overflow-x: auto; margin: 1em 0">{convert(match[1], display="block")}</div>',
        markdown,
        flags=re.MULTILINE,
    )
