"""Sweep result tables in the style of the paper's Table 4, formatted as text, Markdown, LaTeX or CSV."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal

from dlvr_plugin.runs.evaluation.protocol import format_protocol
from dlvr_plugin.tools.report.table_formats import (
    Cell,
    Style,
    Table,
    format_csv_rows,
    format_difference,
    format_interval,
    format_value,
    heading_of,
    mark_ranks,
    render,
)
from dlvr_plugin.tools.scoring.evaluation_file import MetricEntry
from dlvr_plugin.tools.scoring.intervals import Estimate
from dlvr_plugin.tools.sweep.results import CaseSummary, SweepResults, choose_metrics, compare_series, summarise

_NONE = '-'
_CSV_COLUMNS = ('case', 'clip', 'metric', 'runs', 'runs_wanted', 'mean', 'low', 'high')
_CSV_DIFFERENCES = ('reference', 'difference', 'difference_low', 'difference_high', 'at_equal')


@dataclass(frozen=True)
class TableContent:
    """The format-independent contents of a sweep table."""

    metrics: Mapping[str, MetricEntry]  # in column order
    reference: str  # name of the case that the other cases are compared against
    summaries: Mapping[str, CaseSummary]  # statistics over all clips, keyed by case
    by_clip: Mapping[str, Mapping[str, CaseSummary]]  # statistics per clip; empty unless requested
    num_clips: int
    protocol: Mapping[str, object]
    at_equal: str | None = None  # metric on which each series is matched to the reference
    series: Mapping[str, Mapping[str, Estimate]] = field(default_factory=dict)  # differences at the matched point


def collect_table(
    results: SweepResults,
    *,
    metrics: Sequence[str] | None = None,
    reference: str,
    per_clip: bool = False,
    at_equal: str | None = None,
) -> TableContent:
    """Compute the contents of a sweep table.

    Raises:
        InvalidValueError: If a metric was not computed, or if ``at_equal`` is given and the sweep has no series.
    """
    chosen = choose_metrics(results, metrics)
    if at_equal is not None:
        choose_metrics(results, [at_equal], argument='--at-equal')
    clips = results.clips if per_clip and len(results.clips) > 1 else ()
    return TableContent(
        chosen,
        reference,
        summarise(results, chosen, reference),
        {clip: summarise(results, chosen, reference, [clip]) for clip in clips},
        len(results.clips),
        results.protocol,
        at_equal,
        {} if at_equal is None else compare_series(results, at_equal, chosen, reference),
    )


def format_sweep(content: TableContent, style: Style | Literal['csv']) -> str:
    """Format the means, the confidence intervals and the differences from the reference."""
    return _format_csv(content) if style == 'csv' else render(_tables(content), _notes(content), style)


def _format_csv(content: TableContent) -> str:
    """Format the results as CSV with one row per case, clip and metric.

    The clip column is empty in rows that cover all clips. Missing values are also left empty.
    """
    rows: list[Sequence[object]] = [[*_CSV_COLUMNS, *_CSV_DIFFERENCES]]
    for clip, summaries in {'': content.summaries, **content.by_clip}.items():
        for case, summary in summaries.items():
            for metric in content.metrics:
                runs = (summary.num_runs, summary.num_wanted)
                mean, difference = summary.means.get(metric), summary.differences.get(metric)
                difference_of = (content.reference, *_numbers(difference), '')
                rows.append([case, clip, metric, *runs, *_numbers(mean), *difference_of])
    for series, differences in content.series.items():
        for metric, difference in differences.items():
            difference_of = (content.reference, *_numbers(difference), content.at_equal or '')
            rows.append([series, '', metric, '', '', *_numbers(None), *difference_of])
    return format_csv_rows(rows)


def _numbers(estimate: Estimate | None) -> list[float | None]:
    value, interval = estimate or (math.nan, None)
    return [None if math.isnan(number) else float(number) for number in (value, *(interval or (math.nan, math.nan)))]


def _tables(content: TableContent) -> list[Table]:
    """Return the result tables: per-clip means (optional), overall means, confidence intervals and differences."""
    metrics = [heading_of(metric) for metric in content.metrics.values()]
    title = f'mean of {content.num_clips} clips' if content.by_clip else 'Case'
    tables = [
        Table([title, 'runs', *metrics], _mean_rows(content, summaries))
        for title, summaries in [*content.by_clip.items(), (title, content.summaries)]
    ]
    intervals, differences = [], []
    for case, summary in content.summaries.items():
        means = [(summary.means.get(name), metric['decimals']) for name, metric in content.metrics.items()]
        intervals.append([case, *(format_interval(*mean) for mean in means)])
        if case != content.reference:
            differences.append(_difference_row(content, case, summary.differences))
    tables.append(Table(['95% interval', *metrics], intervals))
    if differences:
        tables.append(Table([f'Difference from {content.reference}', *metrics], differences))
    if content.at_equal is not None:
        title = f'Difference from {content.reference} at equal {content.at_equal}'
        rows = [_difference_row(content, series, each) for series, each in content.series.items()]
        tables.append(Table([title, *metrics], rows))
    return tables


def _difference_row(content: TableContent, name: str, differences: Mapping[str, Estimate]) -> list[str]:
    changes = [(differences.get(metric), entry['decimals']) for metric, entry in content.metrics.items()]
    return [name, *(format_difference(*change) for change in changes)]


def _mean_rows(content: TableContent, summaries: Mapping[str, CaseSummary]) -> list[list[Cell]]:
    """Return one table row per sweep configuration, containing its name, number of runs and mean scores.

    Only configurations whose runs have all been evaluated are ranked.
    """
    columns: list[dict[str, Cell]] = []
    for name, metric in content.metrics.items():
        means = {case: summary.means[name].value for case, summary in summaries.items() if summary.means}
        shown = {case: format_value(mean, metric['decimals']) for case, mean in means.items()}
        complete = {case: mean for case, mean in means.items() if summaries[case].is_whole}
        columns.append({**shown, **mark_ranks(complete, metric)})
    return [
        [case, _format_runs(summary), *(column.get(case, _NONE) for column in columns)]
        for case, summary in summaries.items()
    ]


def _format_runs(summary: CaseSummary) -> str:
    return str(summary.num_runs) if summary.is_whole else f'{summary.num_runs} of {summary.num_wanted}'


def _notes(content: TableContent) -> list[str]:
    summaries = content.summaries
    num_clips = content.num_clips
    clips = f'{num_clips} clip{"" if num_clips == 1 else "s"}'
    notes = [f"Means over seeds and {clips}, with Student's 95% intervals. Differences are paired by seed and clip."]
    single = [case for case, summary in summaries.items() if summary.num_runs == 1]
    if single and num_clips > 1:
        notes.append(f'Single run: {", ".join(single)}. These intervals reflect variation across clips, not seeds.')
    if num_clips == 1:
        notes.append('Single clip: the intervals reflect variation across seeds, not clips.')
    if unfinished := [f'{case} ({_format_runs(each)})' for case, each in summaries.items() if not each.is_whole]:
        notes.append(f'Unfinished and not ranked: {", ".join(unfinished)}.')
    if content.at_equal is not None:
        notes.append(
            f'At equal {content.at_equal}, each series of cases (NAME@NUMBER) is interpolated linearly. '
            f"'{_NONE}' means that {content.reference} is outside the range of the series."
        )
    return [*notes, format_protocol(content.protocol)]
