"""The demo's last screen, picture and video."""

import re
import runpy
from pathlib import Path

import av
import cv2
import numpy as np

from dlvr_plugin.cli.main import main as dlvr
from dlvr_plugin.data.preparation.build import write_clip
from tests.helpers import REPOSITORY

SUMMARY = runpy.run_path(str(REPOSITORY / 'scripts/demo_summary.py'))
ERRORS = {'bicubic': 16, 'pixel': 2, 'paper': 8, 'learned': 4, 'truth': 0}  # in gray levels


def test_offline_summary_shows_each_method_in_its_place_and_keeps_an_edited_picture(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    frame, rows = np.random.default_rng(0).integers(200, size=(32, 256, 3), dtype=np.uint8), SUMMARY['ROWS']
    for name, (_, folder) in rows.items():
        write_clip(Path(folder, 'bunny'), [frame + ERRORS[name]] * 6)
    flags = ['--gt', rows['truth'][1], '--out', 'results/demo_video', '--jobs', '1', '--results']
    flags += [f'{name}={folder}' for name, (_, folder) in rows.items()]
    assert dlvr(['evaluate', *flags, '--metrics', 'psnr', 'ssim', 'tof', 'sharpness']) == 0
    SUMMARY['main']()
    text, picture = capsys.readouterr().out, cv2.imread('results/demo.png')
    assert re.search(r'Pixel loss +42\.11 .*\n.*method +30\.07 .*\n.*loss +36\.09 .*\n +Ground truth +\d+\n', text)
    for left, error in zip(np.linspace(0, picture.shape[1] - 256, 5).astype(int), ERRORS.values(), strict=True):
        np.testing.assert_array_equal(picture[:32, left : left + 256], frame + error)
    with av.open('results/demo.mp4') as video:
        assert video.streams.video[0].frames == 12
    Path('results/demo.png').write_bytes(b'edited')
    SUMMARY['main']()
    assert Path('results/demo_kept.png').read_bytes() == b'edited'


def test_change_of_lpips_is_relative_to_the_pixel_model():
    means = {name: {'lpips': value} for name, value in zip(ERRORS, (0.8, 0.4, 0.3, 0.2, 0), strict=True)}
    assert re.findall(r'-\d+%', SUMMARY['describe'](means)[-1]) == ['-25%', '-50%']
