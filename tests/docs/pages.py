"""Parses the README and the docs into code blocks, inline code, headings and links."""

import re
from dataclasses import dataclass
from pathlib import Path

from tests.helpers import REPOSITORY

PAGES = sorted(
    page
    for folder in ('.', '.github', 'docs', 'options', 'scripts', 'scripts/*')
    for page in REPOSITORY.glob(f'{folder}/*.md')
)
LANGUAGES = ('bash', 'yaml', 'python', 'text', 'bibtex')

_FENCE = re.compile(r'^( *)```(\w*)\n(.*?)^\1```$', re.DOTALL | re.MULTILINE)
_MARK = re.compile(r'<!-- (needs|into|file|line): (.+?) -->')


@dataclass(frozen=True)
class Block:
    """A fenced code block. HTML comments on the line before the fence set the last three attributes.

    Attributes:
        page: Path of the page, relative to the repository.
        line: Line number of the opening fence.
        language: The fence's language tag.
        code: The contents, without the fence's indentation.
        needs: Requirements, from ``<!-- needs: REDS -->``. None if the block runs anywhere.
        into: The option file that a YAML fragment belongs to, from ``<!-- into: options/... -->``.
        recipe: The file that the block creates or extends, from ``<!-- file: ... -->`` or ``<!-- line: ... -->``.
    """

    page: str
    line: int
    language: str
    code: str
    needs: str | None = None
    into: str | None = None
    recipe: str | None = None

    def __str__(self) -> str:
        return f'{self.page}:{self.line}'

    @property
    def commands(self) -> list[str]:
        """The shell commands, with continuation lines joined and comments removed."""
        lines = self.code.replace('\\\n', ' ').splitlines()
        return [line for line in (re.sub(r'(^|\s)#.*', '', line).strip() for line in lines) if line]


def blocks_of(page: Path, text: str | None = None) -> list[Block]:
    """Return the code blocks of a page in order."""
    text = page.read_text(encoding='utf-8') if text is None else text
    found = []
    for match in _FENCE.finditer(text):
        before = text[: match.start()].rstrip().rpartition('\n')[2]
        marks = {mark[1]: mark[2] for mark in _MARK.finditer(before)}
        found.append(
            Block(
                page=page.relative_to(REPOSITORY).as_posix(),
                line=text.count('\n', 0, match.start()) + 1,
                language=match[2],
                code=re.sub(rf'^{match[1]}', '', match[3], flags=re.MULTILINE),
                needs=marks.get('needs'),
                recipe=marks.get('file') or marks.get('line'),
                into=marks.get('into'),
            )
        )
    return found


def prose_of(page: Path) -> str:
    """Return the text of a page without its blocks and comments."""
    return re.sub(r'<!--.*?-->', '', _FENCE.sub('', page.read_text(encoding='utf-8')), flags=re.DOTALL)


def spans_of(text: str) -> list[str]:
    """Return the inline code spans in a text."""
    return re.findall(r'(?<!`)`([^`\n]+)`(?!`)', text)


def anchors_of(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of a page, and the explicit ones."""
    prose = prose_of(page)
    headings = re.findall(r'^#+ (.+)$', prose, re.MULTILINE)
    generated = {re.sub(r'[^\w\- ]', '', heading.lower()).replace(' ', '-') for heading in headings}
    return generated | set(re.findall(r'<a id="([\w-]+)">', prose))


def links_of(page: Path) -> list[str]:
    """Return the targets of the links and images on a page."""
    return re.findall(r'\]\(([^)\s]+)\)', prose_of(page))


BLOCKS = [block for page in PAGES for block in blocks_of(page)]
