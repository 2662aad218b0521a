"""``dlvr restore`` where a container does not hold all: kind of the result, what is told, and work that is not lost."""

import os
from pathlib import Path
from unittest.mock import Mock

import av
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.restoration import segment_loop
from dlvr_plugin.restoration.journal import RestoreJournal
from dlvr_plugin.video import concat
from tests.cli.test_restore_command import write_frames, write_model
from tests.restoration.videos import moving_images
from tests.video.test_scene_cuts import write_flashes


@pytest.fixture
def films(tmp_path):
    """A folder with a film of 80 frames with FLAC, and the words that restore it in segments."""
    (tmp_path / 'films').mkdir()
    source = write_flashes(tmp_path / 'films/in.mkv', 'flac')
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    return source, ['restore', str(source), '--model', model, '--segment', '30', '--outscale', '1']


def kinds_in(path):
    with av.open(str(path)) as container:
        return [stream.codec_context.name for stream in container.streams if stream.type != 'data']  # as chapters are


def test_the_kind_of_file_is_one_that_holds_the_sound(films, capsys, host_log):
    source, words = films
    for given, name, kinds in (
        ([], 'in_restored.mkv', ['h264', 'flac']),
        (['-o', str(source.with_name('a.mov'))], 'a.mov', ['h264', 'alac']),
        (['--codec', 'ffv1', '-o', str(source.with_name('b.mp4')), '--without', 'audio'], 'b.mp4', ['ffv1']),
    ):
        assert main([*words, *given, '--end', '9']) == 0
        assert kinds_in(source.with_name(name)) == kinds
        told = 'Not as in the source: audio stream 1 (flac) becomes ALAC.'
        assert (told in capsys.readouterr().out) == ('alac' in kinds) == any(told in line for line in host_log)
        host_log.clear()
    assert main([*words, '--codec', 'ffv1', '-o', str(source.with_name('c.mov'))]) == 1
    assert 'c.mov: .mov cannot hold the restored video' in host_log[-1]
    assert main([*words, '--without', 'sound']) == 1
    assert "--without takes audio, subtitles, data, attachments, covers, videos, with commas between several, got 'sou"\
        in host_log[-1]  # fmt: skip
    assert not list(source.parent.glob('.*'))


@pytest.mark.parametrize('begun', ['films', 'here', 'there'])
def test_a_join_that_fails_keeps_the_work_for_another_result(films, tmp_path, monkeypatch, host_log, begun):
    _, words = films
    with monkeypatch.context() as patch:
        check = concat.check_file
        fail = Mock(side_effect=ValueError('it lacks audio'))
        patch.setattr(
            concat,
            'check_file',
            lambda file, written: (fail if isinstance(file, Path) else check)(file, written),
        )
        assert main([*words, '-o', str(tmp_path / begun / 'out.mp4')]) == 1
    assert 'cannot be used: it lacks audio. Write another kind of file by -o' in host_log[-1]
    monkeypatch.setattr(segment_loop, '_restore', Mock(side_effect=AssertionError('restored again')))
    assert main([*words, '-o', str(tmp_path / 'here/other.mkv'), '--without', 'audio']) == 0
    assert kinds_in(tmp_path / 'here/other.mkv') == ['h264']
    left = sorted(path.name for path in tmp_path.rglob('*') if path.is_file())
    assert left == ['in.mkv', 'net_g.pth', 'other.mkv']


def test_work_of_other_options_is_left_where_it_is(films, tmp_path, monkeypatch):
    _, words = films
    with monkeypatch.context() as patch:
        patch.setattr(segment_loop, '_restore', Mock(side_effect=KeyboardInterrupt))
        assert main([*words, '-o', str(tmp_path / 'a.mkv')]) == 130
    assert main([*words, '-o', str(tmp_path / 'b.mkv'), '--quality', '20']) == 0
    assert (tmp_path / '.a.mkv.restoring/plan.json').exists()


def test_no_file_of_the_folder_is_open_when_it_is_removed(tmp_path, monkeypatch):
    """On NFS, a folder with one is not empty."""
    model, source = (
        write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact'),
        write_frames(tmp_path / 'in', moving_images(2)),
    )
    remove, opened = RestoreJournal.remove, []

    def watch(journal):
        opened.extend(os.path.realpath(each) for each in Path('/proc/self/fd').iterdir())
        remove(journal)

    monkeypatch.setattr(RestoreJournal, 'remove', watch)
    assert main(['restore', source, '--model', model, '-o', str(tmp_path / 'out')]) == 0
    assert opened
    assert not [name for name in opened if '.out.restoring/' in name]
