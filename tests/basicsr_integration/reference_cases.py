"""Tiny training and test options for each of BasicSR's restoration models and datasets."""

from copy import deepcopy

from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lq, read_options

SIDE = 144  # BasicVSR's flow network needs more than 32 input pixels
ADAM = {'type': 'Adam', 'lr': 1e-3, 'eps': 1e-3}  # with a small eps, rounding decides the sign of some updates
IMAGE = {'type': 'MSRResNet', 'num_feat': 4, 'num_block': 1}
SWIN = {'type': 'SwinIR', 'upscale': 4, 'img_size': 8, 'window_size': 8, 'depths': [1], 'num_heads': [1]}
SWIN |= {'embed_dim': 4, 'upsampler': 'pixelshuffledirect'}
EDVR = {'type': 'EDVR', 'num_feat': 8, 'num_frame': 3, 'deformable_groups': 1}
EDVR |= {'num_extract_block': 1, 'num_reconstruct_block': 1}
RECURRENT = {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1}
FACE = {'type': 'HiFaceGAN', 'num_feat': 2, 'crop_size': 64, 'norm_g': 'spectralspadebatch3x3', 'is_train': False}
CASES = [  # the model, the generator, the training set and the test set
    ('SRModel', IMAGE, 'PairedImage', 'SingleImage'),
    ('SRGANModel', IMAGE, 'PairedImage', 'PairedImage'),
    ('ESRGANModel', IMAGE, 'PairedImage', 'PairedImage'),
    ('SwinIRModel', SWIN, 'PairedImage', 'PairedImage'),
    ('HiFaceGANModel', FACE, 'PairedImage', 'PairedImage'),
    ('RealESRNetModel', IMAGE, 'RealESRGANPaired', 'PairedImage'),
    ('RealESRGANModel', IMAGE, 'RealESRGAN', 'PairedImage'),
    ('EDVRModel', EDVR, 'REDS', 'VideoTest'),
    ('VideoBaseModel', EDVR, 'Vimeo90K', 'VideoTestVimeo90K'),
    ('VideoGANModel', EDVR, 'REDS', 'VideoTestDUF'),
    ('VideoRecurrentModel', RECURRENT, 'Vimeo90KRecurrent', 'VideoTestVimeo90K'),
    ('VideoRecurrentGANModel', RECURRENT, 'REDSRecurrent', 'VideoRecurrentTest'),
]


def write_data(root):
    make_clip(root / 'REDS/GT/001', 100, (SIDE, SIDE))
    make_clip(root / 'faces', 2, (64, 64))
    for seed, clip in enumerate(('0001', '0002')):
        make_clip(root / 'Vid4/GT' / clip, 3, (SIDE, SIDE), seed=seed)
        make_clip(root / 'Vimeo90K/GT/00001' / clip, 7, (SIDE, SIDE), seed=seed)
    for part in ('REDS/{}', 'Vid4/{}', 'Vimeo90K/{}/00001'):
        make_lq(root / part.format('GT'), root / part.format('X4'))
    for frame in list(root.glob('Vimeo90K/**/*.png')):
        frame.rename(frame.with_stem(f'im{int(frame.stem) + 1}'))
    (root / 'REDS/meta.txt').write_text('001 100 (144,144,3)\n')
    (root / 'Vimeo90K/meta.txt').write_text('00001/0001 7 (144,144,3)\n00001/0002 7 (144,144,3)\n')
    (root / 'images.txt').write_text('00000000.png\n00000001.png\n')


def dataset_options(root, kind, network):
    name = next((each for each in ('REDS', 'Vimeo90K') if each in kind), 'Vid4')
    clip = '0001' if 'Image' in kind or 'ESRGAN' in kind else ''
    gt, lq = (str(root / 'faces' if network is FACE else root / name / part / clip) for part in ('GT', 'X4'))
    options = {'name': name, 'type': f'{kind}Dataset', 'io_backend': {'type': 'disk'}, 'num_frame': 3}
    options |= {'dataroot_gt': gt, 'dataroot_lq': lq}
    if name != 'Vid4':
        options['meta_info_file'] = str(root / name / 'meta.txt')
    return options


def options_of(root, model, network, train_kind, test_kind):
    """Return the options of a training run, and of a test of its result."""
    opt = {'name': model, 'model_type': model, 'scale': 1 if network is FACE else 4, 'num_gpu': 0, 'manual_seed': 0}
    opt['network_g'] = network
    data = dataset_options(root, test_kind, network) | {'padding': 'replicate', 'use_duf_downsampling': True}
    metrics = None if test_kind == 'SingleImage' else {'psnr': {'type': 'calculate_psnr', 'crop_border': 2}}
    test = opt | {
        'datasets': {'test': data | {'cache_data': 'Recurrent' in test_kind}},
        'path': {'pretrain_network_g': str(root / f'reference/experiments/{model}/models/net_g_latest.pth')},
        'val': {'save_img': True, 'suffix': None, 'metrics': metrics, 'center_frame_only': 'Vimeo' in test_kind},
    }
    data = dataset_options(root, train_kind, network) | {'gt_size': SIDE if network is RECURRENT else 64}
    data |= dict.fromkeys(('use_hflip', 'use_rot', 'random_reverse'), True) | {'flip_sequence': False}
    data |= {'val_partition': 'REDS4', 'test_mode': False, 'interval_list': [1], 'dataroot_flow': None}
    data |= {'batch_size_per_gpu': 1, 'num_worker_per_gpu': 0}
    train = {'optim_g': dict(ADAM), 'scheduler': {'type': 'MultiStepLR', 'milestones': [1], 'gamma': 0.5}}
    train |= {
        'total_iter': 2,
        'fix_flow': 9,
        'lr_flow': 1e-4,
        'pixel_opt': {'type': 'L1Loss'},
        'ema_decay': 0 if network is FACE else 0.2,  # a slower average would warm up in a run with the plugin
    }
    if 'GAN' in model:
        opt['network_d'] = {'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 2}
        train |= {'optim_d': dict(ADAM), 'gan_opt': {'type': 'GANLoss', 'gan_type': 'vanilla'}}
    if network is FACE:
        opt['network_d'] = {'type': 'HiFaceGANDiscriminator', 'num_feat': 2}
        train |= {'gan_opt': {'type': 'MultiScaleGANLoss', 'gan_type': 'lsgan'}}
        train['net_d_init_iters'] = 9  # the generator's step requires GANFeatLoss, which BasicSR 1.4.2 does not have
    if 'RealESR' in model:
        recipe = read_options(REPOSITORY / 'options/train/RealESRGAN/train_realesrgan_x4plus_LearnedLoss.yml')
        is_synthetic = train_kind == 'RealESRGAN'
        opt = {key: value for key, value in recipe.items() if not isinstance(value, dict)} | opt
        opt |= {'gt_size': 64, 'queue_size': 1, 'high_order_degradation': is_synthetic}
        data = recipe['datasets']['train'] | data | {'meta_info': str(root / 'images.txt') if is_synthetic else None}
    logger = {'print_freq': 1, 'save_checkpoint_freq': 2, 'use_tb_logger': False}
    return deepcopy(opt | {'datasets': {'train': data}, 'train': train, 'path': {}, 'logger': logger}), deepcopy(test)
