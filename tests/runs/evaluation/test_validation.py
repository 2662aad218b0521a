import json
import math
import random
import re
import signal
import sys
import threading
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch
from basicsr.models.realesrnet_model import RealESRNetModel
from basicsr.models.sr_model import SRModel
from basicsr.utils.registry import METRIC_REGISTRY
from torch.utils.data import DataLoader

from dlvr_plugin.core.errors import DataError, StopRequested, UserError
from dlvr_plugin.core.workers import StopRequest
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.metrics.dists import DISTS_WEIGHTS
from dlvr_plugin.metrics.lpips_metric import LPIPS_WEIGHTS, LpipsDistance
from dlvr_plugin.metrics.psnr_ssim import psnr
from dlvr_plugin.metrics.tof import tof
from dlvr_plugin.runs.evaluation.measuring import Measurement, exact_convolutions, load_metrics
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.evaluation.validation_results import log_results
from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun
from tests.helpers import make_test_set
from tests.models.conftest import sample
from tests.runs.evaluation.inputs import Images
from tests.runs.evaluation.validated_models import METRICS, make_model, make_options


class Writer:
    """A fake TensorBoard writer that records scalars and images."""

    def __init__(self):
        self.scalars, self.images = {}, {}

    def add_scalar(self, tag, value, step):
        self.scalars[tag, step] = value

    def add_image(self, tag, image, step, dataformats):
        assert dataformats == 'HWC'
        self.images[tag, step] = image


def read_frames(folder):
    return [cv2.imread(str(path)) for path in sorted(Path(folder).iterdir())]


@pytest.mark.parametrize(
    ('host_model', 'dataset_type'),
    [
        ('EDVRModel', 'VideoTestDataset'),
        ('SRModel', 'VideoTestDataset'),
        ('VideoRecurrentModel', 'VideoRecurrentTestDataset'),
    ],
)
def test_logged_metrics_match_the_saved_frames(tmp_path, host_model, dataset_type, host_log):
    model, writer = make_model(tmp_path, host_model, skip_frames=1), Writer()
    validate(model, make_test_set(tmp_path, dataset_type=dataset_type), 20, writer, True)
    means = {}
    for clip in ('000', '001'):
        restored = read_frames(tmp_path / 'pictures/20/Vid4' / clip)
        truth = read_frames(tmp_path / 'GT' / clip)
        kept = range(1, len(truth) - 1)
        means[clip] = [
            np.mean([psnr(restored[t], truth[t], crop_border=2) for t in kept]),
            np.mean([tof(restored[t - 1], restored[t], truth[t - 1], truth[t]) for t in kept[1:]]),
        ]
        for name, mean in zip(('psnr', 'tof'), means[clip], strict=True):
            assert writer.scalars[f'metrics/Vid4/{name}/{clip}', 20] == pytest.approx(mean, abs=1e-5)
    total = np.mean(list(means.values()), axis=0)
    assert writer.scalars['metrics/Vid4/psnr', 20] == pytest.approx(total[0], abs=1e-5)
    assert writer.scalars['metrics/Vid4/tof', 20] == pytest.approx(total[1], abs=1e-5)
    text = next(message for message in host_log if message.startswith('Validation Vid4'))
    assert f'# tof: {total[1]:.4f}\t # 000: {means["000"][1]:.4f}\t # 001: {means["001"][1]:.4f}' in text
    assert f'Best: {total[1]:.4f} @ 20 iter' in text


@pytest.mark.extended
@pytest.mark.parametrize('skip_frames', [0, 2])
def test_validation_metrics_match_dlvr_evaluate(tmp_path, skip_frames, host_log):
    metrics = {
        'rgb': {'type': 'calculate_psnr_fast', 'crop_border': 3},
        'luma': {'type': 'calculate_ssim_fast', 'crop_border': 3, 'test_y_channel': True},
        'flow': {'type': 'calculate_tof', 'crop': 'border', 'crop_border': 3},
        'lpips': {'type': 'calculate_lpips', 'random_weights': True},
        'tlp': {'type': 'calculate_tlp', 'random_weights': True},
        'dists': {'type': 'calculate_dists', 'random_weights': True},
        'warp': {'type': 'calculate_warping_error', 'frames': 'result', 'crop': 'border', 'crop_border': 3},
        'warp_gt': {'type': 'calculate_warping_error', 'crop': 'border', 'crop_border': 3},
        'still': {'type': 'calculate_flicker', 'crop': 'border', 'crop_border': 3},
        'sharp': {'type': 'calculate_sharpness', 'crop_border': 3},
        'own': {'type': 'calculate_psnr', 'crop_border': 3},
    }
    model = make_model(tmp_path, metrics=metrics, skip_frames=skip_frames)
    writer = Writer()
    validate(model, make_test_set(tmp_path, clips=(('000', 7), ('001', 6))), 20, writer, True)

    def evaluate(*metrics, **protocol):
        return EvaluationRun(
            ClipReader(tmp_path / 'GT'),
            {'ours': ClipReader(tmp_path / 'pictures/20/Vid4')},
            metrics=metrics,
            protocol=Protocol(skip_frames=skip_frames, crop_border=3, tof_crop='border', **protocol),
            networks={each.name: each.load(random_weights=True) for each in (LPIPS_WEIGHTS, DISTS_WEIGHTS)},
            num_workers=0,
        ).run()['methods']['ours']

    names = {
        'psnr': 'rgb',
        'ssim_y': 'luma',
        'tof': 'flow',
        'lpips': 'lpips',
        'tlp': 'tlp',
        'dists': 'dists',
        'warping_error': 'warp',
        'flicker': 'still',
        'sharpness': 'sharp',
    }
    evaluated = evaluate(*names, warping_frames='result', warping_crop='border')
    by_truth = evaluate('warping_error', warping_crop='border')['mean']['warping_error']
    assert writer.scalars['metrics/Vid4/warp_gt', 20] == pytest.approx(by_truth, rel=1e-9)
    assert by_truth != evaluated['mean']['warping_error']
    for metric, name in names.items():
        # The last float32 digits of the flow depend on memory alignment.
        assert writer.scalars[f'metrics/Vid4/{name}', 20] == pytest.approx(evaluated['mean'][metric], rel=1e-9)
        for clip in ('000', '001'):
            expected = pytest.approx(evaluated['clips'][clip]['mean'][metric], rel=1e-9)
            assert writer.scalars[f'metrics/Vid4/{name}/{clip}', 20] == expected
    assert writer.scalars['metrics/Vid4/own', 20] == pytest.approx(evaluated['mean']['psnr'], abs=1e-4)
    text = next(message for message in host_log if message.startswith('Validation Vid4'))
    assert (
        f'Protocol: skip_frames {skip_frames}, average clip, nan leave-out, rgb (crop_border 3, color_space rgb), '
        in text
    )
    assert 'flow (norm euclidean, crop border, crop_border 3), lpips (net alex, crop none, weights random' in text
    assert 'warp (flow dis, frames result, mask consistency, crop border, crop_border 3), ' in text
    assert 'dists (size frame, crop none, weights random, seed 0: not DISTS), ' in text
    assert 'own (crop_border 3)' in text


def test_gpu_metrics_run_in_the_main_thread_without_tf32(tmp_path, monkeypatch):
    """The TF32 setting applies to all threads, so worker threads must not change it."""
    metrics = {'lpips': {'type': 'calculate_lpips', 'random_weights': True}, 'tof': {'type': 'calculate_tof'}}
    loader, places, writers = make_test_set(tmp_path), set(), (Writer(), Writer())
    original = LpipsDistance.features

    def features(*args):
        is_main = threading.current_thread() is threading.main_thread()
        conv = getattr(torch.backends.cudnn, 'conv', None)
        places.add((is_main, conv.fp32_precision == 'tf32' if conv else torch.backends.cudnn.allow_tf32))
        return original(*args)

    monkeypatch.setattr(LpipsDistance, 'features', features)
    validate(make_model(tmp_path, metrics=metrics), loader, 1, writers[0])
    assert places == {(False, True)}
    places.clear()
    monkeypatch.setattr(Measurement, 'is_on_device', property(lambda self: self.spec.weights is not None))
    validate(make_model(tmp_path, metrics=metrics), loader, 1, writers[1])
    assert places == {(True, False)}
    assert torch.backends.cudnn.allow_tf32
    for name in metrics:
        values = [writer.scalars[f'metrics/Vid4/{name}', 1] for writer in writers]
        assert np.isfinite(values).all()


def test_best_iteration_is_logged_only_during_training(tmp_path, host_log):
    model = make_model(tmp_path)
    loader = make_test_set(tmp_path)
    validate(model, loader, 10, None)
    assert 'Best: ' in next(message for message in host_log if message.startswith('Validation Vid4'))
    host_log.clear()
    model.opt['is_train'] = False
    validate(model, loader, 'my_test', None)
    text = next(message for message in host_log if message.startswith('Validation Vid4'))
    assert '# tof: ' in text
    assert 'Best' not in text


@pytest.mark.parametrize('pbar', [True, False])
def test_pbar_option_toggles_the_progress_bar(tmp_path, pbar, capsys, monkeypatch):
    monkeypatch.setattr(sys.stderr, 'isatty', lambda: True)  # without a terminal, only long tasks print progress
    validate(make_model(tmp_path, pbar=pbar), make_test_set(tmp_path), 1, None)
    assert ('Test 001' in capsys.readouterr().err) == pbar


def test_each_dataset_has_separate_tensorboard_tags(tmp_path):
    model, writer = make_model(tmp_path), Writer()
    validate(model, make_test_set(tmp_path / 'a'), 10, writer)
    validate(model, make_test_set(tmp_path / 'b', name='REDS4', clips=(('other', 4),)), 10, writer)
    assert writer.scalars['metrics/Vid4/psnr', 10] != writer.scalars['metrics/REDS4/psnr', 10]
    assert ('metrics/REDS4/tof/other', 10) in writer.scalars
    assert ('metrics/REDS4/tof/000', 10) not in writer.scalars
    assert set(model.metric_results) == {'other'}
    assert not (tmp_path / 'pictures').exists()  # frames are only saved with save_img


def test_tensorboard_logs_images_for_selected_clips(tmp_path):
    model, writer = make_model(tmp_path, picture_clips=['001']), Writer()
    loader = make_test_set(tmp_path)
    validate(model, loader, 10, writer, True)
    assert set(writer.images) == {('images/Vid4/001', 10), ('profiles/Vid4/001', 10)}
    truth = read_frames(tmp_path / 'GT/001')
    restored = read_frames(tmp_path / 'pictures/10/Vid4/001')
    image = writer.images['images/Vid4/001', 10][..., ::-1]
    np.testing.assert_array_equal(image[:, 54:102], restored[3])
    np.testing.assert_array_equal(image[:, 108:], truth[3])
    np.testing.assert_array_equal(image[::2, :48:2], read_frames(tmp_path / 'LQ/001')[3])
    profile = writer.images['profiles/Vid4/001', 10][::4, :, ::-1]
    np.testing.assert_array_equal(profile[:, 54:], np.stack([frame[16] for frame in truth]))
    np.testing.assert_array_equal(profile[:, :48], np.stack([frame[16] for frame in restored]))


@pytest.mark.parametrize('name', ['SIGTERM', pytest.param('SIGUSR1', marks=pytest.mark.posix('signals'))])
def test_signal_stops_validation_after_the_current_frame(tmp_path, host_log, name):
    number = signal.Signals[name]
    with StopRequest() as stop_request:
        signal.raise_signal(number)
        with pytest.raises(StopRequested) as stopped:
            validate(make_model(tmp_path), make_test_set(tmp_path), 10, None, True, stop_request)
    assert stopped.value.exit_code == 128 + number
    assert [path.name for path in (tmp_path / 'pictures').rglob('*.png')] == ['00000000_test_10.png']
    assert not any(message.startswith('Validation') for message in host_log)


def test_validation_does_not_affect_training(tmp_path):
    loader = make_test_set(tmp_path)
    weights = []
    for validates in (False, True):
        random.seed(0)
        np.random.seed(0)
        torch.manual_seed(0)
        model = make_model(tmp_path)
        for current_iter in (1, 2, 3):
            model.feed_data(sample())
            model.optimize_parameters(current_iter)
            if validates:
                validate(model, loader, current_iter, None)
                torch.testing.assert_close(model.net_g.training, True)
        weights.append([*model.net_g.state_dict().values(), *model.net_t.state_dict().values()])
        weights[-1].append(torch.tensor([random.random(), np.random.rand(), torch.rand(1).item()]))
    for plain, validated in zip(*weights, strict=True):
        assert torch.equal(plain, validated)


def test_validation_preserves_eval_mode_of_submodules(tmp_path):
    model = make_model(tmp_path)
    model.net_g.conv.eval()
    validate(model, make_test_set(tmp_path), 1, None)
    assert model.net_g.training
    assert not model.net_g.conv.training


def test_best_checkpoint_is_tracked_across_runs(tmp_path):
    loader, folder = make_test_set(tmp_path), tmp_path / 'models'
    folder.mkdir()

    def record():
        return json.loads((folder / 'net_g_best.json').read_text())

    model = make_model(tmp_path, keep_best='tof')
    validate(model, loader, 10, None)
    first = record()
    assert first['iter'] == 10
    resumed = make_model(tmp_path, keep_best='tof')
    resumed.net_g.load_state_dict(torch.load(folder / 'net_g_best.pth')['params'])
    better, worse = ({**first, 'value': first['value'] + change} for change in (-0.1, 0.1))
    (folder / 'net_g_best.json').write_text(json.dumps(better))
    validate(resumed, loader, 20, None)
    assert record() == better
    (folder / 'net_g_best.json').write_text(json.dumps(worse))
    validate(resumed, loader, 40, None)  # BasicSR numbers the final validation past the last iteration (30)
    assert record() == {**first, 'iter': 30, 'value': pytest.approx(first['value'])}
    assert sorted(path.name for path in folder.iterdir()) == ['net_g_best.json', 'net_g_best.pth']


def test_infinite_psnr_does_not_block_best_checkpoint_updates(tmp_path, host_log):
    model = make_model(tmp_path, metrics={'psnr': METRICS['psnr']}, keep_best='psnr')
    (tmp_path / 'models').mkdir()
    file = tmp_path / 'models/net_g_best.json'

    def best_after(current_iter, *scores):
        values = {'000': {index: {'psnr': value} for index, value in enumerate(scores)}}
        log_results(model, 'Vid4', {'000': len(scores)}, load_metrics(model.opt['val']), values, current_iter, None)
        record = json.loads(file.read_text(), parse_constant=pytest.fail)  # Infinity is not valid JSON
        return record['value'], model.best_metric_results['Vid4']['psnr']['val']

    assert best_after(10, math.inf, 20.0, 22.0) == (21.0, 21.0)
    assert any(re.search('psnr .*infinite.* 1 frame.*Vid4', message) for message in host_log)
    assert best_after(11, 22.0, math.inf, math.inf) == (22.0, 22.0)
    assert best_after(12, 20.0, 20.0) == (22.0, 22.0)
    assert best_after(13, math.inf, math.inf) == (math.inf, math.inf)
    # Version 0.2.0 wrote this record after the first call above.
    file.write_text('{"metric": "psnr", "set": "Vid4", "value": Infinity, "iter": 10}')
    assert best_after(14, 20.0) == (20.0, 20.0)


def test_validation_supports_single_image_datasets(tmp_path, host_log):
    model, writer = make_model(tmp_path, 'SRModel', metrics={'psnr': METRICS['psnr']}), Writer()
    validate(model, DataLoader(Images()), 7, writer, True)
    pictures = [tmp_path / f'pictures/picture_{index}/picture_{index}_7.png' for index in range(3)]
    values = []
    for index, picture in enumerate(pictures):
        truth = np.full((32, 48, 3), round(255 * index / 4), np.uint8)
        values.append(psnr(cv2.imread(str(picture)), truth, crop_border=2))
    assert writer.scalars == {('metrics/images/psnr', 7): pytest.approx(np.mean(values), abs=1e-5)}
    assert model.metric_results == {'psnr': pytest.approx(np.mean(values), abs=1e-5)}
    assert any(f'# psnr: {np.mean(values):.4f}' in message for message in host_log)


@pytest.mark.parametrize(('inputs', 'outputs', 'shown'), [(1, 1, [0] * 3), (2, 1, [0] * 3), (6, 3, [0, 1, 2])])
def test_validation_supports_any_number_of_input_channels(tmp_path, inputs, outputs, shown):
    class Channels(Images):
        def __getitem__(self, index):
            lq = (torch.arange(1.0, inputs + 1) * 10 / 255).view(-1, 1, 1).repeat(1, 16, 24)
            return {**super().__getitem__(index), 'lq': lq, 'gt': torch.full((outputs, 32, 48), 0.2)}

    metrics = {'psnr': {'type': 'calculate_psnr', 'crop_border': 0}}
    model, writer = make_model(tmp_path, 'SRModel', metrics=metrics, picture_clips='all'), Writer()
    model.net_g = torch.nn.Sequential(torch.nn.Conv2d(inputs, outputs, 1), torch.nn.Upsample(scale_factor=2))
    torch.nn.init.zeros_(model.net_g[0].weight), torch.nn.init.constant_(model.net_g[0].bias, 0.4)
    validate(model, DataLoader(Channels()), 7, writer, True)
    assert model.metric_results == {'psnr': pytest.approx(20 * math.log10(1 / 0.2))}
    assert writer.images['images/images/', 7][0, 0].tolist() == [10 * (channel + 1) for channel in shown]


def test_metric_failure_raises_data_error(tmp_path):
    with pytest.raises(DataError, match='val.metrics.tof .*clips.*single images'):
        validate(make_model(tmp_path, 'SRModel'), DataLoader(Images()), 1, None)
    model = make_model(tmp_path, 'SRModel', metrics={'psnr': METRICS['psnr']})
    with pytest.raises(DataError, match='psnr, images, image picture_0: .*ground truth'):
        validate(model, DataLoader(Images(with_truth=False)), 1, None)
    metrics = {'psnr': {'type': 'calculate_psnr_fast', 'crop_border': 16}}
    with pytest.raises(DataError, match='val.metrics.psnr, Vid4, clip 000, frame 0: .*crop_border 16'):
        validate(make_model(tmp_path, metrics=metrics), make_test_set(tmp_path), 1, None)


def test_corrupt_or_mismatched_frame_raises_error(tmp_path):
    model, loader, path = make_model(tmp_path), make_test_set(tmp_path), tmp_path / 'LQ/001/00000003.png'
    small = cv2.imread(str(path))[:12]
    path.write_bytes(path.read_bytes()[:-100])
    with pytest.raises(DataError, match=f'{re.escape(str(path))}.*decode'):
        validate(model, loader, 1, None)
    cv2.imwrite(str(path), small)
    with pytest.raises(DataError, match=r'00000003.png.*\(12, 24\).*\(16, 24\)'):
        validate(model, loader, 1, None)


def test_unexpected_metric_exception_propagates(tmp_path, monkeypatch):
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'calculate_niqe', lambda img, crop_border: len(3))
    with pytest.raises(TypeError, match='has no len') as caught:
        validate(
            make_model(tmp_path, metrics={'niqe': {'type': 'calculate_niqe', 'crop_border': 0}}),
            make_test_set(tmp_path),
            1,
            None,
        )
    assert not isinstance(caught.value, UserError)


def test_skip_frames_raises_when_clip_is_too_short(tmp_path):
    model = make_model(tmp_path, skip_frames=2)
    with pytest.raises(DataError, match='Clip 000 .*Vid4.* 5 frames.* 6 .*val.skip_frames 2'):
        validate(model, make_test_set(tmp_path), 1, None)


def test_real_esrgan_validation_skips_training_degradations(tmp_path):
    """Real-ESRGAN's loop only disables the degradations. A stub is used because the real model requires a GPU."""

    class RealEsrgan(SRModel):
        nondist_validation = RealESRNetModel.nondist_validation

        def feed_data(self, data):
            assert not self.is_train
            super().feed_data(data)

    opt = make_options(tmp_path, 'SRModel', metrics={'psnr': METRICS['psnr']})
    opt['train']['pixel_opt'] = {'type': 'L1Loss'}
    model, writer = RealEsrgan(opt), Writer()
    validate(model, DataLoader(Images()), 7, writer)
    assert np.isfinite(writer.scalars['metrics/images/psnr', 7])
    assert model.is_train


@pytest.mark.skipif(not hasattr(torch.backends.cudnn, 'conv'), reason='requires PyTorch 2.9')
@pytest.mark.parametrize('precision', ['ieee', 'tf32'])
def test_exact_convolutions_keep_the_setting_of_the_current_tf32_api(request, precision):
    conv = torch.backends.cudnn.conv
    before, conv.fp32_precision = conv.fp32_precision, precision
    request.addfinalizer(lambda: setattr(conv, 'fp32_precision', before))
    with exact_convolutions():
        assert conv.fp32_precision == 'ieee'
    assert conv.fp32_precision == precision


def test_metric_can_use_cudnn_flags_within_exact_convolutions():
    with exact_convolutions():
        assert not torch.backends.cudnn.allow_tf32
        with torch.backends.cudnn.flags(enabled=True):
            pass
    assert torch.backends.cudnn.allow_tf32
