"""Opens the ground truth, the input and the results of the same clips, which may be stored inside each other."""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_folders import log_once
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.folder_contents import list_below
from dlvr_plugin.data.clips.own_outputs import find_restored, log_restored, not_named

_Reader = TypeVar('_Reader', bound=ClipReader)


def open_related(
    open_clips: Callable[..., _Reader],
    sources: Sequence[Path],
    results: Sequence[Path] = (),
    *,
    clips: Collection[str] = (),
    out: Path | None = None,
) -> list[_Reader]:
    """Return a reader for each source and each result. No path is read as a part of another.

    Restored files among the sources, and videos in subfolders, are skipped unless they have partners in all paths.

    Args:
        open_clips: The reader class, which is called with a path and ``without``.
        sources: The ground truth and the input, if present.
        results: The restored clips.
        clips: Names that the user has listed. These clips are never skipped.
        out: The output folder of the command.
    """
    roots = [*sources, *results]
    inner = {root: not_named(root, _inside(root, [*roots, out or root]), clips) for root in roots}
    readers, outputs = [], []
    for root in sources:
        restored, has_originals = find_restored(root)
        outputs.append([path for path in restored if {path, *path.parents}.isdisjoint(inner[root])])
        skipped = not_named(root, outputs[-1], clips) if has_originals else []
        readers.append(open_clips(root, without=[*inner[root], *skipped]))
    readers += [open_clips(root, without=inner[root]) for root in results]
    if not _have_equal_counts(readers):
        nested = [_unnamed_subfolders(each, clips) for each in readers]
        fewer = [[*each.without, *paths] for each, paths in zip(readers, nested, strict=True)]
        for choice in ([inner[root] for root in roots], fewer):
            with suppress(DataError):  # the outputs can make a layout invalid
                others = [
                    each if paths == each.without else open_clips(each.root, without=paths)
                    for each, paths in zip(readers, choice, strict=True)
                ]
                if _have_equal_counts(others):
                    readers = others
                    break
    for reader, restored in zip(readers, outputs + [[]] * len(results), strict=True):
        _log_skipped(reader, restored)
    return readers


def _inside(root: Path, paths: Sequence[Path]) -> list[Path]:
    """Return the existing paths that are under ``root``, directly or through a link, with ``root`` as their prefix."""
    existing = [path for path in paths if path.exists()]
    pairs = ((locate(root), locate(path)) for locate in (Path.absolute, Path.resolve) for path in existing)
    below = {path.relative_to(top) for top, path in pairs if top in path.parents}
    return sorted(root / path for path in below if '..' not in path.parts)


def _unnamed_subfolders(reader: ClipReader, clips: Collection[str]) -> list[Path]:
    """Return the subfolders with videos, unless the user has named one of these videos."""
    videos = reader.nested_videos
    return sorted({path.parent for path in videos}) if not_named(reader.root, videos, clips) == videos else []


def _have_equal_counts(readers: Sequence[ClipReader]) -> bool:
    return len({len(each.names) for each in readers}) == 1


def _log_skipped(reader: ClipReader, restored: Collection[Path]) -> None:
    root, skipped = reader.root, set(reader.without)
    log_restored(root, restored, skipped.intersection(restored))
    if others := skipped.difference(restored):
        log_once(f'Skipping paths in {root} that are passed separately or have no partner: {list_below(root, others)}.')
