"""Tests for tile planning, timing and out-of-memory handling, with the documented GPU behavior simulated."""

import weakref
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch

from dlvr_plugin.cli.main import main
from dlvr_plugin.runs.inference.strategies import OverlappingChunks, ScenePart
from dlvr_plugin.tools.engine import engine as engine_module
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.restoration import autotune
from dlvr_plugin.tools.restoration.discovery import find_sources
from dlvr_plugin.tools.restoration.scan import Scan
from tests.cli.restore_files import read_frames, write_frames, write_model
from tests.tools.restoration.videos import moving_images, tiny_generator

SIZE = (40, 200)


def limit_memory(monkeypatch, *, width, after=0):
    """Simulate out-of-memory errors for frames wider than ``width`` after ``after`` calls. Return the widths seen."""
    run, widths = engine_module._run, []

    def limited(function, device_type, bf16, frames, *state):
        widths.append(frames.shape[-1])
        if len(widths) > after and frames.shape[-1] > width:
            raise torch.OutOfMemoryError('CUDA out of memory. Tried to allocate 2.00 GiB.')
        return run(function, device_type, bf16, frames, *state)

    monkeypatch.setattr(engine_module, '_run', limited)
    return widths


@pytest.fixture
def restore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_frames(tmp_path / 'in', moving_images(6, SIZE))
    return lambda name, words: main(['restore', 'in', '--model', write_model(Path('net_g.pth'), name), *words.split()])


@pytest.mark.parametrize('name', ['SRVGGNetCompact', 'RRN'])
def test_job_retries_with_smaller_tiles_after_oom(restore, monkeypatch, name):
    assert restore(name, '-o whole --segment 2') == 0
    assert restore(name, '-o rest --start 2') == 0
    widths = limit_memory(monkeypatch, width=100, after=3)
    assert restore(name, '-o tiled --segment 2') == 0
    assert widths.count(SIZE[1]) == 4  # the finished segment is not restored again
    expected = [*read_frames(Path('whole'))[:2], *read_frames(Path('rest'))]  # the recurrence restarts at frame 2
    assert np.abs(np.stack(read_frames(Path('tiled'))).astype(int) - expected).max() <= 1


@pytest.mark.parametrize('words', ['', '--tile 0', '--share 1/2', '--preview 1 --engine torch'])
def test_oom_error_suggests_flags_when_all_retries_fail(restore, monkeypatch, host_log, words):
    limit_memory(monkeypatch, width=100 if words else 1)
    assert restore('SRVGGNetCompact', f'-o out {words}') == 1
    assert '--tile' in host_log[-1]
    assert '--chunk' in host_log[-1]


def test_memory_probe_uses_the_longest_chunk(tmp_path, monkeypatch):
    lengths = []
    monkeypatch.setattr(
        engine_module, '_run', lambda *args: lengths.append(args[-1].shape[1]) or args[-1].repeat(1, 1, 1, 4, 4)
    )
    (source,) = find_sources([write_frames(tmp_path / 'in', moving_images(1, (40, 40)))])
    scan = Scan((400, 400), [0, 5, 205], list(range(205)), 1)
    autotune.choose_tiles(Engine(tiny_generator('BasicVSR')), source, scan, tile=None, overlap=16)
    assert max(lengths) == 30 + 2 * 10


def test_previous_chunk_is_freed_before_the_next_chunk_runs():
    results = []

    def run(clip):
        assert all(each() is None for each in results)
        result = clip + 1
        results.append(weakref.ref(result))
        return result

    frames = iter(torch.zeros(6, 1, 3, 2, 2))
    restored = list(OverlappingChunks(run, length=2, overlap=1).restore(frames, ScenePart(0, 6, 0, 6)))
    assert (len(restored), len(results)) == (6, 3)


def test_gpu_timing_uses_full_frames_and_synchronizes(tmp_path, monkeypatch):
    """Kernel launches return at once, and each frame takes one second of asynchronous work."""
    (source,) = find_sources([write_frames(tmp_path / 'in', moving_images(3, (200, 300)))])
    engine, clock, queued = Engine(tiny_generator('SRVGGNetCompact')), [0.0], []
    engine.options = EngineOptions(device='cuda')

    def synchronize(_):
        clock[0] += len(queued)
        queued.clear()

    monkeypatch.setattr(autotune, '_restore', lambda _, images: queued.extend(images) or images)
    monkeypatch.setattr(autotune, 'time', SimpleNamespace(perf_counter=lambda: clock[0]))
    monkeypatch.setattr(torch.cuda, 'synchronize', synchronize)
    assert autotune.measure_seconds(engine, source, Scan((200, 300), [0, 3], [0, 1, 2], 1)) == 1
