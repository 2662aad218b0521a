"""Tests for ``dlvr restore --preview`` and for videos with rotation metadata."""

import re
import shutil
from types import SimpleNamespace

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.engine.engine import Engine, to_image
from tests.cli.restore_files import leftovers, write_frames, write_model, write_video
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.tools.engine.restoring import restored
from tests.tools.restoration.videos import NETWORKS, moving_images, tiny_generator


@pytest.mark.parametrize('name', NETWORKS)
def test_preview_matches_the_full_restoration(tmp_path, name):
    images = moving_images(9)
    model, source = write_model(tmp_path / 'net_g.pth', name), write_frames(tmp_path / 'in', images)
    assert (
        main(['restore', source, '--model', model, '-o', str(tmp_path / 'out'), '--preview', '1', '--engine', 'torch'])
        == 0
    )
    expected = to_image(restored(Engine(tiny_generator(name)), images)[4:5])
    assert np.array_equal(cv2.imread(str(tmp_path / 'out_preview' / 'after_1.png'))[..., ::-1], expected)


def test_preview_frames_are_evenly_spaced_in_a_short_video(tmp_path):
    images = moving_images(8)
    model, source = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_frames(tmp_path / 'in', images)
    assert main(['restore', source, '--model', model, '-o', str(tmp_path / 'out'), '--preview', '2']) == 0
    expected = restored(Engine(tiny_generator('SRVGGNetCompact')), images)
    for number, frame in ((1, 2), (2, 6)):
        shown = cv2.imread(str(tmp_path / f'out_preview/after_{number}.png'))[..., ::-1]
        assert np.array_equal(shown, to_image(expected[frame : frame + 1]))


def test_frames_of_a_rotated_video_are_written_upright(tmp_path, capsys):
    model, plain = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_video(tmp_path / 'plain.mp4', (2,))
    turned = tmp_path / 'turned.mp4'
    ffmpeg('-display_rotation', '90', '-i', plain, '-c', 'copy', str(turned))
    for source, out in ((plain, 'lying'), (str(turned), 'upright')):
        assert main(['restore', source, '--model', model, '-o', str(tmp_path / out)]) == 0
        assert main(['restore', source, '--model', model, '-o', str(tmp_path / out), '--preview', '1']) == 0
    output = capsys.readouterr().out
    assert '192x128' in output
    assert '128x192' in output
    for name in ('{}/00000001.png', '{}_preview/after_1.png', '{}_preview/before_1.png'):
        lying, upright = (cv2.imread(str(tmp_path / name.format(out))) for out in ('lying', 'upright'))
        assert np.array_equal(np.rot90(lying), upright)


def test_preview_writes_comparison_images_but_no_video(tmp_path):
    model, source = write_model(tmp_path / 'net_g.pth', 'EDVR'), write_video(tmp_path / 'in.mp4', (7, 5))
    words = ['restore', source, '--model', model, '-o', str(tmp_path / 'out.mp4'), '--preview', '2']
    assert main(words) == 0
    assert sorted(path.name for path in (tmp_path / 'out_preview').iterdir()) == [
        'after_1.png', 'after_2.png', 'before_1.png', 'before_2.png', 'index.html', 'preview_1.png', 'preview_2.png',
    ]  # fmt: skip
    pictures = sorted((tmp_path / 'out_preview').glob('preview_*.png'))
    shown = [cv2.imread(str(path)) for path in pictures]
    assert shown[0].shape == (20 + 128, 2 * 192 + 6, 3)  # including the labels
    assert shown[1][:, :192].mean() - shown[0][:, :192].mean() > 60  # the bright scene minus the dark scene
    assert main([*words[:-1], '1', '--start', '0.32s']) == 0
    assert cv2.imread(str(pictures[0]))[:, :192].mean() - shown[0][:, :192].mean() > 60
    assert not (tmp_path / 'out.mp4').exists()
    assert leftovers(tmp_path) == []


def test_failed_preview_keeps_the_previous_preview(tmp_path):
    model, source = write_model(tmp_path / 'net_g.pth', 'EDVR'), write_video(tmp_path / 'in.mp4', (7,))
    words = ['restore', source, '--model', model, '-o', str(tmp_path / 'out.mp4'), '--preview']
    assert main([*words, '2']) == 0
    whole = {path: path.read_bytes() for path in (tmp_path / 'out_preview').iterdir()}
    for invalid in (['--start', '99'], ['--tile', '8']):
        assert main([*words, '1', *invalid]) == 1
        assert {path: path.read_bytes() for path in (tmp_path / 'out_preview').iterdir()} == whole
    assert main([*words, '1']) == 0
    assert len(list((tmp_path / 'out_preview').iterdir())) == 4


def test_preview_writes_center_crop_first_when_inference_is_slow(tmp_path, host_log, monkeypatch):
    monkeypatch.setattr('dlvr_plugin.tools.restoration.preview._LONG_SECONDS', 0)
    monkeypatch.setattr('dlvr_plugin.tools.restoration.preview._DETAIL_SIDE', 16)
    model, source = write_model(tmp_path / 'net_g.pth', 'EDVR'), write_video(tmp_path / 'in.mp4', (7,))
    assert main(['restore', source, '--model', model, '-o', str(tmp_path / 'out.mp4'), '--preview', '1']) == 0
    folder = tmp_path / 'out_preview'
    detail, whole = (cv2.imread(str(folder / name))[20:] for name in ('detail.png', 'before_1.png'))
    assert detail.shape == (64, 2 * 64 + 6, 3)  # the center of the 32x48 input
    assert np.abs(detail[8:-8, 8:56].astype(int) - whole[32 - 20 + 8 : 96 - 20 - 8, 64 + 8 : 128 - 8]).mean() < 2
    lines = [line for line in host_log if str(folder / 'detail.png') in line or '192x128' in line]
    assert len(lines) == 2


@pytest.mark.parametrize('name', ['index.html', 'notes.txt'])
def test_preview_folder_with_unrelated_files_is_not_overwritten(tmp_path, host_log, name):
    model, source = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_video(tmp_path / 'in.mp4', (2,))
    words = ['restore', source, '--model', model, '-o', str(tmp_path / 'out.mp4'), '--preview', '1']
    assert main(words) == main(words) == 0  # an earlier preview is replaced
    (tmp_path / 'out_preview' / name).write_text('mine')
    assert main(words) == 1
    assert any('out_preview already exists' in line for line in host_log)
    assert (tmp_path / 'out_preview' / name).read_text() == 'mine'


@pytest.mark.parametrize('codec', ['x264', 'ffv1'])
def test_preview_estimates_the_size_on_disk(tmp_path, host_log, codec):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    source = write_video(tmp_path / 'in.mp4', (24,), size=(32, 240))  # wider than the sampled crop
    words = ['restore', source, '--model', model, '-o', str(tmp_path / 'out.mkv'), '--write', 'both', '--codec', codec]
    assert main([*words, '--outscale', '2', '--preview', '1']) == main([*words, '--outscale', '2']) == 0
    (line,) = (line for line in host_log if 'on disk' in line)
    estimates = [float(size) * {'k': 1e3, 'M': 1e6}[unit] for size, unit in re.findall(r'([\d.]+) ([kM])B', line)]
    real = [(tmp_path / 'out.mkv').stat().st_size, sum(path.stat().st_size for path in (tmp_path / 'out').iterdir())]
    assert estimates == pytest.approx(real, rel=0.3)
    assert line.partition(': ')[2] in (tmp_path / 'out_preview' / 'index.html').read_text(encoding='utf-8')
    assert not any('is free' in line for line in host_log)


def test_preview_warns_if_the_result_exceeds_the_free_space(tmp_path, host_log, monkeypatch):
    monkeypatch.setattr(shutil, 'disk_usage', lambda _: SimpleNamespace(free=1200))
    model, source = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), write_video(tmp_path / 'in.mp4', (3,))
    assert main(['restore', source, '--model', model, '--preview', '1']) == 0
    assert any('1.2 kB is free' in line for line in host_log)
    assert '1.2 kB is free' in (tmp_path / 'in_x4_preview' / 'index.html').read_text(encoding='utf-8')
