"""Restored files never become ground truth unnoticed, wherever they lie among their sources."""

import shutil
from pathlib import Path

import pytest

from dlvr_plugin.data import ClipDataset, ClipTestDataset
from dlvr_plugin.data.clips.clip_store import ClipStore
from tests.cli.datasets import dataset_options
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.helpers import write_video
from tests.tools.engine.onnx_exports import COMPACT, save
from tests.tools.restoration.videos import moving_images

PREPARE = '--jobs 1 --min-frames 1'


@pytest.fixture(autouse=True)
def _workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    save(Path('net.pth'), COMPACT)
    make_clip(Path('clips/a'), 5, (32, 32))
    make_clip(Path('photos'), 2, (32, 32))
    Path('videos').mkdir()
    write_video(Path('videos/a.avi'), moving_images(5))


def restore(words):
    assert dlvr(f'restore {words} --model net.pth --engine torch') == 0


@pytest.mark.parametrize(
    'words',
    [
        'videos',
        'videos -o videos/restored',
        'videos --write frames',
        'clips',
        'clips --write video',
        'clips/a/00000001.png',
        'photos/00000001.png',
        'photos/*.png -o photos/restored',
    ],
)
def test_prepare_skips_restored_files(host_log, words):
    source = Path(words.split()[0]).parts[0]
    assert dlvr(f'data prepare {source} before {PREPARE}') == 0
    restore(words)
    for target in ('before', 'after'):
        assert dlvr(f'data prepare {source} {target} {PREPARE}') == 0
    assert ClipStore('after').clips == ClipStore('before').clips
    assert any('Skipping outputs of dlvr restore' in line for line in host_log)


def test_preview_is_not_a_clip():
    restore('clips/a --preview 1')
    assert list(ClipStore('clips').clips) == ['a']


@pytest.mark.parametrize(
    ('words', 'clip', 'warns'),
    [
        ('videos/x2 gt', 'a_000', True),
        ('videos gt --clips x2_a_000', 'x2_a_000', True),
        ('videos gt --exclude-clips x2_a', 'a_000', False),
    ],
)
def test_restored_files_can_be_named_on_purpose(host_log, words, clip, warns):
    restore('videos -o videos/x2')
    assert dlvr(f'data prepare {words} {PREPARE}') == dlvr(f'data prepare {words} {PREPARE}') == 0
    assert list(ClipStore('gt').clips) == [clip]
    assert any('using outputs of dlvr restore' in line for line in host_log) == warns


@pytest.mark.parametrize(('source', 'flags'), [('videos', ''), ('videos', '--write frames'), ('photos', '')])
def test_results_inside_the_input_are_evaluated_and_reported(source, flags):
    for name in ('ours', 'other'):
        restore(f'{source} -o {name} {flags}')
    for name in ('ours', 'other'):
        shutil.move(name, source)
    command = f'evaluate --input {source} --results a={source}/ours --metrics sharpness --jobs 1 --out {source}/ev'
    assert dlvr(command) == dlvr(f'report {source}/ev') == dlvr(command) == 0


def test_subfolders_are_named_and_need_no_results(host_log):
    for name in ('rival', 'rejected'):
        Path('videos', name).mkdir()
        shutil.copy('videos/a.avi', f'videos/{name}')
    shutil.copy('videos/a.avi', 'videos/rejected/a.mkv')
    assert dlvr('evaluate --gt videos --results a=videos/rival --metrics psnr --jobs 1') == 0
    assert any('no partner: rejected' in line for line in host_log)
    assert dlvr(f'data prepare videos gt {PREPARE}') == 0
    assert any('subfolders of videos: rejected, rival' in line for line in host_log)


def test_restored_ground_truth_with_a_result_is_used_with_a_warning(host_log, capsys):
    restore('clips')
    shutil.copytree('clips', 'ours')
    assert dlvr('evaluate --gt clips --results a=ours --metrics psnr --jobs 1') == 0
    assert any('as source clips: a_x2' in line for line in host_log)
    assert dlvr('data check clips --jobs 1') == 0
    assert 'outputs of dlvr restore: a_x2' in capsys.readouterr().out


def test_datasets_skip_restored_clips_unless_they_are_asked_for(host_log):
    restore('clips')
    options = dataset_options(Path('clips'), gt_size=32)
    assert ClipTestDataset(options).folders == ['a']
    assert list(ClipDataset(options).clips) == ['a']
    assert not any('as source clips' in line for line in host_log)
    everything = ClipDataset({**options, 'skip_restored': False}).clips
    assert list(everything) == ['a', 'a_x2']
    Path('meta.txt').write_text(f'a_x2 {len(everything["a_x2"].frames)} (64,64,3)\n')
    assert list(ClipDataset({**options, 'meta_info_file': 'meta.txt'}).clips) == ['a_x2']
    assert any('as source clips: a_x2' in line for line in host_log)
