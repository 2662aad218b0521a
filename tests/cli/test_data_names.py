"""Tests that every command reads whatever ``dlvr data prepare`` writes, whatever the clips and frames are named."""

import re
import shutil

import cv2
import numpy as np
import pytest
import yaml
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipDataset, ClipTestDataset
from dlvr_plugin.data.clips.clip_folders import find_missing
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation.items import safe_name
from dlvr_plugin.tools.restoration.discovery import find_sources
from tests.cli.datasets import check, dataset_options, prepare
from tests.conftest import make_clip
from tests.helpers import split_command, write_video

# Characters that are valid in file names on every platform.
TEXT = st.text("ab_- .,()[]{}#%&'+=@$\xa0\u3000\ufeffé\u0301Яあ影🎬", max_size=6)
VISIBLE = TEXT.filter(lambda text: not text.startswith('.'))
CLIP = st.one_of(VISIBLE.map(lambda text: f'{text}c'), st.sampled_from(['010', '1_000', 'null', 'a.lmdb', 'b.mp4']))
IMAGES = np.stack([np.kron(np.eye(8), np.full((4, 4), 60))[..., None] + [10 * n, 0, 0] for n in range(5)]).astype('u1')


def write_frames(folder, names):
    folder.mkdir(parents=True)
    for name, image in zip(names, IMAGES, strict=False):
        (folder / f'{name}.png').write_bytes(cv2.imencode('.png', image)[1])


def assert_every_command_reads(folder, clips, extension):
    gt, lq, copy = folder / f'gt{extension}', folder / f'gt_BIx4{extension}', folder / 'copy'
    assert check(gt, '--lq', lq) == check(gt, '--fix', folder / 'usable.txt') == 0
    assert prepare(gt, copy) == 0
    for root in (gt, copy):
        reader = ClipReader(root)
        assert sorted(reader.names) == sorted(map(safe_name, clips))
        assert all(np.array_equal(list(reader.read_frames(name)), IMAGES) for name in reader.names)
    assert [source.announced for source in find_sources([str(lq)])] == [len(IMAGES)] * len(clips)
    assert main(['evaluate', '--gt', str(gt), '--results', f'a={copy}', '--metrics', 'psnr', '--jobs', '1']) == 0
    assert main(['options', 'new', str(folder / 'new'), '--gt', str(gt), f'--val-clips={reader.names[-1]}']) == 0
    train, val = yaml.safe_load((folder / 'new/1_pretrain.yml').read_text(encoding='utf-8'))['datasets'].values()
    assert ClipDataset({**train, 'meta_info_file': str(folder / 'usable.txt'), 'scale': 4})[0]['lq'].shape[0] == 5
    assert ClipTestDataset({**val, 'scale': 4})[0]['lq'].shape[0] == 5


@settings(max_examples=25, deadline=None, derandomize=True, suppress_health_check=list(HealthCheck))
@given(
    clips=st.lists(CLIP, min_size=1, max_size=2, unique_by=safe_name),
    prefix=VISIBLE,
    suffix=TEXT,
    digits=st.integers(1, 4),
    numbers=st.builds(lambda first, step: range(first, first + 6 * step, step), st.integers(0, 9), st.integers(1, 3)),
    missing=st.sampled_from([5, 5, 5, 1, 3]),
    extension=st.sampled_from(['.lmdb', '']),
)
@example(['a', '🎬'], 'My  clip (1, ', ').v2', 2, range(6), 5, '.lmdb')
@pytest.mark.slow
def test_prepared_dataset_is_read_by_every_command(
    tmp_path_factory, clips, prefix, suffix, digits, numbers, missing, extension
):
    folder = tmp_path_factory.mktemp('names')
    names = [f'{prefix}{number:0{digits}d}{suffix}' for number in numbers if number != numbers[missing]]
    for clip in clips:
        write_frames(folder / 'source' / clip, names)
    is_rejected = missing < len(IMAGES) and all(map(str.isdecimal, names))  # other gaps only cause a warning
    assert prepare(folder / 'source', folder / f'gt{extension}', '--degradation', 'BI') == is_rejected
    if is_rejected:
        assert not (folder / f'gt{extension}').exists()
    else:
        assert_every_command_reads(folder, clips, extension)


@pytest.mark.parametrize(
    'names', [['shot 01', 'shot 02'], ['a  (1, 2) ', 'a  (1, 3) '], ['f.001', 'f.002'], ['shot', 'shot (1)']]
)
def test_lmdb_preserves_frame_names_and_order(tmp_path, names):
    write_frames(tmp_path / 'source/a', names)
    assert prepare(tmp_path / 'source', tmp_path / 'gt.lmdb', '--degradation', 'BI') == 0
    for root in ('source', 'gt.lmdb', 'gt_BIx4.lmdb'):
        assert ClipReader(tmp_path / root).frame_names('a') == names


@pytest.mark.posix('line breaks in file names')
def test_line_break_in_frame_name_is_rejected_before_writing(tmp_path, host_log):
    write_frames(tmp_path / 'source/a', ['x\n1', 'x\n2'])
    assert prepare(tmp_path / 'source', tmp_path / 'gt.lmdb') == 1
    assert r'x\n1.png' in host_log[-1]


def test_selection_of_nested_clips_is_readable(tmp_path):
    for clip in ('a/x', 'b/y'):
        make_clip(tmp_path / 'source' / clip, 2, (16, 16))
    assert prepare(tmp_path / 'source', tmp_path / 'gt', '--clips', 'a/x') == 0
    assert ClipReader(tmp_path / 'gt').names == ['a/x']


@pytest.mark.parametrize('pattern', ['frame_{:04d}', '{:04d}_x4', 'cam2 ({}) 1080p', 'f.{}'])
def test_gap_in_names_with_prefix_or_suffix_is_reported(tmp_path, host_log, capsys, pattern):
    names = [pattern.format(number) for number in (1, 2, 14, 15)]
    write_frames(tmp_path / 'source/a', names)
    assert find_missing(names) == f'{pattern.format(3)} to {pattern.format(13)}'
    assert check(tmp_path / 'source') == prepare(tmp_path / 'source', tmp_path / 'gt.lmdb') == 0
    assert any(pattern.format(3) in line for line in host_log)
    assert pattern.format(3) in capsys.readouterr().out
    assert len(ClipDataset(dataset_options(tmp_path / 'gt.lmdb', gt_size=32))) == 4
    assert any('gt.lmdb is missing frames' in line for line in host_log)


@pytest.mark.parametrize('name', ['010', '000', '2023_000'])
@pytest.mark.parametrize(
    ('kind', 'key'), [(ClipDataset, 'exclude_clips'), (ClipTestDataset, 'exclude_clips'), (ClipTestDataset, 'clips')]
)
def test_unquoted_clip_name_is_reported_with_quotes(tmp_path, name, kind, key):
    for clip in (name, '0x_'):
        make_clip(tmp_path / clip, 2, (32, 32))
    with pytest.raises(DataError, match=f"{key}.*quotes: '{name}'"):
        kind(dataset_options(tmp_path, gt_size=32, **{key: yaml.safe_load(f'[{name}]')}))


@pytest.fixture
def videos(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / 'videos/2023').mkdir(parents=True)
    for name in ('a.avi', '2023/a.avi'):
        write_video(tmp_path / 'videos' / name, IMAGES.repeat(3, axis=0))
    cv2.imwrite('videos/cover.jpg', IMAGES[0])


def test_prepare_finds_and_names_videos_as_restore_does(videos, host_log):
    assert prepare('videos', 'gt', '--scene-threshold', 0) == 0
    assert ClipReader('gt').names == ClipReader('videos').names == [each.name for each in find_sources(['videos'])]
    assert ClipReader('gt').names == ['2023_a', 'a']
    assert not any('single images' in line for line in host_log)


@pytest.mark.parametrize('source', ['videos', 'videos/2023', 'videos/a.avi'])
@pytest.mark.parametrize('command', ['data check', 'data show', 'options new new --gt'])
def test_commands_that_require_frames_name_the_conversion(videos, host_log, capsys, source, command):
    assert main([*command.split(), source]) == 1
    advice = re.search('first: dlvr (.*)', '\n'.join([*host_log, capsys.readouterr().out]))[1]
    assert main([*split_command(advice), '--jobs', '1']) == 0


def test_advice_for_paired_videos_works(videos, host_log):
    shutil.copytree('videos', 'low')
    for source, low in (('videos', 'low'), ('videos/a.avi', 'low/a.avi')):
        assert prepare(source, 'gt', '--lq-source', low, '--lq-target', 'lq') == 1
        assert re.search('--lq-source requires frames.*--scene-threshold 0', host_log[-1])
    assert prepare('videos', 'gt', '--scene-threshold', 0) == prepare('low', 'lq', '--scene-threshold', 0) == 0
    assert main(['options', 'new', 'new', '--gt', 'gt', '--lq', 'lq', '--scale', '1']) == 0


def test_photographs_with_a_video_among_them_can_be_checked(tmp_path, host_log):
    make_clip(tmp_path, 3, (32, 32))
    (tmp_path / 'live.mov').touch()
    assert check(tmp_path) == 0
    assert any('live.mov' in line for line in host_log)
