"""T's gradients are averaged across ranks, and its optimizer resumes. These tests are short, to run in the first tier.

After Adam's first step, its first moment is a fixed multiple of the gradient.
"""

import os
import sys

import pytest
import torch
import torch.distributed as dist
from basicsr.losses import build_loss
from basicsr.models import build_model

from dlvr_plugin.basicsr_integration import apply_patches
from tests.basicsr_integration.conftest import entry_point, pipeline  # noqa: F401
from tests.basicsr_integration.stock_runs import stock_options
from tests.forkserver import run_two_ranks
from tests.helpers import tiny_options
from tests.method.calls import pair
from tests.models.conftest import model_options, sample
from tests.runs.training.runs import assert_equal, go_back_to


def combined(**options):
    learned = {'type': 'LearnedPerceptualLoss', 'recipe': 'texture', **options}
    return {'type': 'CombinedLoss', 'losses': [{'type': 'L1Loss'}, learned]}


def moment_of_learned_loss(rank, is_shared):
    torch.manual_seed(rank if is_shared else 0)  # a shared T must start from the weights of rank 0
    criterion = build_loss(combined(synchronize=is_shared))
    criterion(*pair(seed=rank))
    return criterion.state_dict()['losses.1.exp_avg']


def moment_of_model(rank, is_shared):
    torch.manual_seed(0)
    model = build_model({**model_options('SRModel'), 'dist': is_shared, 'rank': rank, 'world_size': 2})
    torch.manual_seed(rank)
    model.feed_data(sample())
    model.optimize_parameters(1)
    return torch.cat([model.optimizer_t.state[each]['exp_avg'].flatten() for each in model.net_t.parameters()])


def save_moments(rank, folder):
    if sys.platform == 'linux':
        os.environ['GLOO_SOCKET_IFNAME'] = 'lo'
    torch.set_num_threads(1)
    apply_patches()  # BasicSR's DDP wrapper requires a GPU
    dist.init_process_group('gloo', init_method=f'file://{folder}/store', rank=rank, world_size=2)
    owners = {'loss': moment_of_learned_loss, 'model': moment_of_model}
    moments = {name: [each(rank, is_shared) for is_shared in (False, True)] for name, each in owners.items()}
    torch.save(moments, folder / f'{rank}.pth')
    dist.barrier()
    dist.destroy_process_group()


@pytest.fixture(scope='module')
def ranks(tmp_path_factory):
    run_two_ranks(save_moments, folder := tmp_path_factory.mktemp('ranks'))
    return [torch.load(folder / f'{rank}.pth', weights_only=True) for rank in range(2)]


@pytest.mark.posix('the fork server')
@pytest.mark.parametrize('owner', ['loss', 'model'])
def test_each_rank_updates_t_with_the_mean_of_the_local_gradients(ranks, owner):
    (local, shared), (other_local, other_shared) = (each[owner] for each in ranks)
    mean = (local + other_local) / 2
    assert (local - mean).norm() > 0.05 * mean.norm()
    assert (shared - mean).norm() < 1e-4 * mean.norm()
    assert torch.equal(shared, other_shared)


@pytest.mark.parametrize('owner', ['loss', 'model'])
def test_resumed_t_continues_with_its_optimizer_state(entry_point, clip_root, tmp_path, owner):  # noqa: F811
    if owner == 'loss':
        opt = stock_options(clip_root, 'SRModel', 'pixel_opt')
        opt['train']['pixel_opt'] = combined()
    else:
        opt = tiny_options(clip_root, total_iter=2)
        opt['train']['init_t_iters'] = 0
    opt['train']['total_iter'], opt['logger']['save_checkpoint_freq'] = 2, 1

    def train():
        assert entry_point(opt, '--auto_resume') == 0
        state = torch.load(tmp_path / 'experiments/tiny/training_states/2.state', weights_only=True)
        return state['losses'] if owner == 'loss' else state['optimizers'][-1]['state']

    uninterrupted = train()
    go_back_to(tmp_path, 'tiny', 1)
    assert uninterrupted
    assert_equal(train(), uninterrupted)
