"""``dlvr data check`` rejects the data that a run rejects."""

from pathlib import Path

import pytest

from dlvr_plugin.cli.main import main
from tests.conftest import make_clip
from tests.helpers import write_options


@pytest.mark.parametrize(('allow', 'code'), [([], 1), (['test_clips_in_training'], 0)])
def test_part_of_a_test_clip_is_an_error_unless_allowed(tmp_path, monkeypatch, capsys, allow, code):
    monkeypatch.chdir(tmp_path)
    clips = ('000_s001', '001_s001')
    for clip in clips:
        make_clip(Path('train_sharp', clip), 100, (16, 16))
    Path('meta.txt').write_text(''.join(f'{clip} 100 (16,16,3)\n' for clip in clips))
    train = {'name': 'REDS', 'type': 'REDSDataset', 'dataroot_gt': 'train_sharp', 'dataroot_lq': 'train_sharp'}
    train |= {'dataroot_flow': None, 'meta_info_file': 'meta.txt', 'val_partition': 'REDS4', 'num_frame': 3}
    train |= {'io_backend': {'type': 'disk'}, 'gt_size': 16, 'interval_list': [1], 'random_reverse': False}
    opt = {'name': 'run', 'scale': 1, 'allow': allow, 'datasets': {'train': train}, 'train': {}}
    assert main(['data', 'check', str(write_options(opt, Path('train.yml'))), '--jobs', '1']) == code
    assert ('test_clips_in_training' in capsys.readouterr().out) == bool(code)
