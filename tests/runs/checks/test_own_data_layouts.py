"""A user's own data is not stopped for resembling a mistake."""

from pathlib import Path

import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset
from tests.conftest import make_clip


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_folder_name_of_reds_is_no_proof_of_a_leak(problems):
    def build(root, **path):
        if not Path(root).exists():
            make_clip(Path(root, '000'), 2, (16, 16))
        options = {'name': 'val', 'type': 'ClipTestDataset', 'phase': 'val', 'scale': 4, 'dataroot_gt': root}
        build_checked_dataset(options, {'path': {'pretrain_network_g': 'basicvsr-reds', **path}})

    build('ultrasound/val_sharp')
    build('REDS/val_sharp', resume_state='2.state')
    assert ['was trained on' in line for line in problems] == [True, True]
    with pytest.raises(DataError, match='was trained on'):
        build('REDS/val_sharp')


def test_dataset_without_a_backend_skips_no_check(host_log):
    make_clip(Path('gt/a'), 2, (16, 16))
    build_checked_dataset({'name': 'val', 'type': 'ClipTestDataset', 'phase': 'val', 'scale': 4, 'dataroot_gt': 'gt'})
    assert not any('is skipped' in line for line in host_log)


def test_list_of_absolute_paths_needs_no_root():
    make_clip(Path('lq'), 2, (16, 16))
    options = {'name': 'own', 'type': 'SingleImageDataset', 'phase': 'test', 'io_backend': {'type': 'disk'}}
    options |= {'dataroot_lq': 'unused', 'meta_info_file': 'meta.txt'}
    Path('meta.txt').write_text('00000000.png')
    with pytest.raises(DataError, match='unused'):
        build_checked_dataset(options)
    Path('meta.txt').write_text('\n'.join(str(path.absolute()) for path in Path('lq').iterdir()))
    assert len(build_checked_dataset(options)) == 2
