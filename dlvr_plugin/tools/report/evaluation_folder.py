"""The output folder of ``dlvr evaluate``: ``metrics.json`` and the tables derived from it."""

from pathlib import Path

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import check_output, has_manifest, write_outputs
from dlvr_plugin.evaluation.json_text import format_json
from dlvr_plugin.tools.report.evaluation_tables import format_csv, format_latex, format_markdown
from dlvr_plugin.tools.scoring.evaluation_file import FILE_NAME, Evaluation, read_evaluation, update_wording

_FORMATS = {'metrics.csv': format_csv, 'table.md': format_markdown, 'table.tex': format_latex, FILE_NAME: format_json}


def check_folder(folder: Path) -> None:
    """Raise FileExistsError if writing results to ``folder`` would overwrite a user's file or a modified output."""
    if not _unlisted_files(folder):
        for name in _FORMATS:
            check_output(folder / name)


def write_evaluation(folder: Path, evaluation: Evaluation) -> None:
    """Write the evaluation results and tables to ``folder``, replacing any previous evaluation.

    Raises:
        FileExistsError: If an existing output file was not created by dlvr or has been edited.
        OSError: If a file cannot be written.
    """
    older = _unlisted_files(folder)
    write_outputs(
        _contents(folder, evaluation),
        proof=lambda path: update_wording(path.read_bytes().decode(errors='replace')).encode() == older.get(path),
        keep_aside=bool(older),
    )


def _contents(folder: Path, evaluation: Evaluation) -> dict[Path, bytes]:
    return {folder / name: form(evaluation).encode() for name, form in _FORMATS.items()}


def _unlisted_files(folder: Path) -> dict[Path, bytes]:
    """Regenerate the output files of a legacy evaluation folder in memory from its ``metrics.json``.

    Older versions, such as 0.3, did not write a manifest listing their output files. Comparing the regenerated contents
    with the files on disk shows which files are unmodified and safe to overwrite.

    Returns:
        A dict mapping each path to its expected contents. Empty if the folder has a manifest or if ``metrics.json``
        is missing or invalid.
    """
    if has_manifest(folder) or not (folder / FILE_NAME).is_file():
        return {}
    try:
        return _contents(folder, read_evaluation(folder))
    except DataError:
        return {}
