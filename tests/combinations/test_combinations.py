"""Invariants that hold for any combination of features. ``DLVR_TEST_COMBINATIONS=N`` adds N random combinations.

Each combination is validated, disturbed by its event, and resumed. It must end exactly as its reference does, which the
other entry point trains without validation, an event or an interruption.
"""

import os
import re
import shutil
import signal
from pathlib import Path

import pytest
import torch

from dlvr_plugin.weights.training_state import read_complete_state, states_in
from tests.combinations.events import BROKEN_FRAME, LAST_SAFE, run
from tests.combinations.factors import PERIOD, TOTAL_ITER, at_random, options_of, pairwise
from tests.conftest import make_clips
from tests.gpu.conftest import CAN_SIMULATE, IS_REAL
from tests.helpers import REPOSITORY, write_options
from tests.runs.training.runs import assert_equal
from tests.warm_python import run_python

pytestmark = [pytest.mark.slow, pytest.mark.posix('signals')]
CASES = [*pairwise(), *at_random(int(os.environ.get('DLVR_TEST_COMBINATIONS', '0')))]
CAUSES = {
    'overflow': r'diverged at iteration \d .*(NaN or infinite|offset)',
    'nan_sample': r'diverged at iteration \d .*NaN or infinite',
    'signal': f'Stopped and saved at iteration {LAST_SAFE + 1}',
    'failed_save': rf'{TOTAL_ITER}\.(pth|state).*No space left',
    'failed_validation': Path(BROKEN_FRAME).stem,
}
OTHER_ENTRY = {'script': 'dlvr', 'dlvr': 'script'}
OTHER_PRECISION = {'fp32': 'fp16', 'fp16': 'bf16', 'bf16': 'fp32'}
NOT_OF_TRAINING = ('networks', 'options', 'defaults', 'validated', 'best_metric_results', 'is_spare')


@pytest.fixture(scope='module')
def shared(tmp_path_factory):
    root = make_clips(tmp_path_factory.mktemp('combinations'), number=2, length=4, size=(32, 48))
    shutil.copy(Path(__file__).with_name('classes.txt'), root / 'combined_classes.py')
    return root


def begin(case, shared, root):
    """Train the first iterations in the way that the continuation names, if both runs continue from there."""
    root.mkdir()
    if case.continuation == 'from_stock':
        opt = options_of(case._replace(precision='fp32', clipping=False, keep_last=False, devices='cpu'), shared)
        opt['train']['total_iter'] = PERIOD
        program = 'import dlvr_plugin, combined_classes, basicsr.train; basicsr.train.train_pipeline(".")'
        variables = {**os.environ, 'DLVR_PATCHES': '0', 'PYTHONPATH': os.pathsep.join(map(str, (REPOSITORY, shared)))}
        done = run_python(['-c', program, '-opt', write_options(opt, root / 'stock.yml')], cwd=root, env=variables)
        assert done.returncode == 0, done.stderr
    elif case.continuation == 'other_precision':
        opt = options_of(case._replace(precision=OTHER_PRECISION[case.precision]), shared)
        opt['train']['total_iter'] = PERIOD
        assert_success(*run(opt, root, entry=case.entry, devices=case.devices))


def assert_success(codes, outputs):
    assert not any(codes), '\n'.join(each[-2500:] for each in outputs)


def tensors_in(value, where):
    if torch.is_tensor(value):
        yield where, value
    elif isinstance(value, (dict, list, tuple)):
        for key, each in value.items() if isinstance(value, dict) else enumerate(value):
            yield from tensors_in(each, f'{where}.{key}')


def assert_usable(folder, iteration):
    """Every saved tensor is finite, and a complete checkpoint of at least this iteration exists."""
    for file in (*folder.glob('models/*.pth'), *folder.glob('training_states/*.state')):
        content = torch.load(file, weights_only=True, map_location='cpu')
        assert [name for name, each in tensors_in(content, file.name) if not each.isfinite().all()] == []
    newest = states_in(folder / 'training_states')[0]
    assert read_complete_state(newest, folder / 'models')['iter'] >= iteration


def assert_explained(event, codes, outputs):
    if event == 'kill':
        assert codes[0] == -signal.SIGKILL
        return
    # If only one rank fails, the other loses its connection.
    explained = [each for each in outputs if re.search(CAUSES[event], each) and 'Traceback' not in each]
    assert all(codes)
    assert explained, '\n'.join(each[-2500:] for each in outputs)


def result_in(folder):
    files = [*sorted(folder.glob(f'models/*_{TOTAL_ITER}.pth')), folder / f'training_states/{TOTAL_ITER}.state']
    contents = {file.name: torch.load(file, weights_only=True, map_location='cpu') for file in files}
    return {name: {key: each[key] for key in sorted(each.keys() - NOT_OF_TRAINING)} for name, each in contents.items()}


@pytest.mark.parametrize('case', CASES, ids=str)
def test_invariants(case, shared, tmp_path):
    if case.devices == 'gpu' and (IS_REAL or not CAN_SIMULATE):
        pytest.skip('requires the simulation')
    root, reference = tmp_path / 'disturbed', tmp_path / 'reference'
    begin(case, shared, root)
    shutil.copytree(root, reference)
    opt, folder = options_of(case, shared, shutil.copytree(shared, root / 'val')), root / 'experiments/run'
    first = {**opt, 'train': {**opt['train'], 'total_iter': LAST_SAFE}} if case.event == 'none' else opt
    codes, outputs = run(first, root, entry=case.entry, devices=case.devices, event=case.event)
    if case.event == 'none':
        assert_success(codes, outputs)
    elif case.event in ('overflow', 'nan_sample') and not any(codes):  # the run has skipped or absorbed that batch
        assert_usable(folder, TOTAL_ITER)
        assert case.event == 'overflow' or 'NaN or infinite' in outputs[0]
        return
    else:
        assert_explained(case.event, codes, outputs)
    assert_usable(folder, LAST_SAFE)
    assert case.event == 'kill' or not list(folder.rglob('*partial*'))

    shutil.copytree(shared, root / 'val', dirs_exist_ok=True)
    entry = OTHER_ENTRY[case.entry] if case.continuation == 'other_entry' else case.entry
    assert_success(*run(opt, root, entry=entry, devices=case.devices))
    assert_usable(folder, TOTAL_ITER)
    assert (folder / 'models/net_g_best.pth').exists() == case.keep_best
    assert (len(states_in(folder / 'training_states')) == 1) == case.keep_last

    assert_success(*run(options_of(case, shared), reference, entry=OTHER_ENTRY[case.entry], devices=case.devices))
    assert_equal(result_in(folder), result_in(reference / 'experiments/run'))
    shutil.rmtree(tmp_path)
