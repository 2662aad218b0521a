"""MkDocs hooks that make the site self-contained: they render equations as MathML, and add the CSV files."""

import re
from pathlib import Path
from typing import Any

from latex2mathml.converter import convert
from mkdocs.structure.files import File, Files

ROOT = Path(__file__).resolve().parents[1]


def on_files(files: Files, config: Any) -> None:
    """Copy the benchmark's results into the site."""
    for path in ROOT.glob('scripts/benchmarks/quality/results/**/*.csv'):
        files.append(File.generated(config, path.relative_to(ROOT).as_posix(), abs_src_path=str(path)))


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Convert each ``$$...$$`` equation line to MathML. GitHub renders this syntax natively, but MkDocs does not."""
    return re.sub(
        r'^\$\$(.+)\$\$$',
        lambda match: f'<div style="overflow-x: auto; margin: 1em 0">{convert(match[1], display="block")}</div>',
        markdown.replace('](../scripts/', '](scripts/'),
        flags=re.MULTILINE,
    )
