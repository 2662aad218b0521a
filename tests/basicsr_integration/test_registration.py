"""Importing the loss has no side effects, and the plugin registers with BasicSR in every import order."""

import ast
import subprocess
import sys
from graphlib import TopologicalSorter

import pytest

from dlvr_plugin.basicsr_integration import bug_fixes
from tests.helpers import REPOSITORY

REGISTERED = """
import numpy as np, torch
import basicsr.data.degradations as degradations
from basicsr.data.reds_dataset import imfrombytes
from basicsr.utils.registry import *
assert degradations.rgb_to_grayscale(torch.ones(1, 3, 2, 2)).shape == (1, 1, 2, 2)
assert all(name in ARCH_REGISTRY for name in ('LossNetT', 'RRN'))
assert all(f'{name}Loss' in LOSS_REGISTRY for name in ('Huber', 'DiscriminativeSpace', 'LearnedPerceptual', 'LPIPS'))
assert 'ClipDataset' in DATASET_REGISTRY and 'calculate_tof' in METRIC_REGISTRY and 'FRVSRModel' in MODEL_REGISTRY
from dlvr_plugin.data.clips.lmdb_records import RawRecord, encode_raw
assert imfrombytes(RawRecord(encode_raw(np.ones((2, 2, 3), np.uint8)), 'x')).shape == (2, 2, 3)
"""
SHIM = """
import sys, torchvision.transforms.functional as functional
sys.modules.setdefault('torchvision.transforms.functional_tensor', functional)
"""


@pytest.mark.extended
def test_importing_and_using_the_loss_loads_only_pytorch():
    code = """
import sys, torch
before = set(sys.modules)
import dlvr_plugin
from dlvr_plugin import LearnedPerceptualLoss
assert dlvr_plugin.losses.LearnedPerceptualLoss is LearnedPerceptualLoss
print(*{name.partition('.')[0] for name in set(sys.modules) - before} - sys.stdlib_module_names)
LearnedPerceptualLoss()(torch.rand(1, 3, 32, 32, requires_grad=True), torch.rand(1, 3, 32, 32)).backward()
dlvr_plugin.losses.DiscriminativeSpaceLoss()(*torch.rand(2, 1, 3, 32, 32))
assert 'basicsr' not in sys.modules
"""
    done = subprocess.run([sys.executable, '-c', code], capture_output=True, text=True, cwd=REPOSITORY)
    assert (done.returncode, done.stdout) == (0, 'dlvr_plugin\n'), done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    'start',
    [
        'import dlvr_plugin',
        'from dlvr_plugin.losses import LearnedPerceptualLoss',
        'from dlvr_plugin.archs import JointPass',  # imports BasicSR in the middle of the plugin's import
        'from dlvr_plugin.core.log import muted',
        'import dlvr_plugin; assert dlvr_plugin.basicsr_integration.apply_patches() and dlvr_plugin.models.FRVSRModel',
        SHIM + 'import basicsr, dlvr_plugin',
    ],
)
def test_plugin_registers_in_any_import_order(python, start):
    assert python('-c', start + REGISTERED, DLVR_REGISTER='0') == ''


def test_modules_of_the_integration_have_no_import_cycle():
    """Imports inside functions also count."""
    imported = {}
    for path in (REPOSITORY / 'dlvr_plugin/basicsr_integration').rglob('[a-z]*.py'):
        nodes = [each for each in ast.walk(ast.parse(path.read_bytes())) if isinstance(each, ast.ImportFrom)]
        imported['.'.join(path.relative_to(REPOSITORY).with_suffix('').parts)] = {
            name for node in nodes for alias in node.names for name in (node.module, f'{node.module}.{alias.name}')
        }
    assert len(imported) > 20
    TopologicalSorter(imported).prepare()


WORKER = """
import multiprocessing, sys
import basicsr.utils
from dlvr_plugin.basicsr_integration import apply_patches

def count_missing_patches():
    sys.exit(len(apply_patches()))

if __name__ == '__main__':
    apply_patches()
    worker = multiprocessing.get_context('forkserver').Process(target=count_missing_patches)
    worker.start()
    worker.join()
    print('missing patches:', worker.exitcode)
"""


@pytest.mark.slow
@pytest.mark.posix('the forkserver start method')
def test_forkserver_workers_get_the_bug_fixes(python, tmp_path):
    (tmp_path / 'worker.py').write_text(WORKER)
    assert 'missing patches: 0' in python(tmp_path / 'worker.py')


@pytest.mark.parametrize(
    ('words', 'is_worker'),
    [
        (['-c', 'from multiprocessing.spawn import spawn_main; spawn_main()', '--multiprocessing-fork'], True),
        (['-c', 'from multiprocessing.forkserver import main; main(3, 4, [])'], True),
        (['other_program.py'], False),
    ],
)
def test_worker_processes_are_recognized(monkeypatch, words, is_worker):
    calls = []
    monkeypatch.setattr(sys, 'orig_argv', ['python', *words])
    monkeypatch.setenv('DLVR_PATCH_WORKERS', '1')
    monkeypatch.setattr(bug_fixes, 'fix_bugs', lambda: calls.append(True))
    bug_fixes.fix_bugs_in_worker()
    assert bool(calls) == is_worker
