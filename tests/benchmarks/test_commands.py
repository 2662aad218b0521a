"""The arguments of the benchmark and of the studies, and the released script names."""

import os
import re
import subprocess
import sys
from argparse import Namespace
from unittest.mock import patch

import pytest

from dlvr_plugin.cli.main import build_parser
from tests.benchmarks.scripts import BENCHMARKS, import_script
from tests.helpers import REPOSITORY

run, studies, flags = map(import_script, ('run', 'studies', 'flags'))


@pytest.fixture(autouse=True)
def own_environment(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    with patch.dict(os.environ):
        yield


@pytest.mark.parametrize(('script', 'start'), [(run, ['video']), (studies, ['on_video', 'loss'])])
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
def test_wrong_arguments_are_rejected_before_training(script, start, words, monkeypatch, capsys):
    monkeypatch.setattr(sys, 'argv', ['script', *start, *words])
    with pytest.raises(SystemExit, match='2'):
        script.main()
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


def test_study_passes_on_flags_with_absolute_paths_and_stops_at_a_failure(tmp_path, monkeypatch):
    (video := tmp_path / "my clip's {0}.mp4").touch()
    monkeypatch.setattr(sys, 'argv', ['studies.py', 'on_footage', 'gan', '--curves', '--footage', video.name])
    with patch.object(subprocess, 'call', return_value=0) as call:
        assert studies.main() == 0
    assert call.call_args.args[0][-3:] == ['--footage', str(video), '--curves']
    monkeypatch.chdir(tmp_path)
    with patch.object(subprocess, 'call', return_value=3) as call:
        assert (studies.main(), call.call_count) == (3, 1)


@pytest.mark.parametrize('study', studies.CONTENT['studies'])
def test_study_has_valid_commands(study):
    for words in studies.expand(studies.CONTENT['studies'][study]):
        assert all((REPOSITORY / word).exists() for word in words if word.startswith(('scripts/', 'options/')))
        if words[0] == 'dlvr':
            build_parser().parse_args([word for word in words[1:] if not word.endswith('_FLAGS')])


@pytest.mark.posix('shell')
@pytest.mark.parametrize('script', sorted(BENCHMARKS.glob('*.sh')), ids=lambda path: path.name)
def test_released_shell_script_runs_its_study(script):
    os.environ['PATH'] = os.path.dirname(sys.executable) + os.pathsep + os.environ['PATH']
    result = subprocess.run(['bash', script, 'wrong'], capture_output=True, text=True, check=False)
    assert f"got '{script.stem} wrong'" in result.stderr


def test_released_python_scripts_run_the_moved_ones():
    targets = [x for path in BENCHMARKS.glob('*.py') for x in re.findall(r"run\(__name__, '(.*)'\)", path.read_text())]
    assert targets
    assert all((BENCHMARKS / target).is_file() for target in targets)
    assert 'photo_split.yml' in subprocess.check_output(
        [sys.executable, BENCHMARKS / 'split_photos.py', '-h'], text=True
    )
