"""Commands open no network connections and write nothing to the home folder."""

import os
import subprocess
import sys

import pytest

from dlvr_plugin.core.program import disable_telemetry
from tests.cli.restore_files import write_model, write_video
from tests.helpers import REPOSITORY, tiny_options, write_options

VARIABLES = ('OPENVINO_TELEMETRY_OPTOUT', 'ORT_DISABLE_TELEMETRY')
# Loaded by every Python process, including workers. It logs and blocks each attempt before a packet is sent.
GUARD = """
import os, sys

def guard(event, args):
    is_network = event in ('socket.getaddrinfo', 'socket.gethostbyname', 'urllib.Request') or (
        event in ('socket.connect', 'socket.sendto') and isinstance(args[1], tuple)
    )
    # ONNX Runtime sends from native code, which no Python hook sees, so its import requires the opt-out.
    is_unsafe = event == 'import' and args[0] == 'onnxruntime' and os.environ.get('ORT_DISABLE_TELEMETRY') != '1'
    if is_network or is_unsafe:
        with open(os.environ['GUARD_LOG'], 'a') as log:
            print(event, args[:2], file=log)
        raise OSError('blocked by the test')

sys.addaudithook(guard)
"""


def test_disable_telemetry_preserves_existing_env_vars(monkeypatch):
    monkeypatch.setenv(VARIABLES[0], '0')
    monkeypatch.delenv(VARIABLES[1])
    disable_telemetry()
    assert [os.environ[name] for name in VARIABLES] == ['0', '1']


def test_vapoursynth_script_disables_telemetry_before_importing_onnxruntime():
    script = (REPOSITORY / 'dlvr_plugin/tools/engine/templates/restore.vpy').read_text()
    assert script.index("setdefault('ORT_DISABLE_TELEMETRY', '1')") < script.index('import onnxruntime')


@pytest.mark.slow
@pytest.mark.parametrize(
    'command',
    [
        'restore film.mp4 --model net_g.pth --engine openvino --devices cpu,cpu',
        'export net_g.pth --onnx net.onnx',
        'train -opt tiny.yml',
    ],
)
def test_commands_do_not_access_network_or_write_to_home_directory(clip_root, command):
    write_model(clip_root / 'net_g.pth', 'SRVGGNetCompact')
    write_video(clip_root / 'film.mp4', (2,))
    opt = tiny_options(clip_root)
    opt['logger']['use_tb_logger'] = True
    write_options(opt, clip_root / 'tiny.yml')
    home, guard, log = clip_root / 'home', clip_root / 'guard', clip_root / 'attempts.log'
    home.mkdir()
    guard.mkdir()
    (guard / 'sitecustomize.py').write_text(GUARD)
    # OpenVINO's telemetry also stays off if it detects a CI service, which would hide a regression.
    dropped = (*VARIABLES, 'CI', 'TF_BUILD', 'JENKINS_URL', 'GITHUB_ACTIONS')
    environment = {name: value for name, value in os.environ.items() if name not in dropped and 'XDG_' not in name}
    environment.update(HOME=str(home), PYTHONPATH=str(guard), GUARD_LOG=str(log), DLVR_ROOT=str(clip_root))
    words = [sys.executable, '-m', 'dlvr_plugin.cli', *command.split()]
    done = subprocess.run(words, cwd=clip_root, env=environment, capture_output=True, text=True, timeout=300)
    assert not log.exists(), log.read_text()
    assert done.returncode == 0, done.stderr[-3000:]
    assert list(home.rglob('*')) == []
