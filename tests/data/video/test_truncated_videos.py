"""Tests for truncated videos, and for intact videos whose declared frame count is inaccurate."""

import json

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipTestDataset
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.clips.store_writer import read_warnings
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.integrity import check_store
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.data.video import probe
from dlvr_plugin.data.video.reader import count_decodable_frames, read_video
from dlvr_plugin.data.video.source import VideoSource
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.helpers import write_video


def frames(number=40):
    """Return frames of a disc that moves over a noisy background."""
    noise = np.random.default_rng(0).integers(0, 60, (64, 96, 3)).astype(np.uint8)
    return [cv2.circle(noise.copy(), (10 + index, 30), 8, (255, 255, 255), -1) for index in range(number)]


def cut(path, part=0.4):
    """Truncate a file and return the number of frames that can still be read."""
    content = path.read_bytes()
    path.write_bytes(content[: int(len(content) * part)])
    video, number = cv2.VideoCapture(str(path)), 0
    while video.grab():
        number += 1
    return number


@pytest.fixture
def video(tmp_path):
    """Create a 40-frame video and truncate it. Return its path and the number of readable frames."""
    path = tmp_path / 'videos' / 'walk.avi'
    path.parent.mkdir()
    write_video(path, frames())
    return path, cut(path)


def test_truncated_video_error_includes_frame_counts(video):
    path, num_left = video
    assert 0 < num_left < 40
    expected = rf'walk.avi .* 40 frames.* {num_left} '
    with pytest.raises(DataError, match=expected):
        count_decodable_frames(path)
    with pytest.raises(DataError, match=expected):
        list(read_video(path))
    found = []
    assert len(list(read_video(path, on_cut=found.append))) == num_left
    assert len(found) == 1


def test_prepare_requires_opt_in_for_truncated_video(video, tmp_path, host_log):
    path, num_left = video
    store = tmp_path / 'walk.lmdb'
    with pytest.raises(DataError, match='walk.avi .* 40 frames'):
        prepare_store(path.parent, store, scene_threshold=0)
    assert not store.exists()
    prepare_store(path.parent, store, scene_threshold=0, allow_cut_videos=True)  # resumes the failed run
    (warning,) = read_warnings(store)
    assert all(part in warning for part in (path.name, ' 40 frames', f' {num_left} '))
    assert 'warnings' in json.loads((store / '.prepare.json').read_text(encoding='utf-8'))
    assert any(warning in message for message in host_log)
    found = [finding for finding in check_store(store).findings if finding.level == 'warning']
    assert any(warning in finding.what for finding in found)
    # A dataset that is derived from this one inherits the warning.
    prepare_store(store, tmp_path / 'copy', processing=Processing(codec='png'))
    assert read_warnings(tmp_path / 'copy') == [warning]


def test_evaluation_requires_opt_in_for_truncated_video(video, tmp_path):
    path, num_left = video
    (tmp_path / 'gt' / 'walk').mkdir(parents=True)
    for index, frame in enumerate(frames(num_left)):
        cv2.imwrite(str(tmp_path / 'gt' / 'walk' / f'{index:08d}.png'), frame)

    def evaluate(**options):
        results = {'ours': ClipReader(path.parent, **options)}
        run = EvaluationRun(ClipReader(tmp_path / 'gt'), results, metrics=('psnr',), num_workers=0)
        return run.run()

    with pytest.raises(DataError, match='walk.avi .* 40 frames'):
        evaluate()
    assert f' {num_left} can be read' in evaluate(allow_cut_videos=True)['protocol']['cut_videos']


def test_restore_warns_once_about_truncated_video(video, host_log):
    path, num_left = video
    source = VideoSource(path, allow_cut=True)
    assert [len([*source.read()]) for _ in range(2)] == [num_left, num_left]
    assert sum(f' {num_left} can be read' in line for line in host_log) == 1


def test_figure_command_warns_about_truncated_video(video, tmp_path, host_log):
    path, num_left = video
    folder = path.parent
    assert main(
        ['figure', 'crops', '--gt', str(folder), '--results', f'same={folder}', '--clip', 'walk', '--frame', '1',
         '--box', '0', '0', '8', '8', '--out', str(tmp_path / 'out')]
    ) == 0  # fmt: skip
    assert (tmp_path / 'out.png').is_file()
    assert sum(f' {num_left} can be read' in line for line in host_log) == 2  # once per source


def test_clip_dataset_requires_opt_in_for_truncated_video(video, host_log):
    path, num_left = video
    options = {'name': 'walks', 'dataroot_gt': str(path.parent), 'scale': 1, 'degradation': 'motion_blur'}
    options['num_frame'] = 1
    with pytest.raises(DataError, match='walk.avi .* 40 frames.*allow_cut_videos: true'):
        ClipTestDataset(options)
    assert len(ClipTestDataset({**options, 'allow_cut_videos': True})) == num_left
    assert any('walks' in message and ' 40 frames' in message for message in host_log)


def make(path, *arguments):
    """Create a 40-frame video with ffmpeg."""
    source = '-f', 'lavfi', '-i', 'testsrc=size=96x64:rate=25:duration=1.6', *arguments
    if path.suffix == '.live':  # written to a pipe, so that the header is never finalized
        path.write_bytes(ffmpeg(*source, '-f', 'matroska', '-'))
    else:
        ffmpeg(*source, str(path))
    return path


VARIABLE = ['-vf', "select='not(mod(n,3))+lt(n,12)'", '-fps_mode', 'vfr']
AUDIO = ['-f', 'lavfi', '-i', 'sine=duration=3']
INTACT_VIDEOS = {
    'h264.mp4': ['-c:v', 'libx264'],
    'frames that depend on later ones.mkv': ['-c:v', 'libx264', '-bf', '3', '-g', '100'],
    'program stream.mpg': ['-c:v', 'mpeg2video'],
    'transport stream.ts': ['-c:v', 'libx264'],
    'variable rate.mp4': [*VARIABLE, '-c:v', 'libx264'],
    'longer audio.avi': [*AUDIO, '-c:v', 'mjpeg'],
    'longer audio.flv': [*AUDIO, '-c:v', 'flv', '-ar', '44100'],
    'longer audio.mpg': [*AUDIO, '-c:v', 'mpeg2video'],
    'never closed.live': ['-c:v', 'libx264'],
}


@pytest.mark.parametrize('name', list(INTACT_VIDEOS))
def test_intact_video_is_accepted_despite_inaccurate_frame_count(tmp_path, name):
    path = make(tmp_path / name, *INTACT_VIDEOS[name])
    number = count_decodable_frames(path)
    assert number == (22 if 'variable' in name else 40)
    assert len(list(read_video(path))) == number


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv'])
@pytest.mark.parametrize('codec', [['libx264'], ['libx265', '-x265-params', 'log-level=none:keyint=12:open-gop=1']])
def test_video_trimmed_without_reencoding_is_accepted(tmp_path, suffix, codec):
    path = make(tmp_path / 'whole.mp4', *AUDIO, '-c:v', *codec)
    trimmed = tmp_path / f'trimmed{suffix}'
    ffmpeg('-ss', '0.7', '-i', str(path), '-c', 'copy', str(trimmed))
    shown = len(ffmpeg('-i', str(trimmed), '-fps_mode', 'passthrough', '-pix_fmt', 'gray', '-f', 'rawvideo', '-'))
    assert count_decodable_frames(trimmed) == shown // (64 * 96)


@pytest.mark.parametrize(
    ('name', 'arguments'),
    [
        ('fast start.mp4', ['-c:v', 'libx264', '-g', '5', '-movflags', '+faststart']),
        ('web.webm', ['-c:v', 'libvpx']),
        ('variable rate.mkv', [*VARIABLE, '-c:v', 'libx264', '-g', '3']),
    ],
)
@pytest.mark.parametrize('tail', ['dropped', 'zeroed'])
def test_truncation_is_detected_in_common_containers(tmp_path, name, arguments, tail):
    path = make(tmp_path / name, *arguments)
    length = path.stat().st_size
    cut(path, 0.5)
    if tail == 'zeroed':
        path.write_bytes(path.read_bytes().ljust(length, b'\0'))
    with pytest.raises(DataError, match=rf'{name} .* \d+ frames.* \d+ can be read'):
        count_decodable_frames(path)


def test_placeholder_frame_count_is_treated_as_unknown(tmp_path, monkeypatch):
    path = make(tmp_path / 'a.live', '-c:v', 'libx264')
    assert probe.probe_video(path).num_frames == 0
    monkeypatch.setattr(probe, '_MOST_FRAMES', 10)
    write_video(tmp_path / 'b.avi', frames())
    assert probe.probe_video(tmp_path / 'b.avi').num_frames == 0
