"""Option files for runs of BasicSR's scripts, and readers of their results."""

import re
from copy import deepcopy

from tests.conftest import make_clip
from tests.helpers import make_lmdb, make_lq, tiny_options
from tests.tools.restoration.videos import NETWORKS

METRICS = {
    'psnr': {'type': 'calculate_psnr_fast', 'crop_border': 2},
    'tof': {'type': 'calculate_tof'},
    'warping': {'type': 'calculate_warping_error'},
}


def training_options(clip_root, kind):
    """Return options with validation on clips whose size EDVR must pad."""
    opt = tiny_options(clip_root, total_iter=4)
    for index, clip in enumerate('ab'):
        make_clip(clip_root / 'val' / clip, 5, (72, 88), seed=index)
    val_set = {'name': 'clips', 'type': 'ClipTestDataset', 'dataroot_gt': str(clip_root / 'val')}
    opt['datasets']['val'] = {**val_set, 'num_frame': {'window': 3, 'recurrent': -1, 'image': 1}[kind]}
    opt['val'] = {'val_freq': 100, 'save_img': True, 'skip_frames': 1, 'metrics': deepcopy(METRICS)}
    opt['train']['ema_decay'] = 0.9
    opt['train']['discriminative_opt']['random_shift'] = 4
    opt['datasets']['train']['gt_size'] = 48
    if kind == 'recurrent':
        opt.update(host_model='VideoRecurrentModel', network_g=NETWORKS['RRN'])
    elif kind == 'image':
        opt.update(host_model='SRModel', network_g=NETWORKS['SRVGGNetCompact'])
    return opt


def on_reds_lmdb(opt, root):
    make_clip(root / 'reds/sharp/001', 100, (48, 48))
    make_lq(root / 'reds/sharp', root / 'reds/X4')
    for name in ('sharp', 'X4'):
        make_lmdb(root / 'reds' / name, root / f'reds/{name}.lmdb')
    del opt['datasets']['train']['exclude_clips']
    opt['datasets']['train'].update(
        type='REDSRecurrentDataset',
        dataroot_gt=str(root / 'reds/sharp.lmdb'),
        dataroot_lq=str(root / 'reds/X4.lmdb'),
        meta_info_file=str(root / 'reds/sharp.lmdb/meta_info_clips.txt'),
        val_partition='REDS4',
        test_mode=False,
        io_backend={'type': 'lmdb'},
        num_worker_per_gpu=1,
    )


def options_to_test(opt, weights):
    test = {key: opt[key] for key in ('model_type', 'host_model', 'scale', 'num_gpu', 'network_g')}
    val = {key: value for key, value in opt['val'].items() if key != 'val_freq'}
    datasets = {'test': opt['datasets']['val']}
    return {'name': 'tested', **test, 'datasets': datasets, 'path': {'pretrain_network_g': weights}, 'val': val}


def metrics_in(text):
    return re.findall(r'# (\w+): (-?[\d.]+)', text.rpartition('Validation clips')[2].partition('Protocol')[0])


def frames_in(folder):
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob('*.png')}
