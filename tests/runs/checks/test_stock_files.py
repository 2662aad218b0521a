"""The start check in files without the plugin's classes, for which BasicSR's scripts keep their own loops."""

import sys

import pytest

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.data import stock_listing
from tests.own_classes import forgetting_classes
from tests.runs.checks.workspace import NO_VAL, REMOVED, SCRATCH, included_file

pytestmark = pytest.mark.extended
IMAGES = {'name': 'images', 'type': 'PairedImageDataset', 'io_backend': {'type': 'disk'}}
IMAGES |= {'dataroot_gt': 'datasets/REDS4/odd/000', 'dataroot_lq': 'datasets/REDS4/odd_x4/000'}
CROPS = {'gt_size': 32, 'use_hflip': True, 'use_rot': True, 'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1}
IMAGE_NET = SCRATCH | {'model_type': 'SRModel', 'network_g': {'type': 'MSRResNet', 'num_feat': 4, 'num_block': 1}}
OTHERS = {'dataroot_gt': 'datasets/REDS4/GT/000', 'dataroot_lq': 'datasets/REDS4/BIx4/000'}
IMAGE_RUN = IMAGE_NET | {'datasets.train': IMAGES | CROPS | OTHERS, 'datasets.val': IMAGES}
CLIPS = {'datasets.test.type': 'VideoRecurrentTestDataset', 'datasets.test.cache_data': True}
RECURRENT = {'model_type': 'VideoRecurrentModel'}
UNCACHED = SCRATCH | RECURRENT | {'network_g': {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}}
UNCACHED |= {'datasets.val.type': 'VideoRecurrentTestDataset', 'datasets.val.cache_data': False}
UNCACHED |= {'train.total_iter': 0}
CUSTOM_CLASSES = """
import numpy as np
import torch
from basicsr.archs.edvr_arch import EDVR
from basicsr.data.video_test_dataset import VideoTestDataset
from basicsr.models.video_base_model import VideoBaseModel
from basicsr.utils.registry import ARCH_REGISTRY, DATASET_REGISTRY, LOSS_REGISTRY, MODEL_REGISTRY

NOISE = np.random.RandomState()

@DATASET_REGISTRY.register()
class NoisyDataset(VideoTestDataset):
    __module__ = 'basicsr.data.noisy_dataset'  # as in a fork

    def __init__(self, opt):
        super().__init__(opt)
        NOISE.seed(0)

    def __getitem__(self, index):
        sample = super().__getitem__(index)
        return {**sample, 'lq': sample['lq'] + 0.02 * NOISE.randn()}

@MODEL_REGISTRY.register()
class Darkens(VideoBaseModel):
    def test(self):
        super().test()
        self.output -= 0.3

@ARCH_REGISTRY.register()
class Wraps(torch.nn.Module):
    def __init__(self, **options):
        super().__init__()
        self.net = EDVR(**options)
        self.state_dict, self.load_state_dict = self.net.state_dict, self.net.load_state_dict
        self.forward = self.net.forward

@ARCH_REGISTRY.register()
class Sparse(EDVR):
    def __init__(self, **options):
        super().__init__(**options)
        self.register_buffer('graph', torch.eye(3).to_sparse())

@LOSS_REGISTRY.register()
class NeedsGradient(torch.nn.Module):
    __module__ = 'basicsr.losses.gradient_loss'

    def forward(self, output, gt):
        return torch.autograd.grad(output.pow(3).mean(), output, create_graph=True)[0].mean()
"""


@pytest.fixture
def custom_classes(tmp_path):
    (tmp_path / 'own.py').write_text(CUSTOM_CLASSES)
    with forgetting_classes(tmp_path):
        load_user_classes([str(tmp_path / 'own.py')])
        yield


@pytest.mark.parametrize(
    ('kind', 'changes', 'words'),
    [
        ('stock test', RECURRENT, 'Set model_type: VideoBaseModel.'),
        ('stock test', CLIPS, 'Set datasets.test.type: VideoTestDataset.'),
        ('stock test', CLIPS | {'model_type': 'SRModel'}, 'VideoBaseModel and datasets.test.type'),
        ('stock test', CLIPS | RECURRENT | {'val.center_frame_only': True}, 'val.center_frame_only must be false'),
        ('stock test', IMAGE_NET | {'model_type': 'EDVRModel', 'datasets.test': IMAGES}, 'Set model_type: SRModel.'),
        ('stock test', IMAGE_NET | {'datasets.test': {**IMAGES, 'type': 'SingleImageDataset'}}, 'no ground truth'),
        ('stock test', IMAGE_NET | {'datasets.test': IMAGES, 'scale': 2}, 'Check that scale (2)'),
        ('stock test', CLIPS | {'datasets.test.cache_data': False}, 'datasets.test.'),
        ('stock test', {'datasets.test.padding': 'reflect'}, 'datasets.test.padding'),
        ('stock test', {'val.metrics.psnr.crop_border': REMOVED}, 'val.metrics.psnr.crop_border'),
        ('stock test', {'val.suffix': REMOVED}, 'val.suffix'),
        ('stock', {'val.save_img': True}, 'val.save_img must be false'),
        ('stock', {'datasets.train.num_frame': 4}, 'datasets.train.num_frame'),
        ('stock', IMAGE_RUN | {'datasets.train.gt_size': 128}, 'Lower datasets.train.gt_size'),
        ('stock', IMAGE_RUN | NO_VAL | {'scale': 2}, 'Check scale'),
    ],
    ids=lambda value: value if isinstance(value, str) else '',
)
def test_failure_ends_with_the_option_to_change(pipeline, real_data, problems, monkeypatch, kind, changes, words):
    monkeypatch.setattr(sys, 'excepthook', sys.__excepthook__)
    with pytest.raises(Exception) as caught:  # noqa: PT011 (BasicSR raises many types)
        pipeline(included_file(kind, real_data, changes))
    sys.excepthook(caught.type, caught.value, caught.tb)
    assert words in problems[-1]


def test_training_warns_of_a_validation_that_will_fail(pipeline, real_data, problems):
    changes = {key.replace('.test.', '.val.'): value for key, value in CLIPS.items()}
    with pytest.raises(UserError, match='whole clips'):
        pipeline(included_file('stock', real_data, changes))
    assert 'The first validation will fail' in problems[0]


@pytest.mark.parametrize(
    ('changes', 'words'),
    [
        (IMAGE_RUN | {'val.metrics.psnr': {'type': 'calculate_psnr'}}, 'val.metrics.psnr.crop_border'),
        (IMAGE_RUN | {'val.metrics.psnr.type': 'psnr'}, 'val.metrics.psnr.type'),
        (IMAGE_RUN | {'val.metrics.psnr.input_order': 'RGB'}, 'input_order'),
        ({'datasets.val.padding': 'reflect'}, 'datasets.val.padding'),
        (
            {'datasets.val.dataroot_gt': 'datasets/REDS4/odd', 'datasets.val.dataroot_lq': 'datasets/REDS4/odd_x4'},
            '22x',
        ),
        (UNCACHED, 'datasets.val.cache_data'),
    ],
    ids=lambda value: value if isinstance(value, str) else '',
)
def test_validation_mistake_is_named_at_the_start_and_at_the_failure(pipeline, real_data, problems, changes, words):
    with pytest.raises(UserError, match=words):
        pipeline(included_file('stock', real_data, {'train.total_iter': 1, **changes}))
    assert (words in problems[0], 'The first validation will fail' in problems[0]) == (True, True)


@pytest.mark.parametrize('kind', ['PairedImageDataset', 'RealESRGANPairedDataset'])
def test_unrelated_training_pairs_are_reported(pipeline, real_data, problems, kind):
    data = {'dataroot_gt': 'datasets/REDS4/GT/000', 'dataroot_lq': 'datasets/REDS4/other_x4/000', 'gt_size': 96}
    changes = {'datasets.train': IMAGES | CROPS | data | {'type': kind}}
    pipeline(included_file('stock', real_data, IMAGE_NET | NO_VAL | changes))
    assert ['same frames' in each for each in problems] == [True]


def test_model_that_pads_its_input_gets_no_warning(pipeline, real_data, problems):
    network = {'type': 'SwinIR', 'upscale': 4, 'img_size': 8, 'window_size': 4, 'embed_dim': 4, 'depths': [1]}
    network |= {'num_heads': [1], 'upsampler': 'pixelshuffledirect'}
    pipeline(included_file('stock', real_data, IMAGE_RUN | {'model_type': 'SwinIRModel', 'network_g': network}))
    assert problems == []


def test_image_sets_are_listed_once_and_saved_apart(pipeline, real_data, tmp_path, monkeypatch, host_log):
    find_pairs, calls = stock_listing._pair_folders, []
    monkeypatch.setattr(stock_listing, '_pair_folders', lambda *args: calls.append(args) or find_pairs(*args))
    pipeline(included_file('stock', real_data, IMAGE_RUN | {'datasets.val_2': IMAGES, 'val.save_img': True}))
    assert (len(calls), len(list(tmp_path.glob('experiments/run/visualization/**/*.png')))) == (3, 14)
    assert not any('skips the comparison' in line for line in host_log)


@pytest.mark.usefixtures('custom_classes')
def test_dataset_with_its_own_generator_keeps_its_scores(pipeline, real_data, monkeypatch, host_log):
    for _ in ('with the check', 'without it'):
        pipeline(included_file('stock test', real_data, {'datasets.test.type': 'NoisyDataset'}))
        monkeypatch.setattr('dlvr_plugin.basicsr_integration.scripts.script_run.check_start', lambda *_, **__: None)
    first, second = (line for line in host_log if '# psnr' in line)
    assert first == second
    assert not any('skips the comparison' in line for line in host_log)


@pytest.mark.usefixtures('custom_classes')
def test_model_that_converts_the_output_gets_no_warning(pipeline, real_data, problems):
    changes = {'model_type': 'Darkens', 'path.pretrain_network_g': 'datasets/bright.pth'}
    pipeline(included_file('stock test', real_data, changes))
    assert problems == []


@pytest.mark.usefixtures('custom_classes')
@pytest.mark.parametrize(
    ('kind', 'changes'),
    [
        ('stock test', {'network_g.type': 'Wraps'}),
        ('paper', SCRATCH | {'network_g.type': 'Sparse'}),
        ('paper', {'train.pixel_opt': {'type': 'NeedsGradient'}}),
    ],
    ids=str,
)
def test_unusual_class_runs_without_a_warning(pipeline, real_data, problems, kind, changes):
    pipeline(included_file(kind, real_data, changes))
    assert problems == []
