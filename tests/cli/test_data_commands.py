import json
import os
import re
import shutil
import subprocess
from unittest.mock import patch

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_store import ClipStore
from tests.cli.datasets import JOBS, check, prepare
from tests.conftest import make_clip
from tests.helpers import REPOSITORY, tiny_options, write_options


@pytest.fixture
def errors(host_log):
    """Return the captured log lines, which include the commands' error messages."""
    return host_log


def test_prepare_builds_paired_gt_and_lq_datasets(clip_root, errors):
    arguments = ('--lq-source', clip_root / 'X4', '--lq-target', clip_root / 'lq.lmdb')
    assert prepare(clip_root / 'GT', clip_root / 'gt.lmdb', *arguments) == 0
    assert ClipStore(clip_root / 'gt.lmdb').clips['001'].size == (64, 80)
    assert ClipStore(clip_root / 'lq.lmdb').clips['001'].size == (16, 20)
    assert check(clip_root / 'gt.lmdb', '--lq', clip_root / 'lq.lmdb', '--scale', 4) == 0


@pytest.mark.parametrize(
    ('flags', 'name', 'size'),
    [
        (['--degradation', 'BI'], 'hq_BIx4', (16, 20)),
        (['--degradation', 'BD', '--scale', '2', '--sigma', '1'], 'hq_BDx2', (32, 40)),
        (['--degradation', 'motion_blur', '--blur-frames', '3', '--linear-light'], 'hq_motion_blur', (64, 80)),
    ],
)
@pytest.mark.parametrize('suffix', ['.lmdb', ''])
def test_prepare_generates_lq_with_degradation(clip_root, flags, name, size, suffix):
    assert prepare(clip_root / 'GT', clip_root / f'hq{suffix}', *flags) == 0  # gt would be the source on Windows
    store = ClipStore(clip_root / f'{name}{suffix}')
    assert store.read(store.clips['002'], 6).shape[:2] == size


def test_rerunning_prepare_builds_only_missing_datasets(clip_root, errors):
    arguments = (clip_root / 'GT', clip_root / 'gt.lmdb', '--degradation', 'BI')
    assert prepare(*arguments) == 0
    before = (clip_root / 'gt.lmdb/data.mdb').stat().st_mtime_ns
    shutil.rmtree(clip_root / 'gt_BIx4.lmdb')
    assert prepare(*arguments) == 0
    assert (clip_root / 'gt.lmdb/data.mdb').stat().st_mtime_ns == before
    assert len(ClipStore(clip_root / 'gt_BIx4.lmdb').clips) == 3
    assert any('gt.lmdb' in line and 'already complete' in line for line in errors)
    assert prepare(clip_root / 'GT', clip_root / 'gt.lmdb', '--codec', 'png') == 1
    assert 'gt.lmdb already exists' in errors[-1]
    assert '--force' in errors[-1]
    assert prepare(clip_root / 'GT', clip_root / 'gt.lmdb', '--codec', 'png', '--force') == 0
    assert json.loads((clip_root / 'gt.lmdb/.prepare.json').read_text())['codec'] == 'png'


@pytest.mark.parametrize(
    ('flags', 'message'),
    [
        (['--lq-source', 'X4'], '--lq-source.*--lq-target'),
        (['--lq-target', 'y'], '--lq-target.*--lq-source.*--degradation'),
        (['--lq-source', 'X4', '--degradation', 'BI'], '--lq-source.*--degradation'),
        (['--lq-source', 'X4', '--lq-target', 'y', '--downscale', '2'], '--downscale.*--lq-source'),
        (['--downscale', '0'], '--downscale.*got 0'),
        (['--clips', '009'], '--clips: 009.*GT.*000'),
        (['--degradation', 'BD', '--sigma', '-1'], '--degradation.sigma.*got -1'),
    ],
)
def test_prepare_rejects_invalid_arguments_before_writing(clip_root, monkeypatch, errors, flags, message):
    monkeypatch.chdir(clip_root)
    assert prepare('GT', 'out.lmdb', *flags) == 1
    assert re.search(message, errors[-1])
    assert not (clip_root / 'out.lmdb').exists()


def test_prepare_rejects_mismatched_pairs_before_writing(clip_root, errors):
    (clip_root / 'X4/001/00000003.png').unlink()
    target = clip_root / 'gt.lmdb'
    assert prepare(clip_root / 'GT', target, '--lq-source', clip_root / 'X4', '--lq-target', clip_root / 'l.lmdb') == 1
    assert re.search('001/00000003.*X4', errors[-1])
    assert not target.exists()


@pytest.mark.parametrize('size', [(16, 16), (48, 64), (96, 128)])
@pytest.mark.parametrize('is_flat', [False, True])
def test_check_finds_mismatched_pairs_at_any_size(tmp_path, size, is_flat):
    for index, name in enumerate(('one', 'two')):
        blocks = np.random.default_rng(index).integers(0, 256, (size[0] // 4, size[1] // 4, 3), np.uint8)
        blocks = np.full_like(blocks, 100 * index) if is_flat else blocks
        for folder, image in ((name, blocks.repeat(4, 0).repeat(4, 1)), (f'{name}_low', blocks)):
            (tmp_path / folder).mkdir()
            cv2.imwrite(str(tmp_path / folder / 'a.png'), image)
    assert check(tmp_path / 'one', '--lq', tmp_path / 'one_low') == 0
    assert check(tmp_path / 'one', '--lq', tmp_path / 'two_low') == 1


def test_missing_or_empty_source_is_reported(tmp_path, errors):
    assert prepare(tmp_path / 'nowhere', tmp_path / 'x.lmdb') == 1
    assert 'nowhere does not exist' in errors[-1]
    (tmp_path / 'empty').mkdir()
    assert prepare(tmp_path / 'empty', tmp_path / 'x.lmdb') == 1
    assert re.search('empty .*clips', errors[-1])
    assert check(tmp_path / 'nowhere') == 1
    assert 'nowhere does not exist' in errors[-1]


def test_check_fix_lists_usable_clips_without_modifying_dataset(clip_root, capsys):
    (clip_root / 'GT/001/00000002.png').write_bytes(b'no image')
    before = {path: path.read_bytes() for path in clip_root.glob('*/*/*')}
    assert check(clip_root / 'GT', '--lq', clip_root / 'X4', '--fix', clip_root / 'usable.txt') == 1
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].split() == ['level', 'location', 'message']
    assert any(re.match('error.*00000002.png.*decoded', line) for line in lines)
    assert '2 of 3 clips' in lines[-1]
    assert (clip_root / 'usable.txt').read_text() == '000 7 (64,80,3)\n002 7 (64,80,3)\n'
    assert {path: path.read_bytes() for path in clip_root.glob('*/*/*')} == before
    assert check(clip_root / 'GT', '--fix', clip_root / 'usable.txt') == 1  # the file already exists
    (clip_root / 'GT/000/00000006.png').unlink()
    assert check(clip_root / 'GT', '--fix', clip_root / 'long.txt', '--num-frame', 7) == 1
    assert re.search('clip 000 .*6 frames.* 7', capsys.readouterr().out)
    assert (clip_root / 'long.txt').read_text() == '002 7 (64,80,3)\n'


def test_data_check_and_show_commands_accept_option_files(clip_root, capsys, errors):
    opt = tiny_options(clip_root)
    path = write_options(opt, clip_root / 'good.yml')
    assert check(path, '--fix', clip_root / 'usable.txt') == 1
    assert re.search('--fix.*option file', errors[-1])
    assert capsys.readouterr().out == ''
    assert check(path) == 0
    assert 'checked' in capsys.readouterr().out
    assert main(['data', 'show', str(path), '--out', str(clip_root / 'sheet.png'), '--samples', '2']) == 0
    assert cv2.imread(str(clip_root / 'sheet.png')).shape[1] > 3 * 32
    opt['datasets']['train'].update(num_frame=9, dataroot_lq=str(clip_root / 'nowhere'))
    assert check(write_options(opt, clip_root / 'bad.yml')) == 1
    assert 'datasets.train.dataroot_lq' in capsys.readouterr().out
    opt['datasets']['train'].update(dataroot_lq=str(clip_root / 'X4'))
    assert check(write_options(opt, clip_root / 'bad.yml')) == 1
    assert re.search('7 frames.*ClipDataset.* 9', capsys.readouterr().out)


def test_data_commands_validate_only_dataset_options(clip_root, monkeypatch, capsys, errors):
    """``~`` is expanded and invalid dataset options are rejected, but errors in other sections are ignored."""
    monkeypatch.setenv('HOME', str(clip_root))
    monkeypatch.setenv('USERPROFILE', str(clip_root))  # Windows ignores HOME
    opt = tiny_options(clip_root)
    opt['datasets']['train'].update(dataroot_gt='~/GT', dataroot_lq='~/X4')
    opt['train']['total_itre'] = 3
    path = write_options(opt, clip_root / 'x.yml')
    assert check(path) == 0
    assert str(clip_root / 'GT') in capsys.readouterr().out
    assert main(['data', 'show', str(path), '--out', str(clip_root / 'sheet.png'), '--samples', '1']) == 0
    assert (clip_root / 'sheet.png').is_file()
    opt['datasets']['train'].update(gt_sise=32, num_frame='3')
    write_options(opt, path)
    for command in (['check', '--jobs', '1'], ['show']):
        assert main(['data', *command, str(path)]) == 1
        assert 'datasets.train.gt_sise: unknown option. Did you mean gt_size?' in errors[-1]
        assert re.search("datasets.train.num_frame.*'3'", errors[-1])
        assert 'total_itre' not in errors[-1]


def test_lmdb_shared_by_two_datasets_is_checked_once(clip_root, capsys):
    opt = tiny_options(clip_root)
    assert prepare(clip_root / 'GT', clip_root / 'gt.lmdb', '--degradation', 'BI') == 0
    roots = {'dataroot_gt': str(clip_root / 'gt.lmdb'), 'dataroot_lq': str(clip_root / 'gt_BIx4.lmdb')}
    opt['datasets']['train'].update(**roots, io_backend={'type': 'lmdb'})
    opt['datasets']['val'] = dict(opt['datasets']['train'])
    assert check(write_options(opt, clip_root / 'shared.yml')) == 0
    assert sum(line.startswith('checked') for line in capsys.readouterr().out.splitlines()) == 2


REALISTIC = ['--degradation', 'realistic', '--preset', 'dvd']


@pytest.mark.parametrize('flags', [[], ['--degradation', 'BD'], ['--lq', 'X4'], ['--scale', '1'], REALISTIC])
def test_show_renders_reproducible_contact_sheet(clip_root, monkeypatch, flags):
    monkeypatch.chdir(clip_root)
    assert main(['data', 'show', 'GT', '--gt-size', '32', '--num-frame', '3', '--samples', '3', *flags]) == 0
    sheet = cv2.imread('GT_samples.png')
    assert sheet.shape[0] > 3 * 2 * 32
    again = ['data', 'show', 'GT', '--gt-size', '32', '--num-frame', '3', '--samples', '3', '--out', 'b.png', *flags]
    assert main(again) == 0
    assert np.array_equal(cv2.imread('b.png'), sheet)


def test_show_reports_invalid_arguments(clip_root, errors, tmp_path):
    assert main(['data', 'show', str(clip_root / 'GT'), '--gt-size', '128']) == 1
    assert re.search('gt_size.*64.*128', errors[-1])
    assert main(['data', 'show', str(clip_root / 'GT'), '--preset', 'dvd']) == 1
    assert re.search('--preset.*--degradation realistic', errors[-1])
    flags = ['--gt-size', '32', '--out', str(tmp_path / 'nowhere' / 'x.png')]
    assert main(['data', 'show', str(clip_root / 'GT'), *flags]) == 1
    assert str(tmp_path / 'nowhere' / 'x.png') in errors[-1]


def run_script(name, *arguments):
    """Run a data preparation script and return its exit code. Its ``dlvr`` commands run in this process."""
    forward = 'dlvr() { printf "%s\\t" "${DLVR_NEXT:-}" "$@"; echo; read -r code; return "$code"; }; exec() { "$@"; }'
    script = ['bash', '-c', f'{forward}; export -f dlvr exec; bash "$@"', 'bash']
    command = [*script, str(REPOSITORY / 'scripts/data_preparation' / name), *map(str, arguments), *JOBS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout:
            shows_next, *words, _ = line.split('\t')
            with patch.dict(os.environ, DLVR_NEXT=shows_next):
                process.stdin.write(f'{main(words)}\n')
            process.stdin.flush()
    return process.returncode


@pytest.mark.slow
def test_reds_scripts_build_training_and_test_sets(tmp_path, host_log):
    for clip in ('000', '001', '011', '015', '020'):
        make_clip(tmp_path / 'REDS/train_sharp' / clip, 3, (96, 96), seed=int(clip))
        make_clip(tmp_path / 'REDS/train_blur' / clip, 3, (96, 96), seed=int(clip))
    prepare(tmp_path / 'REDS/train_sharp', tmp_path / 'x', '--degradation', 'BI', '--lq-target', tmp_path / 'lq')
    shutil.move(tmp_path / 'lq', tmp_path / 'REDS/train_sharp_bicubic/X4')
    assert run_script('prepare_reds.sh', tmp_path / 'REDS') == 0
    for name in ('train_sharp', 'train_sharp_bicubic_X4', 'train_blur'):
        assert len(ClipStore(tmp_path / f'REDS/{name}.lmdb').clips) == 5
    assert run_script('prepare_reds4.sh', tmp_path / 'REDS') == 0
    for name in ('GT', 'BIx4'):
        assert list(ClipStore(tmp_path / 'REDS4' / name).clips) == ['000', '011', '015', '020']
    assert not any('options new' in line for line in host_log)


@pytest.mark.slow
def test_dvd_script_splits_training_and_test_scenes(tmp_path, host_log):
    test_scenes = ['720p_240fps_2', *(f'IMG_{number:04d}' for number in (3, 21, 30, 31, 32, 33, 37, 39, 49))]
    for scene in [*test_scenes, '720p_240fps_1', 'IMG_0001']:
        for part in ('GT', 'input'):
            make_clip(tmp_path / 'quantitative_datasets' / scene / part, 2, (48, 48), suffix='.jpg')
    make_clip(tmp_path / 'qualitative_datasets/alley/input', 2, (48, 48), suffix='.jpg')
    assert run_script('prepare_dvd.sh', tmp_path) == 0
    for name in ('train_GT', 'train_input'):
        assert list(ClipStore(tmp_path / f'{name}.lmdb').clips) == ['720p_240fps_1', 'IMG_0001']
    for name in ('test/GT', 'test/input'):
        assert list(ClipStore(tmp_path / name).clips) == test_scenes
    assert list(ClipStore(tmp_path / 'qualitative/input').clips) == ['alley']
    assert not any('options new' in line for line in host_log)


@pytest.mark.slow
def test_vid4_script_builds_gt_bi_and_bd_sets(tmp_path):
    make_clip(tmp_path / 'source/calendar', 2, (48, 64))
    assert run_script('prepare_vid4.sh', tmp_path / 'source', tmp_path / 'Vid4') == 0
    for name in ('GT', 'BIx4', 'BDx4'):
        assert list(ClipStore(tmp_path / 'Vid4' / name).clips) == ['calendar']
