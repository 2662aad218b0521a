"""Property test: no command destroys a file that it did not write, even if that file is at an output path."""

import os
import shutil
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest
import torch
from basicsr.archs import build_network
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from PIL import Image, PngImagePlugin

from dlvr_plugin.archs import FRNet
from dlvr_plugin.cli.main import main
from tests.cli.restore_files import write_frames, write_model, write_video
from tests.conftest import make_clip, make_clips
from tests.data.video.ffmpeg_videos import ffmpeg
from tests.helpers import as_host_model, tiny_options, video_test_set, write_options
from tests.tools.restoration.videos import moving_images
from tests.tools.survey.helpers import PAIR, write_study
from tests.tools.sweep.inputs import write_scalars
from tests.tools.sweep.made_sweeps import add_measured, make_sweep

pytestmark = pytest.mark.slow

_RESTORE = 'restore --model {0}/net_g.pth '
# {0} is the folder with the inputs. Each command runs in a new folder and writes there.
WITH_FORCE = [
    _RESTORE + '{0}/film.mp4 -o out.mp4 --write both',
    _RESTORE + '{0}/film.mp4 -o .',
    _RESTORE + '{0}/frames -o out',
    _RESTORE + '{0}/frames {0}/film.mp4 -o out',
    _RESTORE + '{0}/frames/f0.png -o out.png',
    _RESTORE + '{0}/film.mp4 -o out.mp4 --preview 1',
    'data prepare {0}/GT out --degradation BI --jobs 1',
    'data prepare {0}/GT out.lmdb --jobs 1',
    'export {0}/net_g.pth out.safetensors',
    'export {0}/net_g.pth --onnx out.onnx',
    'blend {0}/net_g.pth {0}/net_g.pth -o out.pth',
    'convert TecoGAN-PyTorch {0}/published.pth out.pth',
]
WITHOUT_FORCE = [
    'data check {0}/GT --fix out.txt --jobs 1',
    'data show {0}/GT --gt-size 32 --num-frame 3 --samples 1 --out out.png',
    'data show {0}/GT --gt-size 32 --num-frame 3 --samples 1 --out out.jpg',
    'options new out --gt {0}/GT --val-clips 000',
    'options schema',
    'options table --out out.md',
    'evaluate --gt {0}/GT --input {0}/X4 --results a={0}/GT --bicubic --metrics psnr --jobs 1 --out out',
    'report {0}/evaluation --out out',
    'report {0}/evaluation --out out --image-format jpg',
    'figure curves {0}/tb_logger/made_case0_seed0 --dpi 20 --out out',
    'survey make {0}/evaluation --frames 1 --participants 1 --out out --pairs ' + PAIR,
    'survey table {0}/study --out out',
    'sweep table {0}/sweeps/made --format all --out out',
    'sweep curves {0}/sweeps/made --dpi 20 --out out',
]
# As in BasicSR, these rename the folder of an earlier run, so foreign files survive under another path.
ARCHIVING = ['train -opt {0}/train.yml', 'test -opt {0}/test.yml']
KINDS = ('file', 'copy of an input', 'folder', 'link to an input', 'link to a folder', 'dangling link')
EXAMPLES = settings(
    max_examples=int(os.environ.get('DLVR_TEST_EXAMPLES', 6)),
    deadline=None,
    derandomize=True,
    database=None,
    suppress_health_check=list(HealthCheck),
)


@pytest.fixture(scope='module')
def inputs(tmp_path_factory):
    root = make_clips(tmp_path_factory.mktemp('inputs'), number=1, length=5)
    write_model(root / 'net_g.pth', 'SRVGGNetCompact')
    write_video(root / 'film.mp4', (2,))
    write_frames(root / 'frames', moving_images(2))
    make_clip(root / 'photos', 1, (8, 8), '.jpg')
    torch.save(FRNet(num_feat=4, num_block=1).state_dict(), root / 'published.pth')
    write_study(root)
    sweep = make_sweep(root, ['x'], seeds=[0])
    add_measured(sweep, 'x', 0, {'psnr': [25, 26], 'lpips': [0.2, 0.3]})
    write_scalars(sweep, 'x', 0, {'losses/l_g_pix': {1: 0.5, 2: 0.4}})
    opt = as_host_model(tiny_options(root, total_iter=1))
    opt['datasets']['train']['gt_frames'] = 'middle'
    write_options(opt, root / 'train.yml')
    test = {key: opt[key] for key in ('name', 'model_type', 'scale', 'num_gpu', 'network_g')}
    torch.save({'params': build_network(opt['network_g']).state_dict()}, root / 'edvr.pth')
    test.update(datasets={'test': video_test_set(root, 3)}, path={'pretrain_network_g': str(root / 'edvr.pth')})
    write_options({**test, 'val': {'save_img': True}}, root / 'test.yml')
    return root


@contextmanager
def working_in(folder):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setenv('DLVR_ROOT', str(folder))
        yield


def snapshot(paths):
    return {path: os.readlink(path) if path.is_symlink() else path.read_bytes() for path in paths}


def files_in(folder):
    return sorted(path for path in folder.rglob('*') if path.is_symlink() or path.is_file())


def plant(path, kind, inputs, outside):
    """Create an unrelated file, folder or link at a path, and return the files and links that must survive."""
    if path.is_dir():
        shutil.rmtree(path)
    path.unlink(missing_ok=True)
    path.parent.mkdir(parents=True, exist_ok=True)
    similar = {'.png': 'frames/f1.png', '.mp4': 'film.mp4', '.pth': 'published.pth', '.jpg': 'photos/00000000.jpg'}
    source = inputs / similar.get(path.suffix, 'train.yml')
    if kind == 'folder':
        path.mkdir()
        path /= 'notes.txt'
    if kind in ('file', 'folder'):
        path.write_text(f'foreign {path.name}')
    elif kind == 'copy of an input':
        shutil.copy(source, path)
    elif kind == 'link to a folder':
        linked = Path(tempfile.mkdtemp(dir=outside))
        path.symlink_to(linked)
        return [path, Path(shutil.copy(inputs / 'frames/f1.png', linked / '00000000.png'))]
    else:
        path.symlink_to(source if kind == 'link to an input' else 'nowhere')
    return [path]


def places_of(earlier):
    """Return a sample of the paths that a command wrote, and of new names next to them."""
    written = [path.relative_to(earlier) for path in sorted(earlier.rglob('[!.]*')) if path.name != 'data.mdb']
    one_per_kind = {
        (len(path.parts), path.suffix or path.name, path.stem[:4].strip('0123456789')): path for path in written
    }
    siblings = {path.with_name(name) for path in one_per_kind.values() for name in ('notes.txt', 'mine.png')}
    return sorted(one_per_kind.values()), sorted(siblings)


@pytest.mark.parametrize('command', WITH_FORCE + WITHOUT_FORCE + ARCHIVING)
def test_commands_do_not_modify_unrelated_files(command, inputs, tmp_path, host_log):
    words, earlier = [word.format(inputs) for word in command.split()], tmp_path / 'earlier'
    earlier.mkdir()
    with working_in(earlier):
        assert main(words) == 0
        if command in WITH_FORCE:
            assert main([*words, '--force']) == 0  # a command may overwrite its own output
    written, siblings = places_of(earlier)
    place = st.one_of(st.sampled_from(written), st.sampled_from(written), st.sampled_from(siblings))
    given_inputs = snapshot(files_in(inputs))

    @EXAMPLES
    @given(st.dictionaries(place, st.sampled_from(KINDS), min_size=1, max_size=3), st.booleans())
    def check(planted, has_earlier_output):
        folder = Path(tempfile.mkdtemp(dir=tmp_path))
        if has_earlier_output:
            shutil.copytree(earlier, folder, dirs_exist_ok=True)
        outermost = {path: kind for path, kind in planted.items() if planted.keys().isdisjoint(path.parents)}
        foreign = snapshot(
            [each for path, kind in outermost.items() for each in plant(folder / path, kind, inputs, tmp_path)]
        )
        for force in [[], ['--force']] if command in WITH_FORCE else [[]]:
            host_log.clear()
            with working_in(folder):
                main([*words, *force])
            assert not [line for line in host_log if 'a bug' in line]
            if command in ARCHIVING:
                assert set(foreign.values()) <= set(
                    snapshot([*files_in(folder), *filter(Path.is_file, foreign)]).values()
                )
            else:
                assert snapshot(foreign) == foreign
        now = snapshot(given_inputs)
        assert [path for path in now if now[path] != given_inputs[path] and path.suffix != '.sqlite'] == []

    check()


def change(path, action):
    """Copy, rename or edit a result in a way that preserves its tags, and return the path of the user's file."""
    mine = path.with_stem('00000077' if action.endswith('a frame name') else f'my_{path.stem}')
    if action.startswith(('copy', 'rename')):
        return Path((shutil.copy if action.startswith('copy') else shutil.move)(path, mine))
    if action == 'patch':  # as tag editors do
        path.write_bytes(path.read_bytes().replace(b'IEND' if path.suffix == '.png' else b'Lavf', b'MINE', 1))
    elif path.suffix == '.png':
        with Image.open(path) as image:
            tags = PngImagePlugin.PngInfo()
            for name, text in image.info.items():
                tags.add_text(name, text)
            image.rotate(180).save(path, pnginfo=tags)
    else:
        ffmpeg('-i', str(path), '-c', 'copy', '-metadata', 'title=mine', str(mine))
        mine.replace(path)
    return path


@pytest.mark.parametrize('command', WITH_FORCE[:5])
def test_restore_preserves_copied_renamed_and_edited_results(command, inputs, tmp_path):
    words, earlier = [word.format(inputs) for word in command.split()], tmp_path / 'earlier'
    earlier.mkdir()
    with working_in(earlier):
        assert main(words) == 0
    written = st.sampled_from([path.relative_to(earlier) for path in files_in(earlier)])
    actions = st.sampled_from(['edit', 'patch', 'copy', 'rename', 'copy to a frame name', 'rename to a frame name'])

    @EXAMPLES
    @given(st.dictionaries(written, actions, min_size=1, max_size=3))
    def check(changes):
        folder = Path(shutil.copytree(earlier, tempfile.mkdtemp(dir=tmp_path), dirs_exist_ok=True))
        mine = snapshot([change(folder / path, action) for path, action in changes.items()])
        with working_in(folder):
            assert main([*words, '--strength', '0.5', '--force']) == 0
        for path, content in mine.items():
            kept = path.with_stem(f'{path.stem}_kept') if path.relative_to(folder) in changes else path
            if path.suffix == '.png' and not kept.exists():  # a numbered frame leaves the new sequence
                kept = path.parent.with_name(f'{path.parent.name}_kept') / path.name
            assert kept.read_bytes() == content

    check()


@pytest.mark.parametrize(
    'command',
    [
        'restore film.mp4 --model net_g.pth -o film.mp4',
        'restore film.mp4 --model net_g.pth -o link.mp4',
        'restore frames --model net_g.pth -o frames',
        'restore frames/f0.png --model net_g.pth -o frames/f0.png',
        'blend net_g.pth net_g.pth -o net_g.pth',
        'export net_g.pth net_g.pth',
        'convert TecoGAN-PyTorch published.pth published.pth',
        'data prepare X4 X4 --jobs 1',
        'data prepare GT out --lq-source X4 --lq-target X4 --jobs 1',
    ],
)
def test_force_flag_never_overwrites_input_files(command, inputs, tmp_path):
    folder = Path(shutil.copytree(inputs, tmp_path / 'copy'))
    (folder / 'link.mp4').symlink_to('film.mp4')
    before = snapshot(files_in(folder))
    with working_in(folder):
        assert main([*command.split(), '--force']) == 1
    assert snapshot(files_in(folder)) == before
