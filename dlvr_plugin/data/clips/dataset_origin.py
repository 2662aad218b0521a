"""Checks that a prepared low-quality dataset belongs to its ground truth, without reading any frames.

The description of a dataset contains a digest of the pixels of each clip. A low-quality dataset also contains a copy of
the digests of its ground truth. The digests do not depend on the location or the codec of a dataset.
"""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Literal, NamedTuple

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.core.platforms import relative_path
from dlvr_plugin.data.clips.clip_folders import DESCRIPTION, log_once
from dlvr_plugin.stored.datasets import upgrade_description

# The keys of the description that are not settings.
PIXELS, GROUND_TRUTH, SOURCE_FILES = 'pixels', 'ground_truth', 'source_files'
WARNINGS, ANY_SCRIPT, STAMPED = 'warnings', 'any_script', 'stamped'
REBUILD = 'To rebuild it, run its dlvr data prepare command again with --force.'


class Doubt(NamedTuple):
    """A reason why a dataset may not match its source."""

    kind: Literal['stale', 'suspect', 'unverified']  # known to be out of date; probably out of date; no evidence
    what: str  # a message without its subject, which is the dataset
    clips: Sequence[str] = ()  # the source clips whose content has changed


def read_description(root: Path) -> dict[str, Any]:
    """Return the description that ``dlvr data prepare`` stored in a dataset, or an empty dict for other datasets."""
    return upgrade_description(read_json(root / DESCRIPTION)) if os.path.isfile(root / DESCRIPTION) else {}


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
