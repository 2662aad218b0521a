"""Tests that ONNX models restore videos as ONNX Runtime does when it is called directly."""

import sys

import numpy as np
import pytest
import torch
import torch.nn.functional as F
from torch import nn

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.model_files import load_generator, load_model
from tests.tools.engine.onnx_exports import COMPACT, FAST, export, open_graph, restore_in_onnx, save, windows_of
from tests.tools.engine.onnx_graphs import (
    COREML,
    CPU,
    CUDA,
    DML,
    fake_providers,
    onnxruntime,
    random_clip,
    run_directly,
    write_graph,
)

onnx = pytest.importorskip('onnx')
pytestmark = pytest.mark.filterwarnings('ignore::DeprecationWarning', 'ignore::torch.jit.TracerWarning')


def write_operator(path, shapes, operator='Sum', kind=onnx.TensorProto.FLOAT):
    inputs = [onnx.helper.make_tensor_value_info(f'x{index}', kind, shape) for index, shape in enumerate(shapes)]
    node = onnx.helper.make_node(operator, [each.name for each in inputs], ['y'])
    graph = onnx.helper.make_graph([node], 'graph', inputs, [onnx.helper.make_tensor_value_info('y', kind, None)])
    onnx.save(onnx.helper.make_model(graph, ir_version=8, opset_imports=[onnx.helper.make_opsetid('', 17)]), path)
    return path


def restore(path, images):
    engine = Engine(load_generator(path, onnx_device='cpu'), EngineOptions(runtime='auto'))
    part = ScenePart(0, len(images), 0, len(images))
    return torch.cat(list(engine.restore(engine.restorer(images.shape[1:3]), images, part))).numpy()


@pytest.mark.parametrize(
    ('channels', 'dtype', 'arrange'),
    [
        ((3,), torch.float32, lambda clip: clip),
        ((3,), torch.float16, lambda clip: clip.half()),
        ((15,), torch.float32, lambda clip: windows_of(clip, 5)),
        ((3, 3), torch.float32, lambda clip: windows_of(clip, 3).unflatten(1, (3, 3))),
        ((3, 5), torch.float32, lambda clip: windows_of(clip, 5).unflatten(1, (5, 3)).transpose(1, 2)),
    ],
    ids=['frame', 'fp16', 'stacked', 'frames first', 'channels first'],
)
def test_result_equals_onnx_runtime(tmp_path, channels, dtype, arrange):
    path = write_graph(tmp_path / 'net.ONNX', (1, *channels, 16, 24), dtype=dtype)
    images, clip = random_clip((13, 19))
    np.testing.assert_array_equal(restore(path, images), run_directly(path, arrange(clip)))


@pytest.mark.parametrize('stride', [2, 3, 8, 32])
def test_frames_are_padded_to_the_detected_multiple(tmp_path, stride):
    path = write_graph(tmp_path / 'net.onnx', (1, 3, 96, 96), stride=stride)
    images, clip = random_clip((35, 41), 1)
    padded = F.pad(clip, (0, -41 % stride, 0, -35 % stride), mode='reflect')
    assert load_generator(path).spec.multiple == stride
    np.testing.assert_array_equal(restore(path, images), run_directly(path, padded)[..., :70, :82])


@pytest.mark.parametrize('size', [(16, 24), (37, 51), (11, 51), (9, 9)])
def test_fixed_size_graph_matches_dynamic_graph(tmp_path, size):
    images, clip = random_clip(size, 1)
    found = restore(write_graph(tmp_path / 'fixed.onnx', is_fixed=True), images)
    expected = run_directly(write_graph(tmp_path / 'dynamic.onnx'), clip)
    assert found.shape == expected.shape
    inner = np.s_[..., :-2, :-2]  # the last input pixel borders on reflected pixels instead of zeros
    np.testing.assert_allclose(found[inner], expected[inner], atol=1e-6)


@pytest.mark.parametrize('arguments', ['EDSR', 'DBN', 'RRN', 'STRCNN', 'RRN --size 24x32'])
def test_own_export_equals_onnx_runtime(tmp_path, arguments):
    name, *words = arguments.split()
    assert export(tmp_path, FAST[name], *words)[1] == 0
    path, (images, clip) = tmp_path / 'net.onnx', random_clip((24, 32))
    np.testing.assert_array_equal(restore(path, images), restore_in_onnx(open_graph(path), clip))


def test_tiles_of_fixed_size_recurrent_graph_resume_from_saved_state(tmp_path):
    export(tmp_path, FAST['RRN'], '--size', '24x32')
    path, (images, _) = tmp_path / 'net.onnx', random_clip((30, 50))
    engine = Engine(load_generator(path, onnx_device='cpu'))
    first, second = engine.restorer((30, 50)), engine.restorer((30, 50))
    list(engine.restore(first, images[:2], ScenePart(0, 4, 0, 2)))
    second.load_state(first.save_state())
    resumed = torch.cat(list(engine.restore(second, images[2:], ScenePart(0, 4, 2, 4)))).numpy()
    np.testing.assert_array_equal(resumed, restore(path, images)[2:])
    assert not np.array_equal(resumed, restore(path, images[2:]))


@pytest.mark.parametrize(
    ('arguments', 'shown'),
    [
        (([['batch', 128]],), r'x0 \(batch, 128\)'),
        (([[1, 4, 'h', 'w']],), r'\(1, 4, h, w\)'),
        (([[1, 6, 'h', 'w']],), r'\(1, 6, h, w\)'),
        (([[2, 3, 'h', 'w']],), r'\(2, 3, h, w\)'),
        (([[1, 3, 16, 'w']],), r'\(1, 3, 16, w\)'),
        (([[1, 't', 3, 'h', 'w']],), r'\(1, t, 3, h, w\)'),
        (([[1, 3, 'h', 'w'], [1]],), r'x0 \(1, 3, h, w\).*x1 \(1\)'),
        (([[1, 3, 224, 224]], 'Flatten'), r'\(1, 150528\).*\(1, 3, 224, 224\)'),
        (([[1, 3, 'h', 'w']], 'GlobalAveragePool'), r'\(1, 3, 1, 1\).*\(1, 3, h, w\)'),
        (([[1, 3, 'h', 'w']], 'Identity', onnx.TensorProto.UINT8), 'uint8'),
    ],
)
def test_unsupported_graph_is_rejected_with_its_input_shapes(tmp_path, arguments, shown):
    with pytest.raises(CheckpointError, match=f'net.onnx.*{shown}'):
        load_generator(write_operator(tmp_path / 'net.onnx', *arguments))


@pytest.mark.parametrize('length', [0, 300])
def test_truncated_file_is_rejected(tmp_path, length):
    path = write_graph(tmp_path / 'net.onnx')
    path.write_bytes(path.read_bytes()[:length])
    with pytest.raises(CheckpointError, match=r'net\.onnx.*corrupt'):
        load_generator(path)


@pytest.fixture
def identity(tmp_path):
    return write_operator(tmp_path / 'net.onnx', [[1, 3, 'h', 'w']])


def test_missing_runtime_lists_the_packages(identity, monkeypatch):
    monkeypatch.setitem(sys.modules, 'onnxruntime', None)
    with pytest.raises(CheckpointError, match=r'onnxruntime-directml.*onnxruntime-gpu'):
        load_generator(identity)


@pytest.mark.parametrize(
    ('available', 'devices', 'expected', 'logged'),
    [
        ([], [], CPU, 'CPU'),
        ([DML], [], DML, 'DirectML'),
        ([COREML], [], COREML, 'CoreML'),
        ([DML, CUDA], [], CUDA, 'CUDA'),
        ([DML, CUDA], ['cpu'], CPU, 'CPU'),
        ([CUDA], ['cuda:1'], CUDA, 'CUDA'),
    ],
)
def test_provider_choice(identity, monkeypatch, host_log, available, devices, expected, logged):
    requests = fake_providers(monkeypatch, available)
    Engine(load_model(identity, onnx_devices=devices).generator)
    (request,) = requests
    assert list(request) == list(dict.fromkeys([expected, CPU]))
    assert request[expected].get('device_id') == ('1' if devices == ['cuda:1'] else None)
    assert request[expected].get('ModelFormat') == ('MLProgram' if expected == COREML else None)
    assert len(host_log) == 1
    assert logged in host_log[0]


def test_broken_provider_is_only_skipped_by_default(identity, monkeypatch, host_log):
    fake_providers(monkeypatch, [CUDA], broken=[CUDA])
    assert load_generator(identity).net.session.device == 'cpu'
    assert CUDA in host_log[0]
    assert 'onnxruntime-gpu[cuda,cudnn]' in host_log[0]
    for device in ('cuda:1', 'dml', 'azure'):
        with pytest.raises(InvalidValueError, match=device):
            load_generator(identity, onnx_device=device)


@pytest.mark.parametrize(
    ('message', 'expected'),
    [
        ('Failed to allocate memory for requested buffer of size 1073741824', MemoryError),
        ('std::bad_alloc', MemoryError),
        ('CUDNN_STATUS_INTERNAL_ERROR_DEVICE_ALLOCATION_FAILED', MemoryError),
        ('8007000E Für diesen Vorgang sind nicht genügend Speicherressourcen verfügbar', MemoryError),
        ('Exception(2) tid(1a2c) 8007000E Not enough memory resources', MemoryError),
        ('Invalid shape', CheckpointError),
    ],
)
def test_runtime_errors_are_translated(identity, monkeypatch, message, expected):
    def fail(*_):
        raise RuntimeError(message.encode('cp1252').decode())  # Windows messages are not UTF-8

    net = load_generator(identity).net
    monkeypatch.setattr(onnxruntime.InferenceSession, 'run', fail)
    with pytest.raises(expected):
        net(torch.zeros(1, 3, 8, 8))


@pytest.mark.parametrize(
    'command',
    [
        'export net.onnx',
        'export net.onnx --onnx other.onnx',
        'blend net.onnx net.pth -o out.pth',
        'blend net.pth net.onnx -o out.pth',
        'convert ESRGAN net.onnx out.pth',
    ],
)
def test_commands_that_need_weights_reject_onnx(identity, monkeypatch, host_log, capsys, command):
    monkeypatch.chdir(identity.parent)
    save(identity.with_suffix('.pth'), COMPACT)
    assert main(command.split()) == 1
    assert 'net.onnx is an ONNX model' in ''.join(host_log) + capsys.readouterr().err


def test_coreml_falls_back_to_its_default_format(identity, monkeypatch, host_log):
    requests = fake_providers(monkeypatch, [COREML], broken=['MLProgram'])
    assert load_generator(identity).net.session.device == 'mps'
    assert requests[-1][COREML] == {}
    assert 'float16' in host_log[0]


def write_function(path, function, shape=(1, 3, 16, 24), axes=(2, 3)):
    net = nn.Module()
    net.forward = function
    dynamic = {'x': dict(zip(axes, 'hw', strict=False))}
    torch.onnx.export(net, (torch.zeros(shape),), str(path), dynamo=False, input_names=['x'], dynamic_axes=dynamic)
    return path


@pytest.mark.parametrize(
    ('arguments', 'named'),
    [
        ((lambda x: x * 255,), r'\[0, 1\] to \[0, 255\]'),
        ((lambda x: x / 255,), r'\[0, 255\] to \[0, 1\]'),
        ((lambda x: x * 2 - 1,), r'\[0, 1\] to \[-1, 1\]'),
        ((lambda x: x / 2 + 0.5,), r'\[-1, 1\] to \[0, 1\]'),
        ((lambda x: x * 65535,), 'another value range'),
        ((lambda x: x + 0, (1, 16, 24, 3), (1, 2)), 'channels-last'),
        ((lambda x: x + 0, (1, 63, 64, 3), ()), 'channels-last'),
        ((lambda x: x.permute(0, 2, 3, 1),), 'channels-last'),
        ((lambda x: x + 0, (1, 1, 16, 24)), 'one channel'),
    ],
)
def test_other_value_range_or_layout_is_rejected_by_name(tmp_path, arguments, named):
    with pytest.raises(CheckpointError, match=named):
        load_generator(write_function(tmp_path / 'net.onnx', *arguments))


def test_model_that_changes_the_brightness_only_causes_a_warning(tmp_path, host_log):
    load_generator(write_function(tmp_path / 'net.onnx', lambda x: x.pow(0.3)))
    assert 'value range' in host_log[0]
