"""Videos that end before the frames that their files announce, and sound ones whose announcement is off."""

import json

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.clips.clip_reader import ClipReader
from dlvr_plugin.clips.store_writer import read_warnings
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data import ClipTestDataset
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.integrity import check_store
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.evaluation.evaluation_run import EvaluationRun
from dlvr_plugin.restoration.sources import VideoSource
from dlvr_plugin.video import probe
from dlvr_plugin.video.reader import count_decodable_frames, count_frames, read_video
from tests.helpers import write_video
from tests.video.ffmpeg_videos import ffmpeg


def frames(number=40):
    """A disc that moves over a background of noise."""
    noise = np.random.default_rng(0).integers(0, 60, (64, 96, 3)).astype(np.uint8)
    return [cv2.circle(noise.copy(), (10 + index, 30), 8, (255, 255, 255), -1) for index in range(number)]


def cut(path, part=0.4):
    """Drop the tail of a file; return how many frames can still be read."""
    content = path.read_bytes()
    path.write_bytes(content[: int(len(content) * part)])
    video, number = cv2.VideoCapture(str(path)), 0
    while video.grab():
        number += 1
    return number


@pytest.fixture
def video(tmp_path):
    """A video of 40 frames that was cut, and how many are left."""
    path = tmp_path / 'videos' / 'walk.avi'
    path.parent.mkdir()
    write_video(path, frames())
    return path, cut(path)


def test_a_cut_video_is_an_error_with_its_numbers(video):
    path, num_left = video
    assert 0 < num_left < 40
    expected = rf'walk.avi is cut off or damaged: it announces 40 frames, and {num_left} can be read'
    with pytest.raises(DataError, match=expected):
        count_decodable_frames(path)
    with pytest.raises(DataError, match=expected):
        list(read_video(path))
    found = []
    assert len(list(read_video(path, on_cut=found.append))) == num_left
    assert len(found) == 1


def test_a_cut_video_is_prepared_by_option_and_the_store_remembers(video, tmp_path, host_log):
    path, num_left = video
    store = tmp_path / 'walk.lmdb'
    with pytest.raises(DataError, match='it announces 40 frames'):
        prepare_store(path.parent, store, scene_threshold=0)
    assert not store.exists()
    prepare_store(path.parent, store, scene_threshold=0, allow_cut_videos=True)  # goes on with what was begun
    expected = [f'{path} is cut off or damaged: it announces 40 frames, and {num_left} can be read']
    assert read_warnings(store) == expected
    assert 'warnings' in json.loads((store / '.prepare.json').read_text())
    assert any('keeps this as a warning' in message for message in host_log)
    found = [finding for finding in check_store(store).findings if finding.level == 'warning']
    assert any(expected[0] in finding.what for finding in found)
    # What is made of the store has its warning, too.
    prepare_store(store, tmp_path / 'copy', processing=Processing(codec='png'))
    assert read_warnings(tmp_path / 'copy') == expected


def test_a_cut_video_is_evaluated_by_option_and_the_result_says_so(video, tmp_path):
    path, num_left = video
    (tmp_path / 'gt' / 'walk').mkdir(parents=True)
    for index, frame in enumerate(frames(num_left)):
        cv2.imwrite(str(tmp_path / 'gt' / 'walk' / f'{index:08d}.png'), frame)

    def evaluate(**options):
        results = {'ours': ClipReader(path.parent, **options)}
        run = EvaluationRun(ClipReader(tmp_path / 'gt'), results, metrics=('psnr',), num_workers=0)
        return run.run()

    with pytest.raises(DataError, match='it announces 40 frames'):
        evaluate()
    assert f'and {num_left} can be read' in evaluate(allow_cut_videos=True)['protocol']['cut_videos']


def test_restoring_says_once_what_a_video_lacks(video, host_log):
    path, num_left = video
    source = VideoSource(path, allow_cut=True)
    assert [len([*source.read()]) for _ in range(2)] == [num_left, num_left]
    assert sum(f'and {num_left} can be read. What can be read is restored.' in line for line in host_log) == 1


def test_a_figure_of_a_cut_video_says_so(video, tmp_path, host_log):
    path, num_left = video
    folder = path.parent
    assert main(
        ['figure', 'crops', '--gt', str(folder), '--results', f'same={folder}', '--clip', 'walk', '--frame', '1',
         '--box', '0', '0', '8', '8', '--out', str(tmp_path / 'out')]
    ) == 0  # fmt: skip
    assert (tmp_path / 'out.png').is_file()
    assert sum(f'and {num_left} can be read' in line for line in host_log) == 2  # of both sources


def test_a_test_set_of_a_cut_video(video, host_log):
    path, num_left = video
    options = {'name': 'walks', 'dataroot_gt': str(path.parent), 'scale': 1, 'degradation': 'motion_blur'}
    options['num_frame'] = 1
    with pytest.raises(DataError, match='it announces 40 frames.*in a test set: allow_cut_videos: true'):
        ClipTestDataset(options)
    assert len(ClipTestDataset({**options, 'allow_cut_videos': True})) == num_left
    assert any('walks: ' in message and 'it announces 40 frames' in message for message in host_log)


def make(path, *arguments):
    """Make a video of 40 frames by ffmpeg."""
    source = '-f', 'lavfi', '-i', 'testsrc=size=96x64:rate=25:duration=1.6', *arguments
    if path.suffix == '.live':  # to a pipe, so that the header is never completed
        path.write_bytes(ffmpeg(*source, '-f', 'matroska', '-'))
    else:
        ffmpeg(*source, str(path))
    return path


VARIABLE = ['-vf', "select='not(mod(n,3))+lt(n,12)'", '-fps_mode', 'vfr']
SOUND = ['-f', 'lavfi', '-i', 'sine=duration=3']
SOUND_VIDEOS = {
    'h264.mp4': ['-c:v', 'libx264'],
    'frames that depend on later ones.mkv': ['-c:v', 'libx264', '-bf', '3', '-g', '100'],
    'program stream.mpg': ['-c:v', 'mpeg2video'],
    'transport stream.ts': ['-c:v', 'libx264'],
    'variable rate.mp4': [*VARIABLE, '-c:v', 'libx264'],
    'longer sound.avi': [*SOUND, '-c:v', 'mjpeg'],
    'longer sound.flv': [*SOUND, '-c:v', 'flv', '-ar', '44100'],
    'longer sound.mpg': [*SOUND, '-c:v', 'mpeg2video'],
    'never closed.live': ['-c:v', 'libx264'],
}


@pytest.mark.parametrize('name', list(SOUND_VIDEOS))
def test_sound_videos_pass_whatever_they_announce(tmp_path, name):
    path = make(tmp_path / name, *SOUND_VIDEOS[name])
    number = count_decodable_frames(path)
    assert number == (22 if 'variable' in name else 40)
    assert len(list(read_video(path))) == number


@pytest.mark.parametrize('suffix', ['.mp4', '.mkv'])
@pytest.mark.parametrize('codec', [['libx264'], ['libx265', '-x265-params', 'log-level=none:keyint=12:open-gop=1']])
def test_videos_that_were_trimmed_without_being_encoded_are_sound(tmp_path, suffix, codec):
    path = make(tmp_path / 'whole.mp4', *SOUND, '-c:v', *codec)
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
@pytest.mark.parametrize('tail', ['dropped', 'of zeros'])
def test_cut_videos_of_many_kinds_are_found(tmp_path, name, arguments, tail):
    path = make(tmp_path / name, *arguments)
    length = path.stat().st_size
    cut(path, 0.5)
    if tail == 'of zeros':
        path.write_bytes(path.read_bytes().ljust(length, b'\0'))
    with pytest.raises(DataError, match=r'is cut off or damaged: it announces \d+ frames, and \d+ can be read'):
        count_decodable_frames(path)


def test_placeholders_for_a_number_are_no_announcement(tmp_path, monkeypatch):
    path = make(tmp_path / 'a.live', '-c:v', 'libx264')
    assert count_frames(path) == (0, (64, 96))
    monkeypatch.setattr(probe, '_MOST_FRAMES', 10)
    write_video(tmp_path / 'b.avi', frames())
    assert count_frames(tmp_path / 'b.avi')[0] == 0
