import json
import shutil
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
from torch.utils.tensorboard import SummaryWriter

from dlvr_plugin.cli import figure, figure_frames
from dlvr_plugin.cli.main import parse
from dlvr_plugin.tools.scoring.evaluation_file import parse_results
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.tools.report.small_evaluations import edited, hash_clip

METRICS = {
    'psnr': {'label': 'PSNR', 'direction': 'higher', 'decimals': 2, 'unit': 'dB'},
    'tof': {'label': 'tOF', 'direction': 'lower', 'decimals': 3, 'unit': ''},
}
BOX = ['--box', 8, 16, 24, 32]


def draw(*arguments):
    figure.run(parse(['figure', *map(str, arguments)]))


@pytest.fixture
def clips(tmp_path):
    """Write one clip for the ground truth and for two methods: an exact copy and a solid blue one."""
    make_clip(tmp_path / 'GT' / 'walk', 4, (64, 80))
    shutil.copytree(tmp_path / 'GT', tmp_path / 'perfect')
    (tmp_path / 'blue' / 'walk').mkdir(parents=True)
    for index in range(4):
        assert cv2.imwrite(str(tmp_path / f'blue/walk/{index:08d}.png'), np.full((64, 80, 3), (255, 0, 0), np.uint8))
    return tmp_path


@pytest.fixture
def sources(clips):
    results = (f'blue={clips / "blue"}', f'perfect={clips / "perfect"}')
    return ['--gt', clips / 'GT', '--results', *results, '--clip', 'walk', '--dpi', 60]


def write_evaluation(folder, methods, roots=None, **other):
    folder.mkdir()
    entries = {
        name: {
            'root': str((roots or {}).get(name, name)),
            'mean': dict(zip(METRICS, values, strict=True)),
            'clips': {
                'walk': {
                    'mean': dict(zip(METRICS, values, strict=True)),
                    'frames': {'psnr': [20.0, 21.123, None, 1e999], 'tof': [None] * 4},
                    'sha256': {},
                }
            },
        }
        for name, values in methods.items()
    }
    walk = {'size': [64, 80], 'frames': ['0', '1', '2', '3'], 'frame_rate': None, 'sha256': {}}
    content = {'format': 1, 'protocol': {}, 'versions': {}, 'metrics': METRICS, 'gt_root': 'GT'}
    content.update(clips={'walk': walk}, methods=entries)
    text = json.dumps({**content, **other}).replace('Infinity', '1e999')
    (folder / 'metrics.json').write_text(text)
    return folder


def is_png(path):
    return cv2.imread(str(path)) is not None


def test_crops_figure_is_saved_as_png_and_pdf(clips, sources, host_log):
    draw('crops', *sources, '--frame', 2, *BOX, '--box', 0, 0, 8, 16, '--profile-row', 12, '--out', clips / 'out')
    assert is_png(clips / 'out.png')
    assert (clips / 'out.pdf').read_bytes().startswith(b'%PDF')
    for line, name in zip(host_log, ('out.png', 'out.pdf'), strict=True):
        assert str(clips / name) in line
    image = cv2.imread(str(clips / 'out.png'))
    assert (image == (255, 0, 0)).all(axis=-1).mean() > 0.03  # the crops of the solid blue method


def test_figure_uses_default_output_file_names(clips, sources, monkeypatch):
    monkeypatch.chdir(clips)
    draw('profile', *sources, '--column', 79, '--range', 10, 64)
    draw('flow', *sources, '--frame', 1, '--max-length', 2)
    assert {path.stem for path in clips.glob('*.pdf')} == {'profile_walk_column_79', 'flow_walk_1'}
    assert is_png('flow_walk_1.png')


def test_figure_reads_clips_and_metrics_from_evaluation_folder(clips, monkeypatch):
    roots = {name: clips / name for name in ('blue', 'perfect')}
    evaluation = write_evaluation(
        clips / 'evaluation', {'blue': (20, 1), 'perfect': (30, 0)}, roots, gt_root=str(clips / 'GT')
    )
    with edited(evaluation) as content:
        for name, entry in {'GT': content, **content['methods']}.items():
            entry['clips']['walk']['sha256'] = hash_clip(clips / name, 'walk')
    drawn = Mock(wraps=figure_frames.draw_crops)
    monkeypatch.setattr(figure_frames, 'draw_crops', drawn)
    for frame in range(4):
        out = clips / f'{frame}.png'
        draw('crops', '--evaluation', evaluation, '--clip', 'walk', '--frame', frame, *BOX, '--out', out)
        assert is_png(out)
    assert [call.kwargs['notes']['blue'] for call in drawn.call_args_list] == ['20.00', '21.12', '–', 'inf']
    assert drawn.call_args_list[0].kwargs['caption'] == 'walk, frame 0: PSNR↑'


@pytest.mark.parametrize(
    ('arguments', 'message'),
    [
        (['crops', '--frame', 4, *BOX], '--frame .* 0 .* 3 .*got 4'),
        (['crops', '--frame', -1, *BOX], '--frame .* 0 .* 3 .*got -1'),
        (['flow', '--frame', 0], '--frame .* 1 .* 3 .*got 0'),
        (['flow', '--frame', 1, '--max-length', 0], '--max-length'),
        (['crops', '--frame', 0, '--box', 50, 0, 15, 10], r'--box 50 0 15 10 .* \(64, 80\)'),
        (['crops', '--frame', 0, '--box', -1, 0, 15, 10], '--box'),
        (['crops', '--frame', 0, '--box', 0, 0, 0, 10], '--box'),
        (['crops', '--frame', 0, *BOX, '--profile-row', 64], '--profile-row .* 63 .*got 64'),
        (['crops', '--frame', 0, *BOX, '--profile-row', 32], '--profile-row 32 .*--box'),
        (['profile', '--row', 64], '--row .* 63 .*got 64'),
        (['profile', '--column', 80], '--column .* 79 .*got 80'),
        (['profile', '--row', 0, '--range', 5, 5], '--range .* 80.*got 5 5'),
        (['profile', '--row', 0, '--out', 'a.svg'], r'\.svg'),
        (['profile', '--row', 0, '--dpi', 0], '--dpi'),
        (['profile', '--row', 0, '--clip', 'wall'], '--clip.* wall .* walk'),
        (['profile', '--row', 0, '--results', 'GT=x'], 'GT .*ground truth'),
    ],
)
def test_invalid_arguments_are_rejected(sources, arguments, message):
    kind, *rest = arguments
    with pytest.raises(ValueError, match=message):
        draw(kind, *sources, *rest)


def test_mismatched_or_missing_clips_are_rejected(clips, sources):
    (clips / 'blue/walk/00000003.png').unlink()
    with pytest.raises(ValueError, match=r'blue .*3 frames.*walk.* 4\b'):
        draw('profile', *sources, '--row', 0)
    assert cv2.imwrite(str(clips / 'blue/walk/00000003.png'), np.zeros((64, 76, 3), np.uint8))
    with pytest.raises(ValueError, match=r'\(64, 76\)'):
        draw('profile', *sources, '--row', 0)
    with pytest.raises(ValueError, match='--evaluation DIR'):
        draw('profile', '--gt', clips / 'GT', '--clip', 'walk', '--row', 0)


def test_curves_command_saves_plot_and_validates_arguments(tmp_path):
    for name in ('one', 'two'):
        with SummaryWriter(str(tmp_path / name)) as writer:
            for step in range(5):
                writer.add_scalar('losses/l_g_pix', 1 / (step + 1), step)
    runs = (tmp_path / 'one', tmp_path / 'two')
    draw('curves', *runs, '--out', tmp_path / 'curves.png', '--dpi', 50)
    assert is_png(tmp_path / 'curves.png')
    assert not (tmp_path / 'curves.pdf').exists()
    for arguments, message in (
        (['--tags', 'l_x'], '--tags.*l_x.*l_g_pix'),
        (['--labels', 'a'], '--labels .*2 runs'),
        (['--labels', 'a', 'a'], 'a, a.*--labels'),
        (['--smooth', 1], '--smooth must be'),
        ([tmp_path], 'no event files'),
    ):
        with pytest.raises(ValueError, match=message):
            draw('curves', *runs, *arguments)


def test_tradeoff_plot_combines_and_validates_evaluations(tmp_path, host_log):
    first = write_evaluation(tmp_path / 'first', {'ours@5000': (25, 0.2), 'EDVR': (26, 0.3)})
    second = write_evaluation(
        tmp_path / 'second',
        {'ours@9000': (24, 0.1), 'EDVR': (26, 0.3), 'GT': (float('inf'), 0)},
        protocol={'border': 8},
    )
    draw('tradeoff', first, second, '--out', tmp_path / 'tradeoff.pdf')
    assert (tmp_path / 'tradeoff.pdf').read_bytes().startswith(b'%PDF')
    draw('tradeoff', '--evaluation', first, second, '--out', tmp_path / 'same.pdf')
    assert (tmp_path / 'same.pdf').is_file()
    with pytest.raises(ValueError, match='at least one .*dlvr evaluate'):
        draw('tradeoff', '--y', 'tof')
    assert any('"protocol"' in line for line in host_log)
    assert any('GT' in line and 'inf' in line for line in host_log)
    with pytest.raises(ValueError, match='--y.*first .*lpips.*psnr, tof'):
        draw('tradeoff', first, '--y', 'lpips')
    with pytest.raises(ValueError, match='--x'):
        draw('tradeoff', first, '--x', 'ssim')
    with pytest.raises(ValueError, match='lpips.*--y'):
        draw('tradeoff', first, '--x', 'tof')
    other = write_evaluation(tmp_path / 'other', {'EDVR': (27, 0.3)})
    with pytest.raises(ValueError, match='EDVR .*values differ'):
        draw('tradeoff', first, other)


def test_parse_results_maps_names_to_folders():
    folders = parse_results(['b=x/y', 'a=z=1'])
    assert {name: path.as_posix() for name, path in folders.items()} == {'b': 'x/y', 'a': 'z=1'}
    assert list(folders) == ['b', 'a']
    for items, message in (
        (['results/ours'], "NAME=DIR.*'results/ours'"),
        (['=x'], 'empty name'),
        (['a='], 'empty folder'),
        (['a=x', 'a=y'], "name 'a'"),
    ):
        with pytest.raises(ValueError, match=message):
            parse_results(items)


@pytest.mark.parametrize('changed', ['blue', 'GT'])
def test_scores_of_changed_frames_are_detected(clips, monkeypatch, host_log, changed):
    monkeypatch.chdir(clips)
    for root in ('blue', 'GT'):
        shutil.copytree(f'{root}/walk', f'{root}/other')
    assert dlvr('evaluate --gt GT --results ours=blue --out ev --skip-frames 0 --jobs 1') == 0
    crops = 'figure crops --evaluation ev --clip walk --frame 1 --box 0 0 8 8 --dpi 30 --out f.png'
    assert dlvr(f'{crops} --results ours=perfect') == 1
    shutil.copytree('blue', 'moved')
    assert dlvr(f'{crops} --results ours=moved') == 0
    make_clip(clips / changed / 'walk', 4, (64, 80), seed=1)
    for command in (crops, 'report ev --clips other'):
        assert dlvr(command) == 1
        assert 'has changed' in host_log[-1]
    assert dlvr('figure tradeoff ev --dpi 30 --out t.png') == 0
    assert 'earlier frames' in host_log[-2]
