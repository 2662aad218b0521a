"""The tables of an evaluation, and the output folder that holds them and ``metrics.json``."""

from collections.abc import Callable, Mapping, Sequence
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
    format_value,
    heading_of,
    mark_ranks,
    render,
)
from dlvr_plugin.tools.scoring.bootstrap import MIN_CLIPS
from dlvr_plugin.tools.scoring.evaluation_file import FILE_NAME, Evaluation, read_evaluation


def format_evaluation(evaluation: Evaluation, style: Style) -> str:
    """Format the mean scores as in Table 2 of the paper, with the evaluation settings.

    The text styles also show the means of each clip, if there are several, and the confidence intervals.
    """
    methods, clips = evaluation['methods'], evaluation['clips']
    tables, title, is_text = [], 'Method', style in ('terminal', 'text')
    if is_text and len(clips) > 1:
        for clip in clips:
            means = {name: each['clips'][clip]['mean'] for name, each in methods.items()}
            tables.append(_means(evaluation, clip, means))
        noun = 'images' if all(len(each['frames']) == 1 for each in clips.values()) else 'clips'
        title = f'mean of {len(clips)} {noun}'
    tables.append(_means(evaluation, title, {name: each['mean'] for name, each in methods.items()}))
    if is_text:
        tables.append(_intervals(evaluation))
    notes = describe_infinite(evaluation)
    if multiple := evaluation['protocol'].get('mod_crop'):
        notes.append(f'Frames are cropped at the bottom and right to a multiple of {multiple} pixels.')
    return render(tables, [*notes, format_protocol(evaluation['protocol'])], style)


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


def _intervals(evaluation: Evaluation) -> Table:
    """Return a table of the bootstrap confidence intervals of the mean scores."""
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
    notes = [f'Confidence intervals over clips require at least {MIN_CLIPS} clips, got {num_clips}.']
    return Table(['95% interval (bootstrap)', 'resampled', *labels], rows, notes=notes * (num_clips < MIN_CLIPS))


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
    contents = {folder / name: form(evaluation).encode() for name, form in _FORMATS.items()}
    write_outputs(contents, keep_aside=_is_unlisted(folder))


def _is_unlisted(folder: Path) -> bool:
    """Return True for an evaluation whose files no manifest lists. They may have been edited, so they are kept."""
    try:
        return predates_manifests(folder) and bool(read_evaluation(folder))
    except DataError:
        return False
