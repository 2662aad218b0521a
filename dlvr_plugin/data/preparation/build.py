"""Builds training datasets, test datasets and the demo clips.

Interrupted builds can be resumed, and existing data is not overwritten by default.
"""

import json
import logging
import os
import shutil
from collections.abc import Collection, Iterable
from contextlib import closing, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import numpy as np
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import partial_path, write_atomic
from dlvr_plugin.core.filesystem.outputs import check_not_input
from dlvr_plugin.core.platforms import relative_path
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data.clips.clip_folders import list_folders, list_frames, list_some, log_once
from dlvr_plugin.data.clips.clip_store import ClipStore, format_meta_line
from dlvr_plugin.data.clips.images import write_image
from dlvr_plugin.data.clips.provenance import (
    ANY_SCRIPT,
    GROUND_TRUTH,
    SOURCE_FILES,
    compare_ground_truth,
    describe_ground_truth,
    ground_truth_of,
    read_description,
    skip_restored,
)
from dlvr_plugin.data.clips.store_writer import StoreWriter, check_replaceable, read_warnings, unfinished_settings
from dlvr_plugin.data.preparation.frame_sources import ClipFrames, VideoFrames
from dlvr_plugin.data.preparation.items import Processing, SourceEnd
from dlvr_plugin.data.preparation.source_files import SourceFiles, compare_source
from dlvr_plugin.stored.datasets import upgrade_unfinished


def prepare_store(
    root: Path,
    target: Path,
    *,
    processing: Processing | None = None,
    num_workers: int = 0,
    force: bool = False,
    allow_cut_videos: bool = False,
    lossy: bool = False,
    named_like: Path | None = None,
    without: Collection[Path] | None = None,
    **selection: Any,
) -> None:
    """Build a dataset from clips or videos, either as an LMDB with meta files or as a folder of PNG frames.

    An interrupted build can be resumed by calling this function again with the same arguments. The dataset is moved
    to ``target`` only after it is complete.

    Args:
        root: Input path: a folder with one subfolder per clip, an LMDB, a folder of videos or a single video file.
        target: Output path. An LMDB is written if the path ends in ``.lmdb``, and a folder of clips otherwise.
        processing: Per-frame processing. By default, frames are stored unchanged, as 'raw' in an LMDB or as 'png' in a
            folder.
        num_workers: Number of worker processes. With 0, all work is done in the main process.
        force: Overwrite an existing dataset, and discard an incomplete build that used different arguments.
        allow_cut_videos: Accept truncated videos and record a warning in the dataset.
        lossy: Reduce 16-bit images to 8 bits and make transparent areas black instead of raising an error.
        named_like: The ground truth of the new dataset, if ``root`` contains its low-quality frames. The new dataset
            records it, and uses the same clip naming scheme.
        without: Files and folders under ``root`` to ignore. By default, these are the outputs of ``dlvr restore``.
        **selection: ``subfolder`` is the folder in each clip that contains its frames. ``clips`` and ``exclude_clips``
            are names of clips, videos or scenes (``VIDEO_000``). See ``VideoFrames`` for the options of videos.

    Raises:
        FileExistsError: The target already exists.
        DataError: The source is invalid, an incomplete build used different arguments, or the target is in use.
        OSError: The target cannot be written, or there is not enough disk space.
    """
    processing = processing or Processing(codec='raw' if target.suffix == '.lmdb' else 'png')
    if processing.codec == 'raw' and target.suffix != '.lmdb':
        raise InvalidValueError(f'{target}: the raw codec requires LMDB output. Use an output path that ends in .lmdb.')
    check_not_input(target, [root])
    description = describe_store(root, target, processing, **selection)
    gt = named_like or (root if processing.degradation else None)
    origin = {GROUND_TRUTH: describe_ground_truth(gt, target)} if gt else {}
    upgrade_unfinished(target, partial_path(target))
    if unfinished_settings(target) == description:
        named_like = partial_path(target)
    if without is None:
        without = skip_restored(root, selection.get('clips', ()), selection.get('exclude_clips', ()))
    files = SourceFiles(root, selection, without)
    in_ascii = named_like is not None and not read_description(named_like).get(ANY_SCRIPT, True)
    source: ClipFrames | VideoFrames
    if files.store:
        _check_frame_source(files.store, list(files.stamps), selection, without)
        source = ClipFrames(files.store, list(files.stamps), processing, lossy=lossy, in_ascii=in_ascii)
    else:
        options = {key: value for key, value in selection.items() if key not in ('subfolder', 'clips', 'exclude_clips')}
        source = VideoFrames(files.videos, processing, allow_cut=allow_cut_videos, in_ascii=in_ascii, **options)
    with closing(StoreWriter(target, description, force=force)) as writer:
        writer.keep(source.is_current)
        writer.warnings.update({warning: warning for warning in read_warnings(root)})  # inherited from the source
        source.skip(set(writer.records), set(writer.ended))
        _check_space(target, source, len(writer.records))
        _fill(writer, source, num_workers)
        writer.flush()
        skipped = _describe_skipped(writer, selection.get('min_frames', 1))
        if not writer.records:
            raise DataError(f'No frames from {root} were written to {target}.{skipped}')
        writer.finish(source.keys(writer.records), {**origin, SOURCE_FILES: files.record()})
    get_root_logger().info(f'{target} is complete: {len(writer.records)} frames.')
    if skipped:
        get_root_logger().warning(f'{target} does not include all source frames.{skipped}')
    for warning in writer.warnings.values():
        get_root_logger().warning(f'{warning}. This warning is recorded in {target}.')


def _check_frame_source(
    store: ClipStore, clips: list[str], selection: dict[str, Any], without: Collection[Path]
) -> None:
    """Reject the subsampling of videos, and log which parts of a folder are used."""
    root = store.root
    if selection.get('seconds_per_minute') is not None:
        raise InvalidValueError(
            f'--seconds-per-minute applies only to videos, but {root} contains frames without a frame rate. Remove '
            'the option.'
        )
    if not store.is_lmdb and '/' in store.clips[clips[0]].frames[0]:
        log_once(f'Including the subfolders of {root}: {list_some(clips, 20)}.', logging.INFO)
        if loose := list_frames(root, set(without)):
            log_once(f'Skipping the images next to the clip folders of {root}: {list_some(loose, 20)}.')


def check_current(target: Path, source: Path | None = None) -> None:
    """Log that a complete dataset is kept. Raise DataError if its source or its ground truth has changed."""
    gt = ground_truth_of(target)
    doubt = compare_ground_truth(gt, target) if gt else None
    if doubt is not None and doubt.kind == 'suspect':
        get_root_logger().warning(f'{target} {doubt.what}')
    if doubt is None or doubt.kind != 'stale':
        doubt = compare_source(target, source)
    if doubt is None:
        get_root_logger().info(f'{target} is already complete. Use --force to rebuild it.')
    elif doubt.kind == 'unverified':
        get_root_logger().warning(f'{target} is already complete, but {doubt.what} Use --force to rebuild it.')
    else:
        check_replaceable(target)  # --force is suggested only if it would help
        raise DataError(f'{target} {doubt.what}')


def warn_about_derived(gt: Path) -> None:
    """Warn about the low-quality datasets next to ``gt`` that were prepared for another version of it."""
    for lq in (gt.parent / name for name in sorted(list_folders(gt.parent)) if name.startswith(f'{gt.stem}_')):
        with suppress(DataError):  # another dataset's problem must not fail this command
            if (ground_truth_of(lq) or lq).resolve() == gt.resolve() and (doubt := compare_ground_truth(gt, lq)):
                get_root_logger().warning(f'{lq} {doubt.what}')


def _describe_skipped(writer: StoreWriter, min_frames: int) -> str:
    """Return a message reporting how many frames were skipped because they belong to very short scenes.

    Scenes with fewer than ``min_frames`` frames are skipped. Returns an empty string if no frames were skipped.
    """
    skipped = {stamp.rsplit(' ', 1)[0]: number for stamp, number in writer.ended.items() if number}
    if not skipped:
        return ''
    listed = list_some([f'{number} from {video}' for video, number in skipped.items()])
    return (
        f' Skipped {sum(skipped.values())} frames in scenes shorter than {min_frames} frames: {listed}. Use '
        '--min-frames 1 --force to keep them. If flashes or jolts were mistaken for scene cuts, use --scene-threshold '
        '0 --force instead.'
    )


def describe_store(root: Path, target: Path, processing: Processing, **selection: Any) -> dict[str, Any]:
    """Return the settings used to build a dataset as a JSON-serializable dict.

    The source path is stored relative to the dataset's parent folder, so it remains valid if the source and the
    dataset are moved together.
    """
    chosen = {key: list(value) if isinstance(value, list | tuple) else value for key, value in selection.items()}
    source = relative_path(root, target.resolve().parent)
    return {'source': source, **json.loads(json.dumps(asdict(processing))), **chosen}


def _check_space(target: Path, source: ClipFrames | VideoFrames, num_done: int) -> None:
    """Log the estimated dataset size, and raise an error if there is not enough free disk space."""
    needed = source.num_bytes * (1 - num_done / max(source.num_frames, 1))
    free = shutil.disk_usage(target.parent).free
    message = (
        f'{target}: {source.num_frames} frames, about {source.num_bytes / 1e9:.2f} GB'
        + (f', {num_done} frames already written' if num_done else '')
        + f', {free / 1e9:.2f} GB free on disk.'
    )
    if needed > free and source.may_be_fewer:
        get_root_logger().warning(f'{message} The estimate counts all video frames, not only the selected scenes.')
    elif needed > free:
        hint = ''
        if source.processing.codec == 'raw' and (as_png := source.estimate('png')) <= free:
            force = ' --force' * (num_done > 0)  # the frames written so far are raw
            hint = f' You can use --codec png{force}, which needs about {as_png / 1e9:.2f} GB but slows down training.'
        if isinstance(source, VideoFrames):
            hint += ' You can also use only part of each video, for example with --seconds-per-minute 2.'
        raise OSError(f'{message} Not enough disk space. Free up space or choose a different disk.{hint}')
    else:
        get_root_logger().info(message)


def _fill(writer: StoreWriter, source: ClipFrames | VideoFrames, num_workers: int) -> None:
    """Process and write the source frames that are not yet in the output dataset."""
    loader = load_items(source, num_workers)
    with progress_bar(
        total=source.num_frames, initial=len(writer.records), desc=writer.target.name, unit='frame', smoothing=0.1
    ) as progress:
        try:
            for items in loader:
                for item in items:
                    if isinstance(item, SourceEnd):
                        writer.end_source(item.stamp, item.num_short, item.warning)
                    else:
                        writer.put(item)
                        progress.update()
        except RuntimeError as error:
            if 'DataLoader worker' not in str(error):
                raise
            raise OSError(
                'A worker process was killed, most likely because the system ran out of memory. Run the same command '
                'again to resume, with fewer --jobs to reduce memory use.'
            ) from error


def write_clip(folder: Path, frames: Iterable[np.ndarray]) -> None:
    """Write uint8 BGR frames (h, w, 3) to a folder as ``00000000.png``, ``00000001.png`` and so on."""
    folder.mkdir(parents=True)
    for index, frame in enumerate(frames):
        write_image(folder / f'{index:08d}.png', frame)


def make_meta_info(root: Path, target: Path) -> None:
    """Write a meta file with one ``clip frames (h,w,c)`` line per clip, using the size of each clip's first frame.

    Raises:
        DataError: A frame cannot be read.
        FileExistsError: The target already exists.
    """
    store = ClipStore(root, is_lmdb=False)
    if os.path.lexists(target):
        raise FileExistsError(f'{target} already exists. Remove it or choose a different name.')
    lines = [format_meta_line(name, len(clip.frames), store.read(clip, 0).shape) for name, clip in store.clips.items()]
    write_atomic(target, ''.join(lines).encode())
