"""The table of BasicSR's functions, and the script that compares it with a checkout."""

import re
import shutil
import subprocess
import sys

from tests.basicsr_integration.conftest import INSTALLED
from tests.helpers import REPOSITORY


def check(folder):
    command = [sys.executable, REPOSITORY / 'scripts/check_basicsr.py', folder]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, [line.split()[:3] for line in done.stdout.splitlines()[:-1]]


def test_script_lists_exactly_the_functions_that_a_fork_has_changed(tmp_path):
    assert check(tmp_path) == (2, [])
    fork = shutil.copytree(INSTALLED, tmp_path / 'basicsr', ignore=shutil.ignore_patterns('__pycache__', '*.txt'))
    assert check(tmp_path) == (0, [])
    file = fork / 'data/data_sampler.py'
    file.write_text(file.read_text().replace('manual_seed(self.epoch)', 'manual_seed(1)'), newline='\r\n')
    file = fork / 'models/base_model.py'
    file.write_text(file.read_text().replace('# ', '# Only a comment: '), encoding='utf-8-sig')
    (fork / 'archs/dfdnet_arch.py').unlink()
    file = fork / 'archs/arch_util.py'
    file.write_text(file.read_text() + 'if True:\n    flow_warp = print\n')
    assert check(fork) == (
        1,
        [
            ['changed', 'archs/arch_util.py:', 'flow_warp'],
            ['missing', 'archs/dfdnet_arch.py:', 'DFDNet.__init__'],
            ['changed', 'data/data_sampler.py:', 'EnlargedSampler.__iter__'],
        ],
    )


def test_all_hashes_are_in_the_table():
    files = (REPOSITORY / 'dlvr_plugin').rglob('*.py')
    assert [each.name for each in files if re.search(r"'[0-9a-f]{16}'", each.read_text('utf-8'))] == [
        'stock_functions.py'
    ]
