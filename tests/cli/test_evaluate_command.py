import csv
import hashlib
import json
import os
import re
from urllib.error import URLError

import cv2
import numpy as np
import pytest
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.cli.main import main
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.metrics import METRICS
from tests.conftest import make_clip
from tests.helpers import make_lq, write_video


@pytest.fixture
def folders(tmp_path):
    for index, clip in enumerate(('a', 'b')):
        make_clip(tmp_path / 'gt' / clip, 8, (48, 64), seed=index)
    for method, sigma in (('weak_blur', 0.8), ('strong', 1.5), ('middle', 1.1)):
        for path in sorted((tmp_path / 'gt').glob('*/*')):
            target = tmp_path / method / path.parent.name / path.name
            target.parent.mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(target), cv2.GaussianBlur(cv2.imread(str(path)), (0, 0), sigma))
    return tmp_path


def evaluate(folders, *arguments, methods=('weak_blur', 'strong', 'middle')):
    results = [f'{method}={folders / method}' for method in methods]
    return main(['evaluate', '--gt', str(folders / 'gt'), '--jobs', '1', '--results', *results, *map(str, arguments)])


def test_evaluate_prints_table_and_writes_output_files(folders, capsys):
    assert evaluate(folders, '--out', folders / 'out') == 0
    printed = capsys.readouterr().out
    content = json.loads((folders / 'out' / 'metrics.json').read_text(encoding='utf-8'))
    means = {method: entry['mean'] for method, entry in content['methods'].items()}
    assert list(means) == ['weak_blur', 'strong', 'middle']
    best, second = means['weak_blur'], means['middle']
    row = next(line for line in printed.split('mean of 2 clips')[1].splitlines() if line.startswith('weak_blur'))
    assert row.split() == ['weak_blur', f'*{best["psnr"]:.2f}*', f'*{best["ssim"]:.4f}*', f'*{best["tof"]:.4f}*']
    assert 'PSNR↑' in printed
    assert 'tOF↓' in printed
    assert 'Protocol: skip_frames 2, average clip, crop_border 8, color_space rgb, tof_norm euclidean' in printed
    markdown = (folders / 'out' / 'table.md').read_text(encoding='utf-8')
    assert markdown.startswith('| Method | PSNR↑ | SSIM↑ | tOF↓ |\n| --- | ---: | ---: | ---: |\n')
    assert f'| middle | <u>{second["psnr"]:.2f}</u> |' in markdown
    latex = (folders / 'out' / 'table.tex').read_text(encoding='utf-8')
    assert f'weak\\_blur & \\textbf{{{best["psnr"]:.2f}}}' in latex
    assert r'Method & PSNR$\uparrow$ & SSIM$\uparrow$ & tOF$\downarrow$ \\' in latex
    with (folders / 'out' / 'metrics.csv').open(encoding='utf-8') as file:
        rows = list(csv.DictReader(file))
    assert len(rows) == 3 * 2 * 8
    values = [float(row['psnr']) for row in rows if row['method'] == 'strong' and row['psnr']]
    assert sum(values) / len(values) == pytest.approx(means['strong']['psnr'])
    assert [row['tof'] == '' for row in rows[:8]] == [True] * 3 + [False] * 3 + [True] * 2
    interval = content['methods']['strong']['intervals']['psnr']
    assert interval['clips'][0] <= means['strong']['psnr'] <= interval['clips'][1]
    difference = content['methods']['middle']['differences']['strong']['psnr']
    assert difference['mean'] == pytest.approx(second['psnr'] - means['strong']['psnr'])
    assert difference['interval'][0] < difference['mean'] < difference['interval'][1]
    assert 'Difference from strong' in printed


def test_bicubic_baseline_is_upscaled_from_the_input(folders):
    make_lq(folders / 'gt', folders / 'lq')
    arguments = ['--input', folders / 'lq', '--bicubic', '--metrics', 'psnr']
    assert evaluate(folders, *arguments, methods=('strong',)) == 1  # --out is missing
    assert evaluate(folders, *arguments, '--out', folders / 'out', methods=('strong',)) == 0
    content = json.loads((folders / 'out' / 'metrics.json').read_text(encoding='utf-8'))
    assert list(content['methods']) == ['bicubic', 'strong']
    low = cv2.imread(str(folders / 'lq/a/00000003.png')) / 255
    expected = imresize(low, 4).clip(0, 1) * 255
    written = cv2.imread(str(folders / 'out/bicubic/a/00000003.png'))
    np.testing.assert_allclose(written, expected, rtol=0, atol=0.501)


def test_command_line_flags_configure_the_evaluation_protocol(folders):
    arguments = ['--metrics', 'psnr', 'tof', '--skip-frames', '0', '--crop-border', '4', '--color-space', 'y']
    arguments += ['--tof-norm', 'absolute', '--tof-crop', 'border', '--average', 'frame', '--clips', 'b']
    assert evaluate(folders, *arguments, '--out', folders / 'out', methods=('strong',)) == 0
    content = json.loads((folders / 'out' / 'metrics.json').read_text(encoding='utf-8'))
    assert content['protocol'] == {
        'skip_frames': 0,
        'average': 'frame',
        'crop_border': 4,
        'color_space': 'y',
        'tof_norm': 'absolute',
        'tof_crop': 'border',
    }
    assert list(content['clips']) == ['b']


def test_match_by_order_handles_one_based_frame_numbers(folders, host_log):
    for clip in ('a', 'b'):
        for index, path in reversed(list(enumerate(sorted((folders / 'strong' / clip).iterdir()), start=1))):
            path.rename(path.with_name(f'{index}.png'))
    assert evaluate(folders, methods=('strong',)) == 1
    assert any('1 with 00000000' in message and '--match order' in message for message in host_log)
    assert evaluate(folders, '--match', 'order', '--out', folders / 'out', methods=('strong', 'middle')) == 0
    assert main(['report', str(folders / 'out')]) == 0


def test_help_lists_every_metric(capsys):
    with pytest.raises(SystemExit):
        main(['evaluate', '--help'])
    printed = capsys.readouterr().out
    assert all(f'\n  {name} ' in printed for name in METRICS)


def test_evaluate_labels_metrics_that_use_random_weights(folders, capsys, host_log):
    arguments = ['--metrics', 'lpips', '--lpips-random-weights', '--out', folders / 'out']
    assert evaluate(folders, *arguments, methods=('strong',)) == 0
    assert 'LPIPS (random weights)↓' in capsys.readouterr().out
    assert any('published' in message and 'random' in message for message in host_log)
    assert 'LPIPS (random weights)' in (folders / 'out' / 'table.tex').read_text(encoding='utf-8')


@pytest.fixture
def no_weights(tmp_path, monkeypatch):
    def fail(*_, **__):
        raise URLError('no network')

    monkeypatch.setenv('TORCH_HOME', str(tmp_path))
    monkeypatch.setattr('torch.hub.urlopen', fail)


@pytest.mark.usefixtures('no_weights')
def test_skip_policy_omits_metrics_with_missing_weights(folders, capsys, host_log):
    arguments = ['--metrics', 'lpips', 'psnr', 'tlp', '--missing', 'leave-out', '--out', folders / 'out']
    assert evaluate(folders, *arguments, methods=('strong',)) == 0
    content = json.loads((folders / 'out' / 'metrics.json').read_text(encoding='utf-8'))
    assert list(content['metrics']) == ['psnr']
    note = content['protocol']['not_measured']
    assert note.startswith('LPIPS, tLP (')
    assert note in capsys.readouterr().out
    reason = r'tLP.*alexnet-owt-7be5be79.pth.*--lpips-weights'
    assert any(re.search(reason, message, re.DOTALL) for message in host_log)


@pytest.mark.usefixtures('no_weights')
@pytest.mark.parametrize(
    ('arguments', 'message'),
    [
        (['--metrics', 'lpips', 'psnr'], 'alexnet-owt-7be5be79.pth.*no network'),
        (['--metrics', 'lpips', 'tlp', '--missing', 'leave-out'], 'alexnet-owt-7be5be79.pth.*no network'),
        (['--metrics', 'lpips', 'psnr', '--missing', 'leave-out', '--lpips-weights', 'none.pth'], 'none.pth does not'),
        (['--metrics', 'mse'], "metrics.*psnr.*got 'mse'"),
        (['--jobs', '0'], '--jobs.*got 0'),
        (['--skip-frames', '4'], 'Clip a .*8 frames.*--skip-frames'),
        (['--clips', 'z'], 'Clip z .*missing.*gt'),
        (['--device', 'tpu'], "--device.*got 'tpu'"),
    ],
)
def test_invalid_settings_do_not_create_output_folder(folders, arguments, message, host_log):
    assert evaluate(folders, '--out', folders / 'new' / 'out', *arguments, methods=('strong',)) == 1
    assert any(re.search(message, each) for each in host_log)
    assert not (folders / 'new').exists()


def test_unwritable_output_folder_is_reported_before_evaluating(folders, host_log):
    (folders / 'file').touch()
    assert evaluate(folders, '--out', folders / 'file' / 'out') == 1
    assert any(str(folders / 'file' / 'out') in message for message in host_log)
    if os.name == 'posix' and os.getuid() != 0:  # root and Windows ignore the mode
        (folders / 'locked').mkdir(mode=0o500)
        assert evaluate(folders, '--out', folders / 'locked' / 'out') == 1


def test_locked_output_folder_is_rejected(folders, host_log):
    out = folders / 'out'
    with FolderLock(lock_inside(out), out):
        assert evaluate(folders, '--out', out) == 1
        assert [path.name for path in out.iterdir()] == ['.lock']
    assert any('out is in use' in message and str(os.getpid()) in message for message in host_log)
    assert evaluate(folders, '--out', out) == 0
    assert not (out / '.lock').exists()


def test_video_with_too_few_frames_is_reported(folders, host_log):
    (folders / 'videos').mkdir()
    for clip in ('a', 'b'):
        frames = [cv2.imread(str(path)) for path in sorted((folders / 'gt' / clip).iterdir())][
            : 8 if clip == 'a' else 7
        ]
        write_video(folders / f'videos/{clip}.avi', frames)
    assert evaluate(folders, methods=('videos',)) == 1
    assert any(re.search('videos: clip b .*7 frames.*ground truth.* 8', message) for message in host_log)


def test_rebuilding_lmdb_invalidates_cached_metrics(folders, host_log):
    def prepare(source):
        arguments = [str(folders / source), str(folders / 'r.lmdb'), '--codec', 'png', '--force', '--jobs', '1']
        assert main(['data', 'prepare', *arguments]) == 0

    def psnr():
        assert evaluate(folders, '--metrics', 'psnr', '--out', folders / 'out', methods=('r.lmdb',)) == 0
        return json.loads((folders / 'out' / 'metrics.json').read_text(encoding='utf-8'))['methods']['r.lmdb']['mean'][
            'psnr'
        ]

    prepare('strong')
    strong = psnr()
    prepare('weak_blur')
    assert main(['report', str(folders / 'out')]) == 1
    assert any(re.search('r.lmdb: 00000000 .*clip a .*changed', message) for message in host_log)
    assert psnr() > strong + 1
    assert main(['report', str(folders / 'out')]) == 0
    # An evaluation from an older version, which hashed only the frame list, can still be shown.
    path = folders / 'out' / 'metrics.json'
    content = json.loads(path.read_text(encoding='utf-8'))
    digest = hashlib.sha256((folders / 'r.lmdb' / 'meta_info.txt').read_bytes()).hexdigest()
    for clip in content['methods']['r.lmdb']['clips'].values():
        clip['sha256'] = {'meta_info.txt': digest}
    path.write_text(json.dumps(content))
    assert main(['report', str(folders / 'out')]) == 0
