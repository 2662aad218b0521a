"""Tests that a run resumed with changed options either applies them or reports why it cannot."""

from copy import deepcopy
from pathlib import Path

import pytest
import torch

from dlvr_plugin import train as train_command
from dlvr_plugin.runs.pipelines.training_loop import TrainingLoop
from dlvr_plugin.runs.training.updates import GuardedUpdates
from dlvr_plugin.weights.checkpoint import read_checkpoint, read_weights
from tests.helpers import as_host_model, tiny_options, write_options
from tests.runs.training.runs import assert_equal, everything

MIDDLE, TOTAL = 4, 8
GROUP_KEYS = ('lr', 'betas', 'eps', 'weight_decay', 'foreach', 'fused')


@pytest.fixture
def opt(clip_root):
    opt = tiny_options(clip_root, init_t_iters=1, total_iter=MIDDLE)
    opt['logger']['save_checkpoint_freq'] = MIDDLE
    return opt


@pytest.fixture
def run(tmp_path, monkeypatch, host_log):
    """Return a function that runs training and returns the log messages, including any error."""
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))

    def train(opt, *flags, code=0, file='tiny.yml'):
        host_log.clear()
        path = write_options(opt, tmp_path / file)
        assert train_command.main(['-opt', str(path), *flags]) == code
        return list(host_log)

    return train


@pytest.fixture
def groups(monkeypatch):
    """Record the optimizers' parameter group settings for each iteration."""
    found, iterate = {}, TrainingLoop._iterate

    def remember(self, batches):
        iterate(self, batches)
        found[self.position.current_iter] = [
            [{name: group[name] for name in GROUP_KEYS} for group in optimizer.param_groups]
            for optimizer in self.model.optimizers
        ]

    monkeypatch.setattr(TrainingLoop, '_iterate', remember)
    return found


def changed(opt, total_iter=TOTAL, **train):
    opt = deepcopy(opt)
    opt['train'].update(total_iter=total_iter, **train)
    return opt


COSINE = {'type': 'CosineAnnealingRestartLR', 'periods': [3, 5], 'restart_weights': [1, 0.5], 'eta_min': 1e-7}
STEPS = {'type': 'MultiStepLR', 'milestones': [2, 3, 6], 'gamma': 0.3}
CASES = {
    'separate scheduler for T and longer init phase': {'scheduler': COSINE, 'scheduler_t': STEPS, 'init_t_iters': 6},
    'optimizers': {
        'optim_g': {'type': 'Adam', 'lr': 3e-5, 'betas': [0.5, 0.9], 'eps': 1e-6, 'weight_decay': 0.01},
        'optim_t': {'type': 'Adam', 'lr': 7e-6, 'betas': [0.9, 0.99], 'fused': False},
    },
    'shared scheduler, warm-up and parameter groups': {'scheduler': STEPS, 'warmup_iter': 6, 'dcn_lr_mul': 0.25},
}


@pytest.mark.parametrize(
    'case', [pytest.param(each, marks=pytest.mark.slow if index else ()) for index, each in enumerate(CASES)]
)
def test_resumed_learning_rates_match_fresh_run_with_new_options(opt, run, groups, case):
    run(changed({**opt, 'name': 'new'}, **CASES[case]))
    expected = {iteration: groups.pop(iteration) for iteration in range(1, TOTAL + 1)}
    run(opt)
    before = dict(groups)
    log = run(changed(opt, **CASES[case]), '--auto_resume')
    assert {iteration: groups[iteration] for iteration in range(MIDDLE + 1, TOTAL + 1)} == {
        iteration: expected[iteration] for iteration in range(MIDDLE + 1, TOTAL + 1)
    }
    assert before[MIDDLE] != expected[MIDDLE]
    assert any(f'train.total_iter: {MIDDLE} -> {TOTAL}' in line and f'iteration {MIDDLE + 1}' in line for line in log)


@pytest.mark.slow
def test_optimizer_state_follows_parameters_when_groups_change(opt, run, tmp_path):
    """The parameter group is split in two and merged again. The iteration 4 state is resaved without training."""
    opt['logger']['print_freq'] = 1000
    run(opt)
    folder = tmp_path / 'root/experiments/tiny/training_states'
    whole = read_checkpoint(folder / f'{MIDDLE}.state')['optimizers'][0]['state']
    names = list(read_weights(tmp_path / f'root/experiments/tiny/models/net_g_{MIDDLE}.pth'))
    order = [name for name in names if 'dcn' not in name] + [name for name in names if 'dcn' in name]

    def save_at_once(self, batches):
        self.position.current_iter = self.training.total_iter

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(TrainingLoop, '_iterate', save_at_once)
        run(changed(opt, total_iter=5, dcn_lr_mul=0.5), '--auto_resume')
        divided = read_checkpoint(folder / '5.state')['optimizers'][0]
        run(changed(opt, total_iter=6), '--auto_resume')
    again = read_checkpoint(folder / '6.state')['optimizers'][0]
    assert [group['lr'] for group in divided['param_groups']] == [1e-4, 5e-5]
    assert len(divided['param_groups'][1]['params']) == sum('dcn' in name for name in names) > 0
    assert order != names
    for index, name in enumerate(order):
        assert_equal(divided['state'][index], whole[names.index(name)], name)
    assert_equal(again['state'], whole)


@pytest.mark.slow
def test_increasing_tsa_iter_on_resume_freezes_layers_again(opt, run, tmp_path):
    """Only the fusion module is trained until the new ``tsa_iter``, even though the old options unfroze the rest."""
    opt['network_g']['with_tsa'] = True
    opt['train']['tsa_iter'] = 2
    run(opt)
    run(changed(opt, tsa_iter=20), '--auto_resume')
    models = tmp_path / 'root/experiments/tiny/models'
    old, new = (read_weights(models / f'net_g_{each}.pth') for each in (MIDDLE, TOTAL))
    moved = {name for name in old if not torch.equal(old[name], new[name])}
    assert moved
    assert all('fusion' in name for name in moved)


def test_no_changes_are_logged_when_resuming_with_same_options(opt, run):
    run(opt)
    opt['logger']['print_freq'] = 3
    log = run(opt, '--auto_resume')
    assert f'Resuming training from iteration {MIDDLE}.' in log
    assert not [line for line in log if ' -> ' in line or 'does not record' in line]


@pytest.mark.slow
def test_resume_uses_current_options_if_none_were_saved(opt, run, tmp_path):
    """A state from an older version resumes bit-exactly, or with a new learning rate if the option file sets one."""
    run(changed(opt, scheduler=STEPS, warmup_iter=3))
    whole = everything(tmp_path / 'root', 'tiny', TOTAL)
    folder = tmp_path / 'root/experiments/tiny'
    state = read_checkpoint(folder / f'training_states/{MIDDLE}.state')
    del state['options']
    torch.save(state, folder / f'training_states/{MIDDLE}.state')
    (folder / f'training_states/{TOTAL}.state').unlink()
    log = run(changed(opt, scheduler=STEPS, warmup_iter=3), '--auto_resume')
    assert [line for line in log if 'does not record' in line]
    assert_equal(everything(tmp_path / 'root', 'tiny', TOTAL), whole)
    (folder / f'training_states/{TOTAL}.state').unlink()
    rate = {**opt['train']['optim_g'], 'lr': 1e-5}
    run(changed(opt, scheduler=STEPS, warmup_iter=3, optim_g=rate), '--auto_resume')
    with pytest.raises(AssertionError):
        assert_equal(everything(tmp_path / 'root', 'tiny', TOTAL)[f'net_g_{TOTAL}.pth'], whole[f'net_g_{TOTAL}.pth'])


def snapshot(folder):
    """Return a folder's contents, except for the log, to which this process still writes the error."""
    paths = [path for path in folder.rglob('*') if path.suffix != '.log']
    return {path: path.is_file() and (path.stat().st_mtime_ns, path.read_bytes()) for path in paths}


def pretrain(opt):
    as_host_model(opt)
    opt['datasets']['train']['gt_frames'] = 'middle'


REJECTED = {
    'train.optim_g.amsgrad: false -> true': lambda before, after: after['train']['optim_g'].update(amsgrad=True),
    'network_g.num_feat: 8 -> 16': lambda before, after: after['network_g'].update(num_feat=16),
    'model_type: EDVRModel -> DiscriminativeSpaceModel': lambda before, after: pretrain(before),
}


@pytest.mark.parametrize('difference', REJECTED)
def test_incompatible_resume_leaves_files_unchanged(opt, run, tmp_path, difference):
    opt['train'].update(total_iter=1, init_t_iters=0)
    after = deepcopy(opt)
    REJECTED[difference](opt, after)
    run(opt)
    before = snapshot(tmp_path / 'root')
    *_, message = run(after, '--auto_resume', code=1)
    assert f': {difference}' in message
    assert str(Path('experiments/tiny/training_states/1.state')) in message
    network = tmp_path / 'root/experiments/tiny/models/net_g_1.pth'
    assert f'path.pretrain_network_g: {network}' in message
    assert 'Traceback' not in message
    assert snapshot(tmp_path / 'root') == before


@pytest.mark.slow
def test_resuming_from_another_experiment_does_not_modify_its_files(opt, run, tmp_path):
    """The new run continues exactly as the original would, and the same compatibility checks apply."""
    run(changed(opt))
    whole = everything(tmp_path / 'root', 'tiny', TOTAL)
    before = snapshot(tmp_path / 'root/experiments/tiny')
    state = tmp_path / f'root/experiments/tiny/training_states/{MIDDLE}.state'
    opt = changed({**opt, 'name': 'next'})
    opt['path']['resume_state'] = str(state)
    run(opt, '--auto_resume')  # the new run has no states yet
    assert_equal(everything(tmp_path / 'root', 'next', TOTAL), whole)
    opt['train'].update(total_iter=TOTAL + 1)
    log = run(opt, '--auto_resume')
    assert f'Resuming training from iteration {TOTAL}.' in log
    opt['train']['optim_t']['amsgrad'] = True
    opt['name'] = 'third'
    *_, message = run(opt, code=1)
    assert 'train.optim_t.amsgrad: false -> true' in message
    assert str(state) in message
    assert not (tmp_path / 'root/experiments/third').exists()
    assert snapshot(tmp_path / 'root/experiments/tiny') == before


@pytest.mark.slow
def test_manual_seed_overrides_saved_seed(opt, run, tmp_path):
    """The seed from the training state is used only if the option file does not set one."""
    run(opt)
    del opt['manual_seed']
    run(changed(opt, total_iter=5), '--auto_resume')
    opt['manual_seed'] = 3
    log = run(changed(opt, total_iter=6), '--auto_resume')
    folder = tmp_path / 'root/experiments/tiny/training_states'
    assert [read_checkpoint(folder / f'{each}.state')['seed'] for each in (MIDDLE, 5, 6)] == [0, 0, 3]
    assert [line for line in log if 'manual_seed: ~ -> 3' in line and 'iteration 6' in line]


@pytest.mark.slow
def test_ema_can_be_enabled_on_resume(opt, run, tmp_path):
    run(opt)
    log = run(changed(opt, total_iter=5, ema_decay=0.5), '--auto_resume')
    assert any('train.ema_decay: 0 -> 0.5' in line and 'iteration 5' in line for line in log)
    models = tmp_path / 'root/experiments/tiny/models'
    old, new = (read_weights(models / f'net_g_{each}.pth') for each in (MIDDLE, 5))
    for name, value in read_weights(models / 'net_g_5.pth', 'params_ema').items():
        torch.testing.assert_close(value, (old[name] + new[name]) / 2)


def test_diverged_run_resumes_with_lower_learning_rate(opt, run):
    """Following the advice in the error message lets the run resume from its checkpoint and finish."""
    opt['logger']['save_checkpoint_freq'] = 2
    opt['train']['optim_g']['lr'] = 1e20
    *_, message = run(changed(opt, init_t_iters=2), code=1)
    assert 'learning rate' in message
    assert '--auto_resume' in message
    *_, same = run(changed(opt, init_t_iters=2), '--auto_resume', code=1)
    assert same == message
    opt['train']['optim_g']['lr'] = 1e-5
    log = run(changed(opt, init_t_iters=2), '--auto_resume')
    assert any('train.optim_g.lr: 1e+20 -> 1e-05' in line and 'iteration 3' in line for line in log)
    assert [line for line in log if f'End of training at iteration {TOTAL}.' in line]


@pytest.mark.slow
def test_rollback_reapplies_changed_options(opt, run, groups, monkeypatch):
    """Changed options are applied again when a run rolls back to the state that it was resumed from."""
    run(opt)
    prepare, left = GuardedUpdates._prepare, [2]  # the trial step and the first real step

    def spoil(self, parameters, letter, *others):
        if letter == 't' and left[0]:
            left[0] -= 1
            parameters[0].grad.fill_(float('nan'))
        prepare(self, parameters, letter, *others)

    monkeypatch.setattr(GuardedUpdates, '_prepare', spoil)
    slow = {**opt['train']['optim_g'], 'lr': 1e-6}
    log = run(changed(opt, optim_g=slow, divergence={'policy': 'rollback'}), '--auto_resume')
    assert [line for line in log if f'Rolling back to iteration {MIDDLE}' in line]
    assert sum('train.optim_g.lr: 0.0001 -> 1e-06' in line and f'iteration {MIDDLE + 1}' in line for line in log) == 2
    assert {groups[each][0][0]['lr'] for each in range(MIDDLE + 1, TOTAL + 1)} == {1e-6}


@pytest.mark.slow
def test_every_version_of_option_file_is_preserved(opt, run, tmp_path):
    """The initial and changed option files are saved, and the saved copy can be used to resume or restart."""
    folder = tmp_path / 'root/experiments/tiny'
    run(opt)
    original = (folder / 'tiny.yml').read_text()
    given = (tmp_path / 'tiny.yml').read_text()
    assert original.endswith(given)
    run(opt, '--auto_resume')
    assert (folder / 'tiny.yml').read_text().endswith(original)
    assert not list(folder.glob('*_until_*'))
    run(changed(opt, total_iter=5), '--auto_resume')
    assert (folder / f'tiny_until_{MIDDLE}.yml').read_text().endswith(original)
    newest = (folder / 'tiny.yml').read_text()
    assert newest.count('# CMD:') == 1
    assert train_command.main(['-opt', str(folder / 'tiny.yml'), '--auto_resume']) == 0
    assert (folder / 'tiny.yml').read_text().endswith(newest)
    assert train_command.main(['-opt', str(folder / 'tiny.yml')]) == 0
    assert (folder / 'tiny.yml').read_text().endswith((tmp_path / 'tiny.yml').read_text())
    assert (folder / 'tiny.yml').read_text().count('# CMD:') == 1
    (archived,) = (path for path in folder.parent.iterdir() if '_archived_' in path.name)
    assert (archived / f'tiny_until_{MIDDLE}.yml').is_file()
