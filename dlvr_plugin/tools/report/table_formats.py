"""Result tables, and their rendering as text, Markdown, LaTeX and CSV. Names are escaped here and nowhere else."""

import csv
import io
import math
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Literal, NamedTuple

from dlvr_plugin.tools.report.latex_text import CHARACTER_MACRO, MATH, escape_latex
from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MetricEntry

Style = Literal['terminal', 'text', 'markdown', 'latex']  # 'terminal' is text with ANSI styles

_MARKS: dict[Style, tuple[str, str]] = {  # of the best and the second-best value
    'terminal': ('\033[1m%s\033[0m', '\033[4m%s\033[0m'),
    'text': ('*%s*', '_%s_'),
    'markdown': ('**%s**', '<u>%s</u>'),
    'latex': (r'\textbf{%s}', r'\underline{%s}'),
}
_LEGENDS = {'terminal': 'Bold: best, underlined: second best.', 'text': '*: best, _: second best.'}


class Ranked(NamedTuple):
    """A table cell with the best (rank 0) or the second-best (rank 1) value of its column."""

    text: str
    rank: int


Cell = str | Ranked


class Table(NamedTuple):
    """A table without any markup. The headers and the first column are names, and the other cells are numbers."""

    headers: Sequence[str]
    rows: Sequence[Sequence[Cell]]
    title: str = ''
    notes: Sequence[str] = ()


def render(tables: Sequence[Table], notes: Sequence[str], style: Style) -> str:
    """Return tables and the notes on all of them as one document. In LaTeX, titles and notes are comments."""
    form = {'markdown': format_markdown_table, 'latex': format_latex_table}.get(style, _format_text_table)
    blocks, marks = [], _MARKS[style]
    for table in tables:
        rows = [[each if isinstance(each, str) else marks[each.rank] % each.text for each in row] for row in table.rows]
        title = f'{escape_markdown(table.title)}:\n\n' if style == 'markdown' else _format_notes([table.title], style)
        blocks.append(title * bool(table.title) + form(table.headers, rows) + _format_notes(table.notes, style))
    if style in _LEGENDS and any(isinstance(each, Ranked) for table in tables for row in table.rows for each in row):
        notes = [*notes, _LEGENDS[style]]
    if style == 'latex':
        return _format_notes(notes, style) + '\n'.join(blocks)
    return '\n'.join([*blocks, _format_notes(notes, style)])


def _format_notes(notes: Iterable[str], style: Style) -> str:
    if style == 'latex':  # a name in a note can contain a line break
        return ''.join(f'% {line}\n' for note in notes for line in note.splitlines())
    return ''.join(f'- {escape_markdown(note)}\n' if style == 'markdown' else f'{note}\n' for note in notes)


def format_value(value: float, decimals: int) -> str:
    """Format a metric value with a fixed number of decimals, showing infinity as ``∞`` and NaN as ``-``."""
    if math.isnan(value):
        return '-'
    return '∞' if value == float('inf') else f'{value:.{decimals}f}'


def describe_infinite(evaluation: Evaluation) -> list[str]:
    """Return one note per metric that has infinite values, stating how many frames were excluded from the means."""
    lines = []
    for name, metric in evaluation['metrics'].items():
        counts = []
        for method, entry in evaluation['methods'].items():
            clips = [clip['frames'].get(name, ()) for clip in entry['clips'].values()]
            values = [value for clip in clips for value in clip if value is not None]
            count = sum(map(math.isinf, values))
            if count and math.isfinite(entry['mean'][name]):
                counts.append(f'{method} {count} of {len(values)}')
        if counts:
            label, excluded = metric['label'], ', '.join(counts)
            lines.append(f'{label} is infinite for identical frames, which are excluded from the means: {excluded}.')
    return lines


def mark_ranks(values: Mapping[str, float], metric: MetricEntry) -> dict[str, Cell]:
    """Format each method's score for a metric, and mark the best and second-best scores.

    Scores are ranked after rounding, so scores that look identical are tied. A single score is not marked.
    """
    shown = {name: format_value(value, metric['decimals']) for name, value in values.items()}
    numbers = {text: float(text.replace('∞', 'inf')) for text in shown.values() if text != '-'}
    ranked = sorted(numbers, key=lambda text: numbers[text], reverse=metric['direction'] == 'higher')
    best = ranked[:2] if len(values) > 1 else []
    return {name: Ranked(text, best.index(text)) if text in best else text for name, text in shown.items()}


def heading_of(metric: MetricEntry) -> str:
    """Return the metric's label with an arrow that indicates whether higher or lower is better."""
    return metric['label'] + ('↑' if metric['direction'] == 'higher' else '↓')


def _format_text_table(headers: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    return format_table(headers, rows) + '\n'


def format_markdown_table(headers: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table whose first column contains names and whose other columns contain numbers."""
    head, body = list(map(escape_markdown, headers)), [[escape_markdown(row[0]), *row[1:]] for row in rows]
    lines = [head, ['---', *(['---:'] * (len(headers) - 1))], *body]
    return ''.join(f'| {" | ".join(line)} |\n' for line in lines)


def format_latex_table(headers: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a LaTeX ``tabular`` whose first column contains names and whose other columns contain numbers."""
    cells = [list(map(escape_latex, headers)), *([escape_latex(row[0]), *map(_latex_number, row[1:])] for row in rows)]
    head, *body = [' & '.join(line) + r' \\' for line in cells]
    lines = [f'\\begin{{tabular}}{{l{"c" * (len(headers) - 1)}}}', r'\hline', head, r'\hline', *body, r'\hline']
    macros = [CHARACTER_MACRO] if any(r'\dlvrchar' in line for line in lines) else []
    return '\n'.join([*macros, *lines, r'\end{tabular}']) + '\n'


def _latex_number(cell: str) -> str:
    return re.sub(r'-(?=\d)', '$-$', cell).replace('%', r'\%').replace('∞', r'$\infty$')


def format_csv_rows(rows: Iterable[Iterable[object]]) -> str:
    """Format rows as CSV, writing None as an empty cell.

    Strings that a spreadsheet would interpret as a formula are prefixed with an apostrophe.
    """
    text = io.StringIO()
    csv.writer(text, lineterminator='\n').writerows(
        [f"'{cell}" if isinstance(cell, str) and cell.startswith(('=', '+', '-', '@')) else cell for cell in row]
        for row in rows
    )
    return text.getvalue()


def escape_markdown(text: str) -> str:
    """Escape pipes, HTML tags, links and emphasis so that the text can be used in a Markdown table cell."""
    parts = MATH.split(' '.join(text.splitlines()))
    parts[::2] = [re.sub(r'[\\*`~]|(?<![^\W_])_|_(?![^\W_])', r'\\\g<0>', part) for part in parts[::2]]
    return ''.join(parts).replace('|', '\\|').replace('<', '&lt;').replace('](', ']\\(')
