"""Shared helpers for terminal, CSV, Markdown and LaTeX result tables: ranking, headings and escaping."""

import csv
import io
import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from dlvr_plugin.tools.report.latex_text import CHARACTER_MACRO, MATH, escape_latex
from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MetricEntry


class Table(NamedTuple):
    """Table headers and rows as strings. The first column contains names, and the other columns contain numbers."""

    headers: Sequence[str]
    rows: Sequence[Sequence[str]]


class Style(NamedTuple):
    """Formatting rules for a table format, such as Markdown or LaTeX.

    Attributes:
        marks: Format strings used to highlight the best and second-best values.
        heading: Function that returns the column header for a metric.
        render: Function that renders the headers and rows as a string.
    """

    marks: tuple[str, str]
    heading: Callable[[MetricEntry], str]
    render: Callable[[Sequence[str], Sequence[Sequence[str]]], str]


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


def mark_ranks(values: Mapping[str, float], metric: MetricEntry, style: Style) -> dict[str, str]:
    """Format each method's score for a metric, highlighting the best and second-best scores.

    Scores are ranked after rounding, so scores that look identical are tied. A single score is not highlighted.
    """
    shown = {name: format_value(value, metric['decimals']) for name, value in values.items()}
    numbers = {text: float(text.replace('∞', 'inf')) for text in shown.values() if text != '-'}
    ranked = sorted(numbers, key=lambda text: numbers[text], reverse=metric['direction'] == 'higher')
    mark_of = dict(zip(ranked, style.marks, strict=False)) if len(values) > 1 else {}
    return {name: mark_of.get(text, '%s') % text for name, text in shown.items()}


def heading_of(metric: MetricEntry) -> str:
    """Return the metric's label with an arrow that indicates whether higher or lower is better."""
    return metric['label'] + ('↑' if metric['direction'] == 'higher' else '↓')


def _latex_heading_of(metric: MetricEntry) -> str:
    """Return the metric's label and direction arrow as LaTeX."""
    return escape_latex(metric['label']) + (r'$\uparrow$' if metric['direction'] == 'higher' else r'$\downarrow$')


def format_markdown_table(headers: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a Markdown table whose first column contains names and whose other columns contain numbers."""
    head, *body = [[escape_markdown(row[0]), *row[1:]] for row in (headers, *rows)]
    lines = [head, ['---', *(['---:'] * (len(headers) - 1))], *body]
    return ''.join(f'| {" | ".join(line)} |\n' for line in lines)


def format_latex_table(headers: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Format a LaTeX ``tabular`` whose first column contains names and whose other columns contain numbers."""
    cells = [[escape_latex(row[0]), *row[1:]] for row in (headers, *rows)]
    head, *body = [' & '.join(line).replace('∞', r'$\infty$') + r' \\' for line in cells]
    lines = [f'\\begin{{tabular}}{{l{"c" * (len(headers) - 1)}}}', r'\hline', head, r'\hline', *body, r'\hline']
    macros = [CHARACTER_MACRO] if any(r'\dlvrchar' in line for line in lines) else []
    return '\n'.join([*macros, *lines, r'\end{tabular}']) + '\n'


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


def format_latex_comments(notes: Iterable[str]) -> str:
    """Format notes as LaTeX comments, even if a name in them contains a line break."""
    return ''.join(f'% {line}\n' for note in notes for line in note.splitlines())


TERMINAL = Style(('\033[1m%s\033[0m', '\033[4m%s\033[0m'), heading_of, format_table)
PLAIN = Style(('*%s*', '_%s_'), heading_of, format_table)
MARKDOWN = Style(('**%s**', '<u>%s</u>'), heading_of, format_markdown_table)
LATEX = Style((r'\textbf{%s}', r'\underline{%s}'), _latex_heading_of, format_latex_table)
