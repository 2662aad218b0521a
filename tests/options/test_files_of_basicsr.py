"""Valid BasicSR option files are accepted, ignored keys cause warnings, and misspelled keys are rejected.

Each test case consists of changes to a base file, and the expected error text or the keys that cause a warning.
"""

import pytest

from dlvr_plugin.options.yaml_reader import OptionsError
from dlvr_plugin.runs.checks.option_values import check_options, find_warnings
from tests.helpers import video_test_set
from tests.options.examples import CLIPS, GAN, read

VIMEO = {
    **CLIPS,
    'datasets.train.type': 'Vimeo90KRecurrentDataset',
    'datasets.train.val_partition': None,
    'datasets.train.test_mode': None,
    'datasets.train.num_frame': -1,
    'datasets.train.random_reverse': False,
    'datasets.train.flip_sequence': True,
}
CLIPS_GAN = {**CLIPS, **GAN, 'model_type': 'VideoRecurrentGANModel', 'train.flow_lr_mul': None, 'train.lr_flow': 0.0}
VIMEO_TEST = {
    'name': 'Vimeo90K', 'type': 'VideoTestVimeo90KDataset', 'dataroot_gt': 'HR', 'dataroot_lq': 'LR',
    'meta_info_file': 'clips.txt', 'cache_data': False, 'io_backend': {'type': 'disk'}, 'num_frame': 7,
}  # fmt: skip
VID4 = {**VIMEO_TEST, 'name': 'Vid4', 'type': 'VideoTestDataset', 'padding': 'reflection_circle'}
TEST = {'train': None, 'logger': None, 'datasets.train': None, 'datasets.val': None, 'val.val_freq': None}
TEST_OF_CLIPS = {**CLIPS, **{key: None for key in CLIPS if key.startswith(('train', 'datasets'))}, **TEST}


@pytest.mark.parametrize(
    ('changes', 'ignored'),
    [
        ({}, []),
        ({**GAN, 'model_type': 'ESRGANModel', 'network_d.type': 'UNetDiscriminatorSN_basicsr'}, []),
        ({**GAN, 'model_type': 'SRGANModel'}, []),
        (CLIPS, []),
        (CLIPS_GAN, []),
        ({**CLIPS_GAN, 'datasets.train.dataroot_flow': 'flow'}, ['datasets.train.dataroot_flow']),
        (VIMEO, []),
        ({**VIMEO, 'datasets.train.interval_list': [1]}, ['datasets.train.interval_list']),
        ({**TEST_OF_CLIPS, 'datasets.test_1': VIMEO_TEST, 'val.center_frame_only': True, 'val.flip_seq': True}, []),
        ({**TEST, 'datasets.test': {**VIMEO_TEST, 'padding': 'replicate'}, 'model_type': 'EDVRModel',
          'network_g': {'type': 'EDVR', 'num_feat': 8, 'num_frame': 7}}, ['datasets.test.padding']),
        ({**TEST, 'datasets.test': VID4, 'network_g': {'type': 'TOFlow'}, 'model_type': 'VideoBaseModel',
          'save_img': True, 'suffix': 'x', 'crop_border': 4}, []),
        ({'datasets.train.use_shuffle': True}, []),
        ({**VIMEO, 'datasets.train.use_shuffle': True}, []),
        ({**CLIPS, 'datasets.val': {**CLIPS['datasets.val'], 'type': 'ClipTestDataset', 'use_shuffle': False,
          'num_worker_per_gpu': 1, 'batch_size_per_gpu': 1, 'dataset_enlarge_ratio': 1, 'prefetch_mode': None}}, []),
        ({'datasets.val.color': 'n', 'datasets.val.cache_data': False}, ['datasets.val.cache_data']),
        ({'val.metrics.niqe': {'type': 'calculate_niqe', 'crop_border': 4, 'test_y_channel': False}},
         ['val.metrics.niqe.test_y_channel']),
        ({**GAN, 'path.pretrain_network_d': 'net_d.pth', 'train.tsa_iter': 5, 'train.perceptual_opt': None},
         ['train.optim_d', 'train.gan_opt', 'train.tsa_iter', 'network_d', 'path.pretrain_network_d']),
    ],
)  # fmt: skip
def test_basicsr_configs_load_with_unused_key_warnings(changes, ignored):
    document = read(changes)
    check_options(document, is_train='train' in document.value)
    warnings = find_warnings(document, is_train='train' in document.value)
    assert {each.split(': ')[1] for each in warnings} == set(ignored)
    assert all('no effect' in each for each in warnings)


@pytest.mark.parametrize(
    ('changes', 'pattern'),
    [
        ({'datasets.train.use_flip': True}, 'datasets.train.use_flip: unknown option. Did you mean use_hflip?'),
        ({'datasets.train.use_crop': True}, 'datasets.train.use_crop: unknown option. Valid options'),
        ({'datasets.train.use_shufle': True}, 'datasets.train.use_shufle: unknown option. Valid options'),
        ({'datasets.train.batch_size': 4}, 'batch_size: unknown option. Did you mean batch_size_per_gpu?'),
        ({**CLIPS, 'train.fix_iter': 50}, 'train.fix_iter: .*renamed.*fix_flow'),
        ({'path.pretrain_model_g': 'x.pth'}, 'path.pretrain_model_g: .*renamed.*pretrain_network_g'),
        ({'path.strict_load': False}, 'path.strict_load: unknown option. Did you mean strict_load_g?'),
        ({'train.discriminative_opt': {}}, 'train.discriminative_opt: .*not supported.*SRModel'),
        ({'model_type': 'BasicVSRModel'}, 'model_type: .*renamed.*VideoRecurrentModel'),
        ({'model_type': 'RealESRGANModle'}, 'Did you mean RealESRGANModel?'),
        ({**GAN, 'model_type': 'SRGANModel', 'network_d.type': 'UNetDiscriminatorSM'}, 'mean UNetDiscriminatorSN?'),
        ({'model_type': 'SRGANModel'}, 'network_d: is missing'),
        ({'model_type': 'VideoGANModel'}, 'train.optim_d: is missing'),
        ({**CLIPS_GAN, 'train.fix_flow': None}, 'train.fix_flow: is missing'),
        ({**GAN, 'model_type': 'SRGANModel', 'train.gan_opt.gan_type': 'vanila'}, 'Did you mean vanilla?'),
        ({**VIMEO, 'datasets.train.num_frame': 'all'}, 'datasets.train.num_frame: .*an integer'),
    ],
)  # fmt: skip
def test_misspelled_renamed_and_missing_keys_are_rejected(changes, pattern):
    document = read(changes)
    with pytest.raises(OptionsError, match=pattern):
        check_options(document, is_train=True)


def test_toflow_config_accepts_scale_option(clip_root):
    """TOFlow takes frames that are already upscaled, but BasicSR's option file still specifies the scale."""
    clips = {**video_test_set(clip_root, 7), 'dataroot_lq': str(clip_root / 'GT')}
    network = {'model_type': 'VideoBaseModel', 'network_g': {'type': 'TOFlow'}}
    check_options(read({**TEST, **network, 'datasets.test': clips}), is_train=False)
