"""``train.freeze_g`` with both methods and both entry points."""

from types import SimpleNamespace

import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import UserError
from dlvr_plugin.runs.training.freezing import freeze_generator
from tests.archs.network_options import EDVR, GENERATORS, NETWORKS
from tests.basicsr_integration.stock_runs import stock_options, weights_in
from tests.helpers import tiny_options, write_options
from tests.runs.training.runs import assert_equal, go_back_to

HEAD = 'all_but_reconstruction'
EDVR_HEAD = {'fusion', 'reconstruction', 'upconv1', 'upconv2', 'conv_hr', 'conv_last'}


def frozen(network, freeze_g=HEAD, **train):
    opt = {'is_train': True, 'network_g': network, 'train': {'freeze_g': freeze_g, **train}}
    freeze_generator(model := SimpleNamespace(opt=opt, net_g=build_network(network), get_bare_model=lambda net: net))
    return model.net_g


def save_start(opt, root):
    torch.save({'params': build_network(opt['network_g']).state_dict()}, root / 'start.pth')
    opt['path']['pretrain_network_g'] = str(root / 'start.pth')
    return opt


def changed_layers(root):
    before, after = torch.load(root / 'start.pth')['params'], weights_in(root)[0]['params']
    return {name.split('.')[0] for name in before if not before[name].equal(after[name])}


@pytest.mark.extended
@pytest.mark.parametrize(
    ('model', 'train', 'trained'),
    [
        (None, {'freeze_g': HEAD, 'tsa_iter': 2}, EDVR_HEAD),
        ('VideoRecurrentModel', {'freeze_g': ['blocks.0', 'conv_[fh]*'], 'fix_flow': 3}, {'conv_last'}),
        ('VideoBaseModel', {'freeze_g': HEAD, 'perceptual_opt': None}, EDVR_HEAD),
    ],
)
def test_layers_stay_frozen_after_a_warm_up_and_after_resuming(entry_point, clip_root, host_log, model, train, trained):
    opt = stock_options(clip_root, model, 'perceptual_opt') if model else tiny_options(clip_root, total_iter=4)
    opt['train'].update(train)
    opt['logger']['save_checkpoint_freq'] = 2
    assert entry_point(save_start(opt, clip_root)) == 0
    assert changed_layers(clip_root) == trained
    assert any(line.startswith('train.freeze_g: training') for line in host_log)
    assert not any('will not be optimized' in line for line in host_log)
    whole = weights_in(clip_root)
    go_back_to(clip_root, 'tiny', 2)
    assert entry_point(opt, '--auto_resume') == 0
    assert_equal(weights_in(clip_root), whole)


@pytest.mark.slow
def test_two_processes_need_no_search_for_unused_parameters(python, clip_root):
    opt = save_start(tiny_options(clip_root, total_iter=4), clip_root)
    opt['train']['freeze_g'] = HEAD
    write_options(opt, clip_root / 'run.yml')
    launch = '-m torch.distributed.run --standalone --local-addr 127.0.0.1 --nproc_per_node 2'
    python(*f'{launch} -m basicsr.train -opt run.yml --launcher pytorch'.split())
    assert changed_layers(clip_root) == EDVR_HEAD


@pytest.mark.extended
@pytest.mark.filterwarnings('ignore')
@pytest.mark.parametrize(
    'network', [*(each[0] for each in NETWORKS), *GENERATORS.values()], ids=lambda each: each['type']
)
def test_every_spec_names_layers_that_reach_the_output(network):
    net, spec = frozen(network), spec_of(network)
    clip = torch.rand(1, spec.num_frame or spec.min_frames, 3, spec.padded(16), spec.padded(16))
    net(clip[:, 0] if spec.takes == 'frame' else clip).sum().backward()
    assert {(each.requires_grad, each.grad is not None) for each in net.parameters()} == {(True, True), (False, False)}


def test_frozen_leading_layers_keep_no_activations_and_the_log_counts_the_rest(host_log):
    net, inputs = frozen({'type': 'BasicVSR', 'num_feat': 64, 'num_block': 30}), []
    assert 'training 342,339 of 6,291,311' in host_log[-1]
    net.requires_grad_(True).fusion.register_forward_pre_hook(lambda _, args: inputs.extend(args))
    assert net(torch.rand(1, 2, 3, 33, 33)).requires_grad
    assert [each.grad_fn for each in inputs] == [None, None]


def test_reconstruction_layer_with_a_second_name_is_trained():
    net, opt = build_network(EDVR), {'is_train': True, 'network_g': EDVR, 'train': {'freeze_g': HEAD}}
    net.alias = net.conv_last
    freeze_generator(SimpleNamespace(opt=opt, net_g=net, get_bare_model=lambda net: net))
    assert (net.conv_first.weight.requires_grad, net.conv_last.weight.requires_grad) == (False, True)


def test_frozen_batch_norm_keeps_its_statistics():
    net = frozen(GENERATORS['DBN']).train()
    net(torch.rand(1, 5, 3, 16, 16))
    assert (net.F0[1].num_batches_tracked, net.F6_2[1].num_batches_tracked) == (0, 1)


@pytest.mark.parametrize(
    ('option', 'message'),
    [
        (['conv_first', 'pcd'], "'pcd' matches no.*pcd_align"),
        ('*', 'nothing to train'),
        ('fusion', 'tsa_iter'),
        (True, 'freeze_g'),
    ],
)
def test_useless_selection_is_rejected(option, message):
    with pytest.raises(UserError, match=message):
        frozen(EDVR, option, tsa_iter=5)
