"""Tests for exit codes, error reporting and the environment of subprocess commands."""

import contextlib
import io
import logging
import os
import subprocess
import sys
from pathlib import Path

import pytest
from basicsr.utils import get_root_logger
from basicsr.utils import logger as basicsr_logger

from dlvr_plugin.core.command import environment_for_commands, exit_code_of
from dlvr_plugin.core.errors import (
    CheckpointError,
    DataError,
    DivergenceError,
    InvalidTypeError,
    InvalidValueError,
    StopRequested,
    UserError,
)
from dlvr_plugin.core.log import set_up_log
from dlvr_plugin.core.names import nearest_beside
from dlvr_plugin.core.program import project_root
from tests.helpers import REPOSITORY


def raising(error):
    def action():
        raise error

    return action


def test_killed_worker_error_mentions_num_worker_option(host_log):
    error = RuntimeError('DataLoader worker (pid 7) is killed by signal: Killed. ')
    assert exit_code_of(raising(error)) == 1
    assert 'DataLoader worker (pid 7)' in host_log[-1]
    assert 'num_worker_per_gpu' in host_log[-1]


@pytest.mark.parametrize('kind', [CheckpointError, DataError, DivergenceError, InvalidTypeError, InvalidValueError])
def test_user_error_is_reported_without_traceback(kind, host_log, capsys):
    assert issubclass(kind, UserError)
    assert exit_code_of(raising(kind('a/b.png is corrupt'))) == 1
    assert host_log[-1].startswith(f'{kind.__name__}: a/b.png is corrupt')
    assert 'Traceback' not in capsys.readouterr().err


@pytest.mark.parametrize('kind', [RuntimeError, TypeError, ValueError, KeyError, AssertionError])
def test_unexpected_error_prints_traceback_to_console_and_log(kind, tmp_path, capsys):
    set_up_log(tmp_path / 'run.log')
    assert exit_code_of(raising(kind('shapes do not fit'))) == 1
    for text in ((tmp_path / 'run.log').read_text(), capsys.readouterr().err):
        assert 'Traceback (most recent call last)' in text
        assert 'in action' in text
        assert f'{kind.__name__}: ' in text
        assert 'shapes do not fit' in text


def test_errors_are_printed_after_stderr_redirect_ends(monkeypatch, capsys):
    """BasicSR's logger binds to stderr on first use, which can happen while a class is built with stderr muted."""
    monkeypatch.setattr(basicsr_logger, 'initialized_logger', {})
    monkeypatch.setattr(logging.getLogger('basicsr'), 'handlers', [])

    def action():
        with contextlib.redirect_stderr(io.StringIO()):
            get_root_logger()
        raise DataError('im4.png cannot be decoded')

    assert exit_code_of(action) == 1
    assert 'im4.png cannot be decoded' in capsys.readouterr().err


def test_exit_codes_for_signals_and_return_values():
    assert exit_code_of(raising(KeyboardInterrupt())) == 130
    assert exit_code_of(raising(StopRequested(15))) == 143
    assert exit_code_of(lambda: None) == 0
    assert exit_code_of(lambda: 5) == 5


@pytest.mark.skipif(sys.version_info < (3, 11), reason='Python 3.10 always searches the current folder first')
@pytest.mark.parametrize('path', [None, 'mine'])
def test_subprocess_ignores_package_copy_in_working_directory(tmp_path, monkeypatch, path):
    if path is None:
        monkeypatch.delenv('PYTHONPATH', raising=False)
    else:
        monkeypatch.setenv('PYTHONPATH', str(tmp_path / path))
    (tmp_path / 'setup.py').touch()
    (tmp_path / 'dlvr_plugin').mkdir()
    (tmp_path / 'dlvr_plugin/__init__.py').touch()
    code = (
        'import sys; from importlib.util import find_spec; print(find_spec("dlvr_plugin").origin, *sys.path, sep="\\n")'
    )

    def run(variables):
        command, environment = [sys.executable, '-c', code], {**os.environ, **variables}
        return subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True).stdout

    assert run({}).splitlines()[0] == str(tmp_path / 'dlvr_plugin/__init__.py')
    file, *folders = run(environment_for_commands(tmp_path / 'root')).splitlines()
    assert file == str(REPOSITORY / 'dlvr_plugin/__init__.py')
    assert (str(tmp_path / 'mine') in folders) == (path is not None)


def test_subprocess_environment_sets_project_root(tmp_path, monkeypatch):
    for name, value in environment_for_commands(tmp_path).items():
        monkeypatch.setenv(name, value)
    assert project_root() == tmp_path


def test_missing_path_error_suggests_match_in_project_root(tmp_path, monkeypatch):
    (tmp_path / 'root/experiments').mkdir(parents=True)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    monkeypatch.chdir(tmp_path)
    assert nearest_beside(Path('experiments')) == f' Did you mean {tmp_path / "root/experiments"}?'
    assert nearest_beside(Path('results')) == ''
