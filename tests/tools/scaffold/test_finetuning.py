"""``dlvr options new --method``: the settings, the time budget, the warnings and the printed commands."""

import math
import shutil
from pathlib import Path

import cv2
import pytest
import torch
from basicsr.archs import build_network

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipTestDataset
from dlvr_plugin.tools.scaffold import dataset_sections, time_budget
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lq, read_options, save_backbone, split_command
from tests.own_classes import forgetting_classes

LOSS = ('--method', 'learned-loss')
BI = ('--degradation', 'BI')
COMPACT = {'type': 'SRVGGNetCompact', 'num_feat': 8, 'num_conv': 1}
BASICVSR = {'type': 'BasicVSR', 'num_feat': 8, 'num_block': 2}
EDVR = {'type': 'EDVR', 'num_feat': 8, 'deformable_groups': 2, 'num_extract_block': 1, 'num_reconstruct_block': 2}


@pytest.fixture(autouse=True)
def _clips(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path))
    for name, length in {'a': 7, 'b': 8, 'flash': 2}.items():
        make_clip(tmp_path / 'GT' / name, length, (144, 146), seed=length)


def pretrained(network, name='net.pth'):
    """Save weights without metadata, as their publishers do, and return the flags that fine-tune them."""
    torch.save({'params': build_network(network).state_dict()}, name)
    return '--finetune', name


def generate(*flags, gt='GT'):
    """Return the options of the last training file."""
    assert main(['options', 'new', 'mine', '--gt', gt, *flags]) == 0
    return read_options(sorted(Path('mine').glob('*.yml'))[-2])


@pytest.mark.parametrize('method', ['learned-loss', 'paper'])
@pytest.mark.parametrize(
    'network',
    [BASICVSR, EDVR | {'num_frame': 7, 'with_tsa': False}, EDVR | {'hr_in': True, 'with_predeblur': True}],
    ids=['BasicVSR', 'EDVR', 'deblurring'],
)
def test_basicsr_checkpoint_needs_no_option_file(network, method):
    opt = generate(
        *pretrained(network), '--method', method, '--degradation', 'motion_blur' if 'hr_in' in network else 'BI'
    )
    assert network.items() <= opt['network_g'].items()
    assert (opt['train'].get('freeze_g') == 'all_but_reconstruction') == (network is BASICVSR)
    assert (opt['model_type'] == 'DiscriminativeSpaceModel') == (method == 'paper')
    loss = 'AntialiasingLoss' if method == 'paper' else 'LearnedPerceptualLoss'
    assert opt['train']['perceptual_opt']['type'] == loss
    assert 'lpips' in opt['val']['metrics']
    assert (opt['datasets']['val']['clips'], opt['datasets']['train']['exclude_clips']) == (['b'], ['b', 'flash'])
    file = next(Path('mine').glob('1_*'))
    smaller = ('batch_size_per_gpu=1', 'num_frame=3' if network is BASICVSR else 'gt_size=64')
    assert main(['options', 'check', str(file), '--force_yml', *(f'datasets:train:{each}' for each in smaller)]) == 0


def test_recurrence_is_frozen_without_a_method():
    assert generate(*pretrained(BASICVSR), *BI)['train']['freeze_g'] == 'all_but_reconstruction'


def test_model_name_selects_its_degradation():
    opt = generate(*LOSS, '--finetune', 'footage_x2')
    assert (opt['scale'], opt['datasets']['train']['degradation']['type']) == (2, 'realistic')
    assert main(['options', 'check', 'mine/1_learned_loss.yml']) == 0


@pytest.mark.parametrize(
    'flags', [('ovd-s-pixel',), ('ovd-s-pixel', '--lq', 'LQ'), ('export.pth', '--lq', 'LQ')], ids=' '.join
)
def test_deblurring_model_gets_the_settings_of_its_recipe(flags, host_log):
    shutil.copytree('GT', 'LQ')
    assert main(['export', 'ovd-s-pixel', 'export.pth']) == 0
    opt = generate(*LOSS, '--finetune', *flags)
    train, recipe = opt['train'], read_options(REPOSITORY / 'options/published/train_OVD_S_learned.yml')['train']
    assert (train['optim_g']['lr'], train['freeze_g']) == (recipe['optim_g']['lr'], recipe['freeze_g'])
    assert recipe['perceptual_opt'].items() <= train['perceptual_opt'].items()
    assert (opt['datasets']['train'].get('dataroot_lq') == 'LQ') == ('--lq' in flags) != ('--lq' in ''.join(host_log))


def test_stored_pairs_select_the_loss_for_blur_with_a_deblurring_edvr():
    shutil.copytree('GT', 'LQ')
    opt = generate(*LOSS, *pretrained(EDVR | {'hr_in': True, 'with_predeblur': True}), '--lq', 'LQ')
    assert opt['train']['perceptual_opt']['recipe'] == 'backbone'


def test_other_ovd_trains_all_layers():
    flags = pretrained({'type': 'STRCNN', 'num_feat': 8})
    Path('net.yml').write_text('network_g: {type: STRCNN, num_feat: 8}')
    train = generate(*LOSS, *flags, '--opt', 'net.yml', '--degradation', 'motion_blur')['train']
    assert (train['optim_g']['lr'], train.get('freeze_g')) == (1e-4, None)


@pytest.mark.parametrize('size', [1, 8])
def test_custom_network_with_the_layer_names_of_ovd_trains_all_layers(size, tmp_path):
    Path('my_blending.py').write_text(f"""
import torch
from basicsr.utils.registry import ARCH_REGISTRY
from dlvr_plugin.archs import ArchSpec

@ARCH_REGISTRY.register()
class MyBlending(torch.nn.Module):
    spec = ArchSpec(takes='frame', gives='frame')

    def __init__(self):
        super().__init__()
        self.dtb = torch.nn.ParameterDict({{'beta': torch.ones({size})}})

    def forward(self, frame):
        return frame * self.dtb['beta'].mean()
""")
    torch.save({'params': {'dtb.beta': torch.ones(size)}}, 'net.pth')
    Path('net.yml').write_text('imports: [my_blending.py]\nnetwork_g: {type: MyBlending}')
    with forgetting_classes(tmp_path):
        train = generate(*LOSS, '--finetune', 'net.pth', '--opt', 'net.yml', '--degradation', 'motion_blur')['train']
    assert (train['optim_g']['lr'], train.get('freeze_g')) == (1e-4, None)


def test_existing_file_takes_precedence_over_a_model_name():
    assert generate(*pretrained(COMPACT, 'footage'), *BI)['path']['pretrain_network_g'] == 'footage'


@pytest.mark.parametrize('degradation', ['BI', 'realistic'])
def test_photographs_get_the_same_loss_for_each_degradation(degradation):
    loss = generate('--degradation', degradation, gt='GT/a')['train']['perceptual_opt']
    assert loss == {'type': 'LearnedPerceptualLoss'}


@pytest.mark.parametrize(
    ('flags', 'named'),
    [(['GT', '--finetune', 'fotage'], 'mean footage'), (['GT/a', '--method', 'paper'], 'learned-loss')],
)
def test_wrong_choice_is_explained_and_nothing_is_written(host_log, flags, named):
    assert main(['options', 'new', 'mine', '--gt', *flags]) == 1
    assert named in host_log[-1]
    assert not Path('mine').exists()


@pytest.mark.parametrize(
    ('network', 'name', 'flags', 'lr', 'expected'),
    [
        (COMPACT, 'net.pth', LOSS, 1e-4, []),
        (COMPACT, '4x_BSRGAN.pth', LOSS, 4e-5, ['be a GAN']),
        (COMPACT, 'realesr-general-x4v3.pth', (), 4e-5, ['be a GAN', '--degradation realistic']),
        (BASICVSR, 'net.pth', (), 1e-4, []),
        (BASICVSR, 'net.pth', LOSS, 4e-4, []),
    ],
)
def test_harmful_setup_causes_a_warning(host_log, network, name, flags, lr, expected):
    assert generate(*pretrained(network, name), *BI, *flags)['train']['optim_g']['lr'] == lr
    parts = ('be a GAN', '--degradation realistic', 'recurrent')
    assert [part for part in parts if part in ' '.join(host_log)] == expected


@pytest.mark.parametrize('finetunes', [True, False])
@pytest.mark.parametrize('per_frame', [0.1, 5, 100])
def test_validation_is_bounded_and_counts_toward_the_budget(monkeypatch, per_frame, finetunes):
    def measure(document, root):
        return per_frame * document.value['datasets']['test']['max_frames']

    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: 1.0)
    monkeypatch.setattr(time_budget, 'measure_validation', measure)
    make_clip(Path('GT/long'), 120, (32, 32))
    generate(*(pretrained(COMPACT) if finetunes else ()), *BI, '--hours', '1')
    *stages, test = map(read_options, sorted(Path('mine').glob('*.yml')))
    seconds = 0
    for opt in stages:
        iters, frames = opt['train']['total_iter'], len(ClipTestDataset(opt['datasets']['val'] | {'scale': 4}))
        assert 6 <= frames <= 30
        seconds += iters + -(-iters // opt['val']['val_freq']) * frames * per_frame
    assert 2900 < seconds <= 3600
    assert len(ClipTestDataset(test['datasets']['test'] | {'scale': 4})) == 100


@pytest.mark.parametrize(('hours', 'batch', 'iters'), [('0.001', 1, 100), ('24', 4, 15_000)])
def test_extreme_budget_is_limited_and_reported(monkeypatch, host_log, hours, batch, iters):
    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: 1.0)
    opt = generate(*pretrained(COMPACT), *BI, *LOSS, '--hours', hours)
    assert (opt['datasets']['train']['batch_size_per_gpu'], opt['train']['total_iter']) == (batch, iters)
    assert any('longer than --hours' in line for line in host_log) == (iters == 100)


@pytest.mark.parametrize(('hours', 'warns'), [('0.25', True), ('2', False)])
def test_budget_below_the_recommended_length_causes_a_warning(monkeypatch, host_log, hours, warns):
    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: 1.0)
    monkeypatch.setattr(time_budget, 'measure_validation', lambda document, root: 1.0)
    generate(*pretrained(COMPACT), *BI, *LOSS, '--hours', hours)
    assert any('recommended 3000' in line for line in host_log) == warns


def test_max_frames_keeps_the_first_frames_unchanged():
    section = {'dataroot_gt': 'GT', 'scale': 1, 'degradation': 'motion_blur'}
    whole, short = (ClipTestDataset(section | {'max_frames': count}) for count in (None, 3))
    assert torch.equal(short[1]['lq'], whole[1]['lq'][:3])
    assert short[1]['lq_path'] == whole[1]['lq_path'][:3]


@pytest.mark.slow
@pytest.mark.parametrize(
    ('gt', 'flags'),
    [
        ('GT', BI),
        ('GT', ('--lq', 'LQ')),
        ('GT', ('--degradation', 'realistic')),
        ('GT/a', BI),
        ('GT', ('--scale', '2')),
    ],
)
def test_printed_commands_compare_before_and_after_and_restore_a_video(capsys, monkeypatch, gt, flags):
    monkeypatch.setattr(dataset_sections, '_TEST_FRAMES', 6)
    make_lq(Path('GT'), Path('LQ'))
    model = () if '--scale' in flags else pretrained(COMPACT, "it's #1.pth")
    scale = generate(*model, *LOSS, *flags, '--name', '2024', gt=gt)['scale']
    commands = [line for line in capsys.readouterr().out.splitlines() if line.startswith('dlvr ')]
    assert commands == Path('mine/commands.txt').read_text().splitlines()
    short = ['--force_yml', 'train:total_iter=2', 'datasets:train:gt_size=32', 'datasets:train:num_worker_per_gpu=0']
    short += ['datasets:train:batch_size_per_gpu=2']
    lpips = ['--lpips-weights', str(save_backbone(Path('alexnet.pth')))]
    extra = {'options': short, 'train': [*short, 'train:ema_decay=0.1'], 'evaluate': lpips}
    for command in commands:
        words = split_command(command.replace('VIDEO', 'LQ/a -o out.mp4'))[1:]
        assert main([*words, *extra.get(words[0], ())]) == 0, command
    methods = read_evaluation(Path('results/2024_comparison'))['methods']
    assert methods['before']['mean']['lpips'] != methods['after']['mean']['lpips']
    assert cv2.VideoCapture('out.mp4').read()[1].shape == (36 * scale, 36 * scale, 3)


def test_stored_bicubic_frames_do_not_replace_the_known_degradation():
    make_lq(Path('GT'), Path('GT_BIx4'))
    opt = generate(*pretrained(COMPACT, 'BasicVSR_Vimeo90K_BDx4.pth'), *LOSS)
    assert (opt['datasets']['train']['dataroot_lq'], opt['datasets']['train']['degradation']) == (None, 'BD_centered')


@pytest.mark.parametrize('method', ['learned-loss', 'paper'])
def test_short_run_has_a_short_warmup_and_keeps_learning(method):
    train = generate(*pretrained(COMPACT), *BI, '--method', method, '--hours', '0.00001')['train']
    assert train.get('warmup_iter', 0) <= train['total_iter'] / 10
    assert train['scheduler']['eta_min'] == pytest.approx(train['optim_g']['lr'] / 10)


@pytest.mark.parametrize(('hours', 'batch', 'frames'), [('0.15', 1, 3), ('2', 2, 3), ('24', 4, 7)])
def test_batch_grows_only_if_enough_iterations_remain(monkeypatch, hours, batch, frames):
    def size(opt):
        return opt['datasets']['train']['batch_size_per_gpu'], opt['datasets']['train']['num_frame']

    monkeypatch.setattr(time_budget, 'measure_step', lambda document, root: math.prod(size(document.value)) / 2)
    monkeypatch.setattr(time_budget, 'measure_validation', lambda document, root: 1.0)
    assert size(generate(*pretrained(BASICVSR), *BI, *LOSS, '--hours', hours)) == (batch, frames)


def test_budget_avoids_a_precision_and_a_batch_that_fail(monkeypatch):
    def measure(document, root):
        if 'amp' in document.value['train'] or document.value['datasets']['train']['batch_size_per_gpu'] > 2:
            raise DataError('unsupported')
        return 1.0

    monkeypatch.setattr(time_budget, 'measure_step', measure)
    monkeypatch.setattr(time_budget, '_machine_settings', lambda: {'precision': '  amp: bf16\n'})
    opt = generate(*pretrained(COMPACT), *BI, *LOSS, '--hours', '9')
    assert (opt['train'].get('amp'), opt['datasets']['train']['batch_size_per_gpu']) == (None, 2)


def test_another_degradation_than_the_known_one_causes_a_warning(host_log):
    generate(*pretrained(COMPACT, 'BasicVSR_Vimeo90K_BDx4.pth'), *BI)
    assert any('trained on BD_centered' in line for line in host_log)
