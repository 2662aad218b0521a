"""End-to-end tests for restoring custom clips with the test command and evaluating the output."""

import cv2
import pytest

from dlvr_plugin import test as test_command
from dlvr_plugin.cli.main import main
from tests.archs.network_options import EDVR
from tests.conftest import make_clip
from tests.helpers import split_command, write_options, write_video
from tests.options.examples import own_clips


@pytest.mark.slow
@pytest.mark.parametrize('kind', ['window', 'clip', 'frame'])
def test_video_of_arbitrary_size_is_restored_and_evaluated(clip_root, tmp_path, monkeypatch, host_log, kind):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    make_clip(tmp_path / 'frames/a', 3, (62, 110))
    frames = [cv2.imread(str(path)) for path in sorted((tmp_path / 'frames/a').iterdir())]
    write_video(tmp_path / 'take 1.mkv', frames, codec='FFV1')
    opt = own_clips(clip_root, kind, name='own', num_gpu=0, datasets__test__dataroot_gt=None)
    opt['datasets']['test']['dataroot_lq'] = str(tmp_path / 'take 1.mkv')
    if kind == 'window':
        opt['network_g'], opt['datasets']['test']['num_frame'] = dict(EDVR), 3
    else:
        opt['network_g'].update(num_feat=8, num_block=1)
    opt['val']['metrics'] = None
    assert test_command.main(['-opt', str(write_options(opt, tmp_path / 'own.yml'))]) == 0
    pictures = sorted((tmp_path / 'root/results/own/visualization/mine/take 1').iterdir())
    assert [path.name for path in pictures] == [f'{index:08d}_own.png' for index in range(3)]
    assert {cv2.imread(str(path)).shape for path in pictures} == {(248, 440, 3)}
    command = next(line.partition('Next: dlvr ')[2] for line in host_log if 'Next: dlvr ' in line)
    assert main([*split_command(command), '--metrics', 'flicker', '--skip-frames', '0']) == 0
    assert (tmp_path / 'root/results/own/evaluation/metrics.json').is_file()


@pytest.mark.parametrize(('key', 'clips'), [('clips', ['001']), ('exclude_clips', ['001'])])
def test_suggested_evaluate_command_succeeds(clip_root, tmp_path, monkeypatch, host_log, key, clips):
    monkeypatch.setenv('DLVR_ROOT', str(tmp_path / 'root'))
    opt = own_clips(clip_root, 'frame', name='own', num_gpu=0)
    opt['network_g'].update(num_feat=8, num_block=1)
    opt['datasets']['test'][key] = clips
    assert test_command.main(['-opt', str(write_options(opt, tmp_path / 'own.yml'))]) == 0
    command = next(line.partition('Next: dlvr ')[2] for line in host_log if 'Next: dlvr ' in line)
    words = split_command(command)
    assert main([*words, '--metrics', 'psnr']) == 0
