"""The bundled option files are consistent, and each kind runs with its own paths, networks and losses."""

import re
from pathlib import Path

import pytest
import yaml

from dlvr_plugin import train as train_command
from dlvr_plugin.runs.checks.loss_options import find_certain_conflicts, find_doubtful_conflicts
from dlvr_plugin.weights.model_zoo import MODELS
from tests import option_workspace
from tests.conftest import make_clip
from tests.helpers import make_lq, read_options, write_options
from tests.option_workspace import OPTIONS, representatives, small_samples
from tests.options.checking import refusal

prepare, reds = option_workspace.prepare, option_workspace.reds  # fixtures
TRAIN_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('train/*/*.yml'))
TEST_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('test/*/*.yml'))
DEMO_FILES = sorted(path.relative_to(OPTIONS).as_posix() for path in OPTIONS.glob('demo/*.yml'))
DEMO_TEST_FILES = [name for name in DEMO_FILES if 'test' in name]
DEMO_TRAIN_FILES = [name for name in DEMO_FILES if name not in DEMO_TEST_FILES]


def test_every_generator_has_option_files():
    kinds = {'EDVR', 'BasicVSR', 'EDSR', 'TecoGAN', 'STFAN', 'OVD', 'DBN', 'RealESRGAN', 'small'}
    assert {Path(name).parts[1] for name in TRAIN_FILES} == kinds
    assert {Path(name).parts[1] for name in TEST_FILES} == kinds


def test_each_run_has_its_own_folder_and_later_stages_read_from_an_earlier_one():
    runs = [read_options(OPTIONS / name) for name in TRAIN_FILES + TEST_FILES + DEMO_FILES]
    names = {opt['name'] for opt in runs}
    assert len(names) == len(runs)
    paths = {opt['path'].get('pretrain_network_g') for opt in runs} - {None, *MODELS}
    sources = {Path(path).parts[1] for path in paths}
    comments = ''.join((OPTIONS / name).read_text(encoding='utf-8') for name in TRAIN_FILES)
    renamed = re.findall(r'--force_yml name=(\w+)', comments)
    assert sources - names - set(renamed) == {'pretrained_models', 'demo'}


@pytest.mark.parametrize(
    'name', [name for name in TRAIN_FILES if 'DiscriminativeSpace' in name and 'small' not in name]
)
def test_discriminative_space_configs_match_paper_settings(name):
    opt = read_options(OPTIONS / name)
    train = opt['train']
    assert (train['init_t_iters'], train['total_iter']) == (100_000, 100_000 + 30_000)
    assert train['optim_g']['type'] == train['optim_t']['type'] == 'Adam'
    assert train['optim_g']['lr'] == train['optim_t']['lr'] == 1e-5
    assert train['pixel_opt'] == {'type': 'HuberLoss', 'loss_weight': 1.0, 'delta': 0.01}
    assert train['discriminative_opt']['delta'] == 0.01
    assert train['discriminative_opt']['radius'] == 1
    assert train['discriminative_opt']['layers'] == [1, 2, 3, 4]
    if 'BasicVSR' not in name:  # its flow network does not support 32-pixel crops
        assert opt['datasets']['train']['gt_size'] == 128


@pytest.mark.slow
@pytest.mark.parametrize('name', representatives(TRAIN_FILES + DEMO_TRAIN_FILES))
def test_training_option_file_passes_dry_run(prepare, name):
    assert refusal(small_samples(prepare(name), name)) == ''


@pytest.mark.slow
@pytest.mark.parametrize('name', representatives(TEST_FILES + DEMO_TEST_FILES))
def test_evaluation_option_file_passes_dry_run(prepare, tmp_path, name):
    opt = prepare(name)
    if 'BasicVSR' in name:  # its flow network needs frames larger than 32 pixels
        root = tmp_path / 'larger'
        make_clip(root / 'GT' / '000', 3, (144, 144))
        make_lq(root / 'GT', root / 'X4')
        opt['datasets']['test'].update(dataroot_gt=str(root / 'GT'), dataroot_lq=str(root / 'X4'))
    assert refusal(opt) == ''


@pytest.mark.slow
@pytest.mark.parametrize(
    ('name', 'losses'),
    [
        ('demo/2_discriminative_space.yml', ('l_g_pix', 'l_g_content', 'l_g_relation', 'l_t_real', 't_acc_fake')),
        ('demo/2_finetune_loss.yml', ('l_pix', 'l_percep')),
        ('train/small/train_EDSR_small_Adversarial.yml', ('l_g_pix', 'l_g_gan', 'l_g_percep', 'l_t_real')),
        ('train/EDVR/train_EDVR_M_x4_SR_REDS4_mixed_losses.yml', ('l_pix', 'l_percep')),
        ('train/TecoGAN/pretrain_FRVSR_x4_BD_REDS.yml', ('l_pix', 'l_warp')),
    ],
)
def test_training_option_file_runs_and_logs_its_losses(prepare, reds, tmp_path, name, losses, host_log):
    opt = small_samples(prepare(name, shallow=True), name)
    opt['train'].update(total_iter=2, **({'init_t_iters': 1} if 'init_t_iters' in opt['train'] else {}))
    opt['logger'].update(print_freq=1, use_tb_logger=False)
    assert train_command.main(['-opt', str(write_options(opt, tmp_path / 'short.yml'))]) == 0
    last = [message for message in host_log if 'iter:       2,' in message][-1]
    assert all(f' {key}: ' in last for key in losses)
    assert (reds / 'experiments' / opt['name'] / 'models' / 'net_g_latest.pth').is_file()
    assert 'val' not in opt or any('# psnr' in message for message in host_log)


@pytest.mark.parametrize('name', TRAIN_FILES)
def test_later_stage_chooses_its_weights_if_the_earlier_stage_saves_ema_weights(name):
    paths = read_options(OPTIONS / name)['path']
    run = Path(paths.get('pretrain_network_g') or '').parent.parent.name
    if any(read_options(each)['train'].get('ema_decay') for each in OPTIONS.glob(f'train/*/{run}.yml')):
        assert paths.get('param_key_g') == ('params' if 'pretrain_' in name else 'params_ema')


@pytest.mark.parametrize('name', TRAIN_FILES)
def test_no_run_is_evaluated_on_clips_of_reds_that_it_was_trained_on(name):
    opt = read_options(OPTIONS / name)
    partition, weights = opt['datasets']['train'].get('val_partition'), str(opt['path'].get('pretrain_network_g'))
    if 'pretrained_models' in weights and 'REDS' in weights and 'DVD' not in name:
        assert partition == 'REDS4'
    tests = [read_options(OPTIONS / each) for each in TEST_FILES]
    runs = [opt, *(each for each in tests if f'/{opt["name"]}/' in str(each['path'].get('pretrain_network_g')))]
    held_out = {data['name'] for run in runs for phase, data in run['datasets'].items() if phase != 'train'}
    assert {'REDS4': 'REDSofficial', 'official': 'REDS4'}.get(partition) not in held_out


@pytest.mark.parametrize('name', [name for name in TRAIN_FILES if 'LearnedLoss' in name])
def test_learned_loss_file_is_a_fine_tuning_recipe(name):
    opt = read_options(OPTIONS / name)
    train = opt['train']
    recipe = {'recipe': 'backbone', 'excess_weight': 20} if 'deblur' in name else {'recipe': 'antialiased'}
    assert train['perceptual_opt'] == {'type': 'LearnedPerceptualLoss', **recipe}
    assert (train['pixel_opt']['reduction'], train['pixel_opt']['loss_weight']) == ('mean', 1)
    assert train['scheduler']['periods'] == [train['total_iter']] == [3000]
    assert train['optim_g']['lr'] == (4e-4 if opt['network_g']['type'] == 'BasicVSRHead' else 1e-4)
    assert train.get('gan_opt', {}).get('loss_weight', 0) <= 0.1 / 12
    assert train.get('dcn_lr_mul', 0) < 1
    assert opt['path']['strict_load_g']


def test_each_training_file_leads_to_a_test_file_or_a_later_stage():
    text = ''.join((OPTIONS / name).read_text(encoding='utf-8') for name in TRAIN_FILES + TEST_FILES)
    assert [name for name in TRAIN_FILES if f'pretrain_network_g: experiments/{Path(name).stem}/' not in text] == []


@pytest.mark.parametrize('path', sorted(OPTIONS.glob('train/*/train_*_mixed_losses.yml')), ids=lambda path: path.stem)
def test_mixing_file_has_the_measured_settings(path):
    measured, train = (
        read_options(each)['train'] for each in (OPTIONS / 'published/train_EDVR_S_mixed_losses.yml', path)
    )
    for key in ('optim_g', 'total_iter', 'pixel_opt'):
        assert train[key] == measured[key]
    assert train['perceptual_opt'] | {'path': None} == measured['perceptual_opt'] | {'path': None}


@pytest.mark.parametrize('name', [name for name in TEST_FILES if '/small/' not in name])
def test_full_size_test_file_reports_the_papers_metrics(name):
    val = read_options(OPTIONS / name)['val']
    motion = set() if 'RealESRGAN' in name else {'tof'}  # its test set has only photographs
    assert {each['type'].split('_')[1] for each in val['metrics'].values()} >= {'lpips', 'psnr', 'ssim', *motion}
    assert val['missing'] == 'leave-out'


def test_each_row_of_the_paper_has_a_training_file_and_its_test_file():
    page = (OPTIONS.parent / 'docs/paper_experiments.md').read_text('utf-8')
    rows = re.findall(r'^\| ([25][ab]).*Ours.*?`(\S+\.yml)` \| `(\S+\.yml)`', page, re.MULTILINE)
    assert [row[0] for row in rows] == ['2a', '2a', '2b', '5a', '5a', '5b']
    for _, train, test in rows:
        train, test = (read_options(next(OPTIONS.rglob(name))) for name in (train, test))
        assert Path(test['path']['pretrain_network_g']).parts[1] == train['name']
        assert {'type': 'calculate_tof', 'norm': 'squared'} in test['val']['metrics'].values()


def test_header_that_claims_the_papers_settings_names_its_differences():
    for path in OPTIONS.rglob('*.yml'):
        header, _, body = path.read_text('utf-8').partition('\nname:')
        if re.search("the paper's (method and )?settings", header):
            assert 'Differences:' in header, path
            assert 'random_shift' in header or 'random_shift: 0' in body, path


def test_training_file_has_the_shift_only_together_with_the_antialiasing_loss():
    templates = OPTIONS.parent / 'dlvr_plugin/tools/scaffold/templates'
    for path in (*OPTIONS.glob('train/*/*.yml'), *OPTIONS.glob('demo/*.yml'), *templates.glob('*.yml')):
        if re.search(r'discriminative_opt:\n(    .*\n)*    random_shift: [^0]', text := path.read_text('utf-8')):
            assert 'type: AntialiasingLoss' in text, path


def test_index_has_a_status_and_a_purpose_for_every_option_file():
    rows = re.findall(r'^\| \[\w+\]\((.+?)\) \| (.+?) \| \w.+ \|$', (OPTIONS / 'README.md').read_text('utf-8'), re.M)
    status = dict(rows)
    assert status.keys() == {path.relative_to(OPTIONS).as_posix() for path in OPTIONS.rglob('*.yml')}
    assert status['demo/train_paper.yml'] == '**Recommended**'
    assert status['sweep/demo.yml'] == 'Experiment'


def test_no_option_file_has_an_ineffective_option():
    files = {path.name: read_options(path) for path in OPTIONS.rglob('*.yml') if 'sweep' not in path.parts}
    found = {name: [*find_doubtful_conflicts(opt), *find_certain_conflicts(opt)] for name, opt in files.items()}
    assert {name: problems for name, problems in found.items() if problems} == {}
    for name, train in ((name, opt['train']) for name, opt in files.items() if 'train' in opt):
        steps = train['total_iter'] - train.get('init_t_iters', 0)
        assert not train.get('ema_decay') or train['ema_decay'] ** steps < 0.05, name  # no warm-up of the average


@pytest.mark.parametrize('path', sorted(OPTIONS.glob('train/*/*.yml')), ids=lambda path: path.stem)
def test_files_with_a_loss_network_use_separate_statistics_and_less_color(path):
    opt = yaml.safe_load(path.read_bytes())
    section = opt['train'].get('discriminative_opt') or opt['train'].get('adversarial_opt') or {}
    found = section.get('bn_statistics'), opt.get('network_t', {}).get('color_init_scale')
    of_t = (None, 1) if section.get('edge_frames') else ('per_sequence', 0.2)
    assert found == (of_t if 'network_t' in opt else (None, None))
