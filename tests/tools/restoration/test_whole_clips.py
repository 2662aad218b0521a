"""``dlvr restore`` with a whole-clip network: its windows, the jobs of earlier versions, and its memory plan."""

import math
from pathlib import Path

import numpy as np
import pytest
import torch

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.engine import engine as engine_module
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.strategies import FADED_FRAMES, WINDOW_FRAMES
from dlvr_plugin.tools.restoration import autotune
from dlvr_plugin.tools.restoration.discovery import find_sources
from dlvr_plugin.tools.restoration.scan import Scan
from tests.cli.restore_files import read_frames, write_frames, write_model
from tests.tools.restoration.videos import moving_images, tiny_generator


@pytest.fixture(autouse=True)
def shapes(tmp_path, monkeypatch):
    """Replace the network with a cheap one that depends on its whole input. Return its inputs' lengths and widths."""

    def run(function, device_type, dtype, clip):
        found.append((clip.shape[1], clip.shape[-1]))
        return (clip + 50 * (clip.mean() - 0.5)).remainder(1).repeat_interleave(4, -1).repeat_interleave(4, -2)

    found = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(engine_module, '_run', run)
    write_frames(Path('clips/in'), moving_images(52, (36, 112)))
    write_model(Path('net.pth'), 'BasicVSR')
    return found


def restore(words):
    assert main(['restore', '--model', 'net.pth', *words.split()]) == 0


def assert_same(one, other):
    assert np.array_equal(read_frames(Path(one)), read_frames(Path(other)))


def test_default_restores_each_window_once_and_segments_do_not_change_it(shapes):
    restore('clips/in -o whole --segment 20')
    assert max(shapes)[0] == WINDOW_FRAMES
    assert len(shapes) == math.ceil((52 - FADED_FRAMES) / (WINDOW_FRAMES - FADED_FRAMES))
    for share in (2, 1):
        restore(f'clips/in -o shared --segment 10 --share {share}/2')
    assert_same('whole', 'shared')


@pytest.mark.parametrize('flag', ['--chunk 30', '--chunk-overlap 10'])
def test_explicit_chunks_keep_their_lengths(shapes, flag):
    restore(f'clips/in -o out --tile 96 --tile-overlap 8 {flag}')
    assert shapes[-4:] == [(40, 64), (40, 64), (32, 64), (32, 64)]


@pytest.mark.parametrize(('mebibytes', 'warns'), [(5, True), (50, False)])
def test_shortage_of_main_memory_is_reported_before_the_first_frame(monkeypatch, host_log, shapes, mebibytes, warns):
    monkeypatch.setattr(autotune, 'available_memory', lambda: 2**40 if shapes else mebibytes * 2**20)
    monkeypatch.setattr(autotune, '_uses_main_memory', lambda engine: False)
    monkeypatch.setattr('dlvr_plugin.tools.restoration.pipeline.accepts_tiles', lambda *_: True)  # it runs a crop
    restore('clips/in -o out --tile 96 --tile-overlap 8')
    assert any('of main memory' in line for line in host_log) == warns


@pytest.mark.parametrize('overlap', [32, 64])
@pytest.mark.parametrize('card', [8, 12, 16, 24])
def test_tiles_fit_the_card_and_waste_little_work(monkeypatch, card, overlap):
    engine, (source,) = Engine(tiny_generator('BasicVSR')), find_sources(['clips/in'])
    engine.options, per_pixel, cache = EngineOptions(device='cuda', window=WINDOW_FRAMES), 13_500, [5 * 2**30]
    monkeypatch.setattr(autotune, '_bytes_per_pixel', lambda *_: per_pixel)  # as for the official BasicVSR
    monkeypatch.setattr(torch.cuda, 'mem_get_info', lambda _: [(card - 1) * 2**30 - sum(cache)])
    monkeypatch.setattr(torch.cuda, 'empty_cache', cache.clear)  # it is left over from a previous video
    for size in ((480, 854), (720, 1280), (1080, 1920)):
        side, _ = autotune.choose_tiles(engine, source, Scan(size, [0, 300], [0], 1), tile=None, overlap=overlap)
        areas = [math.prod(tile.size) for tile in engine.tiles(size, side, overlap)] or [math.prod(size)]
        assert max(areas) * per_pixel <= 0.7 * (card - 1) * 2**30
        assert sum(areas) <= 1.4 * math.prod(size)
