"""The inference loop, which restores segments and saves progress, in one process or in one per device."""

import multiprocessing
import time
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from itertools import groupby, islice
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from torch import Tensor

from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.filesystem.regular_files import read_regular
from dlvr_plugin.core.filesystem.removal import remove_own
from dlvr_plugin.core.platforms import ctrl_c_hidden_from_children
from dlvr_plugin.core.system import explain_machine_error, is_out_of_memory
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.core.workers import end_with_parent, ignore_stop_signals
from dlvr_plugin.data.clips.images import decode_image
from dlvr_plugin.data.video.source import FrameSource, TimedImage
from dlvr_plugin.runs.inference.strategies import SavedState, ScenePart, SceneRestorer
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, resize, to_image
from dlvr_plugin.tools.engine.model_files import LoadedModel, load_generator
from dlvr_plugin.tools.engine.tiling import ALIGNMENT
from dlvr_plugin.tools.restoration.autotune import HUGE_FRAME
from dlvr_plugin.tools.restoration.journal import Plan, RestoreJournal, read_state, write_state
from dlvr_plugin.tools.restoration.output import Results
from dlvr_plugin.tools.restoration.scan import Segment, parts_of, share_of
from dlvr_plugin.tools.restoration.threads import done_behind, made_ahead

_STATE = '.state'
_READ_AHEAD, _WAITING = 8, 4  # queue sizes before and after the network, in frames
_LONG_SECONDS = 20.0  # if a segment takes longer, its frames are also saved individually until it is complete
_STATE_SECONDS = 30.0  # interval at which the hidden state is saved with those frames
_SHRINK = 0.7  # factor for the tile size, which halves the area
_DEFAULT_OVERLAP = 32  # measuring the overlap would also need memory
_POLL_SECONDS = 0.2


class KeptFrames:
    """Saves the frames of unfinished segments as PNG files, because an encoder cannot resume a partial segment."""

    def __init__(self, journal: RestoreJournal) -> None:
        self._root = journal.folder

    def _folder(self, segment: Segment) -> Path:
        return self._root / f'{segment.number:06d}.kept'

    def _frame(self, segment: Segment, index: int) -> Path:
        return self._folder(segment) / f'{index:08d}.png'

    def write(self, segment: Segment, index: int, image: np.ndarray) -> None:
        """Save a uint8 or uint16 frame (H, W, 3). The frames of a segment must be saved in order."""
        make_folder(self._folder(segment))
        write_atomic(self._frame(segment, index), cv2.imencode('.png', image)[1].tobytes())

    def write_state(self, segment: Segment, index: int, state: SavedState) -> None:
        """Save the hidden state for resuming at frame ``index``. All earlier frames must already be saved."""
        older = self._states(segment)
        write_state(self._folder(segment) / f'{index:08d}{_STATE}', state)
        for path in older:
            remove_own(path)

    def _states(self, segment: Segment) -> list[Path]:
        return sorted(self._folder(segment).glob(f'*{_STATE}'))

    def next_frame(self, segment: Segment, restorer: SceneRestorer, scenes: list[int]) -> int:
        """Return the index of the frame at which a segment resumes, or its first frame if nothing is saved."""
        if restorer.has_state:
            return max((int(path.stem) for path in self._states(segment)), default=segment.start)
        position = segment.start
        while position < segment.stop and self._frame(segment, position).exists():
            position += 1
        if position == segment.stop:
            return position
        scene = next(parts_of(scenes, position, position + 1))
        starts = restorer.starts(range(scene.scene_start, scene.scene_stop))
        return max([segment.start, *(start for start in starts if start <= position)])

    def read(self, segment: Segment, stop: int) -> Iterator[np.ndarray]:
        """Yield the saved frames of a segment before frame ``stop``. Raise DataError if a frame is corrupt."""
        for index in range(segment.start, stop):
            path = self._frame(segment, index)
            try:
                yield decode_image(read_regular(path), str(path), flag='unchanged')
            except DataError as error:
                raise DataError(f'{error} Delete the folder {path.parent} and run the same command again.') from error

    def read_state(self, segment: Segment) -> SavedState:
        """Load the most recent hidden state that was saved for a segment (see ``journal.read_state``)."""
        return read_state(self._states(segment)[-1])

    def drop(self, segment: Segment) -> None:
        """Delete the saved frames and hidden states of a segment."""
        remove_own(self._folder(segment))


def restore_segments(
    results: Results, segments: Sequence[Segment], *, engine: Engine, on_frame: Callable[[int], None]
) -> None:
    """Restore the unfinished segments. Frames are decoded and encoded in background threads.

    ``segments`` must be in order, and segments that share a hidden state must be passed together. ``on_frame`` is
    called once with the number of frames that are already finished, then with 1 for each new frame.

    Raises:
        DataError: A frame cannot be read.
        InUseError: Another process is working on one of the segments, or has finished one since this call started.
        OSError: A file cannot be written.
    """
    plan, journal = results.plan, results.journal
    restorer, cache = engine.restorer(plan.size), KeptFrames(journal)
    first_frames = {
        each: cache.next_frame(each, restorer, plan.scenes) for each in segments if not journal.is_done(each)
    }
    on_frame(count_kept(plan, segments, restorer, journal))
    for segment in set(segments).difference(first_frames):
        cache.drop(segment)  # a killed process may have left these frames behind
    parts = [part for segment, first in first_frames.items() for part in _parts(plan, first, segment.stop)]
    images = _images(results.source, plan, parts, restorer)
    waiting = 1 if results.size[0] * results.size[1] > HUGE_FRAME else _WAITING
    with ExitStack() as locks, results, made_ahead(images, _READ_AHEAD) as frames, done_behind(waiting) as submit:
        loop = _SegmentLoop(results, engine, restorer, frames, _Writer(results, cache, on_frame), submit)
        for chain, members in groupby(first_frames, lambda segment: segment.chain):
            lock = locks.enter_context(ExitStack())
            lock.enter_context(journal.lock(chain))
            for number, segment in enumerate(members):
                journal.check_pending(segment)  # the progress was read before the lock was held
                loop.resume(segment, first_frames[segment], has_previous_state=number > 0)
                loop.restore(segment, first_frames[segment])
            submit(lock.close)  # runs after the last frames of the chain are written


@dataclass(frozen=True)
class _SegmentLoop:
    """Restores one segment at a time. ``submit`` runs the methods of ``writer`` in the background, in order."""

    results: Results
    engine: Engine
    restorer: SceneRestorer
    frames: Iterator[np.ndarray]  # the input frames of all segments
    writer: '_Writer'
    submit: Callable[..., None]

    def resume(self, segment: Segment, first: int, *, has_previous_state: bool) -> None:
        """Write the cached frames before frame ``first`` again, and load the hidden state for that frame."""
        journal = self.results.journal
        cache = KeptFrames(journal)
        for index, image in enumerate(cache.read(segment, first), start=segment.start):
            self.submit(self.writer.write_again, segment, index, image)
        if self.restorer.has_state and first > segment.start:
            self.restorer.load_state(cache.read_state(segment))
        elif self.results.plan.goes_on(segment.number) and not has_previous_state:
            self.restorer.load_state(read_state(journal.state_after(segment.number - 1)))

    def restore(self, segment: Segment, first: int) -> None:
        """Restore and write a segment from frame ``first`` onward."""
        results, restorer, writer = self.results, self.restorer, self.writer
        saved_at, restorer.num_reused = time.monotonic(), 0
        restored = _restore(self.engine, restorer, _parts(results.plan, first, segment.stop), self.frames)
        # A generator expression would keep each float32 frame alive while the next one is restored.
        images = map(partial(to_image, bits=results.bits), map(partial(resize, size=results.size), restored))
        for index, image in enumerate(images, start=first):
            self.submit(writer.write, segment, index, image)
            if restorer.has_state and index + 1 < segment.stop and time.monotonic() > saved_at + _STATE_SECONDS:
                self.submit(writer.keep_state, segment, index + 1, restorer.save_state())
                saved_at = time.monotonic()
        final_state = restorer.save_state() if results.plan.goes_on(segment.number + 1) else None
        self.submit(writer.end, segment, final_state, restorer.num_reused)


def count_kept(plan: Plan, segments: Sequence[Segment], restorer: SceneRestorer, journal: RestoreJournal) -> int:
    """Return the number of frames in the given segments that are already saved and can be skipped on resume."""
    kept = KeptFrames(journal)
    ends = [each.stop if journal.is_done(each) else kept.next_frame(each, restorer, plan.scenes) for each in segments]
    return sum(end - segment.start for segment, end in zip(segments, ends, strict=True))


def _parts(plan: Plan, start: int, stop: int) -> list[ScenePart]:
    return list(parts_of(plan.scenes, start, stop)) if start < stop else []


def _images(
    source: FrameSource, plan: Plan, parts: Sequence[ScenePart], restorer: SceneRestorer
) -> Iterator[np.ndarray]:
    """Yield the input frames required by each frame range, in order. Consecutive ranges are read without seeking."""
    needs = [restorer.needed(part) for part in parts]
    is_sequential = source.info is not None and not source.info.can_seek  # each new read would restart at frame 0
    frames: Iterator[TimedImage] = iter(())
    position: int | None = None  # index of the next frame to be read
    kept: dict[int, np.ndarray] = {}
    for needed, following in zip(needs, [*needs[1:], range(0)], strict=True):
        for index in needed:
            if index not in kept:
                if is_sequential and position is not None and position < index:
                    deque(islice(frames, index - position), maxlen=0)
                elif position != index:
                    frames = source.read(plan.times[index])
                frame, position = next(frames, None), index + 1
                if frame is None or frame.pts != plan.times[index]:
                    raise DataError(
                        f'{source.path} has changed since the job started: timestamp mismatch at frame {index}.'
                    )
                kept[index] = frame.image
            yield kept[index]
            if index not in following:
                del kept[index]


def _restore(
    engine: Engine, restorer: SceneRestorer, parts: Sequence[ScenePart], frames: Iterator[np.ndarray]
) -> Iterator[Tensor]:
    for part in parts:
        inputs = islice(frames, len(restorer.needed(part)))
        yield from engine.restore(restorer, inputs, part)
        deque(inputs, maxlen=0)  # skip the frames that the padding mode did not use


class _Writer:
    """Writes restored frames in a background thread.

    When inference is slow, each frame is also cached as an image, because a partially encoded video segment cannot be
    resumed after an interruption.
    """

    def __init__(self, results: Results, kept: KeptFrames, on_frame: Callable[[int], None]) -> None:
        self._results, self._kept, self._on_frame = results, kept, on_frame
        self._begin_segment()

    def _begin_segment(self) -> None:
        self._started, self._num_new = time.monotonic(), 0
        self._keeps = True  # False once a frame was not saved, because later frames would be useless

    def write_again(self, segment: Segment, number: int, image: np.ndarray) -> None:
        """Write a cached frame from an interrupted run to the output."""
        self._results.write(segment, number, image)
        self._started = time.monotonic()

    def write(self, segment: Segment, number: int, image: np.ndarray) -> None:
        self._num_new += 1
        total = segment.stop - number + self._num_new - 1
        seconds = (time.monotonic() - self._started) / self._num_new * total
        self._keeps = self._keeps and seconds > _LONG_SECONDS
        if self._keeps:
            self._kept.write(segment, number, image)
        self._results.write(segment, number, image)
        self._on_frame(1)

    def keep_state(self, segment: Segment, number: int, state: SavedState) -> None:
        """Save the hidden state for resuming at frame ``number``."""
        if self._keeps:
            self._kept.write_state(segment, number, state)

    def end(self, segment: Segment, state: SavedState | None, num_reused: int) -> None:
        """Finalize a segment, and save its hidden state if the next segment needs it."""
        journal = self._results.journal
        self._results.end_segment()
        if state is not None:
            write_state(journal.state_after(segment.number), state)
        journal.mark_done(segment, num_reused)
        self._kept.drop(segment)
        if self._results.plan.goes_on(segment.number):
            remove_own(journal.state_after(segment.number - 1))
        self._begin_segment()


def with_smaller_tiles(plan: Plan, journal: RestoreJournal, *, overlap: int | None) -> Plan | None:
    """Halve a job's tile area to reduce memory usage, and save the new tile settings.

    The saved hidden states of a recurrent network depend on the tile size, so the state is reset at the first
    unfinished segment, as if there were a scene cut. ``overlap`` is the tile overlap that the user specified, or None
    to choose it automatically.

    Returns:
        The updated layout, or None if the tiles are already at the minimum size.
    """
    if overlap is None:
        overlap = plan.tile_overlap if plan.tile else _DEFAULT_OVERLAP
    side = int(_SHRINK * (plan.tile or max(plan.size))) // ALIGNMENT * ALIGNMENT
    if side < 2 * overlap + ALIGNMENT:
        return None
    scenes, segments, chain = set(plan.scenes), [], -1
    for segment in plan.segments:
        continues = plan.goes_on(segment.number)
        if not journal.is_done(segment):
            KeptFrames(journal).drop(segment)
            if continues and journal.is_done(plan.segments[segment.number - 1]):
                scenes.add(segment.start)
                continues = False
        chain += not continues
        segments.append(segment._replace(chain=chain))
    smaller = replace(plan, tile=side, tile_overlap=overlap, scenes=sorted(scenes), segments=segments)
    journal.write_plan(smaller)
    return smaller


def work_in_processes(
    results: Results,
    options: EngineOptions,
    model: LoadedModel,
    *,
    devices: Sequence[str],
    share: tuple[int, int],
    on_frame: Callable[[int], None],
) -> None:
    """Restore the segments assigned to this command in parallel, using one worker process per device.

    Errors that ``restore_segments`` raises in a worker are re-raised in the calling process.

    Raises:
        RuntimeError: A worker process died.
        UserError: A worker failed because of an invalid input or option.
    """
    context = multiprocessing.get_context('spawn')
    messages: Any = context.SimpleQueue()
    number, count = share
    shares = [(number * len(devices) + index, count * len(devices)) for index in range(len(devices))]
    plain = replace(model, generator=None)  # type: ignore[arg-type]  # each process loads its own
    processes = [
        context.Process(
            target=_work,
            args=(results, options, replace(plain, onnx_devices=model.onnx_devices[index:]), device, own, messages),
            daemon=True,
        )
        for index, (device, own) in enumerate(zip(devices, shares, strict=True))
    ]
    with ctrl_c_hidden_from_children():
        for process in processes:
            process.start()
    try:
        num_ended = 0
        while num_ended < len(processes):
            while not messages.empty():
                message = messages.get()
                if isinstance(message, int):
                    on_frame(message)
                elif message is None:
                    num_ended += 1
                else:
                    raise message
            for process in processes:
                if process.exitcode:
                    raise RuntimeError(
                        f'A worker process died with exit code {process.exitcode}. It probably ran out of memory.'
                    )
            time.sleep(_POLL_SECONDS)
    finally:
        for process, own in zip(processes, shares, strict=True):
            process.terminate()
            process.join()
            results.discard_parts(share_of(results.plan.segments, *own))


def _work(
    results: Results, options: EngineOptions, model: LoadedModel, device: str, share: tuple[int, int], messages: Any
) -> None:
    """Restore the segments assigned to one worker process, and report progress and errors to the parent process."""
    ignore_stop_signals()
    end_with_parent()
    try:
        load_user_classes(model.imports)
        engine = Engine(
            load_generator(model.file, network=model.network, onnx_device=next(iter(model.onnx_devices), None)),
            replace(options, device=device),
        )
        restore_segments(results, share_of(results.plan.segments, *share), engine=engine, on_frame=messages.put)
    except (UserError, OSError) as error:
        messages.put(error)
    except Exception as error:
        if is_out_of_memory(error):
            messages.put(MemoryError(str(error)))
        elif problem := explain_machine_error(error):
            messages.put(UserError(problem))
        else:
            raise
    else:
        messages.put(None)
