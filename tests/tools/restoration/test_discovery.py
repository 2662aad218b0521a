"""Tests for finding the inputs in typical user folders, and for logging the skipped files."""

import sys

import cv2
import numpy as np
import pytest
from PIL import Image

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.restoration.discovery import find_sources, look_into
from dlvr_plugin.tools.restoration.preview import MARK

FRAMES = [f'{index:02}.png' for index in range(30)]


@pytest.mark.parametrize(
    ('files', 'videos', 'frames', 'left_out'),
    [
        (['a.mp4', 'b.MTS', 'folder.jpg', 'a.srt'], ['a.mp4', 'b.MTS'], [], ['folder.jpg', 'a.srt']),
        (['a.VOB', '1/a.3gp', '1/2/b.dv', '1/x.jpg'], ['a.VOB', '1/a.3gp', '1/2/b.dv'], [], ['1/x.jpg']),
        (['a.mp4', 'clip/0.png', 'clip/1.png', 'thumbs/x.jpg'], ['a.mp4'], ['clip'], ['thumbs/x.jpg']),
        ([*FRAMES, 'preview.gif'], [], ['.'], ['preview.gif']),
        (['x.png', 'notes.txt'], [], ['.'], ['notes.txt']),
        (['cover.png', 'a/0.png', 'a/1.png', 'b/c/x.png'], [], ['a', 'b/c'], ['cover.png']),
        (['0.png', '1.png', 'masks/0.png', 'masks/1.png'], [], ['.'], ['masks']),
        (['._a.mp4', '.old/a.mp4', '$RECYCLE.BIN/a.mp4', 'a.mp4'], ['a.mp4'], [], []),
    ],
)
def test_discovery_finds_videos_and_frame_folders_and_skips_other_files(tmp_path, files, videos, frames, left_out):
    for name in files:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    if sys.platform != 'win32':  # creating symlinks requires a privilege on Windows
        (tmp_path / 'loop').symlink_to(tmp_path)
    (tmp_path / 'a_preview').mkdir()
    (tmp_path / 'a_preview/index.html').write_text(MARK)
    (tmp_path / 'a_preview/after_1.png').touch()
    found = look_into(tmp_path)
    for paths, expected in zip(found, (videos, frames, left_out), strict=True):
        assert sorted(paths) == sorted(tmp_path / name for name in expected)


def test_discovery_prefixes_subfolder_names_and_logs_missing_frames(tmp_path, host_log):
    for name in ('a/f1.png', 'a/f2.png', 'a/f5.png', 'b/clip/f1.png', 'b/clip/f2.png'):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        cv2.imwrite(str(tmp_path / name), np.zeros((4, 4, 3), np.uint8))
    (tmp_path / 'notes.txt').touch()
    assert [source.name for source in find_sources([str(tmp_path)])] == ['a', 'b_clip']
    assert host_log[0].endswith('notes.txt.')
    assert all(part in host_log[1] for part in ('missing', 'f3 to f4'))
    assert len(host_log) == 2


@pytest.mark.parametrize('alpha', [255, 9])
def test_alpha_channel_is_read_only_for_transparent_images(tmp_path, alpha):
    image = np.random.default_rng(0).integers(0, 256, (16, 24, 4)).astype(np.uint8)
    image[..., 3] = alpha
    (tmp_path / 'clip').mkdir()
    for name in ('clip/1.png', 'clip/2.png'):
        cv2.imwrite(str(tmp_path / name), image)
    (source,) = find_sources([str(tmp_path / 'clip')])
    np.testing.assert_array_equal([frame.image for frame in source.read()], [image[..., 2::-1]] * 2)
    assert source.is_transparent == (source.opacity(1) is not None) == (alpha < 255)


def test_glob_pattern_yields_one_source_per_image(tmp_path):
    names = ['a.png', 'b.png', 'c.webp']
    for name in names:
        cv2.imwrite(str(tmp_path / name), np.zeros((4, 4, 3), np.uint8))
    found = find_sources([str(tmp_path / '*')])
    assert [(each.path.name, each.name, each.announced, each.is_picture) for each in found] == [
        (name, name[0], 1, True) for name in names
    ]
    frames = [Image.new('RGB', (4, 4), color) for color in ('red', 'blue')]
    frames[0].save(tmp_path / 'c.webp', save_all=True, append_images=frames[1:])
    with pytest.raises(DataError, match='c.webp .*animation'):
        find_sources([str(tmp_path / 'c.webp')])
