"""``LearnedPerceptualLoss`` in BasicSR's stock models, configured only through the option file."""

from copy import deepcopy
from functools import partial

import pytest
import torch
from basicsr.models import build_model

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.shared_generator import sharing
from dlvr_plugin.method.recipes.builtin import MATCHING_SCALE, RANDOM_T_CHANNELS
from tests.basicsr_integration.stock_runs import stock_options
from tests.helpers import tiny_options, write_options
from tests.runs.training.runs import assert_equal, go_back_to


@pytest.mark.extended
@pytest.mark.parametrize(
    ('model', 'slot'),
    [('SRModel', 'perceptual_opt'), ('EDVRModel', 'pixel_opt'), ('VideoRecurrentModel', 'perceptual_opt')],
)
def test_basicsr_script_and_dlvr_train_match_after_resume(clip_root, tmp_path, monkeypatch, pipeline, model, slot):
    opt, roots = stock_options(clip_root, model, slot), (tmp_path / 'script', tmp_path / 'command')

    def run_both():
        pipeline(opt, '--auto_resume', root=roots[0])
        with monkeypatch.context() as patch:
            patch.setenv('DLVR_ROOT', str(roots[1]))
            assert main(['train', '-opt', str(write_options(opt, tmp_path / 'a.yml')), '--auto_resume']) == 0
        folders = [root / 'experiments/tiny' for root in roots]
        load = partial(torch.load, weights_only=True)
        return [
            (load(each / 'models/net_g_4.pth')['params'], load(each / 'training_states/4.state')['losses'])
            for each in folders
        ]

    script, command = run_both()
    assert [state['steps'] for state in command[1].values()] == [4]  # the trial step of dlvr train is undone
    assert_equal(script, command)
    for root in roots:
        go_back_to(root, 'tiny', 2)
    assert_equal(run_both(), [script, command])


def as_built(opt):
    return {**deepcopy(opt), 'is_train': True, 'dist': False, 'rank': 0, 'world_size': 1, 'num_gpu': 0}


@pytest.mark.parametrize(('model', 'frames'), [('SRModel', ()), ('VideoRecurrentModel', (4,))])
def test_learned_loss_produces_same_weights_as_discriminative_space_model(clip_root, model, frames):
    adam = {'type': 'Adam', 'lr': 1e-4, 'betas': [0.9, 0.99], 'fused': True}
    opt = stock_options(clip_root, model, 'perceptual_opt')
    opt['train']['perceptual_opt'].update(loss_weight=1 / MATCHING_SCALE, recipe='pointwise', lr=1e-4, grid_weight=0)
    method = as_built(opt) | {'model_type': 'DiscriminativeSpaceModel', 'host_model': model}
    method['network_t'] = {'type': 'LossNetT', 'num_feat': RANDOM_T_CHANNELS, 'num_feat_classifier': 64}
    del method['train']['perceptual_opt']
    matching = {'random_shift': 16, **({'edge_frames': True, 'fake': 'mixed'} if frames else {})}
    method['train'].update(init_t_iters=0, optim_t=adam, discriminative_opt=matching)
    torch.manual_seed(0)
    with_loss, with_model = build_model(as_built(opt)), build_model(method)
    net_t = with_loss.cri_perceptual.learner.net_t
    with_model.net_g.load_state_dict(with_loss.net_g.state_dict())
    with_model.net_t.load_state_dict(net_t.state_dict(), strict=False)
    start = torch.nn.utils.parameters_to_vector([*with_loss.net_g.parameters(), *net_t.parameters()])
    for iteration in (1, 2, 3):
        batch = {'lq': torch.rand(2, *frames, 3, 12, 12), 'gt': torch.rand(2, *frames, 3, 48, 48)}
        for each in (with_loss, with_model):
            with sharing(torch.Generator().manual_seed(iteration)):
                each.feed_data(batch)
                each.optimize_parameters(iteration)
    pairs = (with_loss.net_g, net_t), (with_model.net_g, with_model.net_t)
    found, expected = (torch.nn.utils.parameters_to_vector([*g.parameters(), *t.parameters()]) for g, t in pairs)
    assert (expected - start).abs().mean() > 1e-5
    torch.testing.assert_close(found, expected, rtol=0, atol=1e-6)


@pytest.mark.parametrize('slot', ['pixel_opt', 'perceptual_opt'])
def test_real_esrgan_model_trains_with_the_learned_loss(clip_root, slot):
    opt = as_built(stock_options(clip_root, 'SRModel', slot))
    opt.update(model_type='RealESRGANModel', network_d={'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 4})
    opt.update(high_order_degradation=False, l1_gt_usm=True, percep_gt_usm=True, gan_gt_usm=False)
    opt['train'].update(optim_d={'type': 'Adam', 'lr': 1e-4}, gan_opt={'type': 'GANLoss', 'gan_type': 'vanilla'})
    model = build_model(opt)
    model.feed_data({'lq': torch.rand(1, 3, 16, 16), 'gt': torch.rand(1, 3, 64, 64)})
    model.optimize_parameters(1)
    criterion, key = (model.cri_pix, 'l_g_pix') if slot == 'pixel_opt' else (model.cri_perceptual, 'l_g_percep')
    assert criterion.state_dict()['steps'] == 1
    assert model.get_current_log()[key] > 0


@pytest.mark.parametrize('statistics', ['joint', 'per_sequence'])
def test_option_files_can_select_the_texture_network(clip_root, statistics):
    opt = as_built(tiny_options(clip_root)) | {'network_t': {'type': 'TextureNetT'}}
    opt['train'].update(init_t_iters=0, discriminative_opt={'bn_statistics': statistics})
    model = build_model(opt)
    before = torch.nn.utils.parameters_to_vector(model.net_t.parameters())
    model.feed_data({'lq': torch.rand(2, 3, 3, 8, 8), 'gt': torch.rand(2, 3, 3, 32, 32)})
    model.optimize_parameters(1)
    assert model.options.matching.layers == (1, 2, 3)
    assert model.get_current_log()['l_g_content'] > model.get_current_log()['l_g_relation'] > 0
    assert not torch.equal(before, torch.nn.utils.parameters_to_vector(model.net_t.parameters()))
