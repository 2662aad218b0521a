"""``dlvr restore`` of several inputs: the same command goes on with them, and leaves its own results alone."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from tests.cli.test_restore_command import write_frames, write_model, write_video
from tests.restoration.videos import moving_images


@pytest.fixture
def album(tmp_path):
    """Return a folder with a video and a folder of frames, and the words of a command that restores all in it."""
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_frames(tmp_path / 'album/b', moving_images(2))
    write_video(tmp_path / 'album/a.mp4', (2,))
    return tmp_path / 'album', ['restore', str(tmp_path / 'album'), '--model', model]


def contents(folder):
    return {path.name: path.stat().st_mtime_ns for path in folder.iterdir()}


@pytest.mark.parametrize('out', [[], ['-o', 'album/results']])
def test_the_same_command_goes_on_with_what_has_come_since(album, monkeypatch, capsys, out):
    folder, words = album
    monkeypatch.chdir(folder.parent)
    assert main([*words, *out]) == 0
    results = folder / 'results' if out else folder
    names = ['a.mp4', 'b'] if out else ['a_x4.mp4', 'b_x4']
    before = contents(results)
    assert set(names) <= set(before)
    write_frames(folder / 'c', moving_images(2))
    capsys.readouterr()
    for force in ([], ['--force']):
        assert main([*words, *out, *force]) == 0
        assert capsys.readouterr().out.count('done already') == (3 if force else 2)
        after = contents(results)
        assert {name: after[name] for name in before} == before
        assert len(after) == len(before) + (1 if out else 2)  # the new one, and beside the inputs its result


def test_files_of_others_are_neither_results_nor_replaced(album, host_log, capsys):
    folder, words = album
    write_frames(folder / 'b_x4', moving_images(3))  # which is restored, too
    before = contents(folder / 'b_x4')
    for force in ([], ['--force']):
        assert main([*words, *force]) == 1
        assert any('b_x4 exists already, and is not what this command makes of' in line for line in host_log)
        assert contents(folder / 'b_x4') == before
        assert set(contents(folder)) == {'a.mp4', 'b', 'a_x4.mp4', 'b_x4', 'b_x4_x4'}
    write_video(folder / 'a.mp4', (3,))  # another input
    assert main(words) == 1
    assert any('a_x4.mp4 exists already' in line for line in host_log)


def test_results_of_older_versions_are_known_by_size_and_length(album, capsys):
    folder, words = album
    write_frames(folder / 'b_x4', moving_images(2, (128, 192)))
    before = contents(folder / 'b_x4')
    assert main(words) == 0
    assert 'b_x4: taken for done by an older version' in capsys.readouterr().out
    assert contents(folder / 'b_x4') == before
    assert set(contents(folder)) == {'a.mp4', 'b', 'a_x4.mp4', 'b_x4'}
    assert main([*words, '--force']) == 1  # size and length do not prove who wrote the frames
    assert contents(folder / 'b_x4') == before
    assert set(contents(folder)) == {'a.mp4', 'b', 'a_x4.mp4', 'b_x4'}


def test_one_that_cannot_be_restored_does_not_keep_the_others_from_it(album, host_log):
    folder, words = album
    (folder / '0.mp4').write_bytes(b'no video')
    assert main(words) == 1
    assert {'a_x4.mp4', 'b_x4'} <= set(contents(folder))
    assert any('0.mp4 cannot be opened' in line for line in host_log)


def test_results_of_a_first_pass_are_restored_by_other_options(album, host_log):
    folder, words = album
    one, two = (str(folder.parent / name) for name in ('one', 'two'))
    assert main([*words, '-o', one, '--outscale', '1']) == 0
    assert main([words[0], one, *words[2:], '-o', two]) == 0
    assert set(contents(folder.parent / 'two')) == {'a.mp4', 'b'}
    assert main([words[0], one, *words[2:], '-o', two, '--outscale', '1']) == 1
    assert any('All inputs are results of such a command' in line for line in host_log)


def test_a_picture_becomes_a_picture(tmp_path, capsys):
    model, (image,) = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), moving_images(1)
    write_frames(tmp_path / 'in', [image])
    picture, words = tmp_path / 'in/f0.png', ['--model', model]
    assert main(['restore', str(picture), *words]) == 0
    result = cv2.imread(str(tmp_path / 'in/f0_x4.png'))
    assert main(['restore', str(tmp_path / 'in'), *words, '-o', str(tmp_path / 'frames')]) == 1  # of two sizes
    (tmp_path / 'in/f0_x4.png').unlink()
    assert main(['restore', str(tmp_path / 'in'), *words, '-o', str(tmp_path / 'frames')]) == 0
    assert np.array_equal(result, cv2.imread(str(tmp_path / 'frames/f0.png')))
    for _ in range(2):
        assert main(['restore', str(tmp_path / 'in/f*'), *words, '-o', str(tmp_path / 'out')]) == 0
    assert capsys.readouterr().out.endswith('f0.png: done already.\n')
    assert [path.name for path in (tmp_path / 'out').iterdir()] == ['f0.png']
    for refused in (['--write', 'video'], ['-o', str(tmp_path / 'a.mp4')]):
        assert main(['restore', str(picture), *words, *refused]) == 1


@pytest.mark.parametrize(
    ('second', 'out', 'message'),
    [('o?e', 'out', 'one is named twice'), ('two', 'out.mp4', 'of several inputs, -o names the folder')],
)
def test_inputs_that_do_not_go_together(tmp_path, host_log, second, out, message):
    model = write_model(tmp_path / 'net_g.pth', 'FRNet')
    one, _ = (write_frames(tmp_path / name, moving_images(2)) for name in ('one', 'two'))
    assert main(['restore', one, str(tmp_path / second), '--model', model, '-o', str(tmp_path / out)]) == 1
    assert message in host_log[-1]


def test_several_inputs_by_a_pattern(tmp_path):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_frames(tmp_path / 'clips/a', moving_images(2))
    write_frames(tmp_path / 'clips/b', moving_images(3))
    write_video(tmp_path / 'one.mp4', (3,))
    words = ['restore', str(tmp_path / 'clips'), str(tmp_path / 'o?e.mp4'), '--model', model]
    assert main([*words, '-o', str(tmp_path / 'all')]) == 0
    assert sorted(path.name for path in (tmp_path / 'all').iterdir()) == ['a', 'b', 'one.mp4']
    assert len(list((tmp_path / 'all/b').iterdir())) == 3
