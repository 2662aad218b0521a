"""The start check changes nothing about a run, and shares the data with its readers."""

import random
import sys
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from torch import nn

from dlvr_plugin.options.yaml_reader import read_file
from dlvr_plugin.runs.checks import stages
from dlvr_plugin.runs.checks.batch_fit import evaluating
from dlvr_plugin.runs.training.precision import Precision
from tests.basicsr_integration.stock_runs import weights_in
from tests.command_line import dlvr
from tests.helpers import write_options
from tests.runs.checks.workspace import NO_VAL, VIMEO_TRAIN, included_file
from tests.runs.training.runs import assert_equal, finish, start_together

pytestmark = pytest.mark.extended
SHARED_LMDB = {
    'name': 'held out',
    'type': 'ClipTestDataset',
    'dataroot_gt': 'datasets/REDS/train_sharp.lmdb',
    'dataroot_lq': 'datasets/REDS/train_sharp_bicubic_X4.lmdb',
    'clips': ['000'],
    'max_frames': 3,
    'num_frame': 5,
}


@pytest.mark.parametrize(
    ('kind', 'changes'),
    [
        ('stock', {}),
        ('paper', {'train.perceptual_opt': {'type': 'ContentMatchingLoss', 'random_shift': 16}}),
        # This dataset keeps each reversal for its later samples.
        ('stock', {'datasets.train': {**VIMEO_TRAIN, 'type': 'Vimeo90KDataset', 'random_reverse': True}, **NO_VAL}),
    ],
)
def test_weights_and_random_states_equal_a_run_without_the_check(
    pipeline, real_data, tmp_path, monkeypatch, kind, changes
):
    opt, results = included_file(kind, real_data, {'name': 'tiny', **changes}), []
    for _ in ('with the check', 'without it'):
        pipeline(opt)
        results.append([weights_in(tmp_path), random.random(), np.random.rand(), torch.rand(1)])
        monkeypatch.setattr('dlvr_plugin.basicsr_integration.scripts.script_run.check_start', lambda *_, **__: None)
    assert_equal(*results)


def test_evaluating_leaves_a_network_with_side_effects_unchanged():
    class Merging(nn.BatchNorm1d):
        def train(self, mode=True):
            self.weight.data += not mode
            return super().train(mode)

        def forward(self, x):
            self.hidden, self.running_var = x, self.running_var + torch.rand(2)
            return self.running_mean.add_(self.weight)

    net, state = Merging(2), torch.get_rng_state()
    Precision(
        SimpleNamespace(net_g=net, device=torch.device('cpu'), optimizers=[], get_bare_model=lambda x: x), amp='bf16'
    )
    with evaluating(net) as trial:
        assert trial(torch.ones(2)).tolist() == [2, 2]
    assert (net.training, hasattr(net, 'hidden'), state.equal(torch.get_rng_state())) == (True, False, True)
    assert_equal(dict(net.state_dict()), dict(Merging(2).state_dict()))


def test_run_continues_if_the_comparison_fails(entry_point, real_data, monkeypatch, problems, host_log):
    monkeypatch.setattr(stages, 'compare_pairs', lambda *_: {}['custom'])
    assert (entry_point(included_file('mixed', real_data, NO_VAL)), problems) == (0, [])
    assert any('skips the comparison with datasets.train' in line for line in host_log)


@pytest.mark.parametrize('workers', [0, 1])
def test_datasets_of_basicsr_and_the_plugin_share_an_lmdb(entry_point, real_data, problems, host_log, workers):
    changes = {'datasets.val': SHARED_LMDB, 'datasets.train.num_worker_per_gpu': workers}
    assert (entry_point(included_file('mixed', real_data, changes)), problems) == (0, [])
    assert not any('skips the comparison' in line for line in host_log)


@pytest.mark.parametrize(
    ('kind', 'changes', 'text'),
    [
        ('mixed', {'datasets.val': SHARED_LMDB}, 'no problems\n'),
        ('mixed', {'path.pretrain_network_g': 'datasets/bright.pth'}, 'worse than bicubic'),
        ('stock', {'network_g.num_feat': 16, 'path.strict_load_g': False}, '9 of the 156 tensors'),
    ],
)
def test_option_check_reports_the_same_warnings(real_data, tmp_path, capsys, kind, changes, text):
    file = write_options(included_file(kind, real_data, changes), tmp_path / 'run.yml')
    assert dlvr(f'options check {file}') == 0
    assert text in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.parametrize('entry', ['script', 'dlvr'])
def test_two_ranks_warn_once_and_reuse_their_validation(real_data, tmp_path, entry):
    changes = {'path.pretrain_network_g': 'datasets/bright.pth', 'train.init_t_iters': 2, 'val.val_freq': 1}
    opt = included_file('paper', real_data, {**changes, 'train.total_iter': 3, 'val.save_img': True})
    assert list(map(finish, start_together(opt, tmp_path, number=2, ENTRY_POINT=entry))) == [0, 0]
    log = ''.join(file.read_text() for file in tmp_path.glob('experiments/run/*.log'))
    assert (log.count('worse than bicubic'), log.count('not changed since iteration 1')) == (1, 1)
    assert len(list(tmp_path.glob('experiments/run/visualization/2/**/*.png'))) == 7


def test_missing_wandb_is_named_before_the_run(real_data, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr('dlvr_plugin.runs.training.progress.find_spec', lambda name: None)
    monkeypatch.delitem(sys.modules, 'wandb', raising=False)
    opt = included_file('mixed', real_data, {'logger.use_tb_logger': True, 'logger.wandb.project': 'mine'})
    assert dlvr(f'options check {write_options(opt, tmp_path / "run.yml")}') == 0
    assert 'pip install wandb' in capsys.readouterr().out


def test_generated_files_do_not_fix_the_center_frame_and_can_slow_the_offsets(real_data, tmp_path, host_log):
    flags = f'--gt {real_data}/REDS/GT --finetune edvr-s-pixel --method paper --degradation BI'
    assert dlvr(f'options new {tmp_path}/new {flags}') == 0
    training, test = (read_file(file).value for file in sorted(tmp_path.glob('new/*.yml')))
    assert training['host_model'] == 'EDVRModel'
    for network in (training['network_g'], test['network_g']):
        assert (network['num_frame'], network['center_frame_idx']) == (5, None)
