"""Tests that a restoration job resumes from the states that a killed process leaves on disk."""

import shutil

import cv2
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration import pipeline
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from tests.cli.restore_files import assert_same_results, decoded, write_model, write_video
from tests.crash_points import crash_points
from tests.tools.restoration.videos import moving_images


@pytest.fixture
def folder(tmp_path):
    (tmp_path / 'work/in').mkdir(parents=True)
    (tmp_path / 'work/out').mkdir()
    return tmp_path / 'work'


def hidden_files(folder):
    return sorted(path.name for path in folder.rglob('.*'))


def video_job(folder):
    """Return the arguments of a job with two segments that share a hidden state, up to the output path."""
    model, source = write_model(folder.parent / 'net_g.pth', 'FRNet'), write_video(folder / 'in/film.mp4', (4,))
    return ['restore', source, '--model', model, '--segment', '2', '--write', 'both', '-o']


def test_video_job_resumes_from_every_crash_point(tmp_path, folder, monkeypatch, host_log):
    words, whole, out = video_job(folder), tmp_path / 'whole.mp4', folder / 'out/film.mp4'
    assert main([*words, str(whole)]) == 0
    num_points = 0
    for point in crash_points(lambda: main([*words, str(out)]), folder):
        is_finished = out.exists() and not RestoreJournal(out).exists()
        with monkeypatch.context() as patch:
            if out.exists():
                patch.setattr(pipeline, 'restore_segments', lambda *_, **__: pytest.fail('The job started over.'))
            assert main([*words, str(out)]) == int(is_finished), point
        assert not is_finished or 'already exists' in host_log[-1], point
        assert_same_results(whole, out)
        assert hidden_files(folder) == [], point
        num_points += 1
    assert num_points > 20


def test_batch_of_images_resumes_from_every_crash_point(tmp_path, folder):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    images = [str(folder / f'in/{name}.png') for name in 'ab']
    for path, image in zip(images, moving_images(2), strict=True):
        assert cv2.imwrite(path, image)
    words = ['restore', *images, '--model', model, '-o']
    assert main([*words, str(tmp_path / 'whole')]) == 0
    expected = {path.name: path.read_bytes() for path in (tmp_path / 'whole').iterdir()}
    assert len(expected) == 2
    for point in crash_points(lambda: main([*words, str(folder / 'out')]), folder):
        assert main([*words, str(folder / 'out')]) == 0, point
        assert hidden_files(folder) == [], point
        assert {path.name: path.read_bytes() for path in (folder / 'out').iterdir()} == expected, point


def test_killed_restart_leaves_no_job_with_missing_segments(folder, monkeypatch):
    out = folder / 'out/film.mp4'
    words = [*video_job(folder), str(out)]
    with monkeypatch.context() as patch:
        patch.setattr(pipeline, '_finish', lambda *_: 1)
        assert main(words) == 0
    for point in crash_points(RestoreJournal(out).clear, folder):
        assert main(words) == 0, point
        assert len(decoded(out)) == len(list(out.with_suffix('').iterdir())) == 4, point


def test_output_that_was_deleted_after_the_kill_is_reported(folder, monkeypatch, host_log):
    out = folder / 'out/film.mp4'
    words = [*video_job(folder), str(out)]
    with monkeypatch.context() as patch:
        patch.setattr(RestoreJournal, 'remove', lambda _: None)
        assert main(words) == 0
    shutil.rmtree(out.with_suffix(''))
    assert main(words) == 1
    assert 'moved or deleted' in host_log[-1]
    assert main([*words, '--force']) == 0
    assert len(list(out.with_suffix('').iterdir())) == 4
