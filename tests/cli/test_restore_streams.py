"""Tests for ``dlvr restore`` with streams that a container cannot store: container choice, warnings and resuming."""

import os
from pathlib import Path
from unittest.mock import Mock

import av
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration import segment_loop
from dlvr_plugin.tools.restoration.journal import RestoreJournal
from dlvr_plugin.tools.video_writing import concat
from tests.cli.restore_files import write_frames, write_model
from tests.data.video.flashes import write_flashes
from tests.tools.restoration.videos import moving_images


@pytest.fixture
def films(tmp_path):
    """Return an 80-frame video with FLAC audio, and the arguments that restore it in segments."""
    (tmp_path / 'films').mkdir()
    source = write_flashes(tmp_path / 'films/in.mkv', 'flac')
    model = write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    return source, ['restore', str(source), '--model', model, '--segment', '30', '--outscale', '1']


def kinds_in(path):
    with av.open(str(path)) as container:
        return [stream.codec_context.name for stream in container.streams if stream.type != 'data']  # skips chapters


def test_audio_is_copied_or_transcoded_depending_on_container(films, capsys, host_log):
    source, words = films
    for given, name, kinds in (
        ([], 'in_restored.mkv', ['h264', 'flac']),
        (['-o', str(source.with_name('a.mov'))], 'a.mov', ['h264', 'alac']),
        (['--codec', 'ffv1', '-o', str(source.with_name('b.mp4')), '--without', 'audio'], 'b.mp4', ['ffv1']),
    ):
        assert main([*words, *given, '--end', '9']) == 0
        assert kinds_in(source.with_name(name)) == kinds
        assert ('ALAC' in capsys.readouterr().out) == ('alac' in kinds) == any('ALAC' in line for line in host_log)
        host_log.clear()
    assert main([*words, '--codec', 'ffv1', '-o', str(source.with_name('c.mov'))]) == 1
    assert all(part in host_log[-1] for part in ('c.mov', '--codec'))
    assert main([*words, '--without', 'sound']) == 1
    assert all(part in host_log[-1] for part in ('--without', 'audio', "'sound'"))
    assert not list(source.parent.glob('.*'))


@pytest.mark.parametrize('first_folder', ['films', 'here', 'there'])
def test_restore_resumes_with_new_output_path_after_concat_failure(
    films, tmp_path, monkeypatch, host_log, first_folder
):
    _, words = films
    with monkeypatch.context() as patch:
        check = concat.check_file
        fail = Mock(side_effect=ValueError('the audio is missing'))
        patch.setattr(
            concat,
            'check_file',
            lambda file, written: (fail if isinstance(file, Path) else check)(file, written),
        )
        assert main([*words, '-o', str(tmp_path / first_folder / 'out.mp4')]) == 1
    assert all(part in host_log[-1] for part in ('out.mp4', 'the audio is missing', ' -o'))
    monkeypatch.setattr(segment_loop, '_restore', Mock(side_effect=AssertionError('restored again')))
    assert main([*words, '-o', str(tmp_path / 'here/other.mkv'), '--without', 'audio']) == 0
    assert kinds_in(tmp_path / 'here/other.mkv') == ['h264']
    left = sorted(path.name for path in tmp_path.rglob('*') if path.is_file())
    assert left == ['in.mkv', 'net_g.pth', 'other.mkv']


def test_progress_saved_with_different_options_is_not_reused(films, tmp_path, monkeypatch):
    _, words = films
    with monkeypatch.context() as patch:
        patch.setattr(segment_loop, '_restore', Mock(side_effect=KeyboardInterrupt))
        assert main([*words, '-o', str(tmp_path / 'a.mkv')]) == 130
    assert main([*words, '-o', str(tmp_path / 'b.mkv'), '--quality', '20']) == 0
    assert (tmp_path / '.a.mkv.restoring/plan.json').exists()


@pytest.mark.posix('/proc and /dev')
def test_files_are_closed_before_progress_folder_is_removed(tmp_path, monkeypatch):
    """On NFS, a folder cannot be removed while one of its files is open."""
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
