"""Package metadata, the environment setup script and the CI workflow."""

import os
import runpy
import subprocess
import sys

import pytest
import setuptools
import yaml
from packaging.requirements import Requirement

from dlvr_plugin.core.version import __version__
from tests.helpers import REPOSITORY

# A fake Python interpreter that records the arguments of each call.
PYTHON = """#!/usr/bin/env bash
echo "$@" >> calls
"""


def test_setup_py_reports_the_package_version():
    done = subprocess.run(
        [sys.executable, 'setup.py', '--version'], cwd=REPOSITORY, capture_output=True, text=True, check=True
    )
    assert done.stdout.split()[-1] == __version__


@pytest.fixture
def checkout(tmp_path):
    """A minimal checkout whose virtual environment contains the fake interpreter."""
    for name in (
        'setup.py',
        'dlvr_plugin/core/version.py',
        'dlvr_plugin/basicsr_scripts/import_hook.py',
        'scripts/setup_env.sh',
    ):
        target = tmp_path / name
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text((REPOSITORY / name).read_text())
    python = tmp_path / '.venv/bin/python'
    python.parent.mkdir(parents=True)
    python.write_text(PYTHON)
    python.chmod(0o755)
    return tmp_path


def set_up(checkout, extras=''):
    """Source the setup script, and return the Python commands that it ran."""
    calls = checkout / 'calls'
    calls.unlink(missing_ok=True)
    script, environment = 'source scripts/setup_env.sh', {**os.environ, 'DLVR_EXTRAS': extras}
    subprocess.run(['bash', '-euc', script], cwd=checkout, check=True, capture_output=True, env=environment)
    return calls.read_text().splitlines() if calls.is_file() else []


@pytest.mark.posix('shell')
def test_venv_reinstalls_only_when_package_metadata_changes(checkout):
    installed = [
        '-m pip install --quiet --upgrade pip wheel',
        'scripts/install_basicsr.py',
        '-m pip install --quiet --editable .',
        '-m dlvr_plugin.cli register',
    ]
    assert set_up(checkout) == installed
    assert set_up(checkout) == []
    for name in ('setup.py', 'dlvr_plugin/core/version.py'):
        path = checkout / name
        path.write_text(path.read_text() + '\n')
        assert set_up(checkout) == installed, name
        assert set_up(checkout) == []


@pytest.mark.posix('shell')
def test_test_tools_are_installed_on_request_and_then_kept(checkout):
    assert not any('[test]' in call for call in set_up(checkout))
    assert '-m pip install --quiet --editable .[test]' in set_up(checkout, '[test]')
    assert set_up(checkout) == set_up(checkout, '[test]') == []


def test_requirements_list_expected_packages_and_versions(monkeypatch):
    arguments = {}
    monkeypatch.setattr(setuptools, 'setup', arguments.update)
    runpy.run_path(str(REPOSITORY / 'setup.py'))
    (av,) = (each for each in map(Requirement, arguments['install_requires']) if each.name == 'av')
    assert list(av.specifier.filter(['17.0.1', '17.1.0'])) == ['17.1.0']  # 17.1 added set_display_matrix
    assert {'onnx', 'openvino-telemetry'} <= {
        Requirement(each).name for each in arguments['extras_require']['openvino']
    }


def test_ci_workflow_creates_venv_with_matrix_python_version():
    steps = yaml.safe_load((REPOSITORY / '.github/workflows/test.yml').read_text())['jobs']['test']['steps']
    commands = '\n'.join(step.get('run', '') for step in steps)
    assert commands.index('python -m venv .venv') < commands.index('scripts/test.sh')
    assert 'chromium --version' in commands
