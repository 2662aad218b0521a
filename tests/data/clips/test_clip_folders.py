import os
import re

import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips import clip_folders
from dlvr_plugin.data.clips.clip_folders import find_clip_folders, find_videos, list_frames, list_visible
from dlvr_plugin.data.clips.clip_store import ClipStore


def touch(root, *names):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()


def test_hidden_files_and_folders_are_ignored(tmp_path):
    touch(tmp_path, 'a/1.png', 'a/._1.png', 'a/.DS_Store', '.b/1.png', 'c.mp4', '._c.mp4')
    assert find_clip_folders(tmp_path) == {'a': ['1.png']}
    assert list_frames(tmp_path / 'a') == ['1.png']
    assert find_videos(tmp_path) == {'c': tmp_path / 'c.mp4'}


@pytest.mark.parametrize(
    ('files', 'names', 'skipped'),
    [
        (['a.mp4', '2023/b.mp4', '2023/May/b.MOV', 'a.srt'], ['2023_May_b', '2023_b', 'a'], 'a.srt'),
        (['cover.jpg', '2023/b.mp4', '2023/IMG_1.jpg', '2023/IMG_2.jpg'], ['2023_b'], 'IMG_1.jpg'),
        (['a/1.png', 'a/2.png', 'originals/a.mp4'], [], 'a.mp4'),
        ([*(f'a/{index}.png' for index in range(24)), 'a/preview.gif'], [], 'preview.gif'),
        ([*(f'{name}.jpg' for name in 'abcdefghijklmnopqrstuvwx'), 'videos/a.mp4'], [], 'a.mp4'),
    ],
)
def test_videos_are_found_in_subfolders_and_skipped_files_are_logged(tmp_path, host_log, files, names, skipped):
    touch(tmp_path, *files)
    assert sorted(find_videos(tmp_path)) == names
    assert skipped in host_log[0]


def test_unreadable_folder_is_skipped_with_one_warning(tmp_path, monkeypatch, host_log):
    touch(tmp_path, 'a/1.png', 'lost+found/1.png')
    scan = os.scandir

    def scandir(folder):
        if os.fspath(folder).endswith('lost+found'):
            raise PermissionError(13, 'Permission denied')
        return scan(folder)

    monkeypatch.setattr(clip_folders.os, 'scandir', scandir)
    assert list(ClipStore(tmp_path).clips) == ['a']
    assert list_visible(tmp_path / 'lost+found') == []
    (warning,) = host_log
    assert str(tmp_path / 'lost+found') in warning
    assert 'Permission denied' in warning


@pytest.mark.parametrize(
    ('names', 'clips'),
    [
        (['a/1.png', 'a/small/1.png', 'b/small/1.png'], ['a']),
        (['00001/0001/im1.png', '00001/0002/im1.png'], ['00001/0001', '00001/0002']),
        (['one/beach/1.png', 'two/street/1.png'], ['one/beach', 'two/street']),
    ],
)
def test_clips_are_found_in_nested_folders(tmp_path, names, clips):
    touch(tmp_path, *names)
    store = ClipStore(tmp_path)
    assert list(store.clips) == clips
    assert store.clips[clips[0]].frames == (names[0],)


@pytest.mark.parametrize(
    ('names', 'message'),
    [
        (['a/GT/1.png', 'a/input/1.png'], 'GT, input .*X/a.* --subfolder GT$'),
        (['a/Blur/RGB/1.png', 'a/Sharp/RGB/1.png'], 'Blur/RGB, Sharp/RGB .*X/a.* --subfolder Sharp/RGB$'),
        (['GT/000/1.png', 'LQ/000/1.png', 'LQ/001/1.png'], '000 .*X/GT.*pass X/GT'),
        (['1.png'], 'X contains frames.*parent folder'),
        (['a/b/c/d/1.png'], r'X contains no clips.*\.png'),
    ],
)
def test_ambiguous_folder_layout_is_rejected_with_a_hint(tmp_path, names, message):
    touch(tmp_path, *names)
    pattern = message.replace('X/', 'X' + re.escape(os.sep)).replace('X', re.escape(str(tmp_path)))
    with pytest.raises(DataError, match=pattern):
        ClipStore(tmp_path, allow_images=False)


def test_hint_prefers_rgb_frames_to_sensor_data(tmp_path):
    for part in ('Sharp/RAW', 'Sharp/RGB', 'Blur/RAW', 'Blur/RGB'):
        (folder := tmp_path / '000' / part).mkdir(parents=True)
        (folder / '0.tiff').touch()
    with pytest.raises(ValueError, match='--subfolder Blur/RGB.*--lq.*--subfolder Sharp/RGB'):
        find_clip_folders(tmp_path)
