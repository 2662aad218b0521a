"""The output folder of ``dlvr evaluate``: ``metrics.json`` and the tables derived from it."""

from collections.abc import Callable
from functools import partial
from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import check_output, write_outputs
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.stored.results import predates_manifests
from dlvr_plugin.tools.report.evaluation_tables import format_csv, format_evaluation
from dlvr_plugin.tools.scoring.evaluation_file import FILE_NAME, Evaluation, read_evaluation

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
