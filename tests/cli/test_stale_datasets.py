"""Tests that a prepared dataset is never used after its source or its ground truth has changed."""

import json
import os
import shutil
from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main, parse
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipDataset, ClipTestDataset, Degradation
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.preparation import build, source_files
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.options.arguments import missing_input
from tests.cli.datasets import check, dataset_options, prepare
from tests.conftest import make_clip
from tests.helpers import make_lq, write_video

BI = ('--degradation', 'BI')


@pytest.fixture(autouse=True)
def _takes(tmp_path, monkeypatch):
    """Write two takes with the same file names and, as BMP files, the same file sizes."""
    monkeypatch.chdir(tmp_path)
    for seed, take in enumerate(('one', 'two')):
        for offset, clip in enumerate('ab'):
            make_clip(Path(take, clip), 5, (48, 64), suffix='.bmp', seed=2 * seed + offset)


def replace_keeping_time(old: Path, new: Path) -> None:
    state = old.stat()
    shutil.copyfile(new, old)
    os.utime(old, ns=(state.st_atime_ns, state.st_mtime_ns))


def as_earlier_release(*roots):
    for root in roots:
        path = Path(root, '.prepare.json')
        description = json.loads(path.read_text())
        new_keys = ('pixels', 'ground_truth', 'source_files')
        path.write_text(json.dumps({key: value for key, value in description.items() if key not in new_keys}))


def open_datasets(gt, lq):
    for kind in (ClipDataset, ClipTestDataset):
        yield lambda kind=kind: kind(dataset_options(Path(gt), dataroot_lq=lq, gt_size=32))


@pytest.mark.parametrize(
    ('change', 'named'),
    [
        (lambda: shutil.copytree('two/a', 'one/c'), 'added: c'),
        (lambda: shutil.rmtree('one/b'), 'removed: b'),
        (lambda: os.remove('one/b/00000004.bmp'), 'changed: b'),
        (lambda: shutil.copy('two/a/00000004.bmp', 'one/a/00000005.bmp'), 'changed: a'),
        (lambda: replace_keeping_time(Path('one/a/00000002.bmp'), Path('two/a/00000002.bmp')), 'changed: a'),
    ],
)
def test_changed_source_stops_prepare_until_forced(host_log, capsys, change, named):
    assert prepare('one', 'gt.lmdb') == 0
    change()
    if os.name == 'nt':  # Windows has no change time
        os.utime('one/a/00000002.bmp')
    assert prepare('one', 'gt.lmdb') == 1
    assert named in host_log[-1]
    assert '--force' in host_log[-1]
    assert check('gt.lmdb') == 0
    assert named in capsys.readouterr().out
    assert prepare('one', 'gt.lmdb', '--force') == prepare('one', 'gt.lmdb') == 0


@pytest.mark.parametrize('name', ['a.avi', 'b.avi', 'new/a.avi'])
def test_changed_or_added_video_stops_prepare(host_log, name):
    Path('videos/new').mkdir(parents=True)
    write_video(Path('videos/a.avi'), list(ClipReader('one').read_frames('a')))
    assert prepare('videos', 'gt', '--min-frames', 1) == prepare('videos', 'gt', '--min-frames', 1) == 0
    write_video(Path('videos', name), list(ClipReader('two').read_frames('a')))
    assert prepare('videos', 'gt', '--min-frames', 1) == 1
    assert 'out of date' in host_log[-1]


def test_unchanged_source_is_not_read_and_a_copy_is_current(tmp_path, monkeypatch, host_log):
    arguments = ('one', 'gt', '--clips', 'a', *BI)
    assert prepare(*arguments) == 0
    shutil.rmtree('one/b')  # not selected
    with monkeypatch.context() as patch:
        patch.setattr(source_files, 'hash_file', lambda path: pytest.fail(f'{path} was read'))
        assert prepare(*arguments) == 0
    for name in ('one', 'gt', 'gt_BIx4'):
        shutil.copytree(name, Path('moved', name), copy_function=shutil.copyfile)
    monkeypatch.chdir('moved')
    assert prepare(*arguments) == 0
    assert all('already complete.' in line for line in host_log[-2:])
    shutil.rmtree('one')
    assert prepare(*arguments) == 0
    assert 'no longer exists' in host_log[-2]


@pytest.mark.parametrize('source', ['one', 'one/a', 'videos', 'videos/2023'])
def test_dataset_inside_its_source_is_not_a_change(source):
    Path('videos/2023').mkdir(parents=True)
    write_video(Path('videos/2023/a.avi'), list(ClipReader('one').read_frames('a')))
    for _ in range(2):
        assert prepare(source, f'{source}/out', '--min-frames', 1, *BI) == 0


def test_source_that_changes_during_the_build_is_detected(monkeypatch):
    fill = build._fill
    with monkeypatch.context() as patch:
        patch.setattr(build, '_fill', lambda *args: (fill(*args), shutil.copy('two/a/00000001.bmp', 'one/a')))
        assert prepare('one', 'gt.lmdb') == 0
    assert prepare('one', 'gt.lmdb') == 1


@pytest.mark.parametrize('suffix', ['.lmdb', ''])
@pytest.mark.parametrize('again', [['two'], ['one', '--downscale', 2]])
def test_new_ground_truth_is_not_paired_with_old_lq_frames(host_log, capsys, suffix, again):
    gt, lq = f'gt{suffix}', f'gt_BIx4{suffix}'
    assert prepare('one', gt, *BI) == 0
    shutil.rmtree(gt)
    assert prepare(again[0], gt, *again[1:], *BI) == 1
    assert f'{lq} is out of date' in host_log[-1]
    assert '--force' in host_log[-1]
    for open_dataset in open_datasets(gt, lq):
        with pytest.raises(DataError, match='gt_BIx4.* out of date.*--force'):
            open_dataset()
    assert check(gt, '--lq', lq) == 1
    assert 'out of date' in capsys.readouterr().out
    assert prepare(again[0], gt, *again[1:], *BI, '--force') == check(gt, '--lq', lq) == 0


@pytest.mark.parametrize('flags', [BI, ('--lq-source', 'low', '--lq-target', 'gt_BIx4.lmdb')])
def test_forcing_only_the_ground_truth_warns_and_stops_other_commands(host_log, flags):
    make_lq(Path('one'), Path('low'))
    assert prepare('one', 'gt.lmdb', *flags) == 0
    assert prepare('one', 'gt.lmdb', '--force', '--codec', 'png') == 0  # the same pixels
    assert not any('out of date' in line for line in host_log)
    host_log.clear()
    assert prepare('two', 'gt.lmdb', '--force') == 0
    assert any(line.startswith('gt_BIx4.lmdb is out of date') for line in host_log)
    assert not any('Next:' in line for line in host_log)
    assert main(['options', 'new', 'new', '--gt', 'gt.lmdb']) == 1
    assert not Path('new').exists()


def test_edited_ground_truth_frame_makes_lq_frames_stale(host_log):
    assert prepare('one', 'gt', *BI) == 0
    cv2.imwrite('gt/a/00000003.png', cv2.imread('two/a/00000003.bmp'))
    assert prepare('one', 'gt', *BI) == check('gt', '--lq', 'gt_BIx4') == 1


def test_lq_frames_with_another_ground_truth_only_warn(host_log):
    assert prepare('one', 'gt', *BI) == prepare('two', 'other') == prepare('one', 'same', '--clips', 'a', 'b') == 0
    next(open_datasets('same', 'gt_BIx4'))()
    assert not any('was prepared for' in line for line in host_log)
    next(open_datasets('other', 'gt_BIx4'))()
    assert 'was prepared for' in host_log[-1]


def test_datasets_of_earlier_releases_work_but_are_not_verified(host_log):
    assert prepare('one', 'gt.lmdb', *BI) == 0
    as_earlier_release('gt.lmdb', 'gt_BIx4.lmdb')
    assert prepare('one', 'gt.lmdb', *BI) == 0
    next(open_datasets('gt.lmdb', 'gt_BIx4.lmdb'))()
    assert all('cannot be verified' in line for line in host_log[-3:])
    shutil.rmtree('gt.lmdb')
    assert prepare('two', 'gt.lmdb', *BI) == 0
    assert any('rebuilt since' in line for line in host_log)


def test_resumed_motion_blur_follows_a_changed_neighbor():
    blur = Processing(codec='png', degradation=Degradation(type='motion_blur', scale=1, num_frame=3))
    Path('one/b/00000004.bmp').write_bytes(Path('two/b/00000004.bmp').read_bytes()[:100])
    with pytest.raises(DataError, match='decoded'):
        build.prepare_store(Path('one'), Path('resumed'), processing=blur)
    for name in ('a/00000001.bmp', 'b/00000004.bmp'):
        shutil.copy(f'two/{name}', f'one/{name}')
    for target in ('resumed', 'whole'):
        build.prepare_store(Path('one'), Path(target), processing=blur)
    assert np.array_equal(*(list(ClipReader(root).read_frames('a')) for root in ('resumed', 'whole')))


def test_moved_source_is_compared_by_content(host_log):
    assert prepare('one', 'gt.lmdb', *BI) == 0
    os.rename('one', 'moved')
    assert prepare('moved', 'gt.lmdb', *BI) == 0
    assert 'already complete.' in host_log[-1]
    for source, flags, named in (('two', (), 'changed: a'), ('moved', ('--downscale', '2'), 'downscale: 1')):
        assert prepare(source, 'gt.lmdb', *flags) == 1
        assert named in host_log[-1]


def test_deleted_sources_of_complete_datasets_pass_the_early_check(host_log):
    paired = ('--lq-source', 'two', '--lq-target', 'lq.lmdb')
    assert prepare('one', 'gt.lmdb', *paired) == 0
    for source in ('one', 'two'):
        shutil.rmtree(source)
    args = parse(['data', 'prepare', 'one', 'gt.lmdb', *paired])
    assert missing_input(args.parser, args) is None
    assert prepare('one', 'gt.lmdb', *paired) == 0
    assert 'no longer exists' in host_log[-1]
    for words in (('typo', 'gt.lmdb'), ('one', 'new.lmdb'), ('one', 'gt.lmdb', '--force')):
        assert prepare(*words) == 1
        assert f'{words[0]} does not exist' in host_log[-1]
