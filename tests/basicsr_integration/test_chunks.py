"""``val.chunk_frames`` restores long clips in overlapping chunks, and reads them frame by frame."""

import cv2
import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from basicsr.data import video_test_dataset
from basicsr.data.data_util import read_img_seq
from basicsr.metrics import calculate_psnr
from basicsr.utils import tensor2img

from dlvr_plugin.data import ClipTestDataset
from tests.tools.restoration.videos import NETWORKS


@pytest.mark.parametrize('kind', ['ClipTestDataset', 'VideoRecurrentTestDataset'])
def test_chunks_match_the_network_on_each_part(entry_point, clip_root, monkeypatch, host_log, kind):
    net = build_network(NETWORKS['RRN']).eval().requires_grad_(False)
    for each in net.parameters():
        each.normal_(0, 0.05)
    torch.save({'params': net.state_dict()}, clip_root / 'net.pth')
    data = {'name': 'Vid4', 'type': kind, 'num_frame': -1}
    data |= {'dataroot_gt': str(clip_root / 'GT'), 'dataroot_lq': str(clip_root / 'X4')}
    data |= {} if kind == 'ClipTestDataset' else {'cache_data': True, 'io_backend': {'type': 'disk'}}
    val = {'save_img': True, 'metrics': {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}}
    opt = {'name': 'a', 'model_type': 'VideoRecurrentModel', 'scale': 4, 'num_gpu': 0, 'network_g': NETWORKS['RRN']}
    opt |= {'datasets': {'test': data}, 'path': {'pretrain_network_g': str(clip_root / 'net.pth')}}
    monkeypatch.setattr(ClipTestDataset, '__getitem__', None)
    monkeypatch.setattr(video_test_dataset, 'read_img_seq', lambda paths: read_img_seq(paths * (len(paths) == 1)))
    assert entry_point(opt | {'val': val | {'chunk_frames': 3, 'chunk_overlap': 1}}) == 0

    lq = read_img_seq(str(clip_root / 'X4/001'))[None]
    expected = [tensor2img(each) for each in (*net(lq[:, :4])[0, :3], *net(lq[:, 2:])[0, 1:])]
    found, truth = (
        [cv2.imread(str(file)) for file in sorted(clip_root.glob(f'{folder}/001/*.png'))]
        for folder in ('results/a/visualization/Vid4', 'GT')
    )
    np.testing.assert_allclose(found, expected, atol=1)
    assert f'001: {np.mean([calculate_psnr(*pair, 0) for pair in zip(found, truth, strict=True)]):.4f}' in str(host_log)
