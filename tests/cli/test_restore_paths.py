"""Output paths of ``dlvr restore``, in particular ``-o`` with an existing folder."""

import os
import shutil
import subprocess
from pathlib import Path

import cv2
import pytest

from dlvr_plugin.cli.main import main
from dlvr_plugin.tools.restoration import output
from tests.cli.restore_files import write_frames, write_model, write_video
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.tools.restoration.videos import moving_images

VIDEO_FRAMES = ['00000000.png', '00000001.png']


@pytest.fixture
def restore(tmp_path, monkeypatch):
    """Run the command in a folder with a video, a folder of frames and an empty folder."""
    monkeypatch.chdir(tmp_path)
    write_model(tmp_path / 'net_g.pth', 'SRVGGNetCompact')
    write_frames(tmp_path / 'Videos/clip', moving_images(2))
    write_video(tmp_path / 'Videos/holiday.mp4', (2,))
    Path('Videos/notes.txt').write_text('mine')
    Path('empty').mkdir()
    return lambda words: main(['restore', '--model', 'net_g.pth', *words.split()])


def files():
    return {path.as_posix(): path.read_bytes() for path in Path().rglob('*') if path.is_file()}


@pytest.mark.parametrize(
    ('words', 'written'),
    [
        ('Videos/holiday.mp4 -o Videos', ['Videos/holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o Videos --force', ['Videos/holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o .', ['holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o empty/..', ['holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o empty', ['empty/holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o empty/ --write video', ['empty/holiday_x4.mp4']),
        ('Videos/holiday.mp4 -o empty --write frames', [f'empty/{name}' for name in VIDEO_FRAMES]),
        ('Videos/holiday.mp4 -o empty --force', [f'empty/{name}' for name in VIDEO_FRAMES]),
        ('Videos/holiday.mp4 -o Videos.mp4 --write both', ['Videos.mp4', *(f'Videos/{n}' for n in VIDEO_FRAMES)]),
        ('Videos/clip -o Videos --force', ['Videos/clip_x4/f0.png', 'Videos/clip_x4/f1.png']),
        ('Videos/clip -o empty', ['empty/f0.png', 'empty/f1.png']),
        ('Videos/clip/f0.png -o Videos/clip', ['Videos/clip/f0_x4.png']),
    ],
)
def test_output_is_written_into_an_existing_folder(restore, words, written):
    before = files()
    for extra in ('', ' --force'):  # the second run replaces the first result instead of adding one
        assert restore(words + extra) == 0
        after = files()
        assert sorted(after.keys() - before.keys()) == written
        assert before.items() <= after.items()


@pytest.mark.parametrize('out', ['-', 't.jpg', 't.png', 't.gif', 't.TIF'])
def test_unsupported_output_is_rejected(restore, host_log, out):
    assert restore(f'Videos/holiday.mp4 -o {out}') == 1
    assert out in host_log[-1]
    assert not Path(out).exists()


def test_error_does_not_suggest_force_for_non_dlvr_file(restore, host_log):
    Path('Videos/holiday_x4.mp4').write_bytes(Path('Videos/holiday.mp4').read_bytes())
    assert restore('Videos/holiday.mp4') == 1
    assert 'holiday_x4.mp4' in host_log[-1]
    assert '--force' not in host_log[-1]


@pytest.mark.parametrize('words', ['Videos/clip --end 1', 'Videos/holiday.mp4'])
def test_force_moves_frames_that_the_job_does_not_write(restore, words):
    assert restore('Videos/clip -o out') == 0
    copies = ('poster.png', 'poster2.png', 'f0 (1).png', 'f2.png', '00000002.png')
    for name in copies:
        shutil.copy('out/f0.png', f'out/{name}')
    Path('out/notes1.txt').write_text('mine')
    with Path('out/f1.png').open('ab') as edited:
        edited.write(b'retouched')
    before = {path.name: path.read_bytes() for path in Path('out').iterdir()}
    assert restore(f'{words} -o out --outscale 2 --force') == 0
    for name in (*copies, 'notes1.txt'):
        assert Path('out', name).read_bytes() == before.pop(name)
    if 'clip' in words:
        del before['f0.png']
    assert {path.name: path.read_bytes() for path in Path('out_kept').iterdir()} == before
    assert len({cv2.imread(str(path)).shape for path in Path('out').glob('*.png') if path.name not in copies}) == 1


def test_force_moves_frames_without_a_hash_of_their_name_only_if_the_input_has_that_name(restore, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(output, 'frame_tag', lambda mark, stem: str(mark))
        assert restore('Videos/clip -o out') == 0
    shutil.copy('out/f0.png', 'out/poster2.png')
    assert restore('Videos/clip -o out --end 1 --force') == 0
    assert os.listdir('out_kept') == ['f1.png']


@pytest.mark.parametrize('name', ['out.mp4', 'out.mov', 'out.mkv'])
def test_force_replaces_an_unchanged_video_and_renames_one_with_a_new_soundtrack(restore, host_log, name):
    out = Path(name)
    for words in ('', '--force --outscale 2'):
        assert restore(f'Videos/holiday.mp4 -o {out} {words}') == 0
    assert list(Path().glob('out*')) == [out]
    command = [pytest.importorskip('imageio_ffmpeg').get_ffmpeg_exe(), '-v', 'warning', '-i', name, '-f', 'null', '-']
    assert not subprocess.run(command, capture_output=True, check=True).stderr  # players ignore the checksum
    ffmpeg('-i', name, '-f', 'lavfi', '-i', 'sine=duration=0.1', '-c:v', 'copy', '-c:a', 'aac', f'new_{name}')
    edited = Path(f'new_{name}').replace(out).read_bytes()
    assert restore(f'Videos/holiday.mp4 -o {out} --force') == 0
    assert out.with_stem('out_kept').read_bytes() == edited != out.read_bytes()
    assert 'out_kept' in host_log[-1]


def test_preview_does_not_replace_an_edited_image_with_an_old_date(restore):
    assert restore('Videos/holiday.mp4 -o out.mp4 --preview 1') == 0
    image = Path('out_preview/after_1.png')
    image.write_bytes(edited := image.read_bytes() + b'edit')
    os.utime(image, (0, 0))
    assert restore('Videos/holiday.mp4 -o out.mp4 --preview 1') == 1
    assert image.read_bytes() == edited


@pytest.mark.posix('symlinks')
def test_restore_does_not_follow_symlinked_progress_folder(restore):
    Path('.out.mp4.restoring').symlink_to('Videos')
    before = files()
    assert restore('Videos/holiday.mp4 -o out.mp4 --force') == 1
    assert files() == before
