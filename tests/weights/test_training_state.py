"""Tests for resuming from the newest complete training state, from any working directory."""

import hashlib

import pytest
import torch

from dlvr_plugin.weights.checkpoint import write_checkpoint
from dlvr_plugin.weights.training_state import load_resume_state, remove_old_states, states_in


def options(folder, **path):
    paths = {'models': str(folder), 'training_states': str(folder), 'resume_state': None, 'pretrain_network_g': 'old'}
    return {'auto_resume': True, 'network_g': {}, 'network_t': {}, 'path': {**paths, **path}}


def write_state(folder, iteration):
    """Write two network checkpoints and a training state that lists them."""
    networks = {}
    for label in ('g', 't'):
        name = f'net_{label}_{iteration}.pth'
        networks[name] = write_checkpoint(folder / name, {'params': {'weight': torch.full((3,), float(iteration))}})
        assert networks[name] == hashlib.sha256((folder / name).read_bytes()).hexdigest()
    state = {'iter': iteration, 'epoch': 0, 'optimizers': [], 'schedulers': [], 'networks': networks}
    write_checkpoint(folder / f'{iteration}.state', state)


def corrupt(path):
    content = bytearray(path.read_bytes())
    content[content.index(b'optimizers' if path.suffix == '.state' else b'params') + 2] ^= 1
    path.write_bytes(content)


def truncate(path):
    path.write_bytes(path.read_bytes()[:-200])


def test_states_are_ordered_by_iteration(tmp_path):
    for iteration in (900, 1000, 80):
        write_state(tmp_path, iteration)
    (tmp_path / 'other.state').touch()
    assert [path.name for path in states_in(tmp_path)] == ['1000.state', '900.state', '80.state']


def test_resume_sets_pretrain_paths_to_saved_checkpoints(tmp_path, monkeypatch):
    write_state(tmp_path, 20)
    monkeypatch.chdir('/')  # the working directory must not matter
    opt = options(tmp_path, param_key_g=None)  # set for the pretrained weights that the run started from
    assert load_resume_state(opt)['iter'] == 20
    assert opt['path']['pretrain_network_g'] == str(tmp_path / 'net_g_20.pth')
    assert opt['path']['param_key_g'] == 'params'
    assert opt['path']['pretrain_network_t'] == str(tmp_path / 'net_t_20.pth')


def test_load_resume_state_returns_none_without_states(tmp_path):
    opt = options(tmp_path)
    assert load_resume_state(opt) is None
    assert opt['path']['pretrain_network_g'] == 'old'
    assert load_resume_state({**opt, 'auto_resume': False}) is None


@pytest.mark.parametrize('harm', [corrupt, truncate, lambda path: path.unlink()])
@pytest.mark.parametrize('name', ['30.state', 'net_g_30.pth', 'net_t_30.pth'])
def test_auto_resume_skips_incomplete_states(tmp_path, harm, name):
    for iteration in (10, 20, 30):
        write_state(tmp_path, iteration)
    harm(tmp_path / name)
    opt = options(tmp_path)
    state = load_resume_state(opt)
    assert state['iter'] == 20
    assert opt['path']['pretrain_network_t'] == str(tmp_path / 'net_t_20.pth')
    skipped = ['30.state'] if (tmp_path / '30.state').exists() else []
    assert [message.split()[0] for message in state['left_out']] == skipped


def test_auto_resume_fails_if_no_state_is_complete(tmp_path):
    write_state(tmp_path, 5)
    (tmp_path / 'net_t_5.pth').unlink()
    with pytest.raises(ValueError, match='--auto_resume.*complete.*net_t_5.pth'):
        load_resume_state(options(tmp_path))


def test_missing_or_invalid_resume_state_is_rejected(tmp_path):
    opt = {**options(tmp_path, resume_state=str(tmp_path / '5.state')), 'auto_resume': False}
    with pytest.raises(ValueError, match='5.state does not exist'):
        load_resume_state(opt)
    write_state(tmp_path, 5)
    truncate(tmp_path / '5.state')
    with pytest.raises(ValueError, match='5.state cannot be read as a checkpoint'):
        load_resume_state(opt)
    torch.save({'params': {}}, tmp_path / '5.state')
    with pytest.raises(ValueError, match='5.state is not a training state.*epoch, iter'):
        load_resume_state(opt)


def test_resume_does_not_overwrite_existing_checkpoints(tmp_path):
    own, another = tmp_path / 'own', tmp_path / 'another'
    for folder in (own, another):
        folder.mkdir()
        write_state(folder, 20)
    opt = {**options(own, resume_state=str(own / '20.state')), 'auto_resume': False}
    assert load_resume_state(opt)['iter'] == 20
    write_state(own, 30)
    with pytest.raises(ValueError, match=r'own[/\\]20.state.*overwrite.*own[/\\]30.state.*--auto_resume'):
        load_resume_state(opt)
    with pytest.raises(ValueError, match=r'another[/\\]20.state.*overwrite.*own[/\\]30.state'):
        load_resume_state({**options(own, resume_state=str(another / '20.state')), 'auto_resume': False})
    assert load_resume_state({**opt, 'auto_resume': True})['iter'] == 30


def test_plain_basicsr_state_can_be_resumed(tmp_path):
    """BasicSR states do not record network hashes, so only missing checkpoints can be detected."""
    torch.save({'iter': 7, 'epoch': 0, 'optimizers': [], 'schedulers': []}, tmp_path / '7.state')
    torch.save({}, tmp_path / 'net_g_7.pth')
    with pytest.raises(ValueError, match='path.pretrain_network_t: .*net_t_7.pth.*missing'):
        load_resume_state(options(tmp_path))
    torch.save({}, tmp_path / 'net_t_7.pth')
    assert load_resume_state(options(tmp_path))['iter'] == 7


def test_old_orphaned_network_checkpoints_are_removed(tmp_path):
    for iteration in (10, 20, 30):
        write_state(tmp_path, iteration)
    others = ('net_g_latest.pth', 'net_g_best.pth', 'net_g_9.pth.bak', 'other_9.pth', 'net_g_9.safetensors')
    orphans = ('net_g_15.pth', 'net_t_15.pth', 'net_g_8.pth')
    newer = ('net_g_25.pth', 'net_g_40.pth')  # their state is about to be written, or the run was just killed
    for name in (*others, *orphans, *newer):
        (tmp_path / name).touch()
    remove_old_states(options(tmp_path), 2)
    left = {path.name for path in tmp_path.iterdir()}
    kept = {name for number in (20, 30) for name in (f'{number}.state', f'net_g_{number}.pth', f'net_t_{number}.pth')}
    assert left == {*others, *newer, *kept}


def test_resume_keeps_param_key_of_ignored_networks(tmp_path):
    write_state(tmp_path, 20)
    opt = options(tmp_path, param_key_g='params_ema', param_key_t='params_ema')
    opt['path'].update(ignore_resume_networks=['network_g'], pretrain_network_g=str(tmp_path / 'net_g_20.pth'))
    load_resume_state(opt)
    assert [opt['path'][f'param_key_{letter}'] for letter in 'gt'] == ['params_ema', 'params']


def test_resume_finds_an_ignored_bundled_t_outside_the_checkout(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_state(tmp_path, 20)
    opt = options(tmp_path)
    opt['path'].update(
        ignore_resume_networks=['network_t'], pretrain_network_t='dlvr_plugin/losses/bundled_t.safetensors'
    )
    assert load_resume_state(opt)['iter'] == 20
