"""Tags the outputs of ``dlvr restore``, and prevents it from overwriting any other file."""

import hashlib
import json
import os
import zlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import check_output, earlier_output_error, foreign_file_error
from dlvr_plugin.core.filesystem.removal import is_plain_file
from dlvr_plugin.data.clips.images import read_software
from dlvr_plugin.data.clips.provenance import Mark, read_mark
from dlvr_plugin.data.video.source import FrameSource
from dlvr_plugin.tools.restoration.journal import RestoreJournal

_INPUT_KEYS = ('input', 'time_base')
_OUTPUT_KEYS = ('video_result', 'frames_result')


# Provenance tags, which identify restored outputs by embedding hashes of the input and the options.
# Videos store the hashes in the encoder tag of the video stream, the only field that MP4, MOV and Matroska all support.
# PNG frames store them in the Software field, followed by a hash of their name.


def mark_of(parameters: Mapping[str, Any], without: Sequence[str] = ()) -> Mark:
    """Compute the provenance tag of an output from the job parameters and the excluded stream types (``without``)."""
    of_input = {name: value for name, value in parameters.items() if name in _INPUT_KEYS}
    options = {name: value for name, value in parameters.items() if name not in (*_INPUT_KEYS, *_OUTPUT_KEYS)}
    if without:
        options['without'] = list(without)
    return Mark(_hash(of_input), _hash(options))


def _hash(values: Mapping[str, Any]) -> str:
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:12]


def frame_tag(mark: Mark, stem: str) -> str:
    """Return the Software field of the frame ``stem``. The hash of the name distinguishes it from a user's copy."""
    return f'{mark} {zlib.crc32(os.fsencode(stem)):08x}'


def has_own_name(path: Path, source: FrameSource) -> bool:
    """Return True if ``dlvr restore`` has given a frame its name. Without a hash, it must be a name of ``source``."""
    if (mark := read_mark(path)) is None:
        return False
    tag = read_software(path)
    return source.has_frame_name(path.stem) if tag == str(mark) else tag == frame_tag(mark, path.stem)


def is_result(path: Path) -> bool:
    """Return True if a video or image has the tag of ``dlvr restore``. The tag survives many edits."""
    return is_plain_file(path) and read_mark(path) is not None


def earlier_frames(folder: Path, source: FrameSource) -> list[Path]:
    """List the frames that a previous ``dlvr restore`` run wrote to a folder.

    All frames restored from one video carry the same metadata tag, which is used to identify them. Standalone restored
    images have unique tags and are not included.
    """
    marks = {path: read_mark(path) for path in sorted(folder.glob('*.png')) if is_plain_file(path)}
    counts = Counter(marks.values())
    return [path for path, mark in marks.items() if mark and (counts[mark] > 1 or source.has_frame_name(path.stem))]


def check_targets(
    targets: Iterable[Path | None], journal: RestoreJournal, source: FrameSource, *, replaces: bool
) -> None:
    """Check that writing a job's outputs will not overwrite an input or an unrelated file.

    ``targets`` contains the path of the video and the path of the frame folder (or image). Either can be None.

    Raises:
        DataError: An output path is the same as the input path or is located inside it.
        FileExistsError: An output path is occupied by an unrelated file, or by a previous output while ``replaces`` is
            False.
    """
    if journal.folder.is_symlink():
        raise foreign_file_error(journal.folder)
    video, frames = targets
    for target in filter(None, (video, frames)):
        if source.path.resolve() in (target.resolve(), *target.resolve().parents):
            raise DataError(f'The output path {target} is the input or is inside it. Choose a different path with -o.')
    # A job that was interrupted while it moved its results into place finds some of them there.
    force = replaces or journal.is_finishing()
    if frames is not None and not source.is_picture:
        _check_frame_folder(frames, source)
    for path in filter(None, (video, frames if source.is_picture else None)):
        check_output(path, is_result, force=force, inputs=[source.path])
    if not force and frames is not None and earlier_frames(frames, source):
        raise earlier_output_error(frames)


def _check_frame_folder(folder: Path, source: FrameSource) -> None:
    """Check that no output frame would overwrite an unrelated file or the target of an input symlink."""
    if not folder.is_dir():
        if os.path.lexists(folder):
            raise foreign_file_error(folder)
        return
    for path in sorted(folder.iterdir()):
        if path.suffix.lower() == '.png' and source.has_frame_name(path.stem) and not is_result(path):
            raise foreign_file_error(path)
    real = folder.resolve()
    inside = (each for each in source.files if each.resolve().parent == real and each.resolve().suffix == '.png')
    if linked := next(inside, None):
        raise DataError(f'The output folder {folder} contains the input {linked}. Choose a different path with -o.')
