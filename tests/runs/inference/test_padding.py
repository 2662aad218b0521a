"""Tests for padding frames of any size to a size that a network accepts."""

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from basicsr.utils import tensor2img

from dlvr_plugin.archs import spec_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.runs.evaluation.validation_frames import restore_frames
from dlvr_plugin.runs.inference.strategies import fit_frames, pad_frames
from tests.archs.network_options import EDVR, ICON, SWINIR
from tests.tools.restoration.videos import host_model_of


def restore(model, lq, gt):
    samples = [{'lq': lq, 'gt': gt, 'lq_path': 'clips/a/f_07.png'}]
    return list(restore_frames(model, samples, [0], with_previous=False))


def test_padding_can_exceed_frame_size():
    line = torch.arange(3.0).view(1, 1, 1, 3)
    padded = pad_frames(line, spec_of({'type': 'TOFlow'}))
    assert padded.shape == (1, 1, 16, 16)
    assert padded[0, 0, 5].tolist() == [0, 1, 2, 1, 0, 1, 2, 1, 0, 1, 2, 1, 0, 1, 2, 1]


@pytest.mark.parametrize('size', [(16, 24), (18, 23)])
@pytest.mark.parametrize('network', [EDVR, {**SWINIR, 'upscale': 2, 'upsampler': 'pixelshuffle'}])
def test_automatic_padding_matches_manual_pad_and_crop(network, size):
    spec = spec_of(network)
    model = host_model_of(network)
    lq = torch.rand(3, 3, *size)
    gt = torch.rand(3, spec.scale * size[0], spec.scale * size[1])
    (frame,) = restore(model, lq, gt)
    inputs = lq[None] if spec.takes == 'window' else lq[None, 1]
    height, width = spec.padded(size[0]) - size[0], spec.padded(size[1]) - size[1]
    flat = F.pad(inputs.flatten(0, -4), (0, width, 0, height), 'reflect').unflatten(0, inputs.shape[:-3])
    with torch.no_grad():
        output = model.net_g.eval()(flat)
    expected = tensor2img(output[..., : gt.shape[-2], : gt.shape[-1]])
    assert np.array_equal(frame.result, expected)
    assert frame.result.shape == frame.truth.shape
    assert np.array_equal(frame.lq, tensor2img(lq[1]))
    assert frame.name == 'f_07'


def test_padding_matches_basicsr_swinir_model():
    network = {**SWINIR, 'upscale': 2, 'upsampler': 'pixelshuffle'}
    lq, gt = torch.rand(3, 18, 23), torch.rand(3, 36, 46)
    torch.manual_seed(1)
    own = host_model_of(network)
    torch.manual_seed(1)
    host = host_model_of(network, 'SwinIRModel')
    assert np.array_equal(restore(own, lq, gt)[0].result, restore(host, lq, gt)[0].result)
    host.feed_data({'lq': lq[None]})
    host.test()  # SwinIRModel applies its own padding
    assert np.array_equal(tensor2img(host.output), restore(own, lq, gt)[0].result)


def test_recurrent_network_handles_frames_smaller_than_its_minimum_size():
    model = host_model_of({'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1})
    frames = restore(model, torch.rand(3, 3, 20, 34), torch.rand(3, 3, 80, 136))
    assert [frame.result.shape for frame in frames] == [(80, 136, 3)] * 3
    assert [frame.lq.shape for frame in frames] == [(20, 34, 3)] * 3
    assert [frame.name for frame in frames] == ['00000000', '00000001', '00000002']


@pytest.mark.parametrize(
    ('network', 'num_frame', 'message'),
    [
        (EDVR, 5, 'Clip a: EDVR .*3 frames, got 5'),
        (ICON, 4, 'Clip a .*4 frames.*IconVSR .*at least 5'),
    ],
)
def test_wrong_number_of_frames_is_rejected(network, num_frame, message):
    with pytest.raises(DataError, match=message):
        fit_frames(torch.rand(1, num_frame, 3, 36, 36), spec_of(network), where='Clip a')
