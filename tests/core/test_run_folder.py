"""Tests for archiving and reusing run folders, and for the rollback after a failure."""

from pathlib import Path

import pytest

from dlvr_plugin.core.filesystem import run_folder
from dlvr_plugin.core.filesystem.run_folder import RunFolder


def options(root):
    run = root / 'experiments' / 'X'
    path = {'experiments_root': run, **{name: run / name for name in ('models', 'training_states', 'visualization')}}
    return {'is_train': True, 'rank': 0, 'dist': False, 'path': path}


def take(root, *, resumes=False):
    with RunFolder(options(root), root / 'tb_logger' / 'X') as folder:
        folder.take(resumes=resumes)
    return folder


def tree(root):
    """Return all paths under a folder, mapped to the file contents."""
    return {
        path.relative_to(root).as_posix(): path.read_bytes() if path.is_file() else None for path in root.rglob('*')
    }


@pytest.fixture
def finished(tmp_path):
    """Create the folders of a run that has a checkpoint."""
    take(tmp_path)
    (tmp_path / 'experiments/X/models/net_g_latest.pth').write_bytes(b'weights')
    (tmp_path / 'experiments/X/train.log').write_bytes(b'log')
    (tmp_path / 'tb_logger/X/events').write_bytes(b'curves')
    return tmp_path


def test_new_run_creates_its_folders(tmp_path):
    assert not take(tmp_path).goes_on
    assert sorted(tree(tmp_path / 'experiments')) == ['X', 'X/models', 'X/training_states', 'X/visualization']
    assert (tmp_path / 'tb_logger/X').is_dir()


def test_runs_archived_in_the_same_second_get_distinct_names(finished, monkeypatch):
    monkeypatch.setattr(run_folder, 'get_time_str', lambda: 'NOW')
    for name in ('X_archived_NOW', 'X_archived_NOW_2'):
        assert not take(finished).goes_on
        assert (finished / 'experiments' / name / 'train.log').read_bytes() == b'log'
        assert (finished / 'tb_logger' / name / 'events').read_bytes() == b'curves'
        assert not list((finished / 'experiments/X').glob('*/*'))
        (finished / 'experiments/X/training_states/2.state').write_bytes(b'state')
        (finished / 'experiments/X/train.log').write_bytes(b'log')
        (finished / 'tb_logger/X/events').write_bytes(b'curves')


def test_folder_without_checkpoints_is_reused(finished):
    (finished / 'experiments/X/models/net_g_latest.pth').rename(
        finished / 'experiments/X/models/.net_g_latest.pth.partial'
    )
    before = tree(finished)
    assert take(finished).goes_on
    assert tree(finished) == before


def test_resumed_run_reuses_its_folder(finished):
    before = tree(finished)
    assert take(finished, resumes=True).goes_on
    assert tree(finished) == before


@pytest.mark.parametrize('failure', range(1, 5))  # four renames: two folders are archived, and two are moved into place
def test_failed_rename_is_rolled_back(finished, monkeypatch, failure):
    replace, left = Path.replace, [failure]

    def fail_once(self, target):
        left[0] -= 1
        if left[0] == 0:
            raise OSError(5, 'Input/output error')
        return replace(self, target)

    before = tree(finished)
    monkeypatch.setattr(Path, 'replace', fail_once)
    with pytest.raises(OSError, match='Input/output error'):
        take(finished)
    assert left[0] < 1
    assert tree(finished) == before


def test_tensorboard_folder_error_leaves_run_folder_unchanged(finished):
    (finished / 'tb_logger/X/events').unlink()
    (finished / 'tb_logger/X').rmdir()
    (finished / 'tb_logger').rmdir()
    (finished / 'tb_logger').touch()  # a file
    before = tree(finished)
    with pytest.raises(FileExistsError, match='tb_logger'):
        take(finished)
    assert tree(finished) == before


@pytest.mark.posix('symlinks')
def test_folder_with_symlinked_checkpoint_is_archived(tmp_path):
    take(tmp_path)
    (tmp_path / 'experiments/X/models/net_g_latest.pth').symlink_to(tmp_path, target_is_directory=True)
    assert not take(tmp_path).goes_on
    assert next(tmp_path.glob('experiments/X_archived_*')).joinpath('models/net_g_latest.pth').is_symlink()
