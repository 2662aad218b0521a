"""The ``dlvr`` entry point: help texts, usage errors without slow imports, and dispatch to subcommands."""

import argparse
import importlib
import json
import os
import re
import subprocess
import sys

import pytest

from dlvr_plugin.cli.main import main, parse
from dlvr_plugin.core.program import let_threads_sleep
from dlvr_plugin.core.version import __version__
from tests.docs.commands import PARSERS
from tests.helpers import REPOSITORY

# At exit, prints the slow packages that the command has imported.
_PROBE = """
import atexit, json, sys
atexit.register(lambda: sys.stderr.write(json.dumps(sorted({'torch', 'basicsr', 'cv2', 'numpy'} & set(sys.modules)))))
"""


@pytest.fixture(params=['console script', 'module'])
def command(request, tmp_path):
    """Run ``dlvr`` in a subprocess, and return its exit code, its output and the slow packages that it imported."""
    script = tmp_path / 'dlvr'  # the console script that pip generates
    script.write_text('import sys\nfrom dlvr_plugin.cli.main import main\nsys.exit(main())\n')
    (tmp_path / 'sitecustomize.py').write_text(_PROBE)
    start = [str(script)] if request.param == 'console script' else ['-m', 'dlvr_plugin.cli']
    environment = {**os.environ, 'PYTHONPATH': f'{tmp_path}{os.pathsep}{REPOSITORY}'}

    def run(*words):
        done = subprocess.run([sys.executable, *start, *words], env=environment, capture_output=True, text=True)
        *lines, loaded = done.stderr.split('\n')
        return done.returncode, done.stdout + '\n'.join(lines), json.loads(loaded)

    return run


@pytest.mark.parametrize(
    ('words', 'code', 'expected'),
    [
        (['--help'], 0, ['train ', 'test ', 'getting started:', 'dlvr train -opt FILE.yml']),
        ([], 2, ['usage: dlvr', 'getting started:']),
        (['--version'], 0, [f'dlvr_plugin {__version__}']),
        (['data', '--help'], 0, ['prepare', 'check', 'show']),
        (['models', '--help'], 0, ['--download NAME']),
        (['models'], 0, ['footage_sharp', 'Download folder']),
        (['evaluate', '--help'], 0, ['metrics:', 'psnr_y']),
        (['data'], 2, ['usage: dlvr data']),
        (['evalute'], 2, ["invalid choice: 'evalute'", 'Did you mean evaluate?']),
        (['data', 'chek'], 2, ["invalid choice: 'chek'", 'Did you mean check?']),
        (['data', 'check', 'x', '--jbos', '3'], 2, ['dlvr data check: error', '--jbos: Did you mean --jobs?']),
        (['evaluate', '--gt', 'x', '--reslts', 'a=b'], 2, ['required: --results', '--reslts: Did you mean --results?']),
        (['evaluate', '--gt', 'x', '--results', 'a=b', '--tof-norm', 'l2'], 2, ["'euclidean', 'absolute'"]),
        (['train', '--auto-resume'], 2, ['required: -opt', 'Did you mean --auto_resume?']),
        (['test', '--help'], 0, ['-opt FILE', '--force_yml']),
        (['restore', f'{REPOSITORY}/setup.yp'], 1, ['setup.yp does not exist', 'Did you mean setup.py?']),
        (['train', '-opt', f'{REPOSITORY}/nothere.yml'], 1, ['nothere.yml does not exist']),
        (['evaluate', '--gt', str(REPOSITORY), '--results', 'a=b', f'c={REPOSITORY}'], 1, ['ERROR: b does not exist']),
    ],
)
def test_help_and_usage_errors_do_not_import_slow_packages(command, words, code, expected):
    returned, output, loaded = command(*words)
    assert returned == code
    for text in expected:
        assert text in output
    assert loaded == []


@pytest.mark.parametrize(
    ('words', 'policy'),
    [
        (['/usr/bin/dlvr', 'train'], 'PASSIVE'),
        (['-X', 'dev', '-m', 'dlvr_plugin.train', '-opt', 'x.yml'], 'PASSIVE'),
        (['my_train.py', '-m', 'dlvr_plugin.train'], None),
        (['-c', 'import dlvr_plugin'], None),
    ],
)
def test_openmp_wait_policy_is_set_only_for_dlvr_commands(monkeypatch, words, policy):
    monkeypatch.setattr(sys, 'orig_argv', ['python', *words])
    monkeypatch.setenv('OMP_WAIT_POLICY', '')  # makes monkeypatch restore the variable after the test
    monkeypatch.delenv('OMP_WAIT_POLICY')
    let_threads_sleep()
    assert os.environ.get('OMP_WAIT_POLICY') == policy


def test_command_imports_torch_and_basicsr_when_it_runs(command, tmp_path):
    code, output, loaded = command('options', 'schema', '--out', str(tmp_path / 'schema.json'))
    assert code == 0, output
    assert 'DiscriminativeSpaceModel' in (tmp_path / 'schema.json').read_text()
    assert {'torch', 'basicsr'} <= set(loaded)


def test_interrupt_during_imports_exits_without_a_traceback(monkeypatch, capsys):
    def interrupt():
        raise KeyboardInterrupt

    monkeypatch.setattr('dlvr_plugin.basicsr_integration.registration.register', interrupt)
    assert main(['options', 'table']) == 130
    assert capsys.readouterr().err == 'Interrupted.\n'


@pytest.mark.parametrize('name', ['train', 'test'])
def test_train_and_test_commands_forward_flags_to_their_entry_points(name, tmp_path, host_log):
    args = parse([name, '-opt', 'x.yml', '--auto_resume', '--force_yml', 'name=a', 'scale=2'])
    assert args.module == f'dlvr_plugin.{name}'
    assert args.words == ['-opt', 'x.yml', '--auto_resume', '--force_yml', 'name=a', 'scale=2']
    assert main([name, '-opt', str(tmp_path / 'nowhere.yml')]) == 1
    assert 'nowhere.yml' in host_log[-1]


@pytest.mark.parametrize('name', ['train', 'test'])
@pytest.mark.parametrize('as_module', [False, True], ids=['dlvr', 'python -m'])
def test_test_command_accepts_but_hides_training_flags(name, as_module, capsys, host_log):
    run = importlib.import_module(f'dlvr_plugin.{name}').main if as_module else lambda words: main([name, *words])
    with pytest.raises(SystemExit):
        run(['--help'])
    text = capsys.readouterr().out
    assert '--force_yml' in text
    for word in ('--auto_resume', '--debug', 'total_iter'):
        assert (word in text) == (name == 'train')
    assert run(['-opt', 'nowhere.yml', '--auto_resume', '--debug']) == 1  # an unknown flag would exit with 2
    assert 'nowhere.yml' in host_log[-1]


@pytest.mark.parametrize('name', PARSERS)
def test_help_prints_each_default_at_most_once(name):
    formatter = PARSERS[name]._get_formatter()
    for action in PARSERS[name]._actions:
        if action.help not in (None, argparse.SUPPRESS):
            text = formatter._expand_help(action)  # includes a default that the formatter appends
            assert len(re.findall(r'\(default\b|\bdefault:', text.lower())) <= 1, f'{action.dest}: {text}'
