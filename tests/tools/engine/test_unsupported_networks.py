"""Restoring rejects the networks whose frames would be wrong, and keeps the identity of the bundled EDVR's jobs."""

import hashlib
import json
from types import SimpleNamespace

import pytest
import torch
from safetensors import safe_open

from dlvr_plugin.archs.spec import ArchSpec
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.runs.inference.loading import LoadedGenerator
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine
from dlvr_plugin.tools.engine.model_files import load_generator, load_model
from dlvr_plugin.tools.restoration.job import RestoreOptions, parameters_of
from dlvr_plugin.weights.model_zoo import bundled_file
from tests.command_line import dlvr
from tests.conftest import make_clip


@pytest.mark.parametrize('command', ['restore {0}/clip -o {0}/out --model', 'export --onnx {0}/out.onnx'])
def test_network_that_restores_another_frame_is_rejected(tmp_path, host_log, command):
    make_clip(tmp_path / 'clip', 5, (16, 16))
    network = load_generator('edvr-s-pixel').description['network']
    assert network['center_frame_idx'] is None
    (tmp_path / 'net.yml').write_text(json.dumps({'network_g': {**network, 'center_frame_idx': 4}}))
    assert dlvr(f'{command.format(tmp_path)} edvr-s-pixel --opt {tmp_path}/net.yml') == 1
    assert 'center_frame_idx is 4' in host_log[-1]
    assert not list(tmp_path.glob('out*'))


def test_one_channel_network_without_that_option_is_rejected():
    net = torch.nn.Sequential(torch.nn.Flatten(1, 2), torch.nn.Conv2d(5, 1, 1))
    spec = ArchSpec(takes='window', gives='frame', num_frame=5).resolve('LumaNet', {})
    engine, frames = Engine(LoadedGenerator(net, spec, {})), torch.zeros(5, 8, 8, 3, dtype=torch.uint8).numpy()
    with pytest.raises(InvalidValueError, match='single-channel'):
        list(engine.restore(engine.restorer((8, 8)), frames, ScenePart(0, 5, 0, 5)))


def test_job_of_a_bundled_edvr_is_identified_by_the_description_in_its_file():
    with safe_open(file := bundled_file('edvr-s-pixel'), 'pt') as opened:
        recorded = json.dumps(json.loads(opened.metadata()['description'])['network'], sort_keys=True)
    source = SimpleNamespace(fingerprint=str, time_base=1, hides_pixels=False)
    targets = SimpleNamespace(video=None, frames='out')
    job = SimpleNamespace(options=RestoreOptions(), source=source, targets=targets)
    assert parameters_of(job, load_model(file))['network'] == hashlib.sha256(recorded.encode()).hexdigest()
