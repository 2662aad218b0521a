"""Corrupt, missing or unsupported frames and clips abort a run with a short error that names them.

Other invalid runs are tested in ``runs/training/test_refused_runs.py``.
"""

import re
import shutil

import cv2
import pytest

from dlvr_plugin import test as test_command
from dlvr_plugin import train as train_command
from tests.helpers import tiny_options, video_test_set, write_options


@pytest.fixture
def run(clip_root, tmp_path, monkeypatch, host_log):
    """Run a failing command with modified options, check that an earlier run is preserved, and return the error."""
    root = tmp_path / 'root'
    monkeypatch.setenv('DLVR_ROOT', str(root))
    kept = root / 'experiments' / 'tiny' / 'models' / 'net_g_latest.pth'
    kept.parent.mkdir(parents=True)
    kept.write_bytes(b'an earlier run')

    def run(change, main=train_command.main, during_training=False):
        opt = tiny_options(clip_root)
        change(opt)
        assert main(['-opt', str(write_options(opt, tmp_path / 'bad.yml'))]) == 1
        assert host_log[-1].count('\n') < 12
        if during_training:  # the earlier run is archived, as in BasicSR
            (archived,) = (root / 'experiments').glob('tiny_archived_*')
            assert (archived / 'models' / 'net_g_latest.pth').read_bytes() == b'an earlier run'
        else:
            assert [path for path in root.rglob('*') if path.is_file()] == [kept]
            assert kept.read_bytes() == b'an earlier run'
        return host_log[-1]

    return run


@pytest.mark.parametrize(
    ('clips', 'damage', 'workers'),
    [
        (('000',), 'truncated', 0),
        (('000',), 'odd size', 1),
        (('000', '001', '002'), 'odd size', 0),
        (('000', '001', '002'), 'truncated', 1),
    ],
    ids=['later step', 'later step, in a worker', 'first step', 'first step, in a worker'],
)
def test_bad_frame_aborts_training_and_reports_filename(run, clip_root, clips, damage, workers):
    for clip in clips:
        path = clip_root / 'GT' / clip / '00000003.png'
        if damage == 'truncated':
            path.write_bytes(path.read_bytes()[:-200])
        else:
            cv2.imwrite(str(path), cv2.imread(str(path))[:60])

    def change(opt):
        opt['datasets']['train'].update(num_frame=7, batch_size_per_gpu=1, num_worker_per_gpu=workers)
        opt['network_g']['num_frame'] = 7
        opt['train']['total_iter'] = 21  # one epoch; with this seed, the first sample is not from clip 000

    error = run(change, during_training=len(clips) == 1)
    assert '00000003.png' in error
    assert ('cannot be decoded' if damage == 'truncated' else '60x80') in error


def test_invalid_or_incomplete_test_sets_are_rejected(run, clip_root):
    def change(opt, name='Vid4'):
        opt['datasets'] = {'test': {**video_test_set(clip_root, num_frame=3), 'name': name}}
        opt['val'] = {'save_img': False}

    error = run(lambda opt: change(opt, 'mine'), main=test_command.main)
    assert re.search("name: .*vid4, reds4, redsofficial.*'mine'", error)
    (clip_root / 'X4' / '001' / '00000003.png').unlink()
    assert '001/00000003 is missing' in run(change, main=test_command.main)
    shutil.rmtree(clip_root / 'GT' / '001')  # BasicSR would silently compare clip 001 with clip 002
    assert 'Clip 001 is missing' in run(change, main=test_command.main)
