"""Each command patches BasicSR itself. The other tests cannot show this, because they share a patched process."""

import os
from pathlib import Path

import pytest
import yaml
from basicsr.archs import build_network

from tests.helpers import REPOSITORY
from tests.option_workspace import save_weights
from tests.stored.make import SWEEP, TEST, TRAINING, write_clips
from tests.warm_python import run_python

PROGRAM = """
import sys
from dlvr_plugin.cli.main import main
assert main(sys.argv[1:]) == 0
from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.patches import speedups
print('patched:', apply_patches() == [], bool(speedups.install.cache_info().currsize))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ('command', 'has_fixes', 'has_speedups'),
    [
        ('train -opt run.yml', True, True),
        ('options check run.yml', True, True),
        ('sweep run sweep.yml --dry-run', True, True),
        ('test -opt test.yml --force_yml path:pretrain_network_g=zeros.pth', True, False),
        ('data check run.yml', True, False),
        ('data show run.yml --out samples.png', True, False),
        ('export zeros.pth --opt test.yml --onnx net.onnx', True, False),
        ('data check gt', False, False),  # the control, which does not use BasicSR
    ],
)
def test_command_applies_its_patches_in_a_new_process(tmp_path, monkeypatch, command, has_fixes, has_speedups):
    monkeypatch.chdir(tmp_path)
    write_clips(Path('gt'), 32)
    write_clips(Path('lq'), 16)
    for name, text in {'run.yml': TRAINING, 'test.yml': TEST, 'sweep.yml': SWEEP}.items():
        Path(name).write_text(text)
    save_weights('zeros.pth', build_network(yaml.safe_load(TEST)['network_g']).state_dict())
    environment = {**os.environ, 'PYTHONPATH': str(REPOSITORY), 'DLVR_ROOT': str(tmp_path)}
    done = run_python(['-c', PROGRAM, *command.split()], env=environment)
    assert f'patched: {has_fixes} {has_speedups}' in done.stdout, done.stderr
