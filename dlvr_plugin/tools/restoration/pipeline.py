"""Restores one video: plans or resumes the job, processes its segments, and assembles the output."""

import gc
import math
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any

import torch

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import InUseError, UserError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_beside
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.tools.engine.engine import Engine
from dlvr_plugin.tools.engine.model_files import LoadedModel
from dlvr_plugin.tools.restoration.autotune import (
    HUGE_FRAME,
    accepts_tiles,
    check_memory,
    choose_runtime,
    choose_tiles,
    measure_chunks,
    measure_seconds,
    output_bytes,
    unless_rejected,
    with_runtime,
)
from dlvr_plugin.tools.restoration.job import (
    VideoRestoration,
    as_displayed,
    log_target_size,
    parameters_of,
    result_size,
)
from dlvr_plugin.tools.restoration.journal import OvertakenError, Plan, RestoreJournal, differing, take_over
from dlvr_plugin.tools.restoration.output import Results, VideoSegments
from dlvr_plugin.tools.restoration.output_checks import check_targets
from dlvr_plugin.tools.restoration.progress import frame_progress, memory_taken, tell_size_and_time
from dlvr_plugin.tools.restoration.scan import plan_segments, scan_video, share_of
from dlvr_plugin.tools.restoration.segment_loop import (
    count_kept,
    restore_segments,
    with_smaller_tiles,
    work_in_processes,
)

_WAIT_SECONDS = 1.0
_LONG_PIXELS = 2 * 10**7  # total pixels (ten 1080p frames) below which no time estimate is logged


def restore_video(job: VideoRestoration, model: LoadedModel, *, devices: Sequence[str], share: tuple[int, int]) -> str:
    """Restore a video, resuming from saved progress if available, and return a summary message.

    One process runs per device. ``share`` is ``(index, count)``: the zero-based index of this invocation, and the
    number of separate invocations that split the job.

    Raises:
        UserError: The input, the model or an option is invalid.
        OSError: A file cannot be written.
    """
    started = time.perf_counter()
    journal = RestoreJournal(job.targets.first, job.source.path)

    # Validate as much as possible before the slow steps.
    check_targets(job.targets, journal, job.source, replaces=job.replaces)
    if job.replaces or not journal.exists():  # an unfinished job continues as it was started
        job.source.check_fields()
    job.source.log_warnings()
    for target in filter(None, job.targets):
        make_folder(target.parent)
    engine = Engine(model.generator, replace(job.options.engine, device=devices[0], runtime='torch'))
    input_size = next(job.source.read()).image.shape[:2]
    size = result_size(input_size, engine, job.options, job.source if job.targets.video else None, source=job.source)
    # Reusing huge blocks fragments the heap.
    keep_freed_memory(any_size=engine.way != 'chunks' or math.prod(input_size) * engine.scale**2 <= HUGE_FRAME)
    video = _video(job, size)
    log_target_size(job.source, input_size, engine, job.options)
    _warn_about_frames(job)
    reserved = output_bytes(size, video.encoding if video else None)
    engine.options = replace(engine.options, tile_bits=16 if video and video.needs_16_bits else job.options.frame_bits)

    # Plan, or load the plan of an interrupted job.
    with _planned(job, model, engine, journal, colors=video.colors if video else None, reserved=reserved) as plan:
        engine.options = replace(engine.options, has_full_tiles=plan.has_full_tiles)
        if video is not None and plan.colors is not None:
            video.keep_colors(plan.colors)

        # Run.
        bits = job.options.frame_bits
        results = Results(job.targets, job.source, plan, journal, size=size, frame_bits=bits, video=video)
        try:
            if not journal.is_finishing():
                _run(job, model, engine, results, devices=devices, share=share, reserved=reserved)
        except KeyboardInterrupt:
            count = count_kept(results.plan, results.plan.segments, engine.restorer(plan.size), journal)
            get_logger().warning(
                f'{job.targets.first}: {count} of {plan.num_frames} frames are saved. Run the same command again to '
                'resume.'
            )
            raise

    # Finish.
    if remaining := _finish(job, plan, journal, results):
        return f'{job.targets.first}: this part is done; {remaining} of {len(plan.segments)} segments remain.\n'
    return _summary(job, plan, size, time.perf_counter() - started, devices) + _describe_changes(results.changes)


def _run(
    job: VideoRestoration,
    model: LoadedModel,
    engine: Engine,
    results: Results,
    *,
    devices: Sequence[str],
    share: tuple[int, int],
    reserved: int,
) -> None:
    """Restore the unfinished segments. If out of memory, retry with smaller tiles unless the user set a tile size."""
    runtime = job.options.engine.runtime
    if runtime == 'auto' and set(devices) == {'cpu'}:
        planned = results.plan.runtime
        engine = with_runtime(
            engine, choose_runtime(engine, job.source, results.plan) if planned == 'auto' else planned
        )
    runtime = engine.options.runtime if runtime == 'auto' else runtime
    while not results.journal.is_finishing():
        plan = results.plan
        try:
            engine = engine.configured(tile=plan.tile, tile_overlap=plan.tile_overlap, runtime=runtime)
            check_memory(engine, job, plan, reserved, processes=len(devices))
            _log_estimate(job, plan, engine, results.size, devices)
            with frame_progress(plan.num_frames, f'Restoring {job.source.name}', devices[0]) as on_frame:
                if len(devices) == 1:
                    restore_segments(results, share_of(plan.segments, *share), engine=engine, on_frame=on_frame)
                else:
                    work_in_processes(results, engine.options, model, devices=devices, share=share, on_frame=on_frame)
            return
        except OvertakenError:
            continue
        except Exception as error:
            # With --share, other machines are working from the same plan, so it must not change.
            may_retry = is_out_of_memory(error) and job.options.tile is None and share[1] == 1
            smaller = with_smaller_tiles(plan, results.journal, overlap=job.options.tile_overlap) if may_retry else None
            if smaller is None:
                raise
        results.plan = smaller
        get_logger().warning(f'{job.source.name}: out of memory. Continuing with tiles of {smaller.tile} pixels.')
        gc.collect()  # the traceback held the tensors of the failed pass
        torch.cuda.empty_cache()


def _log_estimate(
    job: VideoRestoration, plan: Plan, engine: Engine, size: tuple[int, int], devices: Sequence[str]
) -> None:
    """Log the output size and the estimated run time of a long job."""
    if plan.num_frames * math.prod(plan.size) < _LONG_PIXELS:
        return
    if (seconds := unless_rejected(measure_seconds, engine, job.source, plan)) is None:
        return
    tell_size_and_time(
        job.source.path.name,
        num_frames=plan.num_frames,
        size=as_displayed(plan.size, job.source),
        new_size=as_displayed(size, job.source),
        has_target_size=job.options.target_size is not None,
        seconds=seconds * plan.num_frames / len(devices),
        device=engine.device_name,
    )


def _video(job: VideoRestoration, size: tuple[int, int]) -> VideoSegments | None:
    """Create the video writer, and warn up front about streams or formats that cannot be preserved."""
    if job.targets.video is None:
        return None
    video = VideoSegments(
        job.source,
        size=size,
        target=job.targets.video,
        options=job.options.video,
        without=job.without,
        has_square_pixels=job.options.target_size is not None,
    )
    video.encoding = replace(
        video.encoding, saves_memory=job.options.engine.window > 0 and math.prod(size) > HUGE_FRAME
    )
    if video.changes:
        get_logger().warning(f'{job.targets.video}: {_describe_changes(video.changes)}'.rstrip())
    if video.has_widened_chroma:
        get_logger().warning(
            f'{job.targets.video}: the frame size {size[1]}x{size[0]} has an odd dimension and requires the pixel '
            f'format {video.pixel_format}, which many players do not support. Use an even --outscale, such as '
            '--outscale 2, to allow 4:2:0 chroma subsampling.'
        )
    return video


def _warn_about_frames(job: VideoRestoration) -> None:
    """Warn if the PNG frames of a video lose its pixel aspect ratio."""
    info = job.source.info
    if info is None or job.targets.frames is None:
        return
    if info.sample_aspect_ratio not in (0, 1) and job.options.target_size is None:
        get_logger().warning(
            f'{job.targets.frames}: {info.path.name} has a pixel aspect ratio of {info.sample_aspect_ratio}, so its '
            'PNG frames look stretched. Use --height to resample them to the displayed shape.'
        )


def _describe_changes(changes: Sequence[str]) -> str:
    return f'Changes from the source: {"; ".join(changes)}.\n' if changes else ''


@contextmanager
def _when_free(lock: FolderLock) -> Iterator[None]:
    """Wait for a lock, and hold it."""
    with ExitStack() as held:
        while True:
            try:
                held.enter_context(lock)
                break
            except InUseError:
                time.sleep(_WAIT_SECONDS)
        yield


def _finish(job: VideoRestoration, plan: Plan, journal: RestoreJournal, results: Results) -> int:
    """Assemble the final output if all segments are done, and return the number of unfinished segments.

    A lock ensures that only one process assembles the output.
    """
    lock = FolderLock(lock_beside(journal.folder), journal.folder)  # an open file inside blocks removal on NFS
    with _when_free(lock):
        if not journal.exists():  # another process has already assembled the output
            return 0
        if differing(journal.read_plan().parameters, plan.parameters):
            raise InUseError(f'Another process has restarted the job in {journal.folder}. Choose another output path.')
        remaining = 0 if journal.is_finishing() else sum(not journal.is_done(each) for each in plan.segments)
        if remaining == 0:
            if num_reused := journal.count_reused():
                get_logger().info(
                    f'{job.source.path.name}: {num_reused} of {plan.num_frames} frames repeat the previous '
                    'frame, so its result was reused.'
                )
            results.finish(replaces=job.replaces)
        return remaining


@contextmanager
def _planned(
    job: VideoRestoration,
    model: LoadedModel,
    engine: Engine,
    journal: RestoreJournal,
    *,
    colors: str | None,
    reserved: int,
) -> Iterator[Plan]:
    """Yield the job's split into segments and tiles, from disk if it is resumed, and protect the job from a restart.

    For a new job, the split is computed under a lock so that concurrent processes do not repeat the work.
    """
    parameters = parameters_of(job, model)
    with ExitStack() as running:
        with _when_free(FolderLock(journal.folder / 'plan.lock', journal.folder)), ExitStack() as restart:
            if not journal.exists():
                check_targets(job.targets, journal, job.source, replaces=job.replaces)  # another command may be done
                take_over(journal, job.source.path, parameters)
            if (plan := _known_plan(job, journal, parameters)) is None:
                journal.check_idle()
                if journal.exists():  # its output must not be assembled while its segments are deleted
                    restart.enter_context(FolderLock(lock_beside(journal.folder), journal.folder))
                plan = replace(_make_plan(job, engine, parameters, reserved), colors=colors)
                journal.clear()
                journal.write_plan(plan)
            running.enter_context(journal.running())
        yield plan


def _known_plan(job: VideoRestoration, journal: RestoreJournal, parameters: dict[str, Any]) -> Plan | None:
    """Load an interrupted job's segment and tile layout. Return None if the job is new or restarted by ``--force``."""
    if not journal.exists():
        return None
    try:
        plan = journal.read_plan()
        journal.check_parameters(plan, parameters)
    except UserError:
        if not job.replaces:
            raise
        return None
    return plan


def _make_plan(job: VideoRestoration, engine: Engine, parameters: dict[str, Any], reserved: int) -> Plan:
    options, source = job.options, job.source
    with frame_progress(source.announced or None, f'Scanning {source.name}', None) as on_frame:
        scan = scan_video(
            source,
            start=options.start,
            end=options.end,
            threshold=options.scene_threshold,
            on_frame=lambda: on_frame(1),
        )
    restorer = engine.restorer(scan.size)
    segments = plan_segments(
        scan.scenes, length=options.segment_frames, starts=restorer.starts, has_state=restorer.has_state
    )
    tile, overlap = choose_tiles(
        engine, source, scan, tile=options.tile, overlap=options.tile_overlap, reserved=reserved
    )
    if engine.way == 'chunks' and not options.engine.window:
        unless_rejected(measure_chunks, engine, source, scan)
    return Plan(
        **vars(scan),
        parameters=parameters,
        segments=segments,
        tile=tile,
        tile_overlap=overlap,
        has_full_tiles=bool(options.tile) and not accepts_tiles(engine, source, scan, tile, overlap),
        runtime=choose_runtime(engine, source, scan) if options.engine.runtime == 'auto' else options.engine.runtime,
    )


def _summary(job: VideoRestoration, plan: Plan, size: tuple[int, int], seconds: float, devices: Sequence[str]) -> str:
    names = ' and '.join(str(target) for target in job.targets if target is not None)
    scenes = 'one scene' if len(plan.scenes) == 2 else f'{len(plan.scenes) - 1} scenes'
    height, width = as_displayed(size, job.source)
    what = f'{plan.num_frames} frames of {width}x{height} pixels in {scenes}'
    return (
        f'{names}: {f"{width}x{height} pixels" if job.source.is_picture else what}, '
        f'took {timedelta(seconds=round(seconds))}, peak memory {memory_taken(devices[0]):.1f} GiB.\n'
    )
