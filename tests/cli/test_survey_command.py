import json
import os
import re
import signal
import socket
import subprocess
import sys

import httpx
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.survey.answers import AnswerStore
from tests.tools.survey.helpers import PAIR, body_of, write_evaluation


@pytest.fixture
def evaluation(tmp_path):
    return write_evaluation(tmp_path)


def make(evaluation, out, *words):
    return main(['survey', 'make', str(evaluation), '--out', str(out), '--pairs', PAIR, '--frames', '2', *words])


def test_survey_make_and_table_commands_run_end_to_end(evaluation, tmp_path, capsys, host_log):
    study = tmp_path / 'study'
    assert make(evaluation, study, '--participants', '30') == 0
    assert re.search(r'10%.* 104 ', '\n'.join(host_log))
    assert re.search(r'120 answers \(±9\.3%, enough\).* 60 answers \(±13\.2%, too few\)', '\n'.join(host_log))
    assert main(['survey', 'table', str(study)]) == 0
    assert re.search('30 invited.* 0 started', capsys.readouterr().out)
    written = {path.name for path in (study / 'table').glob('[!.]*')}
    assert written == {'table.md', 'table.tex', 'answers.csv', 'preferences.png', 'preferences.pdf'}


def test_collect_reports_rejected_files(evaluation, tmp_path, host_log):
    study = tmp_path / 'study'
    make(evaluation, study)
    (tmp_path / 'sent').mkdir()
    (tmp_path / 'sent/forged.json').write_text(json.dumps({'payload': '{}', 'signature': ''}))
    (tmp_path / 'sent/._forged.json').write_bytes(b'macOS metadata')
    assert main(['survey', 'collect', str(study), str(tmp_path / 'sent')]) == 1
    assert re.search(r'Rejected .*[/\\]forged\.json', '\n'.join(host_log))
    assert '0 files merged, 1 rejected' in '\n'.join(host_log)


@pytest.mark.parametrize(
    ('words', 'message'),
    [
        (['--half-width', '0'], '--half-width must be'),
        (['--half-width', 'nan'], '--half-width must be'),
        (['--min-seconds', '-1'], 'min_seconds'),
        (['--trials', '99'], 'trials .* 4 .*got 99'),
        (['--texts', 'fr'], r'\bfr .*language'),
        (['--pairs', 'one'], 'METHOD:REFERENCE'),
    ],
)
def test_invalid_make_arguments_are_rejected(evaluation, tmp_path, host_log, words, message):
    assert make(evaluation, tmp_path / 'study', *words) == 1
    assert re.search(message, '\n'.join(host_log))
    assert 'Traceback' not in '\n'.join(host_log)
    assert not (tmp_path / 'study').exists()


def test_survey_commands_reject_invalid_study_folder(tmp_path, host_log):
    for command in (['table', str(tmp_path)], ['serve', str(tmp_path)], ['collect', str(tmp_path), 'x']):
        assert main(['survey', *command]) == 1
        assert re.search(r'study\.json .*dlvr survey make', '\n'.join(host_log))
        host_log.clear()


@pytest.mark.parametrize('port', ['70000', None])
def test_serve_rejects_invalid_or_occupied_port(evaluation, tmp_path, host_log, port):
    make(evaluation, tmp_path / 'study')
    with socket.create_server(('127.0.0.1', 0)) as other:
        port = port or str(other.getsockname()[1])
        assert main(['survey', 'serve', str(tmp_path / 'study'), '--port', port]) == 1
    assert 'port' in '\n'.join(host_log)
    assert 'Traceback' not in '\n'.join(host_log)


@pytest.mark.slow
def test_serve_stores_answers_until_interrupted(evaluation, tmp_path):
    study = tmp_path / 'study'
    make(evaluation, study)
    command = [sys.executable, '-m', 'dlvr_plugin.cli', 'survey', 'serve', str(study), '--port', '0']
    server = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=os.environ)
    address, token = next(
        filter(None, (re.search(r'(http://127\.0\.0\.1:\d+)/(\S+)\.html', line) for line in server.stdout))
    ).groups()
    assert httpx.post(f'{address}/{token}/consent', json={'language': 'en'}).status_code == 200
    store = AnswerStore(study)
    assert httpx.post(f'{address}/{token}/answers', json=body_of(store.study, token, 0)).status_code == 200
    assert main(['survey', 'serve', str(study), '--port', '0']) == 1  # one server at a time
    server.send_signal(signal.SIGINT)
    rest = server.communicate(timeout=30)[0]
    assert server.returncode in (0, 130)
    assert 'Traceback' not in rest
    assert len(store.read()) == 1
    store.close()
