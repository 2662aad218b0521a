"""Folders of single images work as datasets, and generated option files specify their degradation."""

import re
from pathlib import Path

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.data import ClipDataset
from dlvr_plugin.data.clips.clip_store import ClipStore
from tests.cli.restore_files import write_model
from tests.helpers import read_options, write_options

SIZES = {
    'Mein Foto (1).v2.JPG': (67, 90),
    'b.png': (64, 64),
    'icon.png': (12, 12),
    '0007.png': (101, 70),
    'я.webp': (80, 80),
}


def photograph(size, seed):
    return cv2.resize(np.random.default_rng(seed).integers(0, 256, (6, 6, 3), np.uint8), size[::-1])


def write_image(path, image):
    """Write an image without ``cv2.imwrite``, which garbles non-ASCII paths on Windows."""
    path.write_bytes(cv2.imencode(path.suffix, image)[1].tobytes())


@pytest.fixture(autouse=True)
def here(clip_root, monkeypatch):
    monkeypatch.chdir(clip_root)
    monkeypatch.setenv('DLVR_ROOT', str(clip_root))
    for folder in ('photos', 'small'):
        Path(folder).mkdir()
    for seed, (name, size) in enumerate(SIZES.items()):
        image = photograph(size, seed)
        write_image(Path('photos', name), image)
        image = image[: size[0] // 4 * 4, : size[1] // 4 * 4]
        write_image(
            Path('small', f'{Path(name).stem}x4.png'),
            cv2.resize(image, None, fx=0.25, fy=0.25, interpolation=cv2.INTER_AREA),
        )
    Path('photos/Thumbs.db').touch()
    Path('photos/._b.png').touch()


def new(*flags):
    return main(['options', 'new', 'mine', *flags])


def run_all():
    """Run the generated files in order, with a tiny network, and return their options."""
    found = [read_options(file) for file in sorted(Path('mine').glob('*.yml'))]
    for opt in found:
        if len(found) == 3:
            opt['network_g']['num_feat'] = 8
        if 'train' in opt:
            opt['datasets']['train'].update(batch_size_per_gpu=2, num_worker_per_gpu=0)
            opt['train'].update(total_iter=2, **({'init_t_iters': 1} if 'init_t_iters' in opt['train'] else {}))
            opt['logger']['use_tb_logger'] = False
        assert main(['train' if 'train' in opt else 'test', '-opt', str(write_options(opt, Path('run.yml')))]) == 0
    return found


@pytest.mark.extended
@pytest.mark.parametrize(
    'flags',
    [
        ['--lq', 'small'],
        ['--scale', '3'],
        ['--scale', '2', '--degradation', 'BD'],
        ['--scale', '1', '--degradation', 'realistic', '--preset', 'phone'],
    ],
    ids=' '.join,
)
def test_image_training_skips_temporal_losses_and_metrics(flags):
    assert new('--gt', 'photos', *flags) == 0
    pretrain, finetune, test = run_all()
    assert finetune['train']['perceptual_opt']['type'] == 'LearnedPerceptualLoss'
    assert finetune['datasets']['train']['exclude_clips'] == ['я', 'icon']
    assert all(set(opt['val']['metrics']) == {'psnr', 'ssim'} for opt in (pretrain, finetune, test))
    assert len(list(Path('results').rglob('*.png'))) == 1


@pytest.mark.parametrize('target', ['gt.lmdb', 'gt_png'])  # on Windows, 'gt' would be the existing folder GT
def test_cli_supports_paired_image_folders(target, capsys):
    lq = target.replace('gt', 'lq')
    assert main(['data', 'check', 'photos', '--lq', 'small', '--jobs', '1']) == 0
    assert '5 single images' in capsys.readouterr().out
    assert main(['data', 'prepare', 'photos', target, '--lq-source', 'small', '--lq-target', lq, '--jobs', '1']) == 0
    assert main(['data', 'check', target, '--lq', lq, '--jobs', '1']) == 0
    store = ClipStore(target)
    assert np.array_equal(store.read(store.clips['Mein_Foto_1_v2'], 0), cv2.imread('photos/Mein Foto (1).v2.JPG'))
    assert new('--gt', target, '--lq', lq, '--finetune', write_model(Path('net.pth'), 'SRVGGNetCompact')) == 0
    run_all()


def test_data_check_reports_corrupt_and_unpaired_images(capsys):
    Path('photos/b.png').write_bytes(Path('photos/b.png').read_bytes()[:100])
    Path('small/0007x4.png').unlink()
    assert main(['data', 'check', 'photos', '--lq', 'small', '--jobs', '1']) == 1
    output = capsys.readouterr().out
    assert 'b.png' in output
    assert '0007 is missing' in output


def test_warns_when_clip_folder_contains_unrelated_images(host_log, capsys):
    Path('tiles/hr').mkdir(parents=True)
    for seed in range(8):
        cv2.imwrite(f'tiles/hr/{seed}.png', photograph((64, 64), seed))
    assert new('--gt', 'tiles', '--val-clips', 'hr') == 0
    assert any('unrelated images' in line for line in host_log)
    for root, is_warned in (('tiles', True), ('GT', False)):
        assert main(['data', 'check', root, '--jobs', '1']) == 0
        assert ('unrelated images' in capsys.readouterr().out) == is_warned


@pytest.mark.extended
@pytest.mark.parametrize('scale', [2, 3])
def test_video_training_works_at_scales_unsupported_by_edvr(scale, host_log):
    assert new('--gt', 'GT', '--scale', str(scale)) == 0
    for opt in run_all():
        assert {each['degradation'] for each in opt['datasets'].values()} == {'BI'}
    assert any(f'BI (bicubic), x{scale}' in line for line in host_log)
    assert cv2.imread(str(next(Path('results').rglob('*.png')))).shape[:2] == (64 // scale * scale, 80 // scale * scale)


@pytest.mark.parametrize(
    ('flags', 'named'),
    [
        (['--gt', 'GT', '--finetune', 'SRVGGNetCompact'], '--degradation or --lq'),
        (['--gt', 'photos', '--finetune', 'RRN', '--degradation', 'BI'], 'video network'),
        (['--gt', 'photos', '--scale', '1'], 'single images'),
        (['--gt', 'GT', '--scale', '1', '--degradation', 'BI'], 'scale 1'),
        (['--gt', 'GT', '--degradation', 'motion_blur'], 'scale 1'),
        (['--gt', 'GT', '--lq', 'X4', '--degradation', 'BI'], '--lq'),
        (['--gt', 'GT', '--preset', 'phone'], '--preset'),
    ],
)
def test_ambiguous_or_incompatible_degradation_is_rejected(host_log, flags, named):
    assert (
        new(*(write_model(Path('n.pth'), word) if word in ('SRVGGNetCompact', 'RRN') else word for word in flags)) == 1
    )
    assert named in host_log[-1]
    assert not Path('mine').exists()


def test_default_degradation_is_used_and_logged(host_log):
    options = {'dataroot_gt': 'GT', 'io_backend': {'type': 'disk'}, 'num_frame': 3, 'gt_size': 32, 'scale': 1}
    assert ClipDataset(options).degradation.type == 'motion_blur'
    assert re.search('motion_blur.*x1.*default', host_log[-1])
