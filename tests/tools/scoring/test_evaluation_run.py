import math
import re
import shutil
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.metrics import calculate_niqe, calculate_psnr, calculate_ssim

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics import METRICS, MetricSpec
from dlvr_plugin.metrics.lpips_metric import LpipsDistance
from dlvr_plugin.metrics.tof import tof
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.report.evaluation_tables import format_evaluation
from dlvr_plugin.tools.report.tradeoff import list_findings
from dlvr_plugin.tools.scoring import parts
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from dlvr_plugin.tools.scoring.parts import Journal
from tests.conftest import make_clip
from tests.helpers import write_video
from tests.runs.evaluation.inputs import blur_clips


@pytest.fixture
def folders(tmp_path):
    """Create two ground-truth clips (16 and 7 frames) and two methods, one with a suffix on its frame names."""
    make_clip(tmp_path / 'gt' / 'a', 16, (64, 80), seed=0)
    make_clip(tmp_path / 'gt' / 'b', 7, (48, 64), seed=1)
    blur_clips(tmp_path / 'gt', tmp_path / 'weak', 0.8)
    blur_clips(tmp_path / 'gt', tmp_path / 'strong', 2, suffix='_out')
    return tmp_path


def evaluate(folders, metrics=('psnr', 'ssim', 'tof'), methods=('weak', 'strong'), **options):
    options.setdefault('num_workers', 0)
    results = {method: ClipReader(folders / method) for method in methods}
    return EvaluationRun(ClipReader(folders / 'gt'), results, metrics=metrics, **options).run()


def read_frames(root, clip):
    return [cv2.imread(str(path)) for path in sorted((root / clip).iterdir())]


def test_mean_scores_match_basicsr_and_direct_metric_calls(folders):
    found = evaluate(folders, num_workers=2)
    for method in ('weak', 'strong'):
        means = {'psnr': [], 'ssim': [], 'tof': []}
        for clip in ('a', 'b'):
            truth, restored = read_frames(folders / 'gt', clip), read_frames(folders / method, clip)
            kept = range(2, len(truth) - 2)
            means['psnr'].append(np.mean([calculate_psnr(restored[t], truth[t], 8) for t in kept]))
            means['ssim'].append(np.mean([calculate_ssim(restored[t], truth[t], 8) for t in kept]))
            pairs = kept[1:]  # both frames of a pair must be among the evaluated frames
            means['tof'].append(np.mean([tof(restored[t - 1], restored[t], truth[t - 1], truth[t]) for t in pairs]))
        for metric, values in means.items():
            assert found['methods'][method]['mean'][metric] == pytest.approx(np.mean(values), abs=1e-4)
    by_frame = found['methods']['weak']['clips']['a']['frames']
    assert [value is None for value in by_frame['psnr']] == [True] * 2 + [False] * 12 + [True] * 2
    assert [value is None for value in by_frame['tof']] == [True] * 3 + [False] * 11 + [True] * 2


def test_evaluation_respects_custom_protocol_settings(folders):
    protocol = Protocol(skip_frames=0, crop_border=0, color_space='y', average='frame')
    found = evaluate(folders, metrics=('psnr', 'psnr_y'), methods=('weak',), protocol=protocol)
    values = []
    for clip in ('a', 'b'):
        for image, truth in zip(read_frames(folders / 'weak', clip), read_frames(folders / 'gt', clip), strict=True):
            values.append(calculate_psnr(image, truth, 0, test_y_channel=True))
    mean = found['methods']['weak']['mean']
    assert mean['psnr'] == pytest.approx(np.mean(values), abs=1e-4)
    assert mean['psnr_y'] == mean['psnr']
    assert found['protocol'] == {'skip_frames': 0, 'average': 'frame', 'crop_border': 0, 'color_space': 'y'}


def test_niqe_matches_basicsr(tmp_path):
    make_clip(tmp_path / 'gt' / 'a', 5, (220, 230))
    found = evaluate(tmp_path, metrics=('niqe',), methods=('gt',))
    expected = calculate_niqe(read_frames(tmp_path / 'gt', 'a')[2], 8)
    assert found['methods']['gt']['mean']['niqe'] == pytest.approx(expected)


def test_niqe_rejects_small_frames(folders):
    with pytest.raises(DataError, match='weak: niqe.*clip a, frame 2.*96x96'):
        evaluate(folders, metrics=('niqe',))


def test_lpips_and_tlp_match_direct_computation(folders):
    lpips = LpipsDistance(random_weights=True)
    found = evaluate(folders, metrics=('lpips', 'tlp'), methods=('weak',), networks={'lpips': lpips}, clips=['b'])
    truth, restored = read_frames(folders / 'gt', 'b'), read_frames(folders / 'weak', 'b')
    frames = found['methods']['weak']['clips']['b']['frames']
    for t in (2, 3, 4):
        assert frames['lpips'][t] == pytest.approx(lpips(restored[t], truth[t]), rel=1e-5)
    for t in (3, 4):
        expected = abs(lpips(restored[t - 1], restored[t]) - lpips(truth[t - 1], truth[t]))
        assert frames['tlp'][t] == pytest.approx(expected, abs=1e-7)
    assert frames['tlp'][2] is None
    assert found['metrics']['lpips']['label'] == 'LPIPS (random weights)'
    assert found['protocol']['lpips_weights'] == 'random, seed 0: not LPIPS'


def test_device_argument_does_not_change_scores(folders):
    lpips = LpipsDistance(random_weights=True)
    metrics = ('psnr', 'ssim_y', 'tof', 'lpips', 'tlp')
    plain = evaluate(folders, metrics=metrics, networks={'lpips': lpips})
    on_device = evaluate(folders, metrics=metrics, networks={'lpips': lpips}, device=torch.device('cpu'), num_workers=2)
    for method in ('weak', 'strong'):
        assert on_device['methods'][method]['mean'] == pytest.approx(plain['methods'][method]['mean'], abs=1e-5)


@pytest.mark.parametrize('device', [None, torch.device('cpu')])
def test_lossless_video_and_image_sequence_have_identical_scores(folders, device):
    (folders / 'videos').mkdir()
    write_video(folders / 'videos' / 'a.avi', read_frames(folders / 'weak', 'a'), rate=30, codec='FFV1')  # lossless
    found = evaluate(folders, methods=('weak', 'videos'), clips=['a'], device=device, num_workers=2)
    assert found['methods']['videos']['mean'] == pytest.approx(found['methods']['weak']['mean'], abs=1e-9)
    assert found['clips']['a']['frame_rate'] == 30


@pytest.mark.posix('/proc and /dev')
def test_disk_full_error_includes_the_cache_file_path(folders, tmp_path):
    journal = Journal(tmp_path / 'journal')
    journal.path = Path('/dev/full')  # set afterwards, because the constructor rejects devices
    with pytest.raises(OSError, match='/dev/full.*No space left on device'):
        journal.add({'key': [1.0]})
    with pytest.raises(DataError, match='/dev/full is a device'):
        evaluate(folders, journal=Path('/dev/full'))


def test_ground_truth_gets_perfect_scores(folders, tmp_path):
    found = evaluate(folders, methods=('gt',))
    mean = found['methods']['gt']['mean']
    assert mean == {'psnr': math.inf, 'ssim': pytest.approx(1), 'tof': 0}
    (tmp_path / 'metrics.json').write_text(format_json(found))
    assert 'Infinity' not in (tmp_path / 'metrics.json').read_text()
    assert read_evaluation(tmp_path) == found


def test_infinite_psnr_is_reported_and_excluded_from_the_mean(folders):
    shutil.copy(folders / 'gt/b/00000003.png', folders / 'weak/b')
    found = evaluate(folders, metrics=('psnr', 'ssim'))
    clip_result = found['methods']['weak']['clips']['b']
    assert clip_result['frames']['psnr'][3] == math.inf
    assert clip_result['mean']['psnr'] == pytest.approx(np.mean([clip_result['frames']['psnr'][t] for t in (2, 4)]))
    assert all(math.isfinite(each['mean']['psnr']) for each in found['methods'].values())
    for text in (
        *(format_evaluation(found, style) for style in ('terminal', 'markdown', 'latex')),
        *list_findings(found, []),
    ):
        assert re.search('PSNR is infinite.*weak.* 1 of 15', text)


def test_interrupted_evaluation_resumes_from_cached_values(folders, monkeypatch):
    monkeypatch.setattr(parts, '_PART_FRAMES', 5)  # four parts for clip a and two for clip b
    journal = folders / 'journal.jsonl'
    measured = []
    host_measure = parts.measure_frames

    def count(measures, part, *args):
        if len(measured) == 2:
            raise KeyboardInterrupt
        measured.append((part.clip, part.start, tuple(part.metrics)))
        host_measure(measures, part, *args)

    monkeypatch.setattr(parts, 'measure_frames', count)
    with pytest.raises(KeyboardInterrupt):
        evaluate(folders, journal=journal)
    with journal.open('a') as file:
        file.write('{"truncated')
    first = list(measured)
    measured.clear()
    monkeypatch.setattr(parts, 'measure_frames', lambda *args: (measured.append(args[1]), host_measure(*args)))
    resumed = evaluate(folders, journal=journal)
    assert (len(first), len(measured)) == (2, 4)
    whole = evaluate(folders)
    for method, entry in whole['methods'].items():
        assert resumed['methods'][method]['mean'] == pytest.approx(entry['mean'], rel=1e-9)
        for clip, expected in entry['clips'].items():
            actual = resumed['methods'][method]['clips'][clip]
            assert actual['mean'] == pytest.approx(expected['mean'], rel=1e-9)
            assert actual['frames']['psnr'] == expected['frames']['psnr']
    # After a change to the metrics, a frame or the package versions, only the affected values are recomputed.
    measured.clear()
    evaluate(folders, metrics=('psnr', 'psnr_y'), journal=journal)
    assert {tuple(part.metrics['weak']) for part in measured} == {('psnr_y',)}
    measured.clear()
    frame = folders / 'strong' / 'b' / '00000003_out.png'
    cv2.imwrite(str(frame), np.zeros((48, 64, 3), np.uint8))
    evaluate(folders, journal=journal)
    assert {(part.clip, *part.metrics) for part in measured} == {('b', 'strong')}
    measured.clear()
    monkeypatch.setattr('importlib.metadata.version', lambda package: 'other')
    evaluate(folders, journal=journal)
    assert len(measured) == 6


@pytest.fixture
def measured(monkeypatch):
    """Record the clip, method and metrics of each part that is evaluated in this process."""
    found = []
    original = parts.measure_frames

    def record(measurements, part, metrics, *args):
        found.extend((part.clip, method, tuple(names)) for method, names in metrics.items())
        original(measurements, part, metrics, *args)

    monkeypatch.setattr(parts, 'measure_frames', record)
    return found


def test_version_or_setting_change_invalidates_only_affected_metrics(folders, measured, monkeypatch):
    options = {'journal': folders / 'journal.jsonl', 'methods': ('weak',), 'clips': ['b']}
    evaluate(folders, **options)
    assert measured == [('b', 'weak', ('psnr', 'ssim', 'tof'))]
    measured.clear()
    monkeypatch.setitem(METRICS, 'ssim', replace(METRICS['ssim'], version=METRICS['ssim'].version + 1))
    evaluate(folders, **options)
    assert measured == [('b', 'weak', ('ssim',))]
    measured.clear()
    evaluate(folders, **options, protocol=Protocol(average='frame', lpips_crop='tecogan'))
    assert measured == []  # these settings do not affect the per-frame values
    evaluate(folders, **options, protocol=Protocol(crop_border=4))
    assert measured == [('b', 'weak', ('psnr', 'ssim'))]


def _measure_brightness(restored, truth, how):
    return float(restored.image.mean()) + how.settings['add']


def test_custom_metric_is_computed_and_shown_in_tables(folders, monkeypatch):
    own = MetricSpec(
        name='brightness',
        label='Brightness',
        summary='mean of all pixels',
        direction='lower',
        decimals=1,
        unit='gray levels',
        aspect='distortion',
        settings={'add': 'crop_border'},
        needs_ground_truth=False,
        measure=_measure_brightness,
    )
    monkeypatch.setitem(METRICS, own.name, own)
    found = evaluate(folders, metrics=('brightness', 'psnr'), clips=['b'], num_workers=2)
    expected = np.mean([frame.mean() for frame in read_frames(folders / 'strong', 'b')[2:-2]]) + 8
    assert found['methods']['strong']['mean']['brightness'] == pytest.approx(expected)
    assert found['protocol'] == {'skip_frames': 2, 'average': 'clip', 'crop_border': 8, 'color_space': 'rgb'}
    assert 'Brightness↓' in format_evaluation(found, 'markdown')


def test_nan_values_can_be_excluded(folders, monkeypatch, host_log):
    def measure(restored, truth, how):
        value = float(restored.image.mean())
        return value if restored.previous is None or value != float(restored.previous.image.mean()) else math.nan

    monkeypatch.setitem(METRICS, 'psnr', replace(METRICS['psnr'], measure=measure))
    folder = folders / 'weak' / 'b'
    shutil.copy(folder / '00000003.png', folder / '00000004.png')
    with pytest.raises(DataError, match=r'weak: psnr.*clip b, frame 4.*NaN'):
        evaluate(folders, metrics=('psnr', 'tof'), methods=('weak',), clips=['b'])
    protocol = Protocol(nan='leave-out')
    found = evaluate(folders, metrics=('psnr', 'tof'), methods=('weak',), clips=['b'], protocol=protocol)
    result = found['methods']['weak']['clips']['b']
    kept = [image.mean() for image in read_frames(folders / 'weak', 'b')[2:4]]
    assert result['frames']['psnr'] == [None, None, *kept, None, None, None]
    assert result['mean']['psnr'] == pytest.approx(np.mean(kept))
    assert found['protocol']['nan'] == 'leave-out'
    assert any(re.search('weak: psnr .*NaN.*1 of 3 .*clip b', message) for message in host_log)


def test_match_by_order_ignores_frame_names(folders):
    for index, path in reversed(list(enumerate(sorted((folders / 'weak' / 'b').iterdir()), start=1))):
        path.rename(path.with_name(f'{index:08d}.png'))
    expected = r'weak: clip b .*missing frames 00000000\..*00000001 with 00000000.*--match order'
    with pytest.raises(DataError, match=expected):
        evaluate(folders, methods=('weak', 'strong'), clips=['b'])
    found = evaluate(folders, methods=('weak', 'strong'), clips=['b'], match='order')
    assert found['methods']['weak']['mean']['psnr'] > found['methods']['strong']['mean']['psnr']
    assert found['protocol']['match'] == 'order'
    (folders / 'weak' / 'b' / '00000004.png').unlink()
    with pytest.raises(DataError, match='6 frames.*ground truth.* 7'):
        evaluate(folders, methods=('weak',), clips=['b'], match='order')


def test_evaluation_records_file_names_hashes_and_versions(folders):
    found = evaluate(folders)
    assert found['clips']['b']['frames'] == [f'{index:08d}' for index in range(7)]
    assert found['clips']['b']['size'] == [48, 64]
    hashes = found['methods']['strong']['clips']['b']['sha256']
    assert list(hashes) == [f'{index:08d}_out.png' for index in range(7)]
    assert all(len(digest) == 64 for digest in hashes.values())
    assert found['versions']['torch'] == torch.__version__.split('+')[0]


def spoil(path, change):
    image = change(cv2.imread(str(path)))
    assert cv2.imwrite(str(path), image)


BAD_FRAMES = {
    '16.bit': lambda image: image.astype(np.uint16) * 257,
    'alpha': lambda image: cv2.cvtColor(image, cv2.COLOR_BGR2BGRA) // 2,
    'weak .*different sizes': lambda image: image[:-4],
}


@pytest.mark.parametrize('problem', list(BAD_FRAMES))
def test_error_message_identifies_the_invalid_frame(folders, problem):
    spoil(folders / 'weak' / 'b' / '00000003.png', BAD_FRAMES[problem])
    with pytest.raises(DataError, match='(?s)(00000003.png.*|Clip b, frame 3.*)' + problem):
        evaluate(folders, num_workers=1)


def test_size_mismatch_is_detected_before_evaluating(folders):
    spoil(folders / 'weak' / 'a' / '00000000.png', lambda image: image[:-4])
    with pytest.raises(DataError, match=r'weak: .*00000000.png.* 60x80 .* 64x80'):
        evaluate(folders)


def test_missing_or_extra_frames_or_clips_raise_error(folders):
    (folders / 'weak' / 'b' / '00000005.png').unlink()
    with pytest.raises(DataError, match='weak: clip b .*missing frames 00000005'):
        evaluate(folders)
    (folders / 'gt' / 'b' / '00000006.png').unlink()
    with pytest.raises(DataError, match='strong: clip b .*no ground truth: 00000006'):
        evaluate(folders, methods=('strong',))
    with pytest.raises(DataError, match='Clip c .*missing.*gt.* a, b'):
        evaluate(folders, clips=['c'])
    for path in (folders / 'weak' / 'b').iterdir():
        path.unlink()
    with pytest.raises(DataError, match='weak: clip b is missing'):
        evaluate(folders)


def test_clip_without_ground_truth_is_reported(folders):
    make_clip(folders / 'weak' / 'c', 7, (48, 64))
    with pytest.raises(DataError, match='weak: clip c .*no ground truth.*--clips'):
        evaluate(folders)
    assert list(evaluate(folders, clips=['b'])['clips']) == ['b']


def test_nan_value_aborts_the_evaluation(tmp_path):
    lpips = LpipsDistance(random_weights=True)
    for parameter in lpips.model.parameters():
        parameter.data.fill_(float('nan'))
    make_clip(tmp_path / 'gt' / 'a', 5, (64, 64))
    with pytest.raises(DataError, match=r'gt: lpips.*clip a, frame 2.*NaN'):
        evaluate(tmp_path, metrics=('lpips',), methods=('gt',), networks={'lpips': lpips})


def test_invalid_metrics_and_protocol_options_are_rejected(folders):
    with pytest.raises(ValueError, match="metrics.*psnr.*got 'mse'"):
        evaluate(folders, metrics=('mse',))
    with pytest.raises(ValueError, match='lpips.*networks'):
        evaluate(folders, metrics=('lpips',))
    with pytest.raises(ValueError, match='tof_crop'):
        Protocol(tof_crop='all')
