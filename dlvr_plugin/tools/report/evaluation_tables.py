"""Evaluation results formatted as terminal, CSV, Markdown and LaTeX tables."""

from collections.abc import Mapping, Sequence

from dlvr_plugin.runs.evaluation.protocol import format_protocol
from dlvr_plugin.tools.report.table_formats import (
    LATEX,
    MARKDOWN,
    PLAIN,
    TERMINAL,
    Style,
    describe_infinite,
    escape_markdown,
    format_csv_rows,
    format_latex_comments,
    format_value,
    mark_ranks,
)
from dlvr_plugin.tools.report.text_table import format_table
from dlvr_plugin.tools.scoring.bootstrap import MIN_CLIPS
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation


def format_terminal(evaluation: Evaluation, *, styled: bool = True) -> str:
    """Format the per-clip means, the overall means and their confidence intervals for the terminal.

    The best value is bold and the second best is underlined. Without ``styled``, they are marked ``*`` and ``_``.
    """
    tables = [_format_means(evaluation, TERMINAL if styled else PLAIN, *each) for each in _all_means(evaluation)]
    lines = ['\n\n'.join(tables), '', *_format_intervals(evaluation), '', *_notes(evaluation)]
    lines.append(f'{"Bold" if styled else "*"}: best, {"underlined" if styled else "_"}: second best.')
    return '\n'.join(lines) + '\n'


def format_csv(evaluation: Evaluation) -> str:
    """Return the per-frame metrics as CSV with the columns method, clip, frame and one column per metric.

    Missing values are left empty.
    """
    metrics = list(evaluation['metrics'])
    rows = [
        [method, clip, frame, *(result['frames'][metric][index] for metric in metrics)]
        for method, entry in evaluation['methods'].items()
        for clip, result in entry['clips'].items()
        for index, frame in enumerate(evaluation['clips'][clip]['frames'])
    ]
    return format_csv_rows([['method', 'clip', 'frame', *metrics], *rows])


def format_markdown(evaluation: Evaluation) -> str:
    """Return the mean scores as a Markdown table modeled on Table 2 of the paper, plus the evaluation settings."""
    notes = map(escape_markdown, _notes(evaluation))
    return '\n'.join([_format_means(evaluation, MARKDOWN, 'Method', _means(evaluation)), *notes]) + '\n'


def format_latex(evaluation: Evaluation) -> str:
    """Return the mean scores as a LaTeX ``tabular`` modeled on Table 2 of the paper."""
    table = _format_means(evaluation, LATEX, 'Method', _means(evaluation))
    return format_latex_comments(_notes(evaluation)) + table


def _notes(evaluation: Evaluation) -> list[str]:
    multiple = evaluation['protocol'].get('mod_crop')
    cropping = [f'Frames are cropped at the bottom and right to a multiple of {multiple} pixels.'] if multiple else []
    return [*describe_infinite(evaluation), *cropping, format_protocol(evaluation['protocol'])]


def _means(evaluation: Evaluation) -> dict[str, Mapping[str, float]]:
    return {method: entry['mean'] for method, entry in evaluation['methods'].items()}


def _all_means(evaluation: Evaluation) -> list[tuple[str, Mapping[str, Mapping[str, float]]]]:
    """Collect the mean scores for the per-clip tables and the overall table.

    Returns:
        A list of ``(title, scores)`` tuples, where ``scores`` is keyed by method and then by metric. The overall table
        comes last. Per-clip tables are omitted if there is only one clip.
    """
    tables: list[tuple[str, Mapping[str, Mapping[str, float]]]] = []
    if len(evaluation['clips']) > 1:
        for clip in evaluation['clips']:
            tables.append((clip, {name: entry['clips'][clip]['mean'] for name, entry in evaluation['methods'].items()}))
    noun = 'images' if all(len(clip['frames']) == 1 for clip in evaluation['clips'].values()) else 'clips'
    return [*tables, (f'mean of {len(evaluation["clips"])} {noun}' if tables else 'Method', _means(evaluation))]


def _format_means(evaluation: Evaluation, style: Style, title: str, means: Mapping[str, Mapping[str, float]]) -> str:
    """Format mean scores as a table with one row per method, highlighting the best and second-best values."""
    columns = [
        mark_ranks({method: mean[name] for method, mean in means.items()}, metric, style)
        for name, metric in evaluation['metrics'].items()
    ]
    rows = [[method, *(column[method] for column in columns)] for method in means]
    return style.render([title, *map(style.heading, evaluation['metrics'].values())], rows)


def _format_intervals(evaluation: Evaluation) -> list[str]:
    """Format the bootstrap confidence intervals of the mean scores as a table, returned as a list of lines."""
    rows, num_clips = [], len(evaluation['clips'])
    for method, entry in evaluation['methods'].items():
        for drawn in ('frames', 'clips') if num_clips >= MIN_CLIPS else ('frames',):
            cells = []
            for metric, description in evaluation['metrics'].items():
                bounds: Sequence[float] | None = entry['intervals'][metric][drawn]  # type: ignore[literal-required]
                decimals = description['decimals']
                cells.append('-' if bounds is None else ' to '.join(format_value(bound, decimals) for bound in bounds))
            rows.append([method, drawn, *cells])
    labels = [metric['label'] for metric in evaluation['metrics'].values()]
    table = format_table(['95% interval (bootstrap)', 'resampled', *labels], rows)
    if num_clips >= MIN_CLIPS:
        return [table]
    return [table, f'Confidence intervals over clips require at least {MIN_CLIPS} clips, got {num_clips}.']
