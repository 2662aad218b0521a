"""Shared helpers for the dataset tests."""

import random

import cv2
import torch

from tests.helpers import make_lmdb


def options(root, **changes):
    return {
        'name': 'clips',
        'type': 'ClipDataset',
        'phase': 'train',
        'scale': 4,
        'dataroot_gt': str(root / 'GT'),
        'dataroot_lq': str(root / 'X4'),
        'io_backend': {'type': 'disk'},
        'num_frame': 3,
        'gt_size': 32,
        **changes,
    }


def draw(dataset, index, seed):
    """Seed the ``random`` module and return the sample at ``index``."""
    random.seed(seed)
    return dataset[index]


def read(dataset):
    return [dataset[index] for index in range(len(dataset))]


def assert_same(samples, others):
    for one, other in zip(samples, others, strict=True):
        assert torch.equal(one['lq'], other['lq'])
        assert torch.equal(one['gt'], other['gt'])


def read_frame(path):
    """Read an image file as an RGB frame (3, h, w) in [0, 1]."""
    return torch.from_numpy(cv2.imread(str(path))[..., ::-1].copy()).movedim(-1, 0) / 255


def lmdb_options(root, codec='raw', **changes):
    for name in ('GT', 'X4'):
        if not (root / f'{name}.lmdb').exists():
            make_lmdb(root / name, root / f'{name}.lmdb', codec)
    roots = {'dataroot_gt': str(root / 'GT.lmdb'), 'dataroot_lq': str(root / 'X4.lmdb')}
    return options(root, **roots, io_backend={'type': 'lmdb'}, **changes)
