"""Tests of ``dlvr evaluate --sets``."""

import csv
import math
from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation

ERRORS = {('A', 'old'): 10, ('A', 'new'): 5, ('B', 'old'): 2, ('B', 'new'): 20}  # in 8-bit levels
SETS = ['--sets', 'A=data/A/GT', 'B=data/B/GT']
RESULTS = ['--results', 'old=old', 'new=new']


def write_clip(folder, value, size=32):
    Path(folder).mkdir(parents=True)
    for index in range(3):
        cv2.imwrite(f'{folder}/{index}.png', np.full((size, size, 3), value, np.uint8))


@pytest.fixture(autouse=True)
def _clips(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in 'AB':
        write_clip(f'data/{name}/GT/clip', 100)
        write_clip(f'data/{name}/LQ/clip', 101, 16)
    for (name, method), error in ERRORS.items():
        write_clip(f'{method}/{name}/clip', 100 + error)


def evaluate(*words):
    return main(['evaluate', '--jobs', '1', '--skip-frames', '0', '--metrics', 'psnr', 'mosaic', *words])


def read_psnr():
    rows = csv.DictReader(Path('out/sets.csv').read_text('utf-8').splitlines())
    return {(row['set'], row['method']): float(row['psnr']) for row in rows}


def test_one_table_has_every_set_and_ranks_within_it(capsys):
    assert evaluate(*SETS, *RESULTS, '--out', 'out') == 0
    assert read_psnr() == pytest.approx({key: 20 * math.log10(255 / error) for key, error in ERRORS.items()})
    header, _, old, new = Path('out/sets.md').read_text('utf-8').splitlines()[:4]
    assert header == '| Method | A PSNR↑ | A mosaic↓ | B PSNR↑ | B mosaic↓ |'
    assert ('**' in old.split('|')[2], '**' in old.split('|')[4], '**' in new.split('|')[2]) == (False, True, True)
    assert 'B PSNR' in capsys.readouterr().out
    assert read_evaluation('out/B')['methods']['new']['mean']['psnr'] == read_psnr()['B', 'new']


def test_placeholder_finds_the_inputs_of_the_bicubic_baseline():
    assert evaluate(*SETS, *RESULTS, '--input', 'data/{set}/LQ', '--bicubic', '--out', 'out') == 0
    assert read_psnr()['B', 'bicubic'] == pytest.approx(20 * math.log10(255))


@pytest.mark.parametrize(
    ('words', 'named'),
    [
        ([*SETS, 'C=data/A/GT'], str(Path('old/C'))),
        ([*SETS, 'C=nowhere'], 'nowhere'),
        ([*SETS, 'a=data/A/GT'], 'repeated'),
        ([*SETS, 'sets.md=data/A/GT'], 'the table has that name'),
        ([*SETS, '../up=data/A/GT'], '../up'),
        ([*SETS, 'data/A/GT'], 'NAME=DIR'),
        ([*SETS, '--gt', 'data/A/GT'], '--gt'),
        ([*SETS, '--clips', 'clip'], '--clips'),
    ],
)
def test_mistake_in_a_later_set_stops_before_any_evaluation(words, named, host_log):
    assert evaluate(*words, *RESULTS, '--out', 'out') == 1
    assert named in host_log[-1]
    assert not Path('out').exists()


def test_edited_table_is_kept(host_log):
    assert evaluate(*SETS, *RESULTS, '--out', 'out') == 0
    assert evaluate(*SETS, *RESULTS, '--out', 'out') == 0
    Path('out/sets.md').write_text('mine')
    assert evaluate(*SETS, *RESULTS, '--out', 'out') == 1
    assert 'sets.md' in host_log[-1]
    assert Path('out/sets.md').read_text() == 'mine'


def test_set_of_images_gets_only_the_metrics_of_single_frames():
    for folder, value in (('photos', 100), ('old/P', 110), ('new/P', 105)):
        Path(folder).mkdir()
        for name in ('cat', 'dog'):
            cv2.imwrite(f'{folder}/{name}.png', np.full((32, 32, 3), value, np.uint8))
    assert evaluate(*SETS, 'P=photos', *RESULTS, '--out', 'out') == 0
    found = read_evaluation('out/P')
    assert ([*found['metrics']], [*found['clips']]) == (['psnr'], ['cat', 'dog'])


def test_folders_of_one_set_and_of_several_are_not_confused(host_log):
    assert evaluate(*SETS, *RESULTS, '--out', 'out') == 0
    assert main(['report', 'out']) == 1
    assert str(Path('out/A')) in host_log[-1]
    assert evaluate(*SETS, *RESULTS, '--out', 'out/A') == 1
    assert 'single set' in host_log[-1]
