"""Tests that RRN matches a reimplementation based on the layer table of its published weights."""

import re
from pathlib import Path

import numpy as np
import pytest
import torch
import torch.nn.functional as F

from dlvr_plugin.archs import RRN
from dlvr_plugin.core.errors import CheckpointError
from dlvr_plugin.tools.conversion.published_weights import convert
from tests.archs.fingerprints import frames, with_formula_weights
from tests.tools.conversion import tensorflow_writer


def published_step(weights, previous, frame, hidden):
    """Run one step of the reference implementation on frames in [0, 255]."""

    def conv(name, features):
        return F.conv2d(features, weights[f'{name}.weight'], weights[f'{name}.bias'], padding=1)

    features = conv('conv_first', torch.cat((previous, frame, hidden), 1)).relu()
    for index in range(5):
        features = features + conv(f'blocks.{index}.conv2', conv(f'blocks.{index}.conv1', features).relu())
    enlarged = F.interpolate(frame, scale_factor=4, mode='bilinear', align_corners=False)
    return F.pixel_shuffle(conv('conv_last', features), 4) + enlarged, conv('conv_hidden', features).relu()


@torch.no_grad()
def test_published_weights_are_converted(tmp_path):
    weights = with_formula_weights(RRN(num_feat=8)).state_dict()
    torch.save(weights, tmp_path / 'rrn.pth')
    converted = convert('RRN', tmp_path / 'rrn.pth')
    assert converted.network == {'type': 'RRN', 'num_feat': 8, 'num_block': 5, 'value_range': 255}
    net = RRN(num_feat=8, value_range=255)
    net.load_state_dict(converted.weights)
    clip = frames(1, 3, 3, 9, 13)
    previous, hidden = 255 * clip[:, 0], torch.zeros(1, 8, 9, 13)
    for frame, restored in zip(clip.unbind(1), net(clip).unbind(1), strict=True):
        expected, hidden = published_step(weights, previous, 255 * frame, hidden)
        torch.testing.assert_close(255 * restored, expected, rtol=0, atol=1e-3)
        previous = 255 * frame


def test_convert_rejects_directory_or_unrelated_checkpoint(tmp_path):
    torch.save({'conv_hidden.weight': torch.zeros(8, 8, 3, 3)}, tmp_path / 'other.pth')
    with pytest.raises(CheckpointError, match='is a folder'):
        convert('RRN', Path())
    with pytest.raises(CheckpointError, match=r'other\.pth'):
        convert('RRN', tmp_path / 'other.pth')


@pytest.mark.parametrize(('num_feat', 'expected'), [(64, 474_288), (32, 126_576)])
def test_parameter_count_matches_documentation(num_feat, expected):
    with torch.device('meta'):
        assert sum(each.numel() for each in RRN(num_feat=num_feat).parameters()) == expected


@torch.no_grad()
def test_keras_checkpoint_is_converted(tmp_path):
    """Keras stores kernels as (h, w, in, out), and the colors of a pixel are in adjacent channels."""
    net = with_formula_weights(RRN(num_feat=8))
    variables = {'save_counter/.ATTRIBUTES/VARIABLE_VALUE': np.array(150, np.int64)}
    for name, value in net.state_dict().items():
        layer, _, kind = name.rpartition('.')
        if layer == 'conv_last':
            value = value.reshape(3, 16, *value.shape[1:]).transpose(0, 1).reshape(value.shape)
        layer = re.sub(r'blocks\.(\d)\.', r'recon_trunk/layer_with_weights-\1/', layer)
        name = f'model/{layer}/{"kernel" if kind == "weight" else "bias"}'
        value = value.permute(2, 3, 1, 0) if kind == 'weight' else value
        variables[f'{name}/.ATTRIBUTES/VARIABLE_VALUE'] = value.numpy().copy()
        variables[f'{name}/.OPTIMIZER_SLOT/optimizer/m/.ATTRIBUTES/VARIABLE_VALUE'] = np.ones(value.shape, np.float32)
    converted = convert('RRN', tensorflow_writer.write(tmp_path / 'ckpt-150', variables))
    assert converted.network == {'type': 'RRN', 'num_feat': 8, 'num_block': 5, 'value_range': 255}
    assert all(torch.equal(value, converted.weights[name]) for name, value in net.state_dict().items())
