"""The arguments of the benchmark."""

import os
import sys
from argparse import Namespace
from unittest.mock import patch

import pytest

from tests.benchmarks.scripts import import_script

run, flags = map(import_script, ('run', 'flags'))


@pytest.fixture(autouse=True)
def own_environment(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    with patch.dict(os.environ):
        yield


@pytest.mark.parametrize(
    'words',
    [
        ['--lpips-weights', 'my file.pth'],
        ['--lpips-weights'],
        ['--curves'],
        ['--seeds', 'all'],
        ['--device', 'gpu'],
    ],
)
def test_wrong_arguments_are_rejected_before_training(words, monkeypatch, capsys):
    monkeypatch.setattr(sys, 'argv', ['script', 'losses', *words])
    with pytest.raises(SystemExit, match='2'):
        run.parse()
    assert words[-1] in capsys.readouterr().err.splitlines()[-1]


@pytest.mark.parametrize(
    ('words', 'message'),
    [
        (['losses', 'lpips'], "no row 'lpips'.*'LPIPS'"),
        (['frozen_t', '--search'], 'has a weight'),
        (['losses', '--search', '--rate'], 'does not apply'),
        (['losses', 'LPIPS', '--rate'], 'rated row'),
    ],
)
def test_wrong_selection_is_rejected_before_training(words, message, monkeypatch):
    monkeypatch.setattr(sys, 'argv', ['script', *words])
    with pytest.raises(ValueError, match=message):
        run.select(run.parse())


@pytest.mark.parametrize(
    ('visible', 'device', 'expected'),
    [(None, None, ('0', None)), ('3,5', 'cpu', ('3', 'cpu')), ('', None, ('', None)), ('3,5', 'cuda:1', ('5', 'cuda'))],
)
def test_one_gpu_is_visible(visible, device, expected):
    os.environ.pop('CUDA_VISIBLE_DEVICES', None)
    os.environ.update({} if visible is None else {'CUDA_VISIBLE_DEVICES': visible})
    flags.enter_checkout(args := Namespace(device=device))
    assert (os.environ['CUDA_VISIBLE_DEVICES'], args.device) == expected
