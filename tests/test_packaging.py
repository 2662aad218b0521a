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

CONSTRAINTS = 'scripts/constraints.txt'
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
        'dlvr_plugin/basicsr_integration/import_hook.py',
        'scripts/setup_env.sh',
        CONSTRAINTS,
    ):
        target = tmp_path / name
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text((REPOSITORY / name).read_text())
    python = tmp_path / '.venv/bin/python'
    python.parent.mkdir(parents=True)
    python.write_text(PYTHON)
    python.chmod(0o755)
    return tmp_path


def set_up(checkout, extras='', **variables):
    """Source the setup script, and return the Python commands that it ran."""
    calls = checkout / 'calls'
    calls.unlink(missing_ok=True)
    inherited = {name: value for name, value in os.environ.items() if name != 'DLVR_CONSTRAINTS'}
    script, environment = 'source scripts/setup_env.sh', {**inherited, 'DLVR_EXTRAS': extras, **variables}
    subprocess.run(['bash', '-euc', script], cwd=checkout, check=True, capture_output=True, env=environment)
    commands = calls.read_text().splitlines() if calls.is_file() else []
    return [each for each in commands if 'PATH' in variables or 'install_pytorch' not in each]  # ignores a real GPU


@pytest.mark.posix('shell')
def test_venv_reinstalls_only_when_package_metadata_changes(checkout):
    installed = [
        f'-m pip install -qq --constraint {CONSTRAINTS} --upgrade pip wheel',
        'scripts/install_basicsr.py',
        f'-m pip install -qq --constraint {CONSTRAINTS} --build-constraint {CONSTRAINTS} --editable .',
        '-m dlvr_plugin.cli register',
    ]
    assert set_up(checkout) == installed
    assert set_up(checkout) == []
    for name in ('setup.py', 'dlvr_plugin/core/version.py', CONSTRAINTS):
        path = checkout / name
        path.write_text(path.read_text() + '\n')
        assert set_up(checkout) == installed, name
        assert set_up(checkout) == []


@pytest.mark.posix('shell')
def test_pytorch_is_chosen_before_anything_depends_on_it(checkout):
    (checkout / 'nvidia-smi').touch(0o755)
    calls = set_up(checkout, PATH=f'{checkout}:{os.environ["PATH"]}')
    assert calls[1:3] == [
        f'scripts/install_pytorch.py -qq --constraint {CONSTRAINTS}',
        'scripts/install_basicsr.py',
    ]


@pytest.mark.posix('shell')
def test_test_tools_are_installed_on_request_and_then_kept(checkout):
    assert not any('[test]' in call for call in set_up(checkout))
    assert any(call.endswith('--editable .[test]') for call in set_up(checkout, '[test]'))
    assert set_up(checkout) == set_up(checkout, '[test]') == []


@pytest.mark.posix('shell')
def test_constraints_can_be_replaced_or_disabled(checkout):
    (checkout / 'my pins.txt').write_text('torch==2.6')
    assert '--constraint my pins.txt' in set_up(checkout, DLVR_CONSTRAINTS='my pins.txt')[2]
    assert '-m pip install -qq --editable .' in set_up(checkout, DLVR_CONSTRAINTS='')


@pytest.fixture
def arguments(monkeypatch):
    """The arguments of the ``setup`` call."""
    found = {}
    monkeypatch.setattr(setuptools, 'setup', found.update)
    runpy.run_path(str(REPOSITORY / 'setup.py'))
    return found


def test_every_requirement_has_an_upper_bound_that_setup_py_allows(arguments):
    lines = (line.partition('#')[0].strip() for line in (REPOSITORY / CONSTRAINTS).read_text().splitlines())
    bounds = dict(line.lower().split('<=') for line in lines if line)
    for each in map(Requirement, (*arguments['install_requires'], *arguments['extras_require']['test'])):
        assert bounds[each.name.lower()] in each.specifier, each


def test_requirements_list_expected_packages_and_versions(arguments):
    (av,) = (each for each in map(Requirement, arguments['install_requires']) if each.name == 'av')
    assert list(av.specifier.filter(['17.0.1', '17.1.0'])) == ['17.1.0']  # 17.1 added set_display_matrix
    assert {'onnx', 'openvino-telemetry'} <= {
        Requirement(each).name for each in arguments['extras_require']['openvino']
    }


@pytest.mark.parametrize(('python', 'oldest'), [('3.10', '4.1.0'), ('3.11', '4.2.1')])
def test_filelock_that_keeps_existing_files_is_required_where_it_exists(arguments, python, oldest):
    versions = ['4.1.0', '4.2.0', '4.2.1']  # 4.1.0 is the last release for Python 3.10
    for each in map(Requirement, arguments['install_requires']):
        if each.name == 'filelock' and (not each.marker or each.marker.evaluate({'python_version': python})):
            versions = list(each.specifier.filter(versions))
    assert versions[0] == oldest


def test_ci_workflow_creates_venv_with_matrix_python_version():
    steps = yaml.safe_load((REPOSITORY / '.github/workflows/test.yml').read_text())['jobs']['test']['steps']
    commands = '\n'.join(step.get('run', '') for step in steps)
    assert commands.index('python -m venv .venv') < commands.index('scripts/test.sh')
    assert 'chromium --version' in commands
