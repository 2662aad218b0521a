"""Fading windows and balanced tiles, compared with direct computations."""

import weakref
from itertools import pairwise, repeat

import pytest
import torch
from hypothesis import given, settings
from hypothesis import strategies as st

from dlvr_plugin.core.errors import NonFiniteOutputError
from dlvr_plugin.runs.inference.strategies import OverlappingChunks, ScenePart
from dlvr_plugin.tools.engine.strategies import FadingWindows
from dlvr_plugin.tools.engine.tiling import balanced_spans, blending_weights, spans, tiles_of

quick = settings(max_examples=60, deadline=None, derandomize=True, database=None)
LAYOUT = tiles_of((10, 14), 8, 2, 1, balanced=True)
TILES = list(zip(LAYOUT, blending_weights(LAYOUT, (10, 14), 2, 1), strict=True))


def mix(clip):
    return (clip + clip.mean(1, keepdim=True)) / 2


def restore(restorer, clip, start=0, stop=None):
    """Restore a scene that starts at frame 7 of a video."""
    part = ScenePart(7, 7 + len(clip), 7 + start, 7 + (stop or len(clip)))
    return torch.cat(list(restorer.restore((clip[None, index - 7] for index in restorer.needed(part)), part)))


def test_shared_frames_fade_linearly():
    windows = FadingWindows(lambda clip: clip[:, :1].expand_as(clip), step=6, fade=2)
    # The windows start at 0 and 6. The last one starts at 12, but reads from 9.
    expected = [0, 0, 0, 0, 0, 0, 2, 4, 6, 6, 6, 6, 7, 8, 9]
    assert restore(windows, torch.arange(15.0).view(-1, 1, 1, 1)).flatten().tolist() == pytest.approx(expected)


@quick
@given(st.integers(1, 30), st.integers(3, 7), st.integers(0, 3), st.sets(st.integers(1, 29)), st.booleans())
def test_result_does_not_depend_on_the_parts_and_consecutive_parts_repeat_no_work(length, step, fade, cuts, is_tiled):
    def make():
        return FadingWindows(lambda clip: calls.append(1) or mix(clip), step=step, fade=fade, tiles=TILES * is_tiled)

    clip, calls = torch.rand(length, 3, 10, 14), []
    parts = list(pairwise([0, *sorted(cut for cut in cuts if cut < length), length]))
    whole, count, shared = restore(make(), clip), len(calls), make()
    assert torch.cat([restore(shared, clip, *part) for part in parts]).equal(whole)
    assert len(calls) == 2 * count
    assert torch.cat([restore(shared, clip, *part) for part in parts[::-1]][::-1]).equal(whole)


@pytest.mark.parametrize('bits', [8, 16])
@pytest.mark.parametrize('length', [1, 7, 8, 17])
def test_tiled_frames_differ_only_by_rounding(bits, length):
    clip = torch.rand(length, 3, 10, 14)
    for untiled, fade in ((OverlappingChunks(mix, length=5, overlap=2), 0), (FadingWindows(mix, step=5, fade=2), 2)):
        tiled = FadingWindows(mix, step=5, fade=fade, context=2 - fade, tiles=TILES, bits=bits)
        error = (restore(tiled, clip) - restore(untiled, clip)).abs() * 2**bits
        assert error.mean() < 0.35
        assert error.max() < 1.1


@pytest.mark.parametrize('value', [torch.nan, torch.inf])
def test_tiles_do_not_hide_an_overflow(value):
    with pytest.raises(NonFiniteOutputError):
        restore(FadingWindows(mix, step=5, fade=2, tiles=TILES), torch.full((3, 3, 10, 14), value))


def test_one_window_of_bytes_waits_however_long_the_video_is():
    def run(clip):
        assert all(each() is None for each in results)
        results.append(weakref.ref(result := mix(clip)))
        return result

    windows, results = FadingWindows(run, step=12, fade=4, tiles=TILES, bits=8), []
    for _ in windows.restore(repeat(torch.rand(1, 3, 10, 14)), ScenePart(0, 100, 0, 100)):
        assert sum(each.nbytes for each in windows._sums.values()) <= 16 * 3 * 10 * 14


@quick
@given(st.integers(1, 2000), st.integers(9, 50), st.integers(0, 64))
def test_balanced_tiles_cover_the_axis_with_the_overlap(length, units, overlap):
    found = balanced_spans(length, side := 16 * units, overlap)
    sizes = [end - start for start, end in found]
    assert (found[0][0], found[-1][1], len(found)) == (0, length, len(spans(length, side, overlap)))
    assert max(sizes) <= min(side, min(sizes) + 31)
    assert all(0 <= end - start - 2 * overlap < 16 and start % 16 == 0 for (_, end), (start, _) in pairwise(found))
