"""Runs the "Next:" commands that training, testing, evaluation and user studies print."""

import re
import shutil

import cv2
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.conftest import make_clip
from tests.helpers import make_lq, split_command, tiny_options, write_options, write_video
from tests.tools.survey.helpers import PAIR, write_evaluation


@pytest.fixture(autouse=True)
def root(tmp_path, monkeypatch):
    """The working directory and output folder. Its name has a space, which the commands must quote."""
    folder = tmp_path / 'my runs'
    folder.mkdir()
    monkeypatch.setenv('DLVR_ROOT', str(folder))
    monkeypatch.chdir(folder)
    return folder


def take_commands(log):
    """Return the arguments of each suggested command, and clear the log."""
    lines = re.findall('Next: dlvr (.*)', '\n'.join(log))
    log.clear()
    return [split_command(line) for line in lines]


def run_test(root, *datasets, name='net', scale=2, **val):
    section = {'type': 'ClipTestDataset', 'num_frame': 1}
    metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 2, 'test_y_channel': True}}
    opt = {
        'name': name,
        'model_type': 'SRModel',
        'scale': scale,
        'num_gpu': 0,
        'manual_seed': 0,
        'datasets': {
            f'test_{index}': {'name': f'set{index}', **({} if 'type' in each else section), **each}
            for index, each in enumerate(datasets)
        },
        'network_g': {'type': 'SRVGGNetCompact', 'num_feat': 4, 'num_conv': 1, 'upscale': scale},
        'path': {},
        'allow': ['random_weights'],
        'val': {'save_img': True, 'metrics': metrics if 'dataroot_gt' in datasets[0] else None, **val},
    }
    assert main(['test', '-opt', str(write_options(opt, root / 'test.yml'))]) == 0


def photos(root):
    (root / 'gt').mkdir()
    for index, name in enumerate(('baby', 'my bird')):
        make_clip(root / 'frames', 1, (35 + index, 41), seed=index)
        (root / 'frames/00000000.png').rename(root / f'gt/{name}.png')
    return {'dataroot_gt': 'gt'}


def paired_images(root):
    photos(root)
    (root / 'lq').mkdir()
    for path in (root / 'gt').iterdir():
        cv2.imwrite(str(root / f'lq/{path.stem}x2.png'), cv2.imread(str(path))[1::2, 1::2])
    roots = {'dataroot_gt': 'gt', 'dataroot_lq': 'lq'}
    return {'type': 'PairedImageDataset', **roots, 'filename_tmpl': '{}x2', 'io_backend': {'type': 'disk'}}


def odd_clips(root):
    make_clip(root / 'gt/a', 5, (35, 35))
    make_clip(root / 'gt/b', 1, (32, 37))
    return {'dataroot_gt': 'gt'}


def chosen_clip(root):
    return {**odd_clips(root), 'exclude_clips': ['b']}


def frame_folder(root):
    make_clip(root / 'gt', 6, (32, 32))
    return {'dataroot_gt': 'gt'}


def video_input(root):
    make_clip(root / 'gt/a', 3, (32, 32))
    frames = sorted((root / 'gt/a').iterdir())
    write_video(root / 'a.mkv', [cv2.imread(str(path))[::2, ::2] for path in frames], codec='FFV1')
    for index, path in enumerate(frames, start=1):
        path.rename(path.with_name(f'im{index}.png'))
    return {'dataroot_gt': 'gt', 'dataroot_lq': 'a.mkv'}


@pytest.mark.parametrize('make', [photos, paired_images, odd_clips, chosen_clip, frame_folder, video_input])
def test_evaluation_after_test_reproduces_its_psnr(root, host_log, make):
    run_test(root, make(root))
    psnr = float(re.search(r'# psnr: (\S+)', '\n'.join(host_log))[1])
    (evaluate,) = take_commands(host_log)
    assert main([*evaluate, '--jobs', '1']) == 0
    mean = read_evaluation(root / 'results/net/evaluation')['methods']['net']['mean']
    assert mean['psnr'] == pytest.approx(psnr, abs=1e-3)
    (report,) = take_commands(host_log)
    assert main(report) == 0


@pytest.mark.parametrize('name', ['net', 'lr=0.1', 'GT'])
def test_evaluation_after_test_skips_the_same_frames(root, host_log, name):
    run_test(root, chosen_clip(root), name=name, skip_frames=2)  # one of five frames remains
    assert main([*take_commands(host_log)[0], '--jobs', '1']) == 0
    assert read_evaluation(root / 'results' / name / 'evaluation')['protocol']['skip_frames'] == 2


def test_evaluations_of_several_sets_without_ground_truth_are_kept_apart(root, host_log):
    make_clip(root / 'small/a', 2, (16, 16))  # too small for NIQE
    shutil.copytree(root / 'small', root / 'other')
    run_test(root, {'dataroot_lq': 'small'}, {'dataroot_lq': 'other'})
    for command in take_commands(host_log):
        assert main([*command, '--jobs', '1']) == 0
    assert len(list(root.glob('results/net/evaluation/*/metrics.json'))) == 2


def test_no_command_is_suggested_if_it_would_fail(root, host_log):
    make_clip(root / 'gt/a', 1, (59, 59))
    run_test(root, {'dataroot_gt': 'gt'}, scale=5)
    assert re.search('cannot compare.*55x55', host_log[-1])
    assert not take_commands(host_log)


def test_scripts_can_switch_suggestions_off(root, host_log, monkeypatch):
    monkeypatch.setenv('DLVR_NEXT', '0')
    run_test(root, photos(root))
    assert main(['evaluate', '--gt', 'gt', '--results', 'same=gt', '--out', 'out', '--jobs', '1']) == 0
    assert not take_commands(host_log)


def test_restore_after_training(root, host_log):
    make_clip(root / 'GT/a', 3, (32, 32))
    make_lq(root / 'GT', root / 'X4')
    opt = tiny_options(root, init_t_iters=0, total_iter=1)
    assert main(['train', '-opt', str(write_options(opt, root / 'train.yml'))]) == 0
    write_video(root / 'a.mkv', [cv2.imread(str(path))[:16, :16] for path in (root / 'GT/a').iterdir()], codec='FFV1')
    (restore,) = take_commands(host_log)
    assert main(['a.mkv' if word == 'VIDEO' else word for word in restore]) == 0


def test_serve_after_making_a_study(root, host_log, monkeypatch):
    served = []

    async def serve(server, sockets):
        served.append(sockets[0].close())

    monkeypatch.setattr('uvicorn.Server.serve', serve)
    words = ['survey', 'make', str(write_evaluation(root)), '--out', str(root / 'study'), '--pairs', PAIR]
    assert main([*words, '--frames', '2']) == 0
    assert main([*take_commands(host_log)[0], '--port', '0']) == 0  # any free port
    assert served
