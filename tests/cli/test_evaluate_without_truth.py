"""End-to-end tests of evaluation without ground truth: tables, HTML report, figures and user study."""

import json
import re
import shutil
from unittest.mock import Mock

import cv2
import numpy as np
import pytest
from basicsr.metrics import calculate_niqe, calculate_psnr
from basicsr.utils.matlab_functions import imresize

from dlvr_plugin.cli import figure_frames
from dlvr_plugin.cli.main import main
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import consistency, flicker, sharpness
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.conftest import make_clip
from tests.helpers import make_lmdb, make_lq, write_video

METRICS = ['flicker', 'sharpness', 'consistency']


@pytest.fixture
def folders(tmp_path):
    """Create low-quality clips and the results of two methods, with frames named as by the test command."""
    for index, clip in enumerate(('a', 'b')):
        make_clip(tmp_path / 'truth' / clip, 7, (48, 64), seed=index)
    make_lq(tmp_path / 'truth', tmp_path / 'lq')
    for method, sigma in (('soft', 1.5), ('sharp', 0.5)):
        for path in sorted((tmp_path / 'truth').glob('*/*')):
            target = tmp_path / method / path.parent.name / f'{path.stem}_my_{method}.png'
            target.parent.mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(target), cv2.GaussianBlur(cv2.imread(str(path)), (0, 0), sigma))
    return tmp_path


def evaluate(folders, *arguments, methods=('soft', 'sharp'), lq='lq'):
    results = [f'{method}={folders / method}' for method in methods]
    words = ['evaluate', '--jobs', '1', '--results', *results, '--out', str(folders / 'out'), *map(str, arguments)]
    return main([*words, '--input', str(folders / lq)] if lq else words)


def read(folder):
    return [cv2.imread(str(path)) for path in sorted(folder.iterdir())]


def test_no_reference_scores_match_direct_computation(folders, capsys):
    assert evaluate(folders, '--metrics', *METRICS, '--jobs', '2') == 0
    content = json.loads((folders / 'out/metrics.json').read_text(encoding='utf-8'))
    assert 'gt_root' not in content
    assert content['input']['scale'] == 4
    assert content['clips']['a'].keys() == {'size', 'frames', 'frame_rate'}
    assert content['clips']['a']['frames'] == [f'{index:08d}' for index in range(7)]
    for method in ('soft', 'sharp'):
        for clip in ('a', 'b'):
            images, small = read(folders / method / clip), read(folders / 'lq' / clip)
            frames = content['methods'][method]['clips'][clip]['frames']
            for index in (2, 3, 4):
                assert frames['sharpness'][index] == sharpness(images[index])
                shrunk = np.round(np.clip(imresize(images[index] / 255.0, 0.25), 0, 1) * 255)
                expected = calculate_psnr(shrunk, small[index], 0)
                assert frames['consistency'][index] == pytest.approx(expected, abs=0.1)  # ties can round differently
            for index in (3, 4):
                assert frames['flicker'][index] == pytest.approx(flicker(images[index - 1], images[index]))
            assert [value is None for value in frames['flicker']] == [True] * 3 + [False] * 2 + [True] * 2
    means = {method: entry['mean'] for method, entry in content['methods'].items()}
    assert means['sharp']['sharpness'] > means['soft']['sharpness']
    assert means['sharp']['consistency'] > means['soft']['consistency']
    printed = capsys.readouterr().out
    assert 'ground_truth none, input_scale 4.' in printed
    assert 'consistency↑' in printed
    assert 'ground_truth none' in (folders / 'out/table.md').read_text(encoding='utf-8')


def test_all_no_reference_metrics_are_computed_by_default(tmp_path, capsys):
    make_clip(tmp_path / 'one/a', 6, (120, 216))
    make_lq(tmp_path / 'one', tmp_path / 'lq')
    assert evaluate(tmp_path, methods=('one',), lq=None) == 0
    evaluation = read_evaluation(tmp_path / 'out')
    assert list(evaluation['metrics']) == ['flicker', 'niqe', 'sharpness']
    expected = np.mean([calculate_niqe(image, 8) for image in read(tmp_path / 'one/a')[2:4]])
    assert evaluation['methods']['one']['mean']['niqe'] == pytest.approx(expected)
    assert evaluate(tmp_path, methods=('one',)) == 0
    assert list(read_evaluation(tmp_path / 'out')['metrics']) == ['flicker', 'niqe', 'sharpness', 'consistency']


def test_input_flag_does_not_affect_full_reference_metrics(folders, capsys):
    results = [f'{method}={folders / method}' for method in ('soft', 'sharp')]
    words = ['evaluate', '--jobs', '1', '--gt', str(folders / 'truth'), '--results', *results]
    assert main([*words, '--out', str(folders / 'plain')]) == 0
    assert main([*words, '--out', str(folders / 'more'), '--input', str(folders / 'lq')]) == 0
    plain, more = (read_evaluation(folders / name) for name in ('plain', 'more'))
    assert list(plain['metrics']) == ['psnr', 'ssim', 'tof']
    assert 'input' not in plain
    assert more.pop('input')['scale'] == 4
    assert more['protocol'].pop('input_scale') == 4
    assert more == plain
    command = [*words, '--out', str(folders / 'more'), '--input', str(folders / 'lq'), '--metrics', 'consistency']
    assert main(command) == 0
    assert main(['report', str(folders / 'more')]) == 0
    page = (folders / 'more/report/index.html').read_text(encoding='utf-8')
    names = re.findall(r'"name": "(soft|sharp|Input \(bicubic\)|GT)"', page)
    assert names == ['soft', 'sharp', 'Input (bicubic)', 'GT']


def test_changing_input_invalidates_cached_metrics(folders, monkeypatch):
    assert evaluate(folders, '--metrics', *METRICS) == 0
    first = (folders / 'out/metrics.json').read_text(encoding='utf-8')
    with monkeypatch.context() as patch:
        patch.setattr('dlvr_plugin.tools.scoring.parts.measure_frames', None)
        assert evaluate(folders, '--metrics', *METRICS) == 0
    assert (folders / 'out/metrics.json').read_text(encoding='utf-8') == first
    changed = folders / 'lq/a/00000003.png'
    cv2.imwrite(str(changed), 255 - cv2.imread(str(changed)))
    assert evaluate(folders, '--metrics', *METRICS) == 0
    before, after = json.loads(first), read_evaluation(folders / 'out')
    for metric, is_same in (('flicker', True), ('sharpness', True), ('consistency', False)):
        means = [each['methods']['soft']['mean'][metric] for each in (before, after)]
        assert (means[0] == means[1]) == is_same


@pytest.mark.filterwarnings('error::UserWarning')  # catches PyTorch's warning about read-only arrays
def test_inputs_and_results_can_be_lmdb_datasets(folders):
    assert evaluate(folders, '--metrics', *METRICS) == 0
    expected = read_evaluation(folders / 'out')['methods']
    for name in ('lq', 'soft', 'sharp'):
        make_lmdb(folders / name, folders / f'{name}.lmdb')
    assert evaluate(folders, '--metrics', *METRICS, methods=('soft.lmdb', 'sharp.lmdb'), lq='lq.lmdb') == 0
    found = read_evaluation(folders / 'out')['methods']
    for method in ('soft', 'sharp'):
        assert found[f'{method}.lmdb']['mean'] == expected[method]['mean']
    assert main(['report', str(folders / 'out')]) == 0


def test_inputs_and_results_can_be_videos(folders):
    for name in ('lq', 'soft'):
        (folders / f'{name}_videos').mkdir()
        for clip in ('a', 'b'):
            write_video(folders / f'{name}_videos/{clip}.avi', read(folders / name / clip))
    assert evaluate(folders, '--metrics', *METRICS, methods=('soft_videos', 'sharp'), lq='lq_videos') == 0
    evaluation = read_evaluation(folders / 'out')
    assert evaluation['clips']['a']['frame_rate'] == 25
    images, small = (list(ClipReader(folders / f'{name}_videos').read_frames('a')) for name in ('soft', 'lq'))
    frames = evaluation['methods']['soft_videos']['clips']['a']['frames']
    for index in (2, 3, 4):
        assert frames['sharpness'][index] == sharpness(images[index])
        assert frames['consistency'][index] == consistency(images[index], small[index])
    assert main(['report', str(folders / 'out')]) == 0


@pytest.mark.parametrize(
    ('arguments', 'message'),
    [
        (['--metrics', 'niqe', 'psnr'], 'psnr .*ground truth.*--gt'),
        (['--metrics', 'psnr'], 'flicker, niqe, sharpness, consistency'),
        (['--metrics', 'warping_error'], 'warping_error .*ground truth'),
        (['--metrics', 'lpips'], 'lpips .*ground truth'),
        (['--metrics', 'sharpnes'], "got 'sharpnes'"),
        (['--metrics', 'sharpness', '--clips', 'c'], 'Clip c .*missing'),
        (['--metrics', 'sharpness', '--skip-frames', '4'], '7 frames.* 4 .*--skip-frames'),
        (['--metrics', 'niqe'], 'niqe.*clip a, frame 2.*96x96'),
    ],
)
def test_metrics_that_cannot_be_computed_are_reported(folders, host_log, arguments, message):
    assert evaluate(folders, *arguments) == 1
    assert re.search(message, host_log[-1])
    assert not (folders / 'out/metrics.json').exists()


def test_consistency_metric_requires_input_clips(folders, host_log):
    assert evaluate(folders, '--metrics', 'consistency', lq=None) == 1
    assert re.search('consistency .*--input', host_log[-1])
    assert evaluate(folders, '--metrics', 'psnr', lq=None) == 1
    assert 'flicker, niqe, sharpness, mosaic.' in host_log[-1]


def test_warping_error_equals_flicker_when_using_output_flow(folders):
    metrics = ('flicker', 'warping_error')
    assert evaluate(folders, '--metrics', *metrics, '--warping-frames', 'result', lq=None) == 0
    for method in read_evaluation(folders / 'out')['methods'].values():
        assert method['mean']['flicker'] == method['mean']['warping_error']


def replace(folder, index, size):
    path = sorted(folder.iterdir())[index]
    cv2.imwrite(str(path), cv2.resize(cv2.imread(str(path)), size))


@pytest.mark.parametrize(
    ('name', 'change', 'message'),
    [
        ('sharp', lambda folder: sorted(folder.iterdir())[3].unlink(), 'sharp: clip a .*missing.*00000003'),
        ('sharp', lambda folder: shutil.rmtree(folder), 'sharp: clip a is missing'),
        ('sharp', lambda folder: replace(folder, 0, (60, 48)), '48x60 .*soft.* 48x64'),
        ('sharp', lambda folder: replace(folder, 3, (60, 48)), r'frame 3: sharp .*\(48, 60\).*\(48, 64\)'),
        ('lq', lambda folder: replace(folder, 0, (15, 12)), '12x15 .*48x64'),
        ('lq', lambda folder: replace(folder, 3, (15, 12)), r'frame 3: .*\(48, 64\).*\(12, 15\)'),
        ('lq', lambda folder: replace(folder, 3, (32, 24)), ''),
        ('lq', lambda folder: sorted(folder.iterdir())[3].unlink(), 'soft: clip a .*no input: 00000003'),
        ('lq', lambda folder: shutil.rmtree(folder), 'soft: clip a .*no input in'),
    ],
)
def test_mismatched_clips_are_reported(folders, host_log, name, change, message):
    change(folders / name / 'a')
    code = evaluate(folders, '--metrics', *METRICS)
    if message:
        assert code == 1
        assert re.search(message, host_log[-1]), host_log[-1]
        return
    assert code == 0  # an input frame of twice the size can be evaluated, but not shown in the report
    assert main(['report', str(folders / 'out')]) == 1
    assert re.search(r'\(24, 32\).*\(96, 128\).*\(48, 64\)', host_log[-1])


def test_clips_with_different_scale_factors_are_rejected(folders, host_log):
    for index in range(7):
        replace(folders / 'lq/b', index, (32, 24))
    assert evaluate(folders, '--metrics', 'sharpness') == 1
    assert re.search('2 for clip b.*4 for clip a', host_log[-1])
    assert evaluate(folders, '--metrics', 'sharpness', '--clips', 'b') == 0
    assert read_evaluation(folders / 'out')['input']['scale'] == 2


@pytest.mark.parametrize('name', ['Input', 'Input (bicubic)', 'GT'])
def test_reserved_method_names_are_rejected(folders, host_log, name):
    words = ['evaluate', '--input', str(folders / 'lq'), '--results', f'{name}={folders / "soft"}']
    assert main([*words, '--metrics', 'sharpness']) == 1
    assert re.search(f'{re.escape(name)}.*reserved', host_log[-1])


def test_html_report_works_without_ground_truth(folders, host_log):
    assert evaluate(folders, '--metrics', *METRICS) == 0
    assert main(['report', str(folders / 'out'), '--pairs', 'sharp:soft']) == 0
    text = (folders / 'out/report/index.html').read_text(encoding='utf-8')
    assert '2 methods, 2 clips, 14 frames, no ground truth' in text
    assert 'bicubic interpolation' in text
    found = re.search('<p class="finding">(.*?)</p>', text)[1]
    assert all(f'({metric}' in found for metric in METRICS)
    data = json.loads(re.search(r'id="data">(.*?)</script>', text, re.DOTALL)[1])
    assert [each['name'] for each in data['methods']] == ['soft', 'sharp', 'Input (bicubic)']
    assert data['methods'][2]['mean'] is None
    shown = cv2.imread(str(folders / 'out/report/frames/Input-bicubic/a/00000003.png'))
    expected = np.round(np.clip(imresize(read(folders / 'lq/a')[3] / 255.0, 4), 0, 1) * 255)
    assert np.abs(shown - expected).max() <= 1
    changed = folders / 'lq/a/00000003.png'
    cv2.imwrite(str(changed), 255 - cv2.imread(str(changed)))
    assert main(['report', str(folders / 'out')]) == 1
    assert re.search('Input: 00000003.png .*clip a .*changed', host_log[-1])


def test_html_report_works_with_a_single_method(folders):
    assert evaluate(folders, '--metrics', 'sharpness', methods=('soft',), lq=None) == 0
    assert main(['report', str(folders / 'out')]) == 0
    text = (folders / 'out/report/index.html').read_text(encoding='utf-8')
    data = json.loads(re.search(r'id="data">(.*?)</script>', text, re.DOTALL)[1])
    assert data['first_shown'] == [0, 0]
    assert len(data['methods']) == 1


def figure(folders, kind, *words):
    command = ['figure', kind, '--evaluation', str(folders / 'out'), '--clip', 'a', '--dpi', '60']
    return main([*command, '--out', str(folders / f'{kind}.png'), *map(str, words)])


def test_figures_work_without_ground_truth(folders, host_log, monkeypatch):
    assert evaluate(folders, '--metrics', *METRICS) == 0
    drawn = {}
    for name in ('draw_crops', 'draw_profiles', 'draw_flow_maps'):
        drawn[name] = Mock(wraps=getattr(figure_frames, name))
        monkeypatch.setattr(figure_frames, name, drawn[name])
    assert figure(folders, 'crops', '--frame', 3, '--box', 8, 8, 16, 24, '--profile-row', 12) == 0
    (frames, _), options = drawn['draw_crops'].call_args
    assert list(frames) == ['Input (bicubic)', 'soft', 'sharp']
    assert {image.shape for image in frames.values()} == {(48, 64, 3)}
    assert options['caption'] == 'a, frame 3 of sharp: flicker x1e3↓ / sharpness↑'
    assert options['notes'].keys() == {'soft', 'sharp'}
    assert figure(folders, 'profile', '--row', 12) == 0
    assert drawn['draw_profiles'].call_args.kwargs['caption'] == 'a, row 12 of sharp'
    assert figure(folders, 'flow', '--frame', 3) == 1
    assert re.search('ground.truth', host_log[-1])
    assert figure(folders, 'flow', '--frame', 3, '--gt', folders / 'truth') == 0
    assert list(drawn['draw_flow_maps'].call_args.args[0]) == ['Input (bicubic)', 'soft', 'sharp', 'GT']


def test_user_study_works_without_ground_truth(folders):
    assert evaluate(folders, '--metrics', 'sharpness') == 0
    words = ['survey', 'make', str(folders / 'out'), '--pairs', 'sharp:soft', '--frames', '2', '--participants', '4']
    assert main([*words, '--out', str(folders / 'study')]) == 0
    study = json.loads((folders / 'study/study.json').read_text(encoding='utf-8'))
    images = {}
    for kind in ('trial', 'bicubic', 'practice'):
        comparison = next(each for each in study['comparisons'] if each['kind'] == kind)
        files = [study['stimuli'][comparison[side]]['files'][0] for side in ('first', 'second')]
        good, other = (cv2.imread(str(folders / 'study/site/frames' / name)) for name in files)
        images[kind] = good
        assert np.array_equal(good, read(folders / 'sharp' / comparison['clip'])[comparison['frame']])
        assert good.shape == other.shape
        if kind != 'trial':
            small = imresize(good / 255.0, 1 / 8)
            expected = cv2.resize(np.round(np.clip(small, 0, 1) * 255).astype(np.uint8), (64, 48), None, 0, 0, 2)
            assert np.abs(other.astype(int) - expected).max() <= 2
    assert main(['survey', 'table', str(folders / 'study')]) == 0


@pytest.mark.parametrize(
    ('keys', 'value', 'message'),
    [
        (('gt_root',), 'x', 'sha256 of each clip and gt_root'),
        (('input', 'scale'), 0, 'input.scale: '),
        (('input', 'scale'), 2**30, '(48, 64)'),
        (('input', 'clips'), {}, 'input.clips: expected a, b'),
    ],
)
def test_malformed_metrics_json_is_reported(folders, host_log, keys, value, message):
    assert evaluate(folders, '--metrics', 'sharpness') == 0
    content = json.loads((folders / 'out/metrics.json').read_text(encoding='utf-8'))
    (content[keys[0]] if len(keys) > 1 else content)[keys[-1]] = value
    (folders / 'out/metrics.json').write_text(json.dumps(content))
    assert main(['report', str(folders / 'out')]) == 1
    assert message in host_log[-1]
    assert 'DataError' in host_log[-1]
