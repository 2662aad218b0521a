"""Tests that frames of slow segments survive an interruption, and that the output matches an uninterrupted run."""

import contextlib
import time
from types import SimpleNamespace

import numpy as np
import pytest

from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.restoration import segment_loop
from dlvr_plugin.tools.restoration.journal import Plan, RestoreJournal
from dlvr_plugin.tools.restoration.scan import plan_segments
from dlvr_plugin.tools.restoration.segment_loop import count_kept, restore_segments
from tests.tools.restoration.videos import moving_images, tiny_generator


class Frames:
    """A fake ``Results`` that records the frames of completed segments."""

    size, bits = (128, 192), 16

    def __init__(self, source, plan, journal):
        self.source, self.plan, self.journal = source, plan, journal
        self.whole, self.pending = {}, {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.pending = {}

    def write(self, segment, index, image):
        assert index == segment.start + len(self.pending)  # an encoder needs the frames in order
        self.pending[index] = image

    def end_segment(self):
        self.whole |= self.pending
        self.pending = {}


class Stop(BaseException):
    """Simulates an interruption of the job."""


@pytest.mark.parametrize(
    ('name', 'seconds'), [('SRVGGNetCompact', 0.0), ('FRNet', 0.0), ('BasicVSR', 0.0), ('SRVGGNetCompact', 1e6)]
)
def test_frames_are_checkpointed_only_when_inference_is_slow(tmp_path, monkeypatch, name, seconds):
    monkeypatch.setattr(segment_loop, '_LONG_SECONDS', seconds)
    monkeypatch.setattr(segment_loop, '_STATE_SECONDS', 0.0)
    images, scenes = moving_images(12), [0, 2, 12]
    engine = Engine(tiny_generator(name), EngineOptions(chunk_frames=4, chunk_overlap=0))
    restorer = engine.restorer((32, 48))
    segments = plan_segments(scenes, length=7, starts=restorer.starts, has_state=restorer.has_state)
    plan = Plan((32, 48), scenes, list(range(12)), 1, {}, segments, 0, 0)
    source = SimpleNamespace(
        path='video', info=None, read=lambda start: (SimpleNamespace(image=images[i], pts=i) for i in range(start, 12))
    )

    def work(journal, stop=None):
        found, counts = Frames(source, plan, journal), []
        journal.write_plan(plan)

        def on_frame(count):
            counts.append(count)
            if len(counts) == stop:
                raise Stop

        with contextlib.suppress(Stop):
            restore_segments(found, segments, engine=engine, on_frame=on_frame)
        return found, counts

    expected, _ = work(RestoreJournal(tmp_path / 'whole'))
    journal, whole = RestoreJournal(tmp_path / 'stopped'), {}
    for _ in range(3 if seconds else 20):
        before = count_kept(plan, segments, restorer, journal)
        found, counts = work(journal, stop=5)
        assert counts[0] == before
        whole |= found.whole
        if len(counts) < 5:
            break
        if seconds == 0:
            assert count_kept(plan, segments, restorer, journal) > before
    is_fast = seconds > 0
    assert not list(journal.folder.rglob('*.kept'))
    assert (len(whole) < 12) == is_fast  # runs of four frames complete a segment only if their frames are saved
    assert all(np.array_equal(image, expected.whole[index]) for index, image in whole.items())


@pytest.mark.parametrize(('can_seek', 'starts'), [(True, [0, 11]), (False, [0])])
def test_unseekable_video_is_decoded_only_once(can_seek, starts):
    plan, reads = Plan((1, 1), [0, 20], list(range(20)), 1, {}, [], 0, 0), []

    def read(start):
        reads.append(start)
        return (SimpleNamespace(image=number, pts=number) for number in range(start, 20))

    source = SimpleNamespace(path='video', info=SimpleNamespace(can_seek=can_seek), read=read)
    restorer = SimpleNamespace(needed=lambda part: part.widened(1, 1))
    parts = [ScenePart(0, 20, start, stop) for start, stop in ((0, 4), (4, 8), (12, 16))]
    expected = [number for part in parts for number in part.widened(1, 1)]
    assert list(segment_loop._images(source, plan, parts, restorer)) == expected
    assert reads == starts


def test_segment_lock_is_held_until_the_last_frame_is_written(tmp_path):
    """Without the lock, another process could restore a segment that is still being written."""
    segments = plan_segments([0, 6], length=2, starts=lambda scene: scene, has_state=False)
    assert len({segment.chain for segment in segments}) == 3
    plan = Plan((32, 48), [0, 6], list(range(6)), 1, {}, segments, 0, 0)
    images = moving_images(6)
    source = SimpleNamespace(
        path='video', info=None, read=lambda start: (SimpleNamespace(image=images[i], pts=i) for i in range(start, 6))
    )
    journal, unlocked = RestoreJournal(tmp_path / 'work'), {}
    journal.write_plan(plan)

    @contextlib.contextmanager
    def lock(chain):
        yield
        unlocked[chain] = all(journal.is_done(segment) for segment in segments if segment.chain == chain)

    class SlowFrames(Frames):
        def end_segment(self):
            time.sleep(0.1)
            super().end_segment()

    journal.lock = lock
    engine = Engine(tiny_generator('SRVGGNetCompact'))
    restore_segments(SlowFrames(source, plan, journal), segments, engine=engine, on_frame=lambda _: None)
    assert unlocked == {segment.chain: True for segment in segments}
