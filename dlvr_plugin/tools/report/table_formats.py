"""Result tables, and their rendering as text, Markdown, LaTeX and CSV, with escaped names."""

# ruff: noqa: RUF001

import csv
import io
import math
import re
import unicodedata
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Literal, NamedTuple

from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, MetricEntry
from dlvr_plugin.tools.scoring.intervals import Estimate

MATH = re.compile(r'(?<!\\)(\$[^$]+(?<!\\)\$)(?!\d)')
"""Matches inline math, but not the prices in '$5 or $10'. Splitting with it puts the math at the odd positions."""
CHARACTER_MACRO = (
    r'\providecommand{\dlvrchar}[2]{\ifdefined\Umathchar#1\else'
    r'\ifcsname u8:\detokenize{#1}\endcsname#1\else[U+#2]\fi\fi}%'
)
"""Typesets a character if the engine or the document supports it, and otherwise its code point."""
_SYMBOLS = dict(
    re.findall(
        r'(\S)(\w+)',
        'αalpha βbeta γgamma δdelta εvarepsilon ϵepsilon ζzeta ηeta θtheta ιiota κkappa λlambda μmu µmu νnu ξxi πpi '
        'ρrho σsigma ςvarsigma τtau υupsilon φvarphi ϕphi χchi ψpsi ωomega ΓGamma ΔDelta ∆Delta ΘTheta ΛLambda ΞXi '
        'ΠPi ΣSigma ΥUpsilon ΦPhi ΨPsi ΩOmega ×times ±pm ·cdot ÷div ≤leq ≥geq ≠neq ≈approx ∼sim ∞infty ℓell ∇nabla '
        '∂partial →rightarrow ←leftarrow ↑uparrow ↓downarrow ↔leftrightarrow ⇒Rightarrow †dagger ‡ddagger ★star '
        '∗ast ∘circ •bullet ⊕oplus ⊗otimes ∈in ∑sum √surd ✓surd ∅emptyset',
    )
)
_ESCAPES = {
    **{character: f'\\{character}' for character in '&%$#_{}'},
    **{character: f'$\\{name}$' for character, name in _SYMBOLS.items()},
    **{character: f'${character}$' for character in '<>|'},  # the default font has other glyphs in their places
    **{character: f'$^{digit}$' for digit, character in enumerate('⁰¹²³⁴⁵⁶⁷⁸⁹')},
    **{character: f'$_{digit}$' for digit, character in enumerate('₀₁₂₃₄₅₆₇₈₉')},
    **{character: rf'{{\fontencoding{{T1}}\selectfont {character}}}' for character in 'ĄąĘęĮįǪǫŲų˛ÐðÞþĐđŊŋ«»‹›„‚'},
    **{'\\': r'\textbackslash{}', '~': r'\textasciitilde{}', '^': r'\textasciicircum{}', '`': r'\`{}'},
    '\N{MINUS SIGN}': '$-$',
}
_SYMBOL = re.compile(rf'\\(?:(?:{"|".join(_SYMBOLS.values())}|le|ge|ne|to|prime)(?![a-zA-Z])|[,;%_ ])')
_STYLED = re.compile(r'\\(?:math(?:cal|rm|bf|it|sf|tt)|hat|bar|tilde|vec|sqrt|frac *@)(?: *@| +[a-zA-Z0-9])')
_ATOM = r'[a-zA-Z0-9@+\-*/=<>|()\[\].,:;!]'
_FORMULA = re.compile(rf"(?:{_ATOM}|(?:_{_ATOM}(?:\^{_ATOM})?|(?:\^{_ATOM}|')(?:_{_ATOM})?)(?![_^']))*")
Style = Literal['terminal', 'text', 'markdown', 'latex']  # 'terminal' is text with ANSI styles
_MARKS: dict[Style, tuple[str, str]] = {  # of the best and the second-best value
    'terminal': ('\033[1m%s\033[0m', '\033[4m%s\033[0m'),
    'text': ('*%s*', '_%s_'),
    'markdown': ('**%s**', '<u>%s</u>'),
    'latex': (r'\textbf{%s}', r'\underline{%s}'),
}
_LEGENDS = {'terminal': 'Bold: best, underlined: second best.', 'text': '*: best, _: second best.'}


def escape_latex(text: str) -> str:
    r"""Escape a name for a table cell. The result may require ``CHARACTER_MACRO``.

    >>> print(escape_latex(r'[1] λ<2 $L_{rel}$ $\x$'))
    {}[1] $\lambda$$<$2 $L_{rel}$ \$\textbackslash{}x\$
    """
    escaped = ''
    for index, part in enumerate(MATH.split(unicodedata.normalize('NFC', ' '.join(text.split())))):
        math = ''.join(f'\\{_SYMBOLS[each]} ' if each in _SYMBOLS else each for each in part)
        math = math.replace(r'\text{', r'\mathrm{')  # \text requires amsmath
        is_math = index % 2 and _is_simple_math(math[1:-1])
        escaped += math if is_math else re.sub('-(?=-)', '-{}', ''.join(map(_escape, part)))
    return '{}' * escaped.startswith(('[', '*')) + escaped  # the previous row's \\ would take these as arguments


def _escape(character: str) -> str:
    if character in _ESCAPES or ' ' <= character <= '~' or 'À' <= character <= 'ÿ':
        return _ESCAPES.get(character, character)
    return rf'\dlvrchar{{{character}}}{{{ord(character):04X}}}' if character.isprintable() else ''


def _is_simple_math(source: str) -> bool:
    """Return True if math has only known commands and valid scripts. Each valid part is reduced to the atom ``@``."""

    def is_flat(part: str) -> bool:
        is_bare_script = re.search(r'[_^] *\\(?!math)', part)  # accents and roots need braces there
        return not is_bare_script and _FORMULA.fullmatch(_STYLED.sub('@', part).replace(' ', '')) is not None

    # Spaces and composed symbols are not valid as arguments without braces.
    if re.search(r'@|(?:[_^]|\\(?:math\w+|hat|bar|tilde|vec|sqrt)) *\\(?:[,;_ ]|neq?)', source):
        return False
    source = _SYMBOL.sub(' x', source)
    while (group := re.search(r'\{([^{}]*)\}', source)) and is_flat(group[1]):
        source = source.replace(group[0], '@')
    return is_flat(source)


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


def format_interval(estimate: Estimate | None, decimals: int, form: Callable[[float, int], str] = format_value) -> str:
    """Format the bounds of a confidence interval, or return ``-`` if there is none."""
    if estimate is None or estimate.interval is None:
        return '-'
    return ' to '.join(form(bound, decimals) for bound in estimate.interval)


def format_difference(estimate: Estimate | None, decimals: int) -> str:
    """Format a difference with its confidence interval in parentheses, or return ``-`` if it is undefined."""
    if estimate is None or math.isnan(estimate.value):
        return '-'
    interval = f' ({format_interval(estimate, decimals, _format_signed)})' if estimate.interval else ''
    return _format_signed(estimate.value, decimals) + interval


def _format_signed(value: float, decimals: int) -> str:
    """Format a difference with an explicit sign, unless it rounds to zero."""
    if math.isinf(value):
        return '+∞' if value > 0 else '-∞'
    text = f'{value:+.{decimals}f}'
    return text if float(text) else text[1:]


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
