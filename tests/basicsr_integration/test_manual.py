"""Follows the manual from the published datasets to the test of every recommended option file.

BasicSR's unmodified scripts run each file in a new process. Only the data, networks, batches and schedules shrink.
The downloads are replaced by seeded random weights.
"""

import math
import os
import re
import shutil
import sys
from pathlib import Path

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.weights.checkpoint import read_weights
from dlvr_plugin.weights.model_zoo import resolve_weights
from tests.basicsr_integration.conftest import INSTALLED
from tests.basicsr_integration.manual_runs import (
    RECIPES,
    TEXT,
    prepare,
    run_script,
    side_for,
    smaller_network,
    write_published_layouts,
)
from tests.helpers import REPOSITORY, read_options
from tests.warm_python import run_shell


def test_every_recommended_file_is_part_of_a_recipe():
    # The zoo's test files need no training.
    recommended = {file for file in re.findall(r'options/[\w/]+\.yml', TEXT) if '_zoo_' not in file}
    assert recommended == {file for pair in RECIPES if '2_finetune' not in pair[0] for file in pair}
    assert {*REPOSITORY.glob('options/train/*/*LearnedLoss.yml')} < {REPOSITORY / train for train, _ in RECIPES}


@pytest.mark.slow
@pytest.mark.parametrize(('train', 'test'), RECIPES, ids=[Path(train).stem for train, _ in RECIPES])
def test_recommended_recipe_trains_validates_and_tests(tmp_path_factory, tmp_path, python, train, test):
    for each in prepare(tmp_path_factory.getbasetemp(), side_for(train)).iterdir():
        (tmp_path / each.name).symlink_to(each)
    opt = read_options(REPOSITORY / train)
    start, key = tmp_path / resolve_weights(opt['path']['pretrain_network_g']), opt['path'].get('param_key_g', 'params')
    if 'pretrained_models' in start.parts:
        assert any(start.name in (REPOSITORY / f'docs/{x}.md').read_text('utf-8') for x in ('generators', 'models'))
        start.parent.mkdir(parents=True, exist_ok=True)
        torch.save({key: build_network(opt['network_g'] | smaller_network(opt)).state_dict()}, start)
    elif not start.exists():
        run_script(python, Path(train).with_stem(start.parts[-3].removeprefix('demo_')).as_posix())

    output, validated = run_script(python, train)
    assert re.search(r'iter: +2,.* (l_percep|l_g_percep|l_g_content): \d', output)
    _, tested = run_script(python, test)
    assert all(
        map(math.isfinite, ((tested if 'mixed' in train else validated)['lpips'], *validated.values(), tested['psnr']))
    )
    if not re.search('demo|mixed', train):  # these test other clips, or skip other frames
        # BasicSR's recurrent model validates the current weights, but the test loads the EMA weights.
        assert {key: tested[key] for key in validated} == pytest.approx(
            validated, abs=2e-4, rel=0.03 if 'BasicVSR' in train else 0
        )
    assert list(tmp_path.glob('results/*/visualization/**/*.png'))

    before = {name: each.float() for name, each in read_weights(start, key).items()}
    after = torch.load(tmp_path / f'experiments/{opt["name"]}/models/net_g_latest.pth')
    changed = {name.split('.')[0] for name in before if not torch.equal(before[name], after['params'][name])}
    assert 'conv_last' in changed
    if 'BasicVSR' in train:
        assert changed == {
            'reconstruction' if 'PP' in train else 'fusion',
            'upconv1',
            'upconv2',
            'conv_hr',
            'conv_last',
        }


@pytest.mark.slow
def test_mixed_losses_train_without_the_patches(tmp_path, python, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('PATH', str(Path(sys.executable).parent), prepend=os.pathsep)
    write_published_layouts(tmp_path / 'datasets', 64)
    for name in ('options', 'scripts'):
        Path(name).symlink_to(REPOSITORY / name)
    # Without the patches, BasicSR writes its experiments next to its package.
    shutil.copytree(INSTALLED, 'basicsr')
    run_shell('bash scripts/data_preparation/prepare_reds.sh --codec png')
    run_shell('bash scripts/data_preparation/prepare_reds4.sh')
    opt = read_options(REPOSITORY / (file := 'options/train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml'))
    (start := Path(opt['path']['pretrain_network_g'])).parent.mkdir(parents=True)
    torch.save({'params': build_network(opt['network_g'] | smaller_network(opt)).state_dict()}, start)
    # BasicSR's own video validation requires a GPU.
    output, _ = run_script(python, file, 'val=~', DLVR_PATCHES='0', warm=False)
    assert re.search(r'(?s)DLVR_PATCHES=0.*iter: +2,.* l_pix: \d.* l_percep: \d', output)
    assert Path(f'experiments/{opt["name"]}/models/net_g_latest.pth').exists()
