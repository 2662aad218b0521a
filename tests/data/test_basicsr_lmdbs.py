"""The bundled option files read LMDBs that BasicSR's ``create_lmdb.py`` made, under its names and with its keys."""

from pathlib import Path

import pytest
from basicsr.data.reds_dataset import REDSRecurrentDataset
from basicsr.utils import scandir
from basicsr.utils.lmdb_util import make_lmdb_from_imgs

from dlvr_plugin.cli.data.datasets_of_files import read_datasets
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_store import read_meta_info
from dlvr_plugin.options.locations import find_existing_lmdbs
from dlvr_plugin.runs.checks.dataset_building import build_checked_dataset
from tests.conftest import make_clip
from tests.helpers import REPOSITORY


def create_lmdb(folder, target, clips, length, size):
    for clip in clips:
        make_clip(folder / clip, length, (size, size))
    Path(target).parent.mkdir(parents=True, exist_ok=True)
    paths = sorted(path.replace('\\', '/') for path in scandir(str(folder), suffix='png', recursive=True))
    make_lmdb_from_imgs(str(folder), str(target), paths, [path.removesuffix('.png') for path in paths], map_size=2**22)


def training_set(name, **changes):
    _, scale, options = next(read_datasets(REPOSITORY / 'options/train' / name))
    return build_checked_dataset({**options, 'phase': 'train', 'scale': scale, 'gt_size': 32, **changes})


@pytest.fixture
def reds(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create_lmdb(tmp_path / 'gt', 'datasets/REDS/train_sharp_with_val.lmdb', ['001', '240'], 100, 48)


@pytest.mark.parametrize('prefix', ['', 'X4/'])
@pytest.mark.parametrize('name', ['pretrain_EDVR_M_x4_SR_REDS', 'train_EDVR_M_x4_SR_REDS_DiscriminativeSpace'])
def test_reds_recipe_reads_lmdbs_of_basicsr(reds, tmp_path, name, prefix):
    clips = [f'{prefix}001', f'{prefix}240']
    create_lmdb(tmp_path / 'lq', 'datasets/REDS/train_sharp_bicubic_with_val.lmdb', clips, 100, 12)
    dataset = training_set(f'EDVR/{name}.yml')
    assert len(dataset) == 100
    assert dataset[7]['lq'].shape == (5, 3, 8, 8)
    assert not list(tmp_path.rglob('meta_info_clips.txt'))


def test_clip_dataset_does_not_train_on_the_merged_validation_clips(reds):
    assert list(training_set('TecoGAN/pretrain_FRVSR_x4_BD_REDS.yml').clips) == ['001']


@pytest.mark.parametrize(
    ('name', 'gt', 'lq'),
    [('train_input', 'a', 'a'), ('train_GT_blurred', 'a', 'a'), ('train_input', 'a/GT', 'a/input')],
)
def test_dvd_recipe_reads_lmdbs_of_basicsr(tmp_path, monkeypatch, name, gt, lq):
    monkeypatch.chdir(tmp_path)
    create_lmdb(tmp_path / 'gt', 'datasets/DVD/train_GT.lmdb', [gt], 7, 40)
    create_lmdb(tmp_path / 'lq', f'datasets/DVD/{name}.lmdb', [lq], 7, 40)
    assert training_set('EDVR/train_EDVR_M_deblur_DVD_DiscriminativeSpace.yml')[0]['lq'].shape == (5, 3, 32, 32)


def test_existing_lmdb_is_never_replaced(reds):
    Path('datasets/REDS/train_sharp.lmdb').mkdir()
    assert find_existing_lmdbs({'datasets': {'train': {'dataroot_gt': 'datasets/REDS/train_sharp.lmdb'}}}) == []


def test_frame_list_is_accepted_as_meta_info_file(reds):
    path = Path('datasets/REDS/train_sharp_with_val.lmdb/meta_info.txt')
    assert read_meta_info(path) == {'001': (100, (48, 48)), '240': (100, (48, 48))}
    path.write_text('0001.png (48,48,3) 1\n')  # single images
    with pytest.raises(DataError, match='line 1'):
        read_meta_info(path)


@pytest.mark.parametrize(('text', 'message'), [('\n', 'is empty'), ('001 100\n', 'line 1')])
def test_reds_dataset_reports_an_unusable_clip_list(tmp_path, text, message):
    (tmp_path / 'clips.txt').write_text(text)
    options = {'dataroot_gt': 'a', 'dataroot_lq': 'b', 'num_frame': 5, 'meta_info_file': str(tmp_path / 'clips.txt')}
    with pytest.raises(DataError, match=message):
        REDSRecurrentDataset(options)
