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
        ['clip.mp4'],
        ['--jobs', '-1'],
        ['--device', 'gpu'],
        ['--loss', 'Weak'],
        ['--loss', 'Weak={'],
        ['--loss', '+1={}'],
    ],
)
def test_wrong_arguments_are_rejected_before_training(words, monkeypatch, capsys):
    monkeypatch.setattr(sys, 'argv', ['script', 'video', *words])
    with pytest.raises(SystemExit, match='2'):
        run.main()
    assert words[-1] in capsys.readouterr().err.splitlines()[-1]


def test_added_loss_cannot_replace_a_row(capsys):
    with pytest.raises(SystemExit):
        run.parse(['--loss', 'L1={}'])
    assert "'L1'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ('visible', 'device', 'expected'),
    [(None, None, ('0', None)), ('3,5', 'cpu', ('3', 'cpu')), ('', None, ('', None)), ('3,5', 'cuda:1', ('5', 'cuda'))],
)
def test_one_gpu_is_visible(visible, device, expected):
    os.environ.pop('CUDA_VISIBLE_DEVICES', None)
    os.environ.update({} if visible is None else {'CUDA_VISIBLE_DEVICES': visible})
    flags.enter_checkout(args := Namespace(device=device))
    assert (os.environ['CUDA_VISIBLE_DEVICES'], args.device) == expected
