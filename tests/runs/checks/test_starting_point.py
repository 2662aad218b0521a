"""``dlvr options`` notices weights, pairs and held-out clips that would make a fine-tuning run misleading."""

import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest
import skimage.data
import torch
from basicsr.archs import build_network

from dlvr_plugin.runs.checks.loss_options import find_doubtful_conflicts
from dlvr_plugin.runs.checks.start_crops import Pair
from dlvr_plugin.runs.checks.starting_point import check_starting_point, compare_pairs
from tests.command_line import dlvr
from tests.helpers import read_options

PHOTO = cv2.resize(skimage.data.astronaut(), (192, 192), interpolation=cv2.INTER_AREA)


def film(folder, *, scale=1, start=0, speed=3, image=PHOTO):
    """Write a clip that rotates, so that a delay differs from a shift."""
    Path(folder).mkdir(parents=True)
    for index in range(8):
        turn = cv2.getRotationMatrix2D((96, 96), speed * (start + index), 1)
        frame = cv2.warpAffine(image, turn, (192, 192))[24:168, 24:168]
        cv2.imwrite(f'{folder}/{index}.png', cv2.resize(frame, [144 // scale] * 2, interpolation=cv2.INTER_AREA))


@pytest.fixture(autouse=True)
def _clips(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    film('gt/a')
    shutil.copytree('gt/a', 'gt/b')


@pytest.mark.extended
@pytest.mark.parametrize(
    ('flags', 'lq', 'warning'),
    [
        ('--degradation BI', {}, None),
        ('--degradation BD_centered', {}, None),
        ('--degradation BD', {}, 'too far right, so fine-tuning may report a false gain'),
        ('--lq lq', {}, None),
        ('--lq lq', {'start': 2}, '2 frames early'),
        ('--lq lq', {'start': -1}, '1 frame late'),
        ('--lq lq', {'start': 40}, 'does not seem to show the same frames'),
    ],
)
def test_both_commands_report_a_mismatch(flags, lq, warning, host_log, capsys):
    for clip in 'ab':
        film(f'lq/{clip}', scale=4, **lq)
    assert dlvr(f'options new o --gt gt --finetune footage --method learned-loss {flags}') == 0
    assert ('Fix the problem above' in capsys.readouterr().out) == bool(warning)
    assert (warning or 'dB against plain upscaling') in host_log[-1]
    assert dlvr('options check o/1_learned_loss.yml --force_yml datasets:train:batch_size_per_gpu=1') == 0
    assert (warning or 'no problems\n') in capsys.readouterr().out


@pytest.mark.parametrize(
    ('name', 'error', 'warns'), [('a', 0, False), ('a', 0.07, True), ('GAN', 0.07, False), ('GAN', 0.3, True)]
)
def test_gan_model_may_lose_more_than_other_models(name, error, warns):
    net = torch.nn.Sequential(torch.nn.Upsample(scale_factor=4, mode='bicubic'), torch.nn.BatchNorm2d(3))
    torch.nn.init.constant_(net[1].bias, error)
    data = {'name': 'a', 'type': 'ClipDataset', 'dataroot_gt': 'gt', 'io_backend': {'type': 'disk'}}
    opt = {'scale': 4, 'network_g': {'type': 'MSRResNet'}, 'path': {'pretrain_network_g': f'{name}.pth'}}
    start = check_starting_point({**opt, 'datasets': {'train': {**data, 'num_frame': 1, 'gt_size': 128}}}, net)
    assert ['worse than bicubic' in each for each in start.warnings] == [True] * warns


def gray_pair(lq, truth):
    return Pair(torch.from_numpy(lq).float().div(255)[None, None], truth.astype(np.float32))


def compare(pairs, net=None, **options):
    opt = {'scale': 1, 'network_g': {'type': 'Own'}, 'path': {}, 'datasets': {'train': {'dataroot_lq': 'lq'}}}
    return compare_pairs(opt | options, 'train', pairs, net)


CROPS = [PHOTO[top : top + 96, left : left + 96, 1] for top, left in ((0, 0), (0, 96), (96, 0), (96, 96), (48, 48))]


@pytest.mark.parametrize(('num_wrong', 'warns'), [(0, False), (2, False), (3, True), (4, True)])
def test_most_pairs_decide_whether_the_frames_match(num_wrong, warns):
    pairs = [gray_pair(CROPS[index - 2 * (index < num_wrong)], truth) for index, truth in enumerate(CROPS)]
    assert ['same frames' in each for each in compare(pairs).warnings] == [True] * warns


@pytest.mark.parametrize('errors', [(0, 10, 20, 30, 40), (0, 0, 0, 5, 40)])
def test_gain_is_the_median_over_the_pairs(errors):
    class Brightens(torch.nn.Module):
        def forward(self, frame):
            return frame + remaining.pop() / 255

    remaining = list(errors)
    gain = compare([gray_pair(each // 2, each // 2) for each in CROPS], Brightens()).gain
    assert gain == pytest.approx(10 * np.log10(25 / (25 + errors[2] ** 2)), abs=0.01)


@pytest.mark.parametrize('fill', [0, 255, 'noise'])
@pytest.mark.parametrize('num_strokes', [4, 10])
def test_masked_inputs_show_the_same_frames(fill, num_strokes):
    rng, pairs = np.random.default_rng(0), []
    for crop in CROPS:
        truth, mask = crop // 4 + 96, np.zeros_like(crop)  # the masks have more contrast than the picture
        for _ in range(num_strokes):
            cv2.line(mask, *(rng.integers(0, 96, 2).tolist() for _ in 'ab'), 1, 10)
        pairs.append(
            gray_pair(np.where(mask, rng.integers(0, 99, mask.shape) if fill == 'noise' else fill, truth), truth)
        )
    assert not compare(pairs).warnings


@pytest.mark.parametrize(('name', 'warns'), [('plain', True), ('x4.0_ESRGAN_test', False)])
def test_run_name_can_indicate_a_gan(name, warns):
    net = torch.nn.BatchNorm2d(1)
    torch.nn.init.constant_(net.bias, 4 / 255)  # 10 log10(25 / (25 + 16)) = -2.1 dB
    assert bool(compare([gray_pair(each // 2, each // 2) for each in CROPS], net, name=name).warnings) == warns


@pytest.mark.parametrize('scale', [1, 2])
def test_scale_comes_from_the_pairs_which_are_checked_without_a_model(scale, host_log):
    for clip in 'ab':
        film(f'lq/{clip}', scale=scale, start=1)
    assert dlvr('options new o --gt gt --lq lq') == 0
    assert read_options(Path('o/1_pretrain.yml'))['scale'] == scale
    assert '1 frame early' in host_log[-1]
    for flags in ('--lq lq', f'--scale {scale}'):
        assert dlvr(f'options new p --gt gt --finetune footage {flags}') == 1
        assert ('footage_x2' if scale == 2 else 'omit --finetune') in host_log[-1]


def test_held_out_clip_has_detail_and_motion(host_log):
    film('gt/c_still', speed=0)
    film('gt/d_credits', image=cv2.putText(0 * PHOTO, 'End', (70, 100), 0, 1, (255, 255, 255)))
    film('gt/e_black', image=np.zeros_like(PHOTO))
    assert dlvr('options new o --gt gt') == 0
    assert read_options(Path('o/3_test.yml'))['datasets']['test']['clips'] == ['b']
    assert dlvr('options new p --gt gt --val-clips e_black') == 0
    assert any('e_black has almost no detail' in line for line in host_log)


def test_default_depth_of_basicvsr_is_kept(monkeypatch):
    monkeypatch.setattr('dlvr_plugin.runs.checks.start_crops._NUM_PAIRS', 1)
    network = {'type': 'BasicVSR', 'num_feat': 4}
    torch.save({'params': build_network(network).state_dict(), 'description': {'network': network}}, 'net.pth')
    assert dlvr('options new o --gt gt --finetune net.pth --method paper --degradation BI') == 0
    assert read_options(Path('o/2_test.yml'))['network_g'] == network


@pytest.mark.parametrize('loss', ['LearnedPerceptualLoss', 'AntialiasingLoss'])
@pytest.mark.parametrize(
    ('scale', 'given', 'warns'), [(3, {}, False), (3, {'grid_period': 4}, True), (3, {'grid_period': 3}, False)]
)
def test_grid_period_must_fit_the_scale(loss, scale, given, warns):
    problems = find_doubtful_conflicts({'scale': scale, 'train': {'perceptual_opt': {'type': loss, **given}}})
    assert [f'grid_period: {scale}' in each.message for each in problems] == [True] * warns


def test_network_that_cannot_be_checked_causes_only_a_warning():
    assert dlvr('options new o --gt gt') == 0
    (warning,) = check_starting_point(read_options(Path('o/1_pretrain.yml')), torch.nn.Linear(1, 1)).warnings
    assert 'could not be compared' in warning
