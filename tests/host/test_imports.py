import subprocess
import sys

import pytest


@pytest.mark.parametrize(
    'code',
    [
        'import torch, torchvision, dlvr_plugin, basicsr',
        'import dlvr_plugin\n'
        'import basicsr.data.degradations as d\n'
        'import torch\n'
        'assert d.rgb_to_grayscale(torch.ones(1, 3, 2, 2)).shape == (1, 1, 2, 2)\n'
        'from basicsr.utils.registry import *\n'
        "assert 'LossNetT' in ARCH_REGISTRY\n"
        "assert 'ClipDataset' in DATASET_REGISTRY\n"
        "assert 'HuberLoss' in LOSS_REGISTRY and 'DiscriminativeSpaceLoss' in LOSS_REGISTRY\n"
        "assert 'DiscriminativeSpaceModel' in MODEL_REGISTRY\n"
        'import numpy as np\n'
        'from basicsr.data.reds_dataset import imfrombytes\n'
        'from dlvr_plugin.clips.lmdb_records import RawRecord, encode_raw\n'
        "assert imfrombytes(RawRecord(encode_raw(np.ones((2, 2, 3), np.uint8)), 'x')).shape == (2, 2, 3)",
    ],
)
def test_plugin_can_be_imported_before_or_after_torch(code):
    done = subprocess.run([sys.executable, '-c', code], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
