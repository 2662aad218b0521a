"""Tests for the automatic choice of tile size and overlap, and for measuring the chunking error."""

import pytest
import torch

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.inference.strategies import OverlappingChunks
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.strategies import difference_of_chunks
from dlvr_plugin.tools.restoration import autotune
from dlvr_plugin.tools.restoration.autotune import choose_tiles, measure_chunks, measure_overlap
from dlvr_plugin.tools.restoration.discovery import find_sources
from dlvr_plugin.tools.restoration.scan import Scan, scan_video
from tests.cli.restore_files import write_frames
from tests.tools.restoration.videos import moving_images, tiny_generator


@pytest.mark.parametrize('size', [(170, 180), (20, 30), (40, 300), (100, 20)])  # includes frames smaller than the probe
def test_minimum_tile_overlap_is_chosen_for_small_receptive_field(size):
    overlap, difference = measure_overlap(Engine(tiny_generator('SRVGGNetCompact')), moving_images(1, size))
    assert overlap == 16
    assert difference < 0.01


def test_chunking_error_reflects_truncated_temporal_context():
    def running_sum(clip):  # each frame affects all later frames
        return clip.cumsum(dim=1)

    clip = torch.full((1, 6, 3, 2, 2), 0.1)
    chunks, whole = (OverlappingChunks(running_sum, length=length, overlap=1) for length in (2, 6))
    # The chunk with frames 4 and 5 starts at frame 3, so its sums are missing three frames.
    assert difference_of_chunks(chunks, whole, clip) == pytest.approx(0.3 * 255)


@pytest.fixture
def source(tmp_path):
    return find_sources([write_frames(tmp_path / 'in', moving_images(9, (40, 48)))])[0]


@pytest.mark.slow
def test_chunking_error_is_only_measured_for_multi_chunk_scenes(source, host_log):
    scan = scan_video(source)
    assert scan == Scan((40, 48), [0, 9], list(range(9)), 1)
    engine = Engine(tiny_generator('BasicVSR'), EngineOptions(chunk_frames=3, chunk_overlap=1))
    difference = measure_chunks(engine, source, scan)
    assert 0 < difference < 255
    assert any(f'{difference:.2f}/255' in line for line in host_log)
    assert measure_chunks(Engine(tiny_generator('BasicVSR')), source, scan) is None


def test_choose_tiles_respects_the_requested_size_and_free_memory(source, monkeypatch):
    engine, scan = Engine(tiny_generator('SRVGGNetCompact')), scan_video(source)
    assert choose_tiles(engine, source, scan, tile=0, overlap=None) == (0, 0)
    assert choose_tiles(engine, source, scan, tile=48, overlap=None) == (0, 0)
    assert choose_tiles(engine, source, scan, tile=32, overlap=5) == (32, 5)
    assert choose_tiles(engine, source, scan, tile=None, overlap=None) == (0, 0)  # small frames are not measured
    with pytest.raises(InvalidValueError, match='at least 48 .*got 16'):
        choose_tiles(engine, source, scan, tile=1, overlap=None)
    large = Scan((2000, 3000), scan.scenes, scan.times, 1)
    monkeypatch.setattr(autotune, '_free_bytes', lambda device: 2**50)
    assert choose_tiles(engine, source, large, tile=None, overlap=8) == (0, 0)
    monkeypatch.setattr(autotune, '_free_bytes', lambda device: 2**20)
    side, overlap = choose_tiles(engine, source, large, tile=None, overlap=8)
    assert 0 < side < 2000
    assert overlap == 8


@pytest.mark.parametrize(('gibibytes', 'is_tiled'), [(1, True), (2, False)])
def test_frames_are_tiled_if_the_probe_measures_no_memory(source, monkeypatch, gibibytes, is_tiled):
    """One restored frame of 8000x12000 pixels takes 1.07 GiB in float32."""
    engine, scan = Engine(tiny_generator('SRVGGNetCompact')), scan_video(source)
    monkeypatch.setattr(autotune, 'measure_added_memory', lambda action, in_use: 0)
    monkeypatch.setattr(autotune, '_free_bytes', lambda device: gibibytes * 2**30)
    side, _ = choose_tiles(engine, source, Scan((2000, 3000), scan.scenes, scan.times, 1), tile=None, overlap=8)
    assert (side > 0) == is_tiled
