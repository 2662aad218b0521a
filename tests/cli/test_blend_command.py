"""Tests for interpolating checkpoints with ``dlvr blend`` and ``dlvr restore --blend``."""

import cv2
import numpy as np
import torch

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.engine.model_files import load_generator
from dlvr_plugin.weights.checkpoint import describe_network, write_checkpoint
from tests.tools.restoration.videos import NETWORKS, moving_images, tiny_generator


def test_blend_interpolates_weights_and_rejects_invalid_arguments(tmp_path, host_log):
    description = describe_network({'name': 'run', 'scale': 4, 'network_g': NETWORKS['FRNet']}, 'net_g')
    nets = [tiny_generator('FRNet', seed).net.state_dict() for seed in (0, 1)]
    write_checkpoint(tmp_path / 'a.pth', {'params': nets[0]})
    write_checkpoint(tmp_path / 'b.pth', {'params': nets[0], 'params_ema': nets[1], 'description': description})
    write_checkpoint(tmp_path / 'other.pth', {'params': tiny_generator('STRCNN').net.state_dict()})
    words = ['blend', str(tmp_path / 'a.pth'), str(tmp_path / 'b.pth'), '-o', str(tmp_path / 'c.pth')]
    assert main([*words, '--share', '0.25']) == 0
    for name, value in load_generator(tmp_path / 'c.pth').net.state_dict().items():
        torch.testing.assert_close(value, 0.75 * nets[0][name] + 0.25 * nets[1][name])
    for changed, message in (
        (words, 'c.pth already exists'),
        ([*words, '--force', '--share', '2'], '--share'),
        (['blend', words[1], str(tmp_path / 'other.pth'), '-o', str(tmp_path / 'd.pth')], 'other.pth'),
    ):
        assert main(changed) == 1
        assert message in host_log[-1]


def test_restore_with_blend_matches_a_blended_checkpoint(tmp_path):
    description = describe_network({'name': 'run', 'scale': 4, 'network_g': NETWORKS['FRNet']}, 'net_g')
    for seed, name in enumerate('ab'):
        weights = tiny_generator('FRNet', seed).net.state_dict()
        write_checkpoint(tmp_path / f'{name}.pth', {'params': weights, 'description': description})
    (tmp_path / 'frames').mkdir()
    for index, image in enumerate(moving_images(2)):
        cv2.imwrite(str(tmp_path / f'frames/{index}.png'), image)
    a, b, c = (str(tmp_path / f'{name}.pth') for name in 'abc')
    assert main(['blend', a, b, '-o', c, '--share', '0.25']) == 0
    for out, words in (('one', ['--model', b, '--blend', a, '--strength', '0.25']), ('other', ['--model', c])):
        assert main(['restore', str(tmp_path / 'frames'), '-o', str(tmp_path / out), '--write', 'frames', *words]) == 0
    found, expected = (
        [cv2.imread(str(path)) for path in sorted((tmp_path / out).iterdir())] for out in ('one', 'other')
    )
    assert len(found) == 2
    assert all(map(np.array_equal, found, expected))
