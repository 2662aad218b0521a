"""The choice of the PyTorch build, with a mock nvidia-smi and a mock pip, in an environment without packages."""

import platform
import subprocess
import sys
import venv

import pytest

from tests.helpers import REPOSITORY

pytestmark = pytest.mark.skipif((sys.platform, platform.machine()) != ('linux', 'x86_64'), reason='requires x86 Linux')
OLDEST = 'cu118' if sys.version_info < (3, 14) else 'Update it'


@pytest.mark.parametrize(
    ('smi', 'expected'),
    [
        ('echo 580.65.06, 7.5', ''),
        ('echo 590.44, 12.0', ''),
        ('echo 575.57.08, 8.9', 'cu126'),
        ('echo 580.65.06, 7.0', 'cu126'),
        ('echo 580.65, 8.6; echo 580.65, 6.1', 'cu126'),
        ('echo 580.65, 6.1; echo 580.65, 12.0', ''),
        ('echo 570.86.16, 12.0', 'cu128'),
        ('echo "535.104.05, [N/A]"', 'cu126'),
        ('case $1 in *compute_cap) exit 2;; esac; echo 470.256.02', OLDEST),
        ('echo 440.33, 7.5', 'driver 440. Update it to 580'),
        ('echo 470.256.02, 3.5', 'compute capability 3.5'),
        ('echo No devices were found; exit 6', ''),
    ],
)
def test_set_up_installs_the_fitting_build_or_explains_that_none_fits(tmp_path, smi, expected):
    venv.create(tmp_path, symlinks=True)
    (tmp_path / 'pip.py').write_text(
        'import os, sys; print("pip", *os.environ["PIP_FIND_LINKS"].split(), *sys.argv[1:])'
    )
    (tmp_path / 'nvidia-smi').write_text(f'#!/bin/sh\n{smi}')
    (tmp_path / 'nvidia-smi').chmod(0o755)
    command = [tmp_path / 'bin/python', REPOSITORY / 'scripts/install_pytorch.py', '--quiet']
    variables = {'PATH': tmp_path, 'PIP_FIND_LINKS': 'other_builds'}
    output = subprocess.check_output(command, cwd=tmp_path, env=variables, stderr=subprocess.STDOUT, text=True)
    assert expected in output if expected else not output
    assert ('pip install --quiet torch torchvision --index-url' in output) == expected.startswith('cu')
