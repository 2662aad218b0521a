"""Example options for custom clips and for BasicSR's own models."""

from copy import deepcopy

from dlvr_plugin.options.yaml_reader import read_text
from tests.helpers import REPOSITORY, read_options
from tests.options.checking import set_key

TESTS = {
    'window': 'test/EDVR/test_EDVR_M_x4_SR_REDS.yml',
    'clip': 'test/BasicVSR/test_BasicVSR_x4_SR_REDS.yml',
    'frame': 'test/EDSR/test_EDSR_M_x4_SR_REDS.yml',
}
NUM_FRAME = {'window': 5, 'clip': -1, 'frame': 1}
IMAGES = """
name: images
model_type: SRModel
scale: 4
num_gpu: 0
datasets:
  train: {name: DIV2K, type: PairedImageDataset, dataroot_gt: HR, dataroot_lq: LR, io_backend: {type: disk},
    gt_size: 128, use_hflip: true, use_rot: true, num_worker_per_gpu: 6, batch_size_per_gpu: 16}
  val: {name: Set5, type: PairedImageDataset, dataroot_gt: HR, dataroot_lq: LR, io_backend: {type: disk}}
network_g: {type: MSRResNet, num_in_ch: 3, num_out_ch: 3, num_feat: 8, num_block: 1, upscale: 4}
path: {pretrain_network_g: ~, strict_load_g: true, resume_state: ~}
train:
  optim_g: {type: Adam, lr: !!float 2e-4, weight_decay: 0, betas: [0.9, 0.99]}
  scheduler: {type: MultiStepLR, milestones: [200], gamma: 0.5}
  total_iter: 300
  warmup_iter: -1
  pixel_opt: {type: L1Loss, loss_weight: 1.0, reduction: mean}
val: {val_freq: !!float 5e3, save_img: false, metrics: {psnr: {type: calculate_psnr, crop_border: 4}}}
logger: {print_freq: 100, save_checkpoint_freq: !!float 5e3, use_tb_logger: true, wandb: {project: ~, resume_id: ~}}
dist_params: {backend: nccl, port: 29500}
"""
CLIPS = {
    'model_type': 'VideoRecurrentModel',
    'datasets.train.type': 'REDSRecurrentDataset',
    'datasets.train.meta_info_file': 'clips.txt',
    'datasets.train.val_partition': 'REDS4',
    'datasets.train.test_mode': False,
    'datasets.train.num_frame': 15,
    'datasets.train.gt_size': 256,
    'datasets.val': {
        'name': 'REDS4', 'type': 'VideoRecurrentTestDataset', 'dataroot_gt': 'HR', 'dataroot_lq': 'LR',
        'io_backend': {'type': 'disk'}, 'cache_data': True, 'num_frame': -1,
    },
    'network_g': {'type': 'BasicVSR', 'num_feat': 8, 'num_block': 1},
    'train.fix_flow': 50,
    'train.flow_lr_mul': 0.125,
}  # fmt: skip
VGG = {'type': 'PerceptualLoss', 'layer_weights': {'conv5_4': 1}, 'vgg_type': 'vgg19', 'criterion': 'l1'}
GAN = {
    'network_d': {'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 8},
    'train.optim_d': {'type': 'Adam', 'lr': 0.0001},
    'train.gan_opt': {'type': 'GANLoss', 'gan_type': 'vanilla', 'loss_weight': 0.005},
    'train.perceptual_opt': VGG,
}


def own_clips(clip_root, kind, **changes):
    """Return test options for the clips of the ``clip_root`` fixture, without pretrained weights."""
    opt = read_options(REPOSITORY / 'options' / TESTS[kind])
    roots = {'dataroot_gt': str(clip_root / 'GT'), 'dataroot_lq': str(clip_root / 'X4')}
    opt['datasets'] = {'test': {'name': 'mine', 'type': 'ClipTestDataset', **roots, 'num_frame': NUM_FRAME[kind]}}
    opt.update(path={}, allow=['random_weights'])
    opt['network_g'].pop('spynet_path', None)
    opt['val'] = {'save_img': True, 'suffix': None, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    for key, value in changes.items():
        set_key(opt, key.replace('__', '.'), value)
    return opt


def read(changes):
    """Return the base file as a document with the changes applied. A value of None removes the key."""
    document = read_text(IMAGES, 'x.yml')
    for key, value in changes.items():
        *sections, name = key.split('.')
        section = document.value
        for each in sections:
            section = section.get(each, {})
        if value is None:
            section.pop(name, None)
        else:
            section[name] = deepcopy(value)
    return document
