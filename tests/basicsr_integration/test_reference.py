"""BasicSR without the plugin is the reference for weights, scores and file names."""

import os
import re
import shutil

import cv2
import numpy as np
import pytest
import torch

from tests.basicsr_integration.reference_cases import CASES, IMAGE, options_of, write_data
from tests.helpers import REPOSITORY, write_options
from tests.own_classes import forgetting_classes
from tests.warm_python import run_python

pytestmark = pytest.mark.slow

UNUSUAL = REPOSITORY / 'tests/basicsr_integration/unusual_classes.txt'
UNUSUAL_CASES = [(name, IMAGE, 'Constant', 'PairedImage') for name in ('PassesMore', 'DropsNaN', 'LowersRate')]

# Only the calls that need a GPU are replaced, and the module that torchvision has removed.
REFERENCE = """
import sys, torch, torchvision.transforms.functional as functional
sys.modules['torchvision.transforms.functional_tensor'] = functional
zeros, to = torch.zeros, torch.Tensor.to
torch.zeros = lambda *size, device=None, **options: zeros(*size, **options)
torch.Tensor.cuda = torch.nn.Module.cuda = lambda self: self
torch.Tensor.to = lambda self, *args, **options: to(self, *args, **options).view_as(self)  # a transfer is a new tensor
import basicsr, unusual_classes
for file in sys.argv[1:]:
    sys.argv[1:] = '-opt', file
    print(f'@{file}', file=sys.stderr)
    (basicsr.train_pipeline if file.startswith('train') else basicsr.test_pipeline)('reference')
assert 'dlvr_plugin' not in sys.modules
"""


@pytest.fixture(scope='module')
def reference(tmp_path_factory):
    write_data(root := tmp_path_factory.mktemp('reference'))
    shutil.copy(UNUSUAL, root / 'unusual_classes.py')
    files = [
        write_options(opt, root / f'{kind}_{case[0]}.yml').name
        for case in (*CASES, *UNUSUAL_CASES)
        for kind, opt in zip(('train', 'test'), options_of(root, *case), strict=True)
    ]
    done = run_python(['-c', REFERENCE, *files], cwd=root, env={**os.environ, 'DLVR_REGISTER': '0'})
    assert done.returncode == 0, done.stderr[-3000:]
    return root, done.stderr


def files_in(folder, pattern, read):
    return {file.relative_to(folder).as_posix(): read(str(file)) for file in sorted(folder.rglob(pattern))}


def read_networks(file):
    return {key: weights for key, weights in torch.load(file).items() if key.startswith('params')}


def psnr_in(log):
    """Return the mean, followed by the value of each clip."""
    line = re.search(r'# psnr: .*|$', log)[0].partition('Best')[0]
    return [float(each) for each in re.findall(r': (\d+\.\d+)', line)]


@pytest.mark.parametrize('case', CASES, ids=lambda case: case[0])
def test_model_matches_unpatched_basicsr(reference, pipeline, tmp_path, host_log, case):
    (root, log), name = reference, case[0]
    train, test = options_of(root, *case)
    pipeline(train)
    found, expected = (
        files_in(x / 'experiments' / name, '*.pth', read_networks) for x in (tmp_path, root / 'reference')
    )
    assert expected
    torch.testing.assert_close(found, expected, atol=1e-5, rtol=0)

    frames = files_in(root / 'reference/results' / name, '*.png', cv2.imread)
    scores = psnr_in(log.partition(f'@test_{name}.yml')[2].partition('@train')[0])
    assert len(frames) > 1
    assert bool(scores) == bool(test['val']['metrics'])
    with_ours = (test['val']['metrics'] or {}) | {'sharpness': {'type': 'calculate_sharpness'}}
    for folder, metrics in (('stock', test['val']['metrics']), ('ours', with_ours)):
        host_log.clear()
        pipeline(test | {'val': test['val'] | {'metrics': metrics}}, root=tmp_path / folder)
        found = files_in(tmp_path / folder / 'results' / name, '*.png', cv2.imread)
        assert list(found) == list(frames)
        np.testing.assert_allclose(list(found.values()), list(frames.values()), atol=1)
        assert psnr_in('\n'.join(host_log)) == pytest.approx(scores, abs=1e-3)


@pytest.mark.parametrize('case', UNUSUAL_CASES, ids=lambda case: case[0])
def test_unusual_model_with_the_safeguards_matches_unpatched_basicsr(reference, pipeline, tmp_path, case):
    root, file = reference[0], shutil.copy(UNUSUAL, tmp_path / 'unusual_classes.py')
    with forgetting_classes(tmp_path):
        pipeline(options_of(root, *case)[0] | {'imports': [str(file)]})
    found, expected = (
        files_in(x / 'experiments' / case[0], '*.pth', read_networks) for x in (tmp_path, root / 'reference')
    )
    assert expected
    torch.testing.assert_close(found, expected, atol=1e-5, rtol=0)
