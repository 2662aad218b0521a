"""Recognizes where frames came from: the ground truth of a prepared dataset, and outputs of ``dlvr restore``."""

import logging
import os
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal, NamedTuple

from dlvr_plugin.core.choices import VIDEO_SUFFIXES
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.outputs import has_stamp
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.core.platforms import relative_path
from dlvr_plugin.data.clips.clip_folders import DESCRIPTION, Folder, list_below, log_once, walk_sources
from dlvr_plugin.data.clips.images import read_software
from dlvr_plugin.stored.datasets import upgrade_description

# The keys of the description that are not settings.
PIXELS, GROUND_TRUTH, SOURCE_FILES = 'pixels', 'ground_truth', 'source_files'
WARNINGS, ANY_SCRIPT, STAMPED = 'warnings', 'any_script', 'stamped'
REBUILD = 'To rebuild it, run its dlvr data prepare command again with --force.'
_MARK = re.compile(r'dlvr ([0-9a-f]{12}) ([0-9a-f]{12})(?: [0-9a-f]{8})?')  # MP4 allows 31 characters


# Checks that a prepared low-quality dataset belongs to its ground truth, without reading any frames.
# The description of a dataset contains a digest of the pixels of each clip. A low-quality dataset also contains a copy
# of the digests of its ground truth. The digests do not depend on the location or the codec of a dataset.


class Doubt(NamedTuple):
    """A reason why a dataset may not match its source."""

    kind: Literal['stale', 'suspect', 'unverified']  # known to be out of date; probably out of date; no evidence
    what: str  # a message without its subject, which is the dataset
    clips: Sequence[str] = ()  # the source clips whose content has changed


def read_description(root: Path) -> dict[str, Any]:
    """Return the description that ``dlvr data prepare`` stored in a dataset, or an empty dict for other datasets."""
    if not os.path.isfile(file := root / DESCRIPTION):
        return {}
    try:
        return upgrade_description(read_json(file))
    except (AttributeError, KeyError, TypeError) as error:
        raise DataError(f'{file} is corrupt ({error!r}). Prepare the dataset again, or remove this file.') from error


def locate(root: Path, stored: str) -> Path:
    """Return the path that the description of ``root`` stores, relative if ``root`` is and no link prevents it."""
    real, short = (root.resolve().parent / stored).resolve(), Path(os.path.normpath(root.parent / stored))
    return short if short.resolve() == real else real


def describe_ground_truth(gt: Path, lq: Path) -> dict[str, Any]:
    """Return the ``GROUND_TRUTH`` entry for the description of ``lq``."""
    return {'path': relative_path(gt, lq.resolve().parent), PIXELS: read_description(gt).get(PIXELS, {})}


def ground_truth_of(lq: Path) -> Path | None:
    """Return the path of the ground truth that a dataset was prepared for, or None if it has none."""
    entry = read_description(lq).get(GROUND_TRUTH)
    return locate(lq, entry['path']) if entry else None


def compare_ground_truth(gt: Path, lq: Path) -> Doubt | None:
    """Compare a ground-truth dataset with the ground truth that ``lq`` was prepared for."""
    if not (entry := read_description(lq).get(GROUND_TRUTH)) or not (of_gt := read_description(gt)):
        return None
    original, recorded, current = locate(lq, entry['path']), entry[PIXELS], of_gt[PIXELS]
    is_original = original.resolve() == gt.resolve()
    if not recorded or not current:
        if current and is_original:
            return Doubt('suspect', f'cannot be verified, and its ground truth {gt} has been rebuilt since. {REBUILD}')
        return Doubt('unverified', f'cannot be verified against {gt}, because one of them records no checksums.')
    changed = next((name for name, digest in recorded.items() if current.get(name, digest) != digest), None)
    if changed is None:
        return None
    if is_original:
        return Doubt('stale', f'is out of date: clip {changed} of its ground truth {gt} has changed. {REBUILD}')
    return Doubt('suspect', f'was prepared for {original}, but clip {changed} has different frames in {gt}.')


def check_ground_truth(gt: Path, lq: Path) -> None:
    """Raise DataError if ``gt`` has changed since ``lq`` was prepared for it. Warn if that cannot be ruled out."""
    if doubt := compare_ground_truth(gt, lq):
        if doubt.kind == 'stale':
            raise DataError(f'{lq} {doubt.what}')
        log_once(f'{lq} {doubt.what}')


class Mark(NamedTuple):
    """A provenance tag, consisting of hashes of the input and the options that produced an output.

    >>> str(Mark('0123456789ab', 'ba9876543210'))
    'dlvr 0123456789ab ba9876543210'
    """

    source: str  # hash of the input
    options: str  # hash of everything else that affects the output, including the network

    def __str__(self) -> str:
        return f'dlvr {self.source} {self.options}'


def read_mark(path: Path) -> Mark | None:
    """Read the provenance tag of a video, image or frame folder. Return None if it is not a restored output."""
    if path.is_dir():
        text = next((read_software(each) for each in sorted(path.glob('[!.]*.png'))), None)
    else:
        text = read_software(path) if path.suffix.lower() == '.png' else _encoder_of(path)
    match = _MARK.fullmatch(text or '')
    return Mark(*match.groups()) if match else None


def _encoder_of(path: Path) -> str | None:
    try:
        from dlvr_plugin.data.video.probe import open_video

        with open_video(path) as (_, stream):
            facts = {name.lower(): text for name, text in stream.metadata.items()}  # Matroska uses uppercase tags
    except (DataError, ImportError):  # not a video, corrupt, or in a dataset of frames that is used without PyAV
        return None
    return facts.get('encoder')


def find_restored(root: Path) -> tuple[list[Path], bool]:
    """Return the videos, images and frame folders that ``dlvr restore`` wrote, and whether ``root`` has other clips."""
    if not os.path.isdir(root):
        return [root] * is_restored(root), False
    restored: list[Path] = []
    others: list[Path] = []
    for folder in walk_sources(root):
        found: list[Path] = []
        for names in _group_files(folder, is_top=folder.path == root):
            if is_restored(first := folder.path / min(names)):
                for path in folder.paths(*names):
                    (found if path == first or is_restored(path) else others).append(path)
            else:
                others.append(first)
        is_clip = folder.path != root and not folder.videos and 0 < len(found) == len(folder.images)
        restored += [folder.path] if is_clip else found
    if not all(map(_is_generated, others)) and (generated := list(filter(_is_generated, others))):
        log_once(  # these are not skipped, because the frames of a prepared dataset have the same stamp
            f'{root} contains images that dlvr wrote: {list_below(root, generated)}. If they are test results or '
            'figures, move them elsewhere.'
        )
    return restored, bool(others)


def _group_files(folder: Folder, *, is_top: bool) -> Iterator[list[str]]:
    """Group the frames whose names differ only in numbers, so that one header is read per clip and not per frame."""
    groups: dict[str, list[str]] = {}
    for name in folder.images:
        groups.setdefault(name if is_top else re.sub('[0-9]+', '0', name), []).append(name)
    yield from ([name] for name in folder.videos)
    yield from groups.values()


def is_restored(path: Path) -> bool:
    """Return True for a video or an image that ``dlvr restore`` wrote."""
    may_have_mark = path.suffix.lower() in ('.png', *VIDEO_SUFFIXES)
    return may_have_mark and os.path.isfile(path) and read_mark(path) is not None


def _is_generated(path: Path) -> bool:
    try:
        return has_stamp(path)
    except OSError:  # reported when the frame is read
        return False


def not_named(root: Path, paths: Collection[Path], clips: Collection[str]) -> list[Path]:
    """Return the paths that none of the clip or scene names refers to. Datasets replace punctuation in these names."""

    def key(name: object) -> str:
        return re.sub(r'[\W_]+', '_', str(name)).strip('_')

    named = {key(name) for clip in clips for name in (clip, re.sub(r'_\d{3,}$', '', clip))}
    return [
        path for path in paths if key((path if path.is_dir() else path.with_suffix('')).relative_to(root)) not in named
    ]


def skip_restored(root: Path, clips: Collection[str] = (), excluded: Collection[str] = ()) -> list[Path]:
    """Return the outputs of ``dlvr restore`` that lie among their originals, and warn about all outputs in ``root``.

    Outputs that the user names in ``clips`` or ``excluded`` are not returned, so that their names remain valid.
    """
    restored, has_originals = find_restored(root)
    if has_originals:
        restored = not_named(root, restored, excluded)
    skipped = not_named(root, restored, clips) if has_originals else []
    log_restored(root, restored, skipped)
    return skipped


def log_restored(root: Path, restored: Collection[Path], skipped: Collection[Path] = ()) -> None:
    """Log the outputs of ``dlvr restore`` that are skipped, and warn about the outputs that are used as a source."""
    if skipped:
        log_once(f'Skipping outputs of dlvr restore in {root}: {list_below(root, skipped)}.', logging.INFO)
    if used := set(restored).difference(skipped):
        log_once(
            f'{root}: using outputs of dlvr restore as source clips: {list_below(root, used)}. They contain the '
            "model's artifacts. If that is not intended, use only the originals."
        )
