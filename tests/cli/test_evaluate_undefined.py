"""Tests of ``dlvr evaluate`` on frames for which a metric is undefined."""

import json
import math
import re

import cv2
import numpy as np
import pytest
import torch

from dlvr_plugin.cli.main import main
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.frames import Frame
from dlvr_plugin.runs.evaluation.measuring import measure_frame, measurements_of
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.evaluation_file import read_evaluation
from tests.conftest import make_clip

SIZE = (112, 208)  # two NIQE blocks


def evaluate(root, *words, methods=('ours',)):
    results = [f'{method}={root / method}' for method in methods]
    common = ['--jobs', '1', '--skip-frames', '0', '--out', str(root / 'out')]
    return main(['evaluate', '--results', *results, *common, *map(str, words)])


def paint(path, value, columns=slice(None)):
    image = cv2.imread(str(path))
    image[:, columns] = value
    cv2.imwrite(str(path), image)


@pytest.mark.filterwarnings('error::RuntimeWarning')
@pytest.mark.parametrize(('value', 'columns'), [(0, slice(None)), (255, slice(110))])
def test_flat_frame_has_no_niqe(tmp_path, host_log, value, columns):
    make_clip(tmp_path / 'ours/a', 2, SIZE)
    paint(tmp_path / 'ours/a/00000000.png', value, columns)
    assert evaluate(tmp_path, '--metrics', 'niqe') == 1
    assert re.search('frame 0.*flat.*--nan leave-out', host_log[-1])
    assert evaluate(tmp_path, '--metrics', 'niqe', '--nan', 'leave-out') == 0
    method = read_evaluation(tmp_path / 'out')['methods']['ours']
    assert method['clips']['a']['frames']['niqe'] == [None, method['mean']['niqe']]


def test_clips_and_methods_without_any_value_are_excluded(tmp_path, capsys):
    for method in ('ours', 'black'):
        for clip in ('a', 'b'):
            make_clip(tmp_path / method / clip, 1, SIZE)
    for path in (tmp_path / 'ours/a/00000000.png', *tmp_path.glob('black/*/*')):
        paint(path, 0)
    assert evaluate(tmp_path, '--metrics', 'niqe', 'sharpness', '--nan', 'leave-out', methods=('ours', 'black')) == 0
    assert re.search(r'\nblack +- +_0_\n', capsys.readouterr().out)
    ours, black = json.loads((tmp_path / 'out/metrics.json').read_bytes())['methods'].values()
    assert ours['clips']['a']['mean']['niqe'] is black['mean']['niqe'] is None
    assert ours['mean']['niqe'] == ours['clips']['b']['mean']['niqe'] > 0
    assert math.isnan(read_evaluation(tmp_path / 'out')['methods']['black']['mean']['niqe'])
    assert main(['report', str(tmp_path / 'out'), '--pairs', 'ours:black']) == 0
    finding = re.search('<p class="finding">(.*?)</p>', (tmp_path / 'out/report/index.html').read_text('utf-8'))[1]
    assert 'NIQE' not in finding


@pytest.mark.parametrize('device', [None, torch.device('cpu')])
@pytest.mark.parametrize('name', ['psnr', 'ssim_y', 'lpips', 'tlp', 'flicker', 'warping_error', 'consistency', 'grid'])
def test_frame_that_is_too_small_gives_nan(name, device):
    networks = {'lpips': METRICS['lpips'].weights.load(weights=None, random_weights=True)}
    measurements = measurements_of([name], Protocol(), networks=networks, device=device).values()
    frames = [Frame(image := np.zeros((2, 40, 3), np.uint8), Frame(image)) for _ in range(3)]
    assert math.isnan(measure_frame(measurements, *frames, nan='leave-out', named=str)[name])


def test_clip_that_is_too_small_has_no_vmaf(tmp_path):
    pytest.importorskip('imageio_ffmpeg', reason='requires ffmpeg')
    make_clip(tmp_path / 'ours/a', 2, (16, 16))
    assert evaluate(tmp_path, '--gt', tmp_path / 'ours', '--metrics', 'vmaf', '--nan', 'leave-out') == 0
    assert math.isnan(read_evaluation(tmp_path / 'out')['methods']['ours']['mean']['vmaf'])
