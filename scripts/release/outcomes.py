"""Reads what a case has produced, and lists the differences between two versions."""

import hashlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import torch

_TIME = re.compile(r'\d{8}_\d{6}')
_SCORE = re.compile(r'(?<=\t # )[^\t\n]+')  # as in BasicSR's log


class Outcome(NamedTuple):
    """The exit code of each command, the logged scores, and a digest of the tensors or pixels of each written file."""

    codes: list[int]
    scores: list[str]
    files: dict[str, str]
    last_line: str = ''


def list_files(folder: Path) -> set[Path]:
    """Return the files in a case's folder, without following its links to the shared data."""
    children = (each for each in folder.iterdir() if not each.is_symlink() and each.name != '__pycache__')
    return {file for each in children for file in (list_files(each) if each.is_dir() else [each])}


def read_outcome(folder: Path, inputs: set[Path], codes: list[int]) -> Outcome:
    """Return the outcome in a folder that contained ``inputs`` before the commands ran."""
    output = (folder / 'output.txt').read_text('utf-8', errors='replace')
    # Logs have the time in their name, so their number depends on the clock.
    files = {_TIME.sub('TIME', x.relative_to(folder).as_posix()): _digest(x) for x in list_files(folder) - inputs}
    lines = [line for line in output.splitlines() if line.strip() and 'DLVR_TRACEBACK' not in line]
    return Outcome(codes, [each.strip() for each in _SCORE.findall(output)], files, ''.join(lines[-1:]))


def _digest(file: Path) -> str:
    """Hash the values without the metadata, which has the version. Other files count only with their name."""
    digest = hashlib.sha256()
    if file.suffix in ('.pth', '.state'):
        for name, tensor in sorted(_tensors(torch.load(file, weights_only=True), ''), key=lambda item: item[0]):
            digest.update(name.encode() + tensor.flatten().contiguous().view(torch.uint8).numpy().tobytes())
    elif file.suffix == '.png':
        digest.update(cv2.imread(str(file), cv2.IMREAD_UNCHANGED).tobytes())
    return digest.hexdigest()


def _tensors(value: Any, name: str) -> Iterator[tuple[str, torch.Tensor]]:
    if torch.is_tensor(value):
        yield name, value
    elif name.endswith('.lr') and isinstance(value, float):
        yield name, torch.tensor(value, dtype=torch.float64)
    elif isinstance(value, (dict, list, tuple)):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _tensors(each, f'{name}.{key}') if key not in ('options', 'defaults', 'setups') else ()


def find_differences(before: Outcome, after: Outcome) -> dict[str, str]:
    """Describe each kind of difference: 'new failure', 'exit code', 'scores', 'files', 'weights' or 'images'."""
    found = {}
    if before.codes != after.codes:
        failed = after if any(after.codes) else before
        kind = 'new failure' if after.codes.count(0) < before.codes.count(0) else 'exit code'
        found[kind] = f'{before.codes} became {after.codes}: {failed.last_line[:200]}'
    if before.scores != after.scores:
        pairs = zip([*before.scores, 'nothing'], [*after.scores, 'nothing'], strict=False)
        found['scores'] = next((f'{old} became {new}' for old, new in pairs if old != new), 'their number differs')
    if names := sorted(before.files.keys() ^ after.files.keys()):
        found['files'] = f'{len(names)} exist in only one version, such as {names[0]}'
    changed = sorted(name for name, digest in before.files.items() if after.files.get(name, digest) != digest)
    for kind, is_image in (('weights', False), ('images', True)):
        if names := [name for name in changed if name.endswith('.png') == is_image]:
            found[kind] = f'{len(names)} files differ, such as {names[0]}'
    return found
