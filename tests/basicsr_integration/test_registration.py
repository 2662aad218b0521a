"""Importing the loss has no side effects, and the plugin registers with BasicSR in every import order."""

import subprocess
import sys

import pytest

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
from dlvr_plugin.clips.lmdb_records import RawRecord, encode_raw
assert imfrombytes(RawRecord(encode_raw(np.ones((2, 2, 3), np.uint8)), 'x')).shape == (2, 2, 3)
"""
SHIM = """
import sys, torchvision.transforms.functional as functional
sys.modules.setdefault('torchvision.transforms.functional_tensor', functional)
"""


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
        'import dlvr_plugin; assert dlvr_plugin.host.apply() and dlvr_plugin.models.FRVSRModel',
        SHIM + 'import basicsr, dlvr_plugin',
    ],
)
def test_plugin_registers_in_any_import_order(python, start):
    assert python('-c', start + REGISTERED, DLVR_REGISTER='0') == ''
