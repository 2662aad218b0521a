"""The state of ``LearnedPerceptualLoss`` with the standard tools for saving, loading and distributing a model."""

import copy
import io
import itertools
import os
import pickle
from contextlib import nullcontext

import pytest
import torch
import torch.distributed as dist
from torch import nn

from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from tests.forkserver import run_two_ranks
from tests.method.calls import Model, assert_same, pair, seeded_loss, state_of


def trained_model(**options):
    model = Model(**options)
    for seed in range(2):
        model(*pair(seed=seed))
    return model


def assert_continue_alike(model, resumed):
    for seed in range(2, 4):
        assert model(*pair(seed=seed)) == resumed(*pair(seed=seed))
    assert_same(state_of(resumed), state_of(model))


def test_optimizers_and_wrappers_do_not_see_the_loss_network():
    model = Model()
    assert [name for name, _ in model.named_parameters()] == ['net.weight', 'net.bias']
    assert (list(model.buffers()), list(model.criterion.children())) == ([], [])
    model.requires_grad_(False).net.requires_grad_()
    optimizer = torch.optim.AdamW(model.parameters(), 0.1)
    loss = model(*pair())
    after_call = state_of(model.criterion)
    loss.backward()
    optimizer.step()
    model.half().to_empty(device='cpu')
    assert after_call['steps'] == 1
    assert_same(after_call, state_of(model.criterion))


def test_resuming_from_the_state_dict_is_exact():
    model, file, resumed = trained_model(), io.BytesIO(), Model()
    model(*(each * float('nan') for each in pair()))
    resumed(*pair())  # a loss that is in use must also follow the loaded step count
    torch.save(model.state_dict(), file)
    resumed.load_state_dict(torch.load(io.BytesIO(file.getvalue()), weights_only=True))
    assert_continue_alike(model, resumed)
    with pytest.raises(RuntimeError, match=r'criterion\.steps'):
        resumed.load_state_dict({key: value for key, value in model.state_dict().items() if 'steps' not in key})
    with pytest.raises(RuntimeError, match=r'criterion\.other'):
        resumed.load_state_dict({**model.state_dict(), 'criterion.other': torch.zeros(1)})


@pytest.mark.parametrize('duplicate', [copy.deepcopy, lambda model: pickle.loads(pickle.dumps(model))])
def test_copy_of_the_module_is_independent_and_continues_exactly(duplicate):
    model = trained_model()
    copied = duplicate(model)
    assert copied.criterion.steps is copied.criterion.learner.steps is not model.criterion.steps
    assert_continue_alike(model, copied)


def test_module_that_0_4_pickled_continues_exactly():
    model = trained_model(recipe='pointwise')
    old = copy.deepcopy(model)
    for name in ('start', 'num_channels', 'time_dim', 'reduction', '_monitor', 'recipe', 'fidelity_weight'):
        del vars(old.criterion)[name]
    del old.criterion._arguments, old.criterion.excess_weight
    del old.criterion.learner.is_shared, old.criterion.learner._shift
    vars(old.criterion)['_buffers'] = {}
    assert_continue_alike(model, pickle.loads(pickle.dumps(old)))


def test_saved_state_selects_the_recipe_and_keeps_the_arguments():
    resumed = Model(lr=1e-3, relation_weight=0)
    for recipe in ('pointwise', 'texture', 'backbone', 'antialiased'):
        model = trained_model(recipe=recipe, lr=1e-3, relation_weight=0)
        random_state = torch.get_rng_state()
        with torch.inference_mode():
            resumed.load_state_dict(model.state_dict())
        assert torch.equal(random_state, torch.get_rng_state())
        assert (resumed.criterion.recipe, resumed.criterion.relation_weight) == (recipe, 0)
        assert_continue_alike(model, resumed)


@pytest.mark.parametrize(
    ('chosen', 'saved'), list(itertools.permutations(['antialiased', 'backbone', 'texture', 'pointwise'], 2))
)
def test_chosen_recipe_rejects_the_state_of_the_other_recipe(chosen, saved):
    with pytest.raises(RuntimeError, match='recipe'):
        LearnedPerceptualLoss(recipe=chosen).load_state_dict(LearnedPerceptualLoss(recipe=saved).state_dict())


def test_checkpoint_from_before_the_loss_was_added_loads_as_documented():
    model, checkpoint = Model(), nn.ModuleDict({'net': nn.Conv2d(3, 3, 1)}).state_dict()
    fresh = state_of(model)
    model.load_state_dict({**model.criterion.state_dict(prefix='criterion.'), **checkpoint})
    assert_same(state_of(model), fresh | checkpoint)
    assert all(key.startswith('criterion.') for key in model.load_state_dict(checkpoint, strict=False).missing_keys)


needs_torch_2_1 = pytest.mark.skipif(torch.__version__ < '2.1', reason='requires PyTorch 2.1')


@needs_torch_2_1
@pytest.mark.parametrize('assign', [True, False])
@pytest.mark.parametrize('recipe', ['antialiased', 'backbone', 'texture', 'pointwise'])
def test_model_on_the_meta_device_loads_and_continues(assign, recipe):
    model = trained_model(lr=1e-3, recipe=recipe)
    with torch.device('meta'):
        resumed = Model(lr=1e-3)
    assert resumed.criterion.exp_avg.is_meta
    (resumed if assign else resumed.to_empty(device='cpu')).load_state_dict(model.state_dict(), assign=assign)
    assert_continue_alike(model, resumed)


@needs_torch_2_1
@pytest.mark.parametrize('start', ['random', 'bundled'])
@pytest.mark.parametrize('is_materialized', [True, False])
def test_loss_on_the_meta_device_is_initialized_without_a_checkpoint(start, is_materialized):
    if start == 'bundled':
        pytest.importorskip('safetensors')
    with torch.device('meta'):
        criterion = LearnedPerceptualLoss(start=start)
    expected = seeded_loss(start=start)(*pair())
    torch.manual_seed(0)
    if is_materialized:
        assert not criterion.to_empty(device='cpu').exp_avg.is_meta
    assert criterion(*pair()) == expected


@needs_torch_2_1
def test_loss_that_is_first_used_in_inference_mode_can_be_trained():
    with torch.device('meta'):
        criterion = LearnedPerceptualLoss()
    with torch.inference_mode():
        criterion(*pair())
    criterion(*pair()).backward()
    assert criterion.steps == 1


@pytest.mark.parametrize('is_empty', [True, False])
def test_accelerate_loads_the_state(is_empty, tmp_path):
    accelerate = pytest.importorskip('accelerate')
    model = trained_model()
    torch.save(model.state_dict(), tmp_path / 'model.bin')
    with accelerate.init_empty_weights() if is_empty else nullcontext():
        resumed = Model()
    accelerate.load_checkpoint_in_model(resumed, str(tmp_path / 'model.bin'), device_map={'': 'cpu'})
    assert_continue_alike(model, resumed)


def states_of_ranks(criterion):
    states = [None, None]
    dist.all_gather_object(states, state_of(criterion))
    return states


def check_ddp(rank):
    """The processes have different seeds and data, and one of them gets a NaN batch."""
    model = nn.parallel.DistributedDataParallel(Model())
    for index in range(3):
        source, target = pair(seed=10 * index + rank)
        model(source * (float('nan') if (index, rank) == (1, 1) else 1), target).backward()
        model.zero_grad()
    assert model.module.criterion.steps == 2
    assert_same(*states_of_ranks(model.module.criterion))
    model.module.criterion.load_state_dict(LearnedPerceptualLoss().state_dict())  # differs between the processes
    model(*pair(seed=rank)).backward()
    assert_same(*states_of_ranks(model.module.criterion))
    shared, single = seeded_loss(), seeded_loss(synchronize=False)
    shared(*pair()), single(*pair())
    assert_same(state_of(shared), state_of(single))  # the gradients are averaged, not summed


def check_uneven_calls(rank):
    model = nn.parallel.DistributedDataParallel(Model(synchronize=False))
    alone = copy.deepcopy(model.module)
    with model.join():
        for index in range(1 + 2 * rank):
            model(*pair(seed=index + rank)).backward()
            alone(*pair(seed=index + rank))
    assert model.module.criterion.steps == 1 + 2 * rank
    assert_same(state_of(model.module.criterion), state_of(alone.criterion))


def check_distributed_checkpoint(rank, folder):
    import torch.distributed.checkpoint as dcp
    from torch.distributed.checkpoint.state_dict import StateDictOptions, get_model_state_dict, set_model_state_dict
    from torch.distributed.fsdp import fully_shard

    def sharded(device='cpu'):
        with torch.device(device):
            model = Model()
        fully_shard(model, mesh=dist.device_mesh.init_device_mesh('cpu', (2,)))
        return model.to_empty(device='cpu') if device == 'meta' else model

    def replicated():
        return nn.parallel.DistributedDataParallel(Model())

    for index, (build, rebuild) in enumerate([(sharded, lambda: sharded('meta')), (replicated, replicated)]):
        model, from_shards, from_rank_0 = build(), rebuild(), rebuild()
        model(*pair(seed=rank)).backward()
        dcp.save(get_model_state_dict(model), checkpoint_id=f'{folder}/{index}')
        state = get_model_state_dict(from_shards)
        dcp.load(state, checkpoint_id=f'{folder}/{index}')
        set_model_state_dict(from_shards, state)
        full = get_model_state_dict(model, options=StateDictOptions(full_state_dict=True, cpu_offload=True))
        options = StateDictOptions(full_state_dict=True, broadcast_from_rank0=True)
        set_model_state_dict(from_rank_0, copy.deepcopy(full), options=options)
        for seed in (2, 4):
            losses = [each(*pair(seed=seed + rank)) for each in (model, from_shards, from_rank_0)]
            sum(losses).backward()
            assert losses[0] == losses[1] == losses[2]


def run_rank(rank, folder):
    os.environ['GLOO_SOCKET_IFNAME'] = 'lo'
    torch.set_num_threads(1)
    dist.init_process_group('gloo', init_method=f'file://{folder}/store', rank=rank, world_size=2)
    torch.manual_seed(rank)
    check_ddp(rank)
    check_uneven_calls(rank)
    if torch.__version__ >= '2.7':  # earlier versions of FSDP2 require a GPU
        check_distributed_checkpoint(rank, folder)
    dist.barrier()
    dist.destroy_process_group()
    (folder / f'finished_{rank}').touch()


@pytest.mark.slow
def test_two_processes_with_ddp_uneven_calls_and_fsdp2(tmp_path):
    run_two_ranks(run_rank, tmp_path)
    assert len(list(tmp_path.glob('finished_*'))) == 2
