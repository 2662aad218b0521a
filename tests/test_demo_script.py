"""The guards of ``scripts/demo.sh``, with a shell script in place of its Python steps."""

import shutil
import subprocess

import pytest

from tests.helpers import REPOSITORY

pytestmark = pytest.mark.posix('an executable shell script')


def run_demo(folder, step, *flags):
    (folder / 'scripts').mkdir()
    shutil.copy(REPOSITORY / 'scripts/demo.sh', folder / 'scripts')
    (folder / 'scripts/setup_env.sh').write_text('PYTHON=./python')
    (folder / 'python').write_text(f'#!/bin/sh\nif [ "$1" != -c ]; then {step}; fi')
    (folder / 'python').chmod(0o755)
    return subprocess.run(['bash', folder / 'scripts/demo.sh', *flags], capture_output=True, text=True, check=False)


@pytest.mark.parametrize(('seed', 'code'), [('-1', 2), ('abc', 2), ('1.5', 2), ('7', 0), ('4000000000', 0), ('~', 2)])
def test_invalid_seed_is_rejected_before_any_step(tmp_path, seed, code):
    done = run_demo(tmp_path, 'true', '--seed', seed)
    assert (done.returncode, '--seed' in done.stderr, (tmp_path / 'results').exists()) == (code, bool(code), not code)


@pytest.mark.parametrize(('file', 'is_data'), [('datasets/demo_video/train.lmdb', True), ('results/demo.png', False)])
def test_only_a_data_error_suggests_creating_the_data_again(tmp_path, file, is_data):
    done = run_demo(tmp_path, f'echo "ERROR: {file} is truncated"; exit 1')
    assert (done.returncode, file in done.stderr, 'move datasets/demo_video' in done.stderr) == (1, True, is_data)


@pytest.mark.skipif(not shutil.which('flock'), reason='flock is not installed')
def test_second_demo_stops_while_the_first_is_running(tmp_path):
    done = run_demo(tmp_path, 'if mkdir once; then bash scripts/demo.sh 2>second.log; echo $? >>second.log; fi; true')
    assert done.returncode == 0
    assert (tmp_path / 'second.log').read_text().endswith('to finish.\n1\n')
