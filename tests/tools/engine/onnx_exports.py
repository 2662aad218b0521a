"""Exports small networks to ONNX, and runs the exported graphs."""

import json

import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from torch import nn

from dlvr_plugin.archs.spec import spec_of
from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.engine.onnx_network import session_options
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.archs.network_options import GENERATORS, IMAGE, RRDB

onnxruntime = pytest.importorskip('onnxruntime')
FAST = {
    'EDSR': {'type': 'EDSR', **IMAGE, 'upscale': 2},
    'RRDBNet': {**RRDB, 'scale': 2},
    **{name: GENERATORS[name] for name in ('EnhanceNet', 'DBN', 'STFAN', 'STRCNN', 'FRNet', 'FRNet as TensorFlow')},
    **{name: GENERATORS[name] for name in ('RRN', 'SteadyNet')},
}
COMPACT = {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1, 'upscale': 2}


def save(path, network):
    """Save and return a network whose offsets and batch norm statistics differ from their initial values."""
    torch.manual_seed(0)
    net = build_network(dict(network)).eval()
    for name, value in net.state_dict().items():
        if 'conv_offset' in name or 'running_mean' in name:
            nn.init.normal_(value, std=0.1)
    described = describe_network({'name': 'my run', 'scale': spec_of(network).scale, 'network_g': network}, 'net_g')
    write_checkpoint(path, {'params': net.state_dict(), 'description': described})
    return net


def export(tmp_path, network, *words):
    net = save(tmp_path / 'net.pth', network)
    return net, main(['export', str(tmp_path / 'net.pth'), '--onnx', str(tmp_path / 'net.onnx'), *words])


def open_graph(path):
    return onnxruntime.InferenceSession(str(path), session_options(), providers=['CPUExecutionProvider'])


def windows_of(clip, num_frame):
    """Concatenate each frame of (T, 3, h, w) with its neighbors, using replicate padding, to get (T, n * 3, h, w)."""
    places = torch.arange(len(clip))[:, None] + torch.arange(num_frame) - num_frame // 2
    return clip[places.clamp(0, len(clip) - 1)].flatten(1, 2)


def restore_in_onnx(session, clip):
    """Restore a clip using only the ONNX graph and its metadata."""
    facts = session.get_modelmeta().custom_metadata_map
    names = [each.name for each in session.get_inputs()]
    states = json.loads(facts.get('states', '{}'))
    assert names[1:] == list(states)
    state = [
        np.zeros((1, channels, *(-(-side * times // divisor) for side in clip.shape[2:])), np.float32)
        for channels, times, divisor in states.values()
    ]
    frames = []
    for window in windows_of(clip, int(facts['num_frame'])):
        restored, *state = session.run(None, dict(zip(names, [window[None].numpy(), *state], strict=True)))
        frames.append(restored[0])
    return np.stack(frames)
