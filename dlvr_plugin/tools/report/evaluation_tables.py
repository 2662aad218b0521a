"""The tables of an evaluation, and the output folder that holds them and ``metrics.json``."""

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import check_output, write_outputs
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.runs.evaluation.protocol import format_protocol
from dlvr_plugin.stored.results import predates_manifests
from dlvr_plugin.tools.report.table_formats import (
    Cell,
    Style,
    Table,
    describe_infinite,
    format_csv_rows,
    format_difference,
    format_interval,
    heading_of,
    mark_ranks,
    render,
)
from dlvr_plugin.tools.scoring.evaluation_file import FILE_NAME, Evaluation, read_evaluation, with_relative_paths
from dlvr_plugin.tools.scoring.intervals import estimate_method


def format_evaluation(evaluation: Evaluation, style: Style) -> str:
    """Format the mean scores as in Table 2 of the paper, with the evaluation settings.

    The confidence intervals, the paired differences and the means of each clip accompany that table. In LaTeX, they are
    commented out, so that a document can include the file as a single table.
    """
    methods, clips, is_text = evaluation['methods'], evaluation['clips'], style in ('terminal', 'text')
    noun = 'images' if all(len(each['frames']) == 1 for each in clips.values()) else 'clips'
    title = f'mean of {len(clips)} {noun}' if is_text and len(clips) > 1 else 'Method'
    main = _means(evaluation, title, {name: each['mean'] for name, each in methods.items()})
    notes, by_clip, intervals = describe_infinite(evaluation), [], []
    if len(clips) > 1:
        for clip in clips:
            means = {name: each['clips'][clip]['mean'] for name, each in methods.items()}
            by_clip.append(_means(evaluation, clip, means))
        intervals = _intervals(evaluation)
        notes.append(f"The 95% confidence intervals are Student's, over {len(clips)} {noun}. Differences are paired.")
    elif is_text:
        notes.append(f'Confidence intervals require at least two {noun}.')
    if multiple := evaluation['protocol'].get('mod_crop'):
        notes.append(f'Frames are cropped at the bottom and right to a multiple of {multiple} pixels.')
    notes.append(format_protocol(evaluation['protocol']))
    if style == 'latex':
        others = render([*intervals, *by_clip], [], style).splitlines()
        return render([main], notes, style) + ''.join(f'% {line}'.rstrip() + '\n' for line in others)
    return render([*by_clip, main, *intervals] if is_text else [main, *intervals, *by_clip], notes, style)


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


def _means(evaluation: Evaluation, title: str, means: Mapping[str, Mapping[str, float]]) -> Table:
    """Return a table of mean scores with one row per method."""
    columns = [
        mark_ranks({method: mean[name] for method, mean in means.items()}, metric)
        for name, metric in evaluation['metrics'].items()
    ]
    rows: list[list[Cell]] = [[method, *(column[method] for column in columns)] for method in means]
    return Table([title, *map(heading_of, evaluation['metrics'].values())], rows)


def _intervals(evaluation: Evaluation) -> list[Table]:
    """Return the tables of the confidence intervals, and of each method's differences from the preceding methods."""
    methods, metrics = list(evaluation['methods']), evaluation['metrics']

    def table(title: str, rows: list[str], reference: str | None = None) -> Table:
        form = format_interval if reference is None else format_difference
        cells = [
            [
                row,
                *(
                    form(estimate_method(evaluation, name, row, reference), metrics[name]['decimals'])
                    for name in metrics
                ),
            ]
            for row in rows
        ]
        return Table([title, *map(heading_of, metrics.values())], cells)

    differences = (
        table(f'Difference from {each}', methods[after:], each) for after, each in enumerate(methods[:-1], 1)
    )
    return [table('95% interval', methods), *differences]


_FORMATS: dict[str, Callable[[Evaluation], str]] = {
    'metrics.csv': format_csv,
    'table.md': partial(format_evaluation, style='markdown'),
    'table.tex': partial(format_evaluation, style='latex'),
    FILE_NAME: format_json,
}


def check_folder(folder: Path) -> None:
    """Raise FileExistsError if writing results to ``folder`` would overwrite a user's file or a modified output."""
    if not _is_unlisted(folder):
        for name in _FORMATS:
            check_output(folder / name)


def write_evaluation(folder: Path, evaluation: Evaluation) -> None:
    """Write the evaluation results and tables to ``folder``, replacing any previous evaluation.

    Raises:
        FileExistsError: If an existing output file was not created by dlvr or has been edited.
        OSError: If a file cannot be written.
    """
    stored = with_relative_paths(evaluation, folder)
    contents = {folder / name: form(stored).encode() for name, form in _FORMATS.items()}
    write_outputs(contents, keep_aside=_is_unlisted(folder))


def format_summary(sets: Mapping[str, Evaluation], style: Style) -> str:
    """Format the means of the same methods on several sets as one table, with a column per set and metric."""
    tables = {
        name: _means(each, 'Method', {method: entry['mean'] for method, entry in each['methods'].items()})
        for name, each in sets.items()
    }
    headers = [f'{name} {heading}' for name, table in tables.items() for heading in table.headers[1:]]
    by_method = zip(*(table.rows for table in tables.values()), strict=True)
    rows = [[parts[0][0], *(cell for part in parts for cell in part[1:])] for parts in by_method]
    notes = [
        f'{name}: {note}'
        for name, each in sets.items()
        for note in (*describe_infinite(each), format_protocol(each['protocol']))
    ]
    return render([Table(['Method', *headers], rows)], notes, style)


def _format_summary_csv(sets: Mapping[str, Evaluation]) -> str:
    metrics = list(dict.fromkeys(metric for each in sets.values() for metric in each['metrics']))
    rows = [
        [name, method, *(entry['mean'].get(metric) for metric in metrics)]
        for name, each in sets.items()
        for method, entry in each['methods'].items()
    ]
    return format_csv_rows([['set', 'method', *metrics], *rows])


SUMMARY_FORMATS: dict[str, Callable[[Mapping[str, Evaluation]], str]] = {
    'sets.csv': _format_summary_csv,
    'sets.md': partial(format_summary, style='markdown'),
    'sets.tex': partial(format_summary, style='latex'),
}


def check_summary(folder: Path) -> None:
    """Raise FileExistsError if ``write_summary`` would overwrite a user's file or a modified output."""
    if (folder / FILE_NAME).exists():  # a report would show it in place of the new results
        raise FileExistsError(f'{folder} contains the evaluation of a single set. Choose another folder with --out.')
    for name in SUMMARY_FORMATS:
        check_output(folder / name)


def write_summary(folder: Path, sets: Mapping[str, Evaluation]) -> None:
    """Write the table over several sets to ``folder``. See ``write_evaluation`` for the exceptions."""
    write_outputs({folder / name: form(sets).encode() for name, form in SUMMARY_FORMATS.items()})


def _is_unlisted(folder: Path) -> bool:
    """Return True for an evaluation whose files no manifest lists. They may have been edited, so they are kept."""
    try:
        return predates_manifests(folder) and bool(read_evaluation(folder))
    except DataError:
        return False
