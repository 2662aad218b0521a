"""Validation of custom clip datasets: the class for each phase, and compatibility with the network and metrics."""

import re

import pytest

from dlvr_plugin.cli.main import main
from tests.helpers import REPOSITORY, read_options, write_options
from tests.options.checking import refusal
from tests.options.examples import NUM_FRAME, own_clips


@pytest.mark.parametrize('kind', NUM_FRAME)
def test_options_with_custom_clip_datasets_pass_validation(clip_root, kind):
    assert refusal(own_clips(clip_root, kind)) == ''
    assert refusal(own_clips(clip_root, kind, datasets__test__dataroot_lq=None)) == ''


def test_clip_test_dataset_defaults_to_whole_clips(clip_root):
    opt = own_clips(clip_root, 'clip')
    del opt['datasets']['test']['num_frame']
    assert refusal(opt) == ''


@pytest.mark.parametrize(
    ('kind', 'num_frame', 'pattern'),
    [
        ('window', 3, r'num_frame: must be 5\b.*got 3'),
        ('window', -1, r'num_frame: must be 5\b.*got 7'),
        ('clip', 5, r'num_frame.*network_g.* 5 frame'),
        ('frame', -1, r'num_frame.*network_g.* 1 frame'),
    ],
)
def test_num_frame_must_match_the_network(clip_root, kind, num_frame, pattern):
    assert re.search(pattern, refusal(own_clips(clip_root, kind, datasets__test__num_frame=num_frame)))


def test_only_full_reference_metrics_require_ground_truth(clip_root):
    opt = own_clips(clip_root, 'clip', datasets__test__dataroot_gt=None)
    assert re.search('val.metrics.psnr.*mine.*000.*ground.truth', refusal(opt))
    opt['val']['metrics'] = {'niqe': {'type': 'calculate_niqe', 'crop_border': 0}}
    opt['val']['nan'] = 'leave-out'  # the frames are too small for NIQE
    assert refusal(opt) == ''
    opt['val']['metrics'] = {'warp': {'type': 'calculate_warping_error', 'frames': 'result'}}
    assert refusal(opt) == ''
    opt['val']['metrics'].update(still={'type': 'calculate_flicker'}, sharp={'type': 'calculate_sharpness'})
    assert refusal(opt) == ''
    opt['val']['metrics']['warp']['frames'] = 'gt'
    assert re.search('val.metrics.warp.*mine', refusal(opt))


def test_train_and_test_dataset_classes_are_not_interchangeable(clip_root):
    opt = own_clips(clip_root, 'window', datasets__test__type='ClipDataset')
    assert refusal(opt).startswith('datasets.test.type: must be ClipTestDataset')
    opt = read_options(REPOSITORY / 'options/demo/1_pretrain.yml')
    clips = {'name': 'mine', 'type': 'ClipTestDataset', 'dataroot_gt': str(clip_root / 'GT')}
    opt['datasets']['train'] = {**clips, 'batch_size_per_gpu': 1, 'num_worker_per_gpu': 0}
    assert refusal(opt).startswith('datasets.train.type: must be ClipDataset')


def test_invalid_options_and_incomplete_clips_are_reported(clip_root):
    opt = own_clips(clip_root, 'window', datasets__test__clip=['000'])
    assert refusal(opt).startswith('datasets.test.clip: unknown option. Did you mean clips?')
    assert refusal(own_clips(clip_root, 'window', datasets__test__padding='mirror'))
    (clip_root / 'X4/001/00000003.png').unlink()
    line = refusal(own_clips(clip_root, 'window'))
    assert re.match('datasets.test: .*001.* 6 frames', line)
    opt = own_clips(clip_root, 'window', datasets__test__exclude_clips=['001'], val__skip_frames=4)
    line = refusal(opt)
    assert re.match(r'datasets.test: .*000.* 7 frames.*\b9\b.*skip_frames', line)


def test_data_check_detects_corrupt_and_missing_frames(clip_root, tmp_path, capsys):
    path = write_options(own_clips(clip_root, 'clip'), tmp_path / 'test.yml')
    assert main(['data', 'check', str(path), '--jobs', '1']) == 0
    assert '0 errors' in capsys.readouterr().out
    (clip_root / 'X4/001/00000003.png').write_bytes(b'no image')
    assert main(['data', 'check', str(path), '--jobs', '1']) == 1
    assert '00000003' in capsys.readouterr().out
    (clip_root / 'X4/001/00000003.png').unlink()
    assert main(['data', 'check', str(path), '--jobs', '1']) == 1
    assert re.search('001.* 6 frames', capsys.readouterr().out)


@pytest.mark.parametrize('degradation', ['realistic', {'type': 'realistic', 'preset': 'phone'}])
def test_realistic_degradation_is_rejected_for_test_sets(clip_root, degradation):
    changes = {'datasets__test__dataroot_lq': None, 'datasets__test__degradation': degradation}
    error = refusal(own_clips(clip_root, 'window', **changes))
    assert re.match('datasets.test.degradation.*data prepare', error)
