"""Tests that ``dlvr data show``, run in a fresh process, can read raw LMDB records through BasicSR's datasets."""

import cv2
import pytest

from tests.conftest import make_clip
from tests.helpers import REPOSITORY, make_lmdb, make_lq, read_options, write_options
from tests.warm_python import run_python


@pytest.mark.slow
def test_data_show_supports_reds_dataset_with_raw_lmdb(tmp_path):
    make_clip(tmp_path / 'GT' / '001', 100, (48, 64))
    make_lq(tmp_path / 'GT', tmp_path / 'LQ')
    for name in ('GT', 'LQ'):
        make_lmdb(tmp_path / name, tmp_path / f'{name}.lmdb')
    opt = read_options(REPOSITORY / 'options/demo/1_pretrain.yml')
    for key in ('exclude_clips', 'gt_frames'):  # specific to ClipDataset
        del opt['datasets']['train'][key]
    opt['datasets']['train'] |= {
        'type': 'REDSRecurrentDataset',
        'dataroot_gt': str(tmp_path / 'GT.lmdb'),
        'dataroot_lq': str(tmp_path / 'LQ.lmdb'),
        'meta_info_file': str(tmp_path / 'GT.lmdb' / 'meta_info_clips.txt'),
        'val_partition': 'REDS4',
        'test_mode': False,
        'io_backend': {'type': 'lmdb'},
        'gt_size': 32,
        'use_hflip': False,
        'use_rot': False,
    }
    path = write_options(opt, tmp_path / 'reds.yml')
    command = ['-m', 'dlvr_plugin.cli', 'data', 'show', str(path), '--out', str(tmp_path / 'sheet.png')]
    done = run_python(command, cwd=REPOSITORY)
    assert done.returncode == 0, done.stderr[-2000:]
    assert cv2.imread(str(tmp_path / 'sheet.png')).std() > 20
