"""Tests for ``dlvr restore`` with multiple inputs: resuming a batch and skipping earlier outputs."""

import cv2
import numpy as np
import pytest

from dlvr_plugin.cli.main import main
from tests.cli.restore_files import write_frames, write_model, write_video
from tests.tools.restoration.videos import moving_images


@pytest.fixture
def album(tmp_path):
    """Return a folder that contains a video and a frame folder, and the arguments that restore both."""
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_frames(tmp_path / 'album/b', moving_images(2))
    write_video(tmp_path / 'album/a.mp4', (2,))
    return tmp_path / 'album', ['restore', str(tmp_path / 'album'), '--model', model]


def contents(folder):
    return {path.name: path.stat().st_mtime_ns for path in folder.iterdir()}


@pytest.mark.parametrize('out', [[], ['-o', 'album/results']])
def test_rerun_restores_only_new_inputs(album, monkeypatch, capsys, out):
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
        assert capsys.readouterr().out.count('already done') == (3 if force else 2)
        after = contents(results)
        assert {name: after[name] for name in before} == before
        assert len(after) == len(before) + (1 if out else 2)  # the new output, plus its input if in the same folder


@pytest.mark.parametrize(('source', 'result'), [('a.mp4', 'a_x4.mp4'), ('b', 'b_x4')])
@pytest.mark.parametrize('flags', [['--force'], ['--preview', '1']])
def test_input_that_is_the_output_of_another_input_is_reported(album, capsys, source, result, flags):
    folder, (_, _, *model) = album
    assert main(['restore', str(folder / source), *model, '--strength', '0.5']) == 0
    capsys.readouterr()
    assert main(['restore', str(folder / source), str(folder / result), *model, *flags]) == 0
    line = capsys.readouterr().out.splitlines()[0]
    assert line.startswith(f'{folder / result}: ')
    assert f'earlier result of {source}' in line
    assert ('--force' in line) == ('--force' in flags)


def test_unrelated_files_at_output_paths_are_not_overwritten(album, host_log, capsys):
    folder, words = album
    write_frames(folder / 'b_x4', moving_images(3))  # this folder is also restored, as an input
    before = contents(folder / 'b_x4')
    for force in ([], ['--force']):
        assert main([*words, *force]) == 1
        assert any('b_x4 already exists' in line for line in host_log)
        assert contents(folder / 'b_x4') == before
        assert set(contents(folder)) == {'a.mp4', 'b', 'a_x4.mp4', 'b_x4', 'b_x4_x4'}
    write_video(folder / 'a.mp4', (3,))  # change the input
    assert main(words) == 1
    assert any('a_x4.mp4 already exists' in line for line in host_log)


def test_failing_input_does_not_stop_the_other_inputs(album, host_log):
    folder, words = album
    (folder / '0.mp4').write_bytes(b'no video')
    assert main(words) == 1
    assert {'a_x4.mp4', 'b_x4'} <= set(contents(folder))
    assert any('0.mp4' in line for line in host_log)


def test_restore_accepts_its_own_output_as_input(album, host_log):
    folder, words = album
    one, two = (str(folder.parent / name) for name in ('one', 'two'))
    assert main([*words, '-o', one, '--outscale', '1']) == 0
    assert main([words[0], one, *words[2:], '-o', two]) == 0
    assert set(contents(folder.parent / 'two')) == {'a.mp4', 'b'}
    assert main([words[0], one, *words[2:], '-o', two, '--outscale', '1']) == 1
    assert any('All inputs' in line for line in host_log)


def test_single_image_is_restored_to_a_png_file(tmp_path, capsys):
    model, (image,) = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'), moving_images(1)
    write_frames(tmp_path / 'in', [image])
    picture, words = tmp_path / 'in/f0.png', ['--model', model]
    assert main(['restore', str(picture), *words]) == 0
    result = cv2.imread(str(tmp_path / 'in/f0_x4.png'))
    assert main(['restore', str(tmp_path / 'in'), *words, '-o', str(tmp_path / 'frames')]) == 1  # the sizes differ
    (tmp_path / 'in/f0_x4.png').unlink()
    assert main(['restore', str(tmp_path / 'in'), *words, '-o', str(tmp_path / 'frames')]) == 0
    assert np.array_equal(result, cv2.imread(str(tmp_path / 'frames/f0.png')))
    for _ in range(2):
        assert main(['restore', str(tmp_path / 'in/f*'), *words, '-o', str(tmp_path / 'out')]) == 0
    assert capsys.readouterr().out.endswith('f0.png: already done.\n')
    assert [path.name for path in (tmp_path / 'out').iterdir()] == ['f0.png']
    for invalid in (['--write', 'video'], ['-o', str(tmp_path / 'a.mp4')]):
        assert main(['restore', str(picture), *words, *invalid]) == 1


@pytest.mark.parametrize(
    ('second', 'out', 'message'),
    [('o?e', 'out', 'twice'), ('two', 'out.mp4', '-o must be a folder')],
)
def test_conflicting_inputs_are_rejected(tmp_path, host_log, second, out, message):
    model = write_model(tmp_path / 'net_g.pth', 'FRNet')
    one, _ = (write_frames(tmp_path / name, moving_images(2)) for name in ('one', 'two'))
    assert main(['restore', one, str(tmp_path / second), '--model', model, '-o', str(tmp_path / out)]) == 1
    assert message in host_log[-1]


def test_glob_patterns_and_folders_expand_to_multiple_inputs(tmp_path):
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_frames(tmp_path / 'clips/a', moving_images(2))
    write_frames(tmp_path / 'clips/b', moving_images(3))
    write_video(tmp_path / 'one.mp4', (3,))
    words = ['restore', str(tmp_path / 'clips'), str(tmp_path / 'o?e.mp4'), '--model', model]
    assert main([*words, '-o', str(tmp_path / 'all')]) == 0
    assert sorted(path.name for path in (tmp_path / 'all').iterdir()) == ['a', 'b', 'one.mp4']
    assert len(list((tmp_path / 'all/b').iterdir())) == 3
