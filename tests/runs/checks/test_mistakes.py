"""Mistakes in included option files. Both entry points name each one, and none ends in a traceback or in silence."""

import os

import pytest

from tests.runs.checks.workspace import (
    NO_VAL,
    SCRATCH,
    SMALL_EDVR,
    VIMEO,
    VIMEO_TEST,
    VIMEO_TRAIN,
    included_file,
)

WARNS, STOPS = 0, 1  # the exit codes
LOOSE = {'path.strict_load_g': False}
SEVEN_FRAMES = {f'{each}.num_frame': 7 for each in ('network_g', 'datasets.train', 'datasets.val')} | LOOSE
DEBLURRING = {'scale': 1, 'datasets.train.dataroot_lq': 'datasets/REDS/train_sharp.lmdb', **SCRATCH, **NO_VAL}
HR_IN = {'network_g.hr_in': True, 'network_g.with_predeblur': True}
GAN = {'model_type': 'VideoGANModel', 'network_d': {'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 4}}
GAN |= {'train.optim_d': {'type': 'Adam', 'lr': 1e-4}, 'train.gan_opt': {'type': 'GANLoss', 'gan_type': 'vanilla'}}
RECURRENT = {'host_model': 'VideoRecurrentModel', 'network_g': {'type': 'RRN', 'num_feat': 8, 'num_block': 1}}
L1 = {'train.pixel_opt': {'type': 'L1Loss'}, 'train.perceptual_opt': None}


def undeclared(**arguments):
    network = {'type': 'UndeclaredWindowNet', **arguments}
    return {'imports': ['datasets/start_check_classes.py'], 'network_g': network, 'model_type': 'VideoBaseModel'}


def undeclared_test(**arguments):
    return {**undeclared(**arguments), 'path.pretrain_network_g': 'datasets/undeclared.pth'}


MISTAKES = {
    # The sample does not fit the network.
    'dataset with 7 frames': ('paper', {'datasets.train.num_frame': 7}, STOPS, ['datasets.train.num_frame', 'be 5']),
    'stock dataset with 3 frames': ('stock', {'datasets.train.num_frame': 3}, STOPS, ['num_frame', 'be 5', 'got 3']),
    'validation with 3 frames': ('mixed', {'datasets.val.num_frame': 3}, STOPS, ['datasets.val.num_frame', 'be 5']),
    'stock validation with 3 frames': ('stock', {'datasets.val.num_frame': 3}, STOPS, ['val.num_frame', 'be 5']),
    'stock test with 7 frames': ('stock test', {'datasets.test.num_frame': 7}, STOPS, ['test.num_frame', 'be 5']),
    'dataset that ignores num_frame': ('mixed', {'datasets.train': VIMEO_TRAIN}, STOPS, ['Vimeo90K', '7 frames']),
    'gt_size 50': ('stock', NO_VAL | {'datasets.train.gt_size': 50}, STOPS, ['gt_size', '4']),
    'scale 1 without hr_in': ('mixed', DEBLURRING, STOPS, ['scale', 'hr_in', 'with_predeblur']),
    'gt_size 72 with hr_in': ('mixed', DEBLURRING | HR_IN | {'datasets.train.gt_size': 72}, STOPS, ['gt_size', '16']),
    'hr_in without predeblur': ('mixed', DEBLURRING | {'network_g.hr_in': True}, STOPS, ['hr_in', 'with_predeblur']),
    'one input channel': ('mixed', SCRATCH | {'network_g.num_in_ch': 1}, STOPS, ['num_in_ch', '3 channels']),
    'one input channel in the step': ('paper', SCRATCH | NO_VAL | {'network_g.num_in_ch': 1}, STOPS, ['num_in_ch']),
    'groups that do not divide': ('stock', SCRATCH | {'network_g.deformable_groups': 5}, STOPS, ['deformable_groups']),
    'center outside the window': ('test', {'network_g.center_frame_idx': 5}, STOPS, ['center_frame_idx', '~']),
    'undeclared length': (
        'mixed',
        SCRATCH | NO_VAL | undeclared(frames=3),
        STOPS,
        ['train.num_frame: 5', '9 channels'],
    ),
    'undeclared stride': ('mixed', SCRATCH | NO_VAL | undeclared(stride=8), STOPS, ['gt_size', '(1, 5, 3, 12, 12)']),
    # The output does not fit the ground truth.
    'hr_in for small input': ('test', SCRATCH | HR_IN, STOPS, ['24x24', '96x96', 'scale']),
    'ground truth as input': (
        'stock test',
        {'datasets.test.dataroot_lq': 'datasets/REDS4/GT'},
        STOPS,
        ['dataroot_lq', '384x384'],
    ),
    'gray output, our loss': ('mixed', SCRATCH | NO_VAL | undeclared(channels=1), WARNS, ['channels', 'num_out_ch']),
    'gray output, L1': ('stock', SCRATCH | NO_VAL | undeclared(channels=1), WARNS, ['L1Loss', 'broadcast', 'channels']),
    'undeclared length in a test': ('test', undeclared_test() | {'datasets.test.num_frame': 7}, STOPS, ['frame: 7']),
    'gray output in a test': ('test', undeclared_test(channels=1), STOPS, ['different channels']),
    'windows for a discriminator': ('mixed', GAN | NO_VAL, STOPS, ['network_d', 'gt_frames: middle']),
    'crops of another size for a discriminator': (
        'stock',
        GAN | NO_VAL | {'network_d': {'type': 'VGGStyleDiscriminator', 'num_in_ch': 3, 'num_feat': 4}},
        STOPS,
        ['network_d', 'datasets.train.gt_size', 'input_size'],
    ),
    'image loss after the phase of T': (
        'paper',
        RECURRENT
        | SCRATCH
        | NO_VAL
        | {'train.perceptual_opt': {'type': 'L1Loss'}, 'train.init_t_iters': 9999}
        | {'train.total_iter': 10000},
        STOPS,
        ['perceptual_opt', 'two values'],
    ),
    # The checkpoint does not supply the network.
    'few tensors in training': ('stock', LOOSE | {'network_g.num_feat': 16}, WARNS, ['of the 156', 'from scratch']),
    'few tensors in a test': ('test', LOOSE | {'network_g.num_feat': 16}, STOPS, ['of the 156', 'random']),
    'one block is missing': ('test', LOOSE | {'network_g.num_reconstruct_block': 17}, STOPS, ['156 of the 160']),
    'surplus blocks': ('test', LOOSE | {'network_g.num_reconstruct_block': 10}, STOPS, ['12 layers', 'reconstruction']),
    'no tensors, channels last': (
        'mixed',
        LOOSE | {'path.pretrain_network_g': 'ovd-s-pixel', 'train.channels_last': True},
        STOPS,
        ['0 of the 156'],
    ),
    'no tensors': ('test', LOOSE | {'path.pretrain_network_g': 'ovd-s-pixel'}, STOPS, ['0 of the 156', 'network_g']),
    'no checkpoint': ('test', SCRATCH, STOPS, ['pretrain_network_g', 'random weights']),
    # The run works, but compares the wrong frames.
    'seven frames, center 2': ('paper', SEVEN_FRAMES | {'network_g.center_frame_idx': 2}, STOPS, ['center_frame_idx']),
    'test with center 4': ('test', {'network_g.center_frame_idx': 4}, STOPS, ['center_frame_idx', 'is 4', '~']),
    'damaged weights': ('mixed', {'path.pretrain_network_g': 'datasets/bright.pth'}, WARNS, ['worse than bicubic']),
    'another degradation': ('test', {'datasets.test.dataroot_lq': 'datasets/REDS4/BDx4'}, WARNS, ['too far', 'BD']),
    'delayed input': ('test', {'datasets.test.dataroot_lq': 'datasets/REDS4/late_x4'}, WARNS, ['1 frame early']),
    'delayed validation': ('mixed', {'datasets.val.dataroot_lq': 'datasets/REDS4/late_x4'}, WARNS, ['val.dataroot_lq']),
    'input of another clip': (
        'stock test',
        {'datasets.test.dataroot_lq': 'datasets/REDS4/other_x4'},
        WARNS,
        ['dataroot_lq', 'same frames'],
    ),
    # A score would not mean what its name says.
    'Vimeo-90K with tOF': ('test', {'datasets.test': VIMEO_TEST}, WARNS, ['val.metrics.tof', 'ClipTestDataset']),
    'Vimeo-90K, best by tOF': ('paper', {'datasets.val': VIMEO_TEST, 'val.keep_best': 'tof'}, STOPS, ['keep_best']),
    'nested clips with one name': (
        'test',
        {f'datasets.test.{key}': VIMEO[key] for key in ('dataroot_gt', 'dataroot_lq', 'meta_info_file')},
        STOPS,
        ['0001', 'ClipTestDataset'],
    ),
}


@pytest.mark.extended
@pytest.mark.parametrize(('kind', 'changes', 'code', 'words'), MISTAKES.values(), ids=MISTAKES)
def test_mistake_is_named(entry_point, real_data, problems, request, kind, changes, code, words):
    exit_code = entry_point(included_file(kind, real_data, changes))
    if report := os.environ.get('DLVR_TEST_MESSAGES'):
        with open(report, 'a', encoding='utf-8') as file:
            print(request.node.callspec.id, exit_code, *problems, sep='\n  ', file=file)
    assert exit_code == code, problems
    assert any(all(word in message for word in words) for message in problems[-1 if code else 0 :]), problems
    assert not any('a bug' in message for message in problems)


@pytest.mark.extended
@pytest.mark.parametrize(
    ('kind', 'changes'),
    [
        *((kind, {}) for kind in ('paper', 'mixed', 'stock', 'test', 'stock test')),
        ('paper', SCRATCH),
        ('paper', SEVEN_FRAMES),
        ('mixed', {'train.pixel_opt': {'type': 'AntialiasingLoss', 'l1_weight': 1.0}}),
        ('mixed', DEBLURRING | HR_IN),
        ('mixed', SCRATCH | undeclared(keeps_time=True)),
        ('mixed', SCRATCH | NO_VAL | L1 | undeclared(keeps_time=True)),
        ('mixed', {'path.pretrain_network_g': 'datasets/first_release.pth'}),
        ('test', {'network_g': {'type': 'EDVR', **SMALL_EDVR, 'center_frame_idx': 2}}),
        ('test', undeclared_test()),
    ],
    ids=lambda value: ' '.join(value) if isinstance(value, dict) else None,
)
def test_correct_file_causes_no_warning(entry_point, real_data, problems, kind, changes):
    assert (entry_point(included_file(kind, real_data, changes)), problems) == (0, [])


@pytest.mark.extended
@pytest.mark.parametrize(
    ('kind', 'changes', 'is_advised'),
    [
        ('stock', {'network_g.num_reconstruct_block': 17}, True),
        ('stock', {'network_g.num_feat': 16}, False),
        ('test', {'network_g.num_reconstruct_block': 17}, False),
    ],
)
def test_loose_loading_is_advised_only_for_training_with_most_tensors(
    entry_point, real_data, problems, kind, changes, is_advised
):
    assert entry_point(included_file(kind, real_data, changes)) == STOPS
    assert ('strict_load_g: false' in problems[-1]) == is_advised
