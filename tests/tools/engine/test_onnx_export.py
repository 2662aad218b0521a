"""Tests that ``dlvr export --onnx`` files match PyTorch when they are run according to their metadata."""

import json
import runpy
import sys
from unittest.mock import MagicMock

import numpy as np
import pytest
import torch
from basicsr.archs import build_network
from basicsr.utils.registry import ARCH_REGISTRY
from torch import nn

from dlvr_plugin.archs.spec import ArchSpec, spec_of
from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.cli.main import main
from dlvr_plugin.core.version import __version__
from dlvr_plugin.weights.checkpoint import write_checkpoint
from tests.archs.network_options import EDVR, GENERATORS, SWINIR
from tests.helpers import write_options
from tests.tools.engine.onnx_exports import (
    COMPACT,
    FAST,
    export,
    open_graph,
    restore_in_onnx,
    save,
    windows_of,
)

onnx = pytest.importorskip('onnx')

SLOW = {
    'EDVR': EDVR,
    'SwinIR': SWINIR,
    'DUF': {'type': 'DUF', 'num_layer': 16},
    'TOFlow': {'type': 'TOFlow'},
}


@torch.no_grad()
def restore_in_torch(net, spec, clip):
    if spec.takes == 'clip':
        return net(clip[None])[0]
    windows = windows_of(clip, spec.num_frame or 1)
    return net(windows.unflatten(1, (-1, 3)) if spec.takes == 'window' else windows)


@pytest.mark.parametrize('name', [*FAST, *(pytest.param(name, marks=pytest.mark.slow) for name in SLOW)])
def test_onnx_output_matches_pytorch(tmp_path, name):
    network, sizes = (FAST[name], [(24, 32), (27, 37)]) if name in FAST else (SLOW[name], [(32, 48), (41, 35)])
    apply_patches()
    net, code = export(tmp_path, network)
    assert code == 0
    spec, session = spec_of(network), open_graph(tmp_path / 'net.onnx')
    for size in sizes:
        clip = torch.rand(3, 3, *(spec.padded(side) for side in size))
        if name == 'SteadyNet':  # its optical flow between unrelated frames is dominated by rounding errors
            clip = torch.stack([clip[0].roll(index, -1) for index in range(3)])
        expected = restore_in_torch(net, spec, clip).numpy()
        found = restore_in_onnx(session, clip)
        assert found.shape == expected.shape
        np.testing.assert_allclose(found, expected, rtol=0, atol=1e-4 * max(1, np.abs(expected).max()))
    model = onnx.load(tmp_path / 'net.onnx')
    assert {node.domain for node in model.graph.node} == {''}
    assert not model.functions
    assert [(each.domain, each.version >= 17) for each in model.opset_import] == [('', True)]
    facts = session.get_modelmeta().custom_metadata_map
    assert json.loads(facts['network']) == json.loads(json.dumps(network))
    assert (facts['scale'], facts['run'], facts['version']) == (str(spec.scale), 'my run', __version__)
    assert facts.get('initial_state') == ('zeros' if spec.step else None)


def test_static_shape_export_validates_and_uses_requested_size(tmp_path, host_log):
    net, code = export(tmp_path, COMPACT, '--size', '18x22')
    assert code == 0
    compile((tmp_path / 'net.vpy').read_text(), 'net.vpy', 'exec')  # a syntax check that needs no VapourSynth
    session = open_graph(tmp_path / 'net.onnx')
    assert session.get_inputs()[0].shape == [1, 3, 18, 22]
    assert session.get_outputs()[0].shape == [1, 3, 36, 44]
    frame = torch.rand(1, 3, 18, 22)
    np.testing.assert_allclose(session.run(None, {'frame': frame.numpy()})[0], net(frame).detach(), rtol=0, atol=1e-5)
    assert export(tmp_path, GENERATORS['FRNet'], '--size', '6x40', '--force')[1] == 1
    assert all(part in host_log[-1] for part in ('FRNet', 'at least 8', '6x40'))
    for size in ('18', '0x4', '18x22x3', '-1x4', '18X22'):
        with pytest.raises(SystemExit):
            export(tmp_path, COMPACT, f'--size={size}')


class Own(nn.Module):
    """A custom network that multiplies its output by a factor that an ONNX graph cannot represent."""

    spec = ArchSpec(takes='frame', gives='frame')

    def __init__(self, kind='width'):
        super().__init__()
        self.kind = kind
        self.conv = nn.Conv2d(3, 3, 1)

    def forward(self, x):
        factor = {'width': lambda: float(x.shape[-1]), 'bessel': lambda: torch.special.i0(x), 'none': lambda: np.nan}
        return self.conv(x) * factor[self.kind]()


def test_export_rejects_network_unsupported_by_onnx(tmp_path, monkeypatch, host_log, capfd):
    monkeypatch.setitem(ARCH_REGISTRY._obj_map, 'Own', Own)
    assert export(tmp_path, {'type': 'Own'})[1] == 1  # the width becomes a constant
    assert all(part in host_log[-1] for part in ('Own', '48x40', 'differ by', '--size'))
    assert export(tmp_path, {'type': 'Own', 'kind': 'none'})[1] == 1
    assert all(part in host_log[-1] for part in ('25x33', ' nan'))
    assert export(tmp_path, {'type': 'Own', 'kind': 'bessel'})[1] == 1
    assert 'export Own to ONNX' in host_log[-1]
    assert 'i0' in host_log[-1]
    assert len(capfd.readouterr().out) < 2000  # the graph is not printed
    assert [path.name for path in tmp_path.iterdir()] == ['net.pth']
    assert export(tmp_path, {'type': 'Own'}, '--size', '20x30')[1] == 0
    monkeypatch.setattr(Own, 'spec', None)
    save(tmp_path / 'net.pth', COMPACT)
    write_checkpoint(tmp_path / 'net.pth', {'params': Own().state_dict(), 'description': {'network': {'type': 'Own'}}})
    assert main(['export', str(tmp_path / 'net.pth'), '--onnx', str(tmp_path / 'x.onnx')]) == 1
    assert all(part in host_log[-1] for part in ('Own', 'ArchSpec'))


def test_whole_clip_and_non_rgb_networks_are_rejected(tmp_path, host_log):
    assert export(tmp_path, {'type': 'BasicVSR', 'num_feat': 4, 'num_block': 1})[1] == 1
    assert all(part in host_log[-1] for part in ('BasicVSR', 'whole clip'))
    assert export(tmp_path, {**GENERATORS['EnhanceNet'], 'num_in_ch': 1})[1] == 1
    assert all(part in host_log[-1] for part in ('EnhanceNet', 'num_in_ch: 1'))
    assert [path.name for path in tmp_path.iterdir()] == ['net.pth']


def assert_gives(path, net):
    frame = torch.rand(1, 3, 9, 8)
    found = open_graph(path).run(None, {'frame': frame.numpy()})[0]
    np.testing.assert_allclose(found, net(frame).detach(), rtol=0, atol=1e-5)


def test_conflicting_arguments_and_existing_files_are_rejected(tmp_path, host_log):
    for words, message in (
        (['--onnx', 'x.pth'], 'x.pth'),
        (['--onnx', 'x.onnx', '--half'], '--half'),
        (['--size', '4x4'], '--size'),
        (['--opt', 'x.yml'], '--opt'),
        (['--onnx', 'x.onnx', '--safetensors', 'x.safetensors'], '--safetensors'),
        (['x.safetensors', '--onnx', 'x.onnx'], '--safetensors'),
    ):
        assert main(['export', str(tmp_path / 'net.pth'), *words]) == 1
        assert message in host_log[-1]
    for name in ('net.onnx', 'net.vpy'):  # either file
        (tmp_path / name).write_bytes(b'kept')
        assert export(tmp_path, COMPACT)[1] == 1
        assert f'{name} already exists' in host_log[-1]
        assert (tmp_path / name).read_bytes() == b'kept'
        (tmp_path / name).unlink()


def test_missing_onnxruntime_error_suggests_pip_install(tmp_path, monkeypatch, host_log):
    monkeypatch.setitem(sys.modules, 'onnxruntime', None)
    assert export(tmp_path, COMPACT)[1] == 1
    assert all(part in host_log[-1] for part in ('onnxruntime is missing', 'pip install'))


def test_param_key_selects_the_exported_weights(tmp_path):
    nets = [build_network(dict(COMPACT)) for _ in range(2)]
    write_checkpoint(
        tmp_path / 'net.pth',
        {'params': nets[0].state_dict(), 'params_ema': nets[1].state_dict(), 'description': {'network': COMPACT}},
    )
    for net, words in zip(nets, (['--param-key', 'params'], ['--force']), strict=True):
        assert main(['export', str(tmp_path / 'net.pth'), '--onnx', str(tmp_path / 'net.onnx'), *words]) == 0
        assert_gives(tmp_path / 'net.onnx', net)


def test_export_uses_option_file_when_checkpoint_has_no_metadata(tmp_path):
    net = save(tmp_path / 'net.pth', COMPACT)
    torch.save({'params': net.state_dict()}, tmp_path / 'net.pth')
    write_options({'network_g': COMPACT}, tmp_path / 'training.yml')
    words = ['--onnx', str(tmp_path / 'new/net.onnx'), '--opt', str(tmp_path / 'training.yml')]
    assert main(['export', str(tmp_path / 'net.pth'), *words]) == 0
    assert_gives(tmp_path / 'new/net.onnx', net)


@pytest.mark.parametrize('name', ['EDSR', 'DBN', 'STFAN', 'FRNet'])
def test_vapoursynth_script_matches_pytorch(tmp_path, name):
    vs = pytest.importorskip('vapoursynth')
    network = FAST[name]
    net, _ = export(tmp_path, network)
    frames = torch.rand(6, 3, 36, 46)

    def fill(n, f):
        frame = f.copy()
        for plane in range(3):
            np.asarray(frame[plane])[:] = frames[n, plane]
        return frame

    blank = vs.core.std.BlankClip(width=46, height=36, format=vs.RGBS, length=6)
    clip = blank.std.ModifyFrame(blank, fill)
    runpy.run_path(str(tmp_path / 'net.vpy'), init_globals={'clip': clip})
    found = np.stack([[np.asarray(frame[plane]) for plane in range(3)] for frame in vs.get_output(0).clip.frames()])
    expected = restore_in_torch(net, spec_of(network), frames).clamp(0, 1).numpy()
    np.testing.assert_allclose(found, expected, rtol=0, atol=1e-4)
    runpy.run_path(
        str(tmp_path / 'net.vpy'), init_globals={'clip': clip.resize.Bicubic(format=vs.YUV420P8, matrix_s='709')}
    )
    video = vs.get_output(0).clip
    assert (video.format.id, video.get_frame(0).props['_Matrix']) == (vs.YUV420P8, 6)


@pytest.mark.parametrize(('height', 'matrix', 'expected'), [(480, 6, 1), (240, 1, 6), (720, 9, 1)])
def test_vapoursynth_output_has_the_usual_matrix_of_its_size(tmp_path, monkeypatch, height, matrix, expected):
    export(tmp_path, COMPACT)
    monkeypatch.setitem(sys.modules, 'vapoursynth', vs := MagicMock())
    vs.core.resize.Bicubic.return_value = clip = MagicMock(height=height, width=720)
    clip.get_frame().props = {'_Matrix': matrix}
    vs.core.std.ModifyFrame().height = 2 * height
    runpy.run_path(str(tmp_path / 'net.vpy'), init_globals={'clip': clip})
    first, last = (call.kwargs for call in vs.core.resize.Bicubic.call_args_list)
    assert (first['matrix_in'], last['matrix']) == (matrix, expected)


def test_summary_names_the_size_constraint(tmp_path, capsys):
    export(tmp_path, {'type': 'RRDBNet', 'num_in_ch': 3, 'num_out_ch': 3, 'scale': 2, 'num_feat': 4, 'num_block': 1})
    assert 'multiples of 2' in capsys.readouterr().out
