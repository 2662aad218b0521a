"""Datasets and scores that an earlier release has made from hidden pixels are not reused."""

import json
from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_store import ClipStore
from dlvr_plugin.data.clips.store_writer import StoreWriter
from dlvr_plugin.data.preparation import frame_sources
from dlvr_plugin.data.video import probe
from tests.data.video.ffmpeg_videos import ffmpeg

HIDDEN = 16
RGBA = np.full((48, 48, 4), 255, np.uint8)
RGBA[:, :HIDDEN] = (255, 0, 0, 0)


def frames(image):
    Path('in/a').mkdir()
    for index in range(2):
        cv2.imwrite(f'in/a/{index}.png', image)


def video(name, options):
    source = '-f rawvideo -pix_fmt rgba -s 48x48 -i -'
    ffmpeg(*f'{source} {options} in/{name}'.split(), content=RGBA.tobytes() * 2)


def matroska_crop():
    OPAQUE['opaque video']()
    display_unit, crop_left = b'\x54\xb2\x81\x04', b'\x54\xcc\x81' + bytes([HIDDEN])
    path = Path('in/a.mkv')
    path.write_bytes(path.read_bytes().replace(display_unit, crop_left, 1))


HIDING = {'PNG': lambda: frames(RGBA), 'RGBA video': lambda: video('a.mov', '-c:v qtrle'), 'crop': matroska_crop}
OPAQUE = {
    'opaque PNG': lambda: frames(np.full_like(RGBA, 255)),
    'opaque video': lambda: video('a.mkv', '-c:v ffv1 -pix_fmt yuv444p -write_crc32 0'),
}
PREPARE = ('data', 'prepare', 'in', 'out', '--jobs', '1', '--lossy', '--min-frames', '1')


@pytest.fixture(autouse=True)
def _here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path('in').mkdir()


@pytest.mark.parametrize('kind', HIDING | OPAQUE)
def test_earlier_dataset_with_hidden_pixels_is_out_of_date(kind, host_log):
    (HIDING | OPAQUE)[kind]()
    assert main(PREPARE) == main(PREPARE) == 0
    description = json.loads((file := Path('out/.prepare.json')).read_text())
    stamp, *_, digest = description['source_files']['a'].split()
    file.write_text(json.dumps({**description, 'source_files': {'a': f'{stamp} {digest}'}}))
    assert main(PREPARE) == (kind not in OPAQUE)
    assert ('cropped or transparent' in host_log[-1]) == (kind not in OPAQUE)
    assert main([*PREPARE, '--force']) == main(PREPARE) == 0


def test_unfinished_dataset_does_not_keep_hidden_colors(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    HIDING['PNG']()
    with monkeypatch.context() as earlier:
        earlier.setattr(ClipStore, 'starts_transparent', lambda *_: False, raising=False)
        earlier.setattr(frame_sources, 'read_opacity', lambda *_: None)
        earlier.setattr(StoreWriter, 'finish', interrupt)
        assert main(PREPARE) == 130
    assert main(PREPARE) == 0
    store = ClipStore('out')
    assert not store.read(store.clips['a'], 0)[:, :HIDDEN].any()


def test_scores_of_hidden_pixels_are_not_reused(monkeypatch):
    def score():
        command = 'evaluate --gt in --results ours=results --metrics psnr --skip-frames 0 --jobs 1 --out scores'
        assert main(command.split()) == 0
        return json.loads(Path('scores/metrics.json').read_text())['methods']['ours']['mean']['psnr']

    OPAQUE['opaque video']()
    Path('in').rename('results')
    Path('in').mkdir()
    HIDING['RGBA video']()
    with monkeypatch.context() as earlier:
        earlier.setattr(probe, '_has_alpha', lambda *_: False)
        before = score()
    assert score() != before
