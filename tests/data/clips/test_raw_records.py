import io
import random

import numpy as np
import pytest
import torch
from basicsr.data.reds_dataset import REDSDataset
from basicsr.utils import imfrombytes

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.lmdb_records import RawRecord, decode_raw, encode_raw
from tests.conftest import make_clip
from tests.helpers import make_lmdb, make_lq


def image(height=6, width=10):
    return np.random.randint(0, 256, (height, width, 3)).astype(np.uint8)


def saved(array):
    content = io.BytesIO()
    np.save(content, array)
    return content.getvalue()


def test_raw_record_is_a_valid_npy_file():
    frame = image()
    assert np.array_equal(np.load(io.BytesIO(encode_raw(frame))), frame)
    assert np.array_equal(decode_raw(saved(frame), 'x'), frame)


@pytest.mark.parametrize(
    ('content', 'message'),
    [
        (saved(image().astype(np.uint16)), r'key a .*got uint16 \(6, 10, 3\)'),
        (saved(image()[..., 0]), r'key a .*got uint8 \(6, 10\)'),
        (encode_raw(image())[:-1], 'key a is truncated.*180 bytes.*179 bytes'),
        (encode_raw(image()).replace(b'descr', b'disco'), 'key a .*corrupt header'),
    ],
)
def test_invalid_raw_record_is_rejected(content, message):
    with pytest.raises(DataError, match=message):
        decode_raw(content, 'key a')


def test_basicsr_imfrombytes_decodes_raw_records():
    frame = image()
    record = RawRecord(memoryview(encode_raw(frame)), 'key a')
    assert np.array_equal(imfrombytes(record), frame)
    assert np.array_equal(imfrombytes(record, float32=True), frame.astype(np.float32) / 255.0)
    with pytest.raises(DataError, match='key a .*raw'):
        imfrombytes(record, flag='grayscale')


def test_reds_samples_match_between_raw_and_png_lmdb(tmp_path):
    make_clip(tmp_path / 'gt/001', 100, (48, 64))  # REDSDataset requires 100 frames per clip
    make_lq(tmp_path / 'gt', tmp_path / 'lq')
    samples = []
    for codec in ('png', 'raw'):
        for name in ('gt', 'lq'):
            make_lmdb(tmp_path / name, tmp_path / codec / f'{name}.lmdb', codec)
        options = {
            'dataroot_gt': str(tmp_path / codec / 'gt.lmdb'),
            'dataroot_lq': str(tmp_path / codec / 'lq.lmdb'),
            'dataroot_flow': None,
            'meta_info_file': str(tmp_path / codec / 'gt.lmdb/meta_info_clips.txt'),
            'val_partition': 'REDS4',
            'io_backend': {'type': 'lmdb'},
            'num_frame': 5,
            'gt_size': 32,
            'scale': 4,
            'interval_list': [1, 2, 3],
            **dict.fromkeys(('random_reverse', 'use_hflip', 'use_rot'), True),
        }
        dataset = REDSDataset(options)
        random.seed(7)
        samples.append([dataset[index] for index in (0, 50, 99)])
        options['gt_size'] = 64
        with pytest.raises(DataError, match='gt_size.* 64'):
            dataset[0]
    for png, raw in zip(*samples, strict=True):
        assert png['key'] == raw['key']
        assert torch.equal(png['gt'], raw['gt'])
        assert torch.equal(png['lq'], raw['lq'])
