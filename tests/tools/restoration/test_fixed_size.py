"""Restoring with a network that accepts only one input size, and a second start of a job that has just finished."""

import json

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin.tools.restoration import pipeline
from tests.command_line import dlvr
from tests.own_classes import forgetting_classes
from tests.tools.restoration.videos import FIXED_SIZE_NETWORK


@pytest.fixture
def restore(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / 'nets.py').write_text(FIXED_SIZE_NETWORK)

    def run(frame, size, flags=''):
        cv2.imwrite('in.png', np.full((*frame, 3), 99, np.uint8))
        torch.save({'params': {'position': torch.full(size, 2 / 255)}}, 'net.pth')
        network = {'type': 'FixedNet', 'height': size[0], 'width': size[1]}
        (tmp_path / 'net.yml').write_text(json.dumps({'network_g': network, 'imports': ['nets.py']}))
        return dlvr(f'restore in.png -o out/out.png --model net.pth --opt net.yml --import nets.py {flags}')

    with forgetting_classes(tmp_path):
        yield run


@pytest.mark.parametrize(
    ('frame', 'size', 'flags'),
    [
        ((256, 448), (256, 448), ''),
        ((256, 448), (256, 448), '--tile 0'),
        ((256, 448), (256, 256), '--tile 256'),
        ((256, 448), (256, 256), '--tile 256 --tile-overlap 16'),
        ((128, 192), (128, 128), '--tile 128 --tile-overlap 16'),
    ],
)
def test_network_of_a_fixed_size_gets_only_that_size(restore, frame, size, flags):
    assert restore(frame, size, flags) == 0
    assert np.array_equal(cv2.imread('out/out.png'), np.full((*frame, 3), 101))


@pytest.mark.parametrize(
    ('rule', 'frame', 'side'), [('height % 24 == 0', (384, 384), 336), ('height == width', (256, 320), 256)]
)
def test_network_with_an_undeclared_rule_gets_the_requested_tiles(restore, tmp_path, rule, frame, side):
    forward = f'height, width = x.shape[-2:]; assert {rule}; return x + self.position'
    (tmp_path / 'nets.py').write_text(FIXED_SIZE_NETWORK.replace('return x + self.position', forward))
    assert restore(frame, (1, 1), f'--tile {side} --tile-overlap 32') == 0
    assert np.array_equal(cv2.imread('out/out.png'), np.full((*frame, 3), 101))


def test_job_that_another_command_has_just_finished_is_not_repeated(restore, tmp_path, monkeypatch, host_log):
    parameters_of = pipeline.parameters_of

    def overtaken(*args):
        monkeypatch.setattr(pipeline, 'parameters_of', parameters_of)
        assert restore((32, 32), (32, 32)) == 0
        monkeypatch.setattr(pipeline, 'restore_segments', lambda *_, **__: pytest.fail('restored again'))
        return parameters_of(*args)

    monkeypatch.setattr(pipeline, 'parameters_of', overtaken)
    assert restore((32, 32), (32, 32)) == 1
    assert '--force' in host_log[-1]
    assert [each.name for each in (tmp_path / 'out').iterdir()] == ['out.png']
