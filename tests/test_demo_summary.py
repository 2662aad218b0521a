"""The demo's last screen, picture and video."""

import itertools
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
ERRORS = {'bicubic': 16, 'pixel': 2, 'paper': 8, 'learned': 4, 'longer': 3, 'truth': 0}  # in gray levels


def evaluate(clips, methods):
    """Write and evaluate clips, each given as a frame, a factor for the errors of the methods, and a length."""
    rows = {name: SUMMARY['ROWS'][name][1] for name in methods}
    for (name, folder), (clip, (frame, factor, length)) in itertools.product(rows.items(), clips.items()):
        write_clip(Path(folder, clip), [frame + factor * ERRORS[name]] * length)
    flags = ['--gt', rows['truth'], '--out', 'results/demo_video', '--jobs', '1', '--results']
    flags += [f'{name}={folder}' for name, folder in rows.items()]
    assert dlvr(['evaluate', *flags, '--metrics', 'psnr', 'ssim', 'tof', 'sharpness']) == 0


def test_offline_summary_leads_with_the_scene_and_keeps_an_edited_picture(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    scene, cartoon = np.random.default_rng(0).integers(200, size=(2, 32, 256, 3), dtype=np.uint8)
    evaluate({'bunny': (cartoon, 2, 8), 'facade': (scene, 1, 6)}, ERRORS)  # 0.9 wrote a longer cartoon
    capsys.readouterr()
    SUMMARY['main']()
    text, picture = capsys.readouterr().out, cv2.imread('results/demo.png')
    first, second = text.split('Cartoon')
    assert re.search(r'Pixel loss +42\.11 .*\n.*method +30\.07 .*\n.*loss +36\.09 .*\n.*longer +38\.59 ', first)
    assert re.search(r'Pixel loss +36\.09 ', second)
    assert 'PSNR changed by -6.0 dB' in second
    for left, error in zip(np.linspace(0, picture.shape[1] - 256, 6).astype(int), ERRORS.values(), strict=True):
        column = picture[24:, left : left + 256]
        np.testing.assert_array_equal(column[:32], scene + error)
        np.testing.assert_array_equal(column[72:104:2, ::2], cartoon[8:24, 64:192] + 2 * error)
    with av.open('results/demo.mp4') as video:
        assert video.streams.video[0].frames == 12
    Path('results/demo.png').write_bytes(b'edited')
    SUMMARY['main']()
    assert Path('results/demo_kept.png').read_bytes() == b'edited'


def test_summary_accepts_the_results_of_the_last_release(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    cartoon = np.random.default_rng(0).integers(200, size=(32, 256, 3), dtype=np.uint8)
    evaluate({'bunny': (cartoon, 1, 6)}, [name for name in ERRORS if name != 'longer'])
    SUMMARY['main']()
    assert re.search(r'trained on:\n\nCartoon .*\n.*\n +Pixel loss +42\.11', capsys.readouterr().out)


def test_gain_and_cost_are_relative_to_the_pixel_model():
    means = {'pixel': {'lpips': 0.4, 'psnr': 30}, 'learned': {'lpips': 0.3, 'psnr': 29.5}}
    assert re.findall(r'-[\d.]+(?:%| dB)', ' '.join(SUMMARY['describe'](means))) == ['-25%', '-0.5 dB']
