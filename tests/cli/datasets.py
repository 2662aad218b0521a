"""Prepares and checks datasets with ``dlvr data``."""

from dlvr_plugin.cli.main import main

JOBS = ['--jobs', '1']


def prepare(*arguments):
    return main(['data', 'prepare', *map(str, arguments), *JOBS])


def check(*arguments):
    return main(['data', 'check', *map(str, arguments), *JOBS])


def dataset_options(gt, **others):
    backend = {'type': 'lmdb' if gt.suffix == '.lmdb' else 'disk'}
    return {'name': 'x', 'dataroot_gt': str(gt), 'io_backend': backend, 'scale': 4, 'num_frame': 1, **others}
