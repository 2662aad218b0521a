"""An explicit option of a metric, of ``val`` or of ``dlvr evaluate`` is applied, or stops the run."""

import json
import sys
from contextlib import nullcontext
from dataclasses import fields, replace
from pathlib import Path

import numpy as np
import pytest
from basicsr.utils.registry import METRIC_REGISTRY

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.options.capabilities import decide_capabilities
from dlvr_plugin.runs.checks.val_options import find_switched_off
from dlvr_plugin.runs.evaluation.measuring import ClipFrame, measurement_of, score_clip
from dlvr_plugin.runs.evaluation.protocol import Protocol, with_regions
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.tools.sweep.recorded_runs import join_recorded
from dlvr_plugin.tools.sweep.sweep_folder import write_sweep
from tests.command_line import dlvr
from tests.conftest import make_clip
from tests.helpers import make_test_set
from tests.runs.evaluation.validated_models import make_model
from tests.tools.sweep.made_sweeps import make_sweep

WHOLE_FRAMES = [spec for spec in METRICS.values() if 'crop' in spec.settings and spec.function]
RESTORED, TRUTH = np.random.default_rng(0).integers(0, 256, (2, 1, 48, 48, 3), np.uint8).repeat(2, axis=1)
RESTORED[1, :4] = 0  # the second frame differs in its border


def test_every_metric_takes_the_given_border():
    protocol = Protocol(**with_regions({'crop_border': 3}))
    for spec in METRICS.values():
        assert spec.effective(protocol.settings_of(spec))['crop_border'] == 3, spec.name
    assert Protocol(**with_regions({'crop_border': 0})) == Protocol(crop_border=0)


@pytest.mark.parametrize('spec', WHOLE_FRAMES, ids=lambda spec: spec.name)
def test_crop_border_crops_in_validation_and_in_the_registered_function(spec, monkeypatch):
    monkeypatch.setattr(
        sys.modules['dlvr_plugin.metrics.vmaf'], 'vmaf', lambda restored, truth: [each.size for each in restored]
    )
    weights = {'random_weights': True} if spec.name in ('lpips', 'tlp', 'dists') else {}

    def score(**options):
        metric = measurement_of('m', {'type': spec.function.__name__, **weights, **options})
        if spec.looks_at == 'clip':
            return spec.measure(RESTORED, TRUTH, metric.how)
        frames = [ClipFrame(index, '', {'': RESTORED[index]}, TRUTH[index]) for index in range(2)]
        return list(score_clip(frames, {'': [metric]}, nan='error', label=''))[-1][1]['']['m']

    images = {'img': RESTORED[1], 'img2': TRUTH[1], 'previous_img': RESTORED[0], 'previous_img2': TRUTH[0]}
    images = {'img': RESTORED, 'img2': TRUTH} if spec.looks_at == 'clip' else images
    assert score() == score(crop_border=0) != score(crop_border=6) == score(crop_border=6, crop='border')
    assert spec.function(**images, **weights, crop_border=6) == pytest.approx(score(crop_border=6))


def switched_off_options():
    yield {'chunk_overlap': 3}, {'chunk_frames': 8, 'chunk_overlap': 3}, 'chunk_overlap'
    for spec in WHOLE_FRAMES:
        cases = [({'crop_border': 4}, {'crop': crop}, {}) for crop in ('none', 'tecogan')]
        if 'flow' in spec.settings:
            cases += [(given, {}, {'flow': 'raft'}) for given in ({'weights': 'a.pth'}, {'random_weights': True})]
        for given, off, on in cases:
            wrong, right = ({'metrics': {'m': {'type': spec.function.__name__, **given, **each}}} for each in (off, on))
            yield wrong, right, *given


@pytest.mark.parametrize(('wrong', 'right', 'key'), list(switched_off_options()))
def test_switched_off_option_is_found(wrong, right, key):
    (problem,) = find_switched_off({'val': wrong})
    assert (problem.key[-1], problem.check) == (key, 'ignored_options')
    assert find_switched_off({'val': right}) == []


@pytest.fixture
def evaluate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for seed, root in enumerate(('gt', 'ours')):
        make_clip(Path(root, 'a'), 2, (48, 48), seed=seed)
    make_clip(Path('lq/a'), 2, (12, 12))
    return lambda flags: dlvr(f'evaluate --gt gt --input lq --results ours=ours --jobs 1 --skip-frames 0 {flags}')


FLAGS = [
    *(f'--{name}-{kind}' for name in ('lpips', 'dists', 'raft') for kind in ('weights a.pth', 'random-weights')),
    *(f'--{name}-crop tecogan' for name in ('tof', 'lpips', 'warping', 'other')),
    *('--color-space y', '--tof-norm squared', '--lpips-net vgg', '--dists-size shorter-256', '--warping-flow raft'),
    *('--warping-frames result', '--warping-mask ruder'),
]


def test_every_flag_without_effect_is_rejected(evaluate, host_log):
    cases = [f'{flag} --metrics sharpness' for flag in FLAGS]
    cases += ['--crop-border 4 --tof-crop none --metrics tof', '--raft-random-weights --metrics flicker']
    for flags in cases:
        assert evaluate(flags) == 1
        assert f'{flags.split()[0]} has no effect' in host_log[-1]
    tested = {flags.split()[0][2:].replace('-', '_') for flags in cases}
    assert {each.name for each in fields(Protocol)} - tested == {'skip_frames', 'average', 'nan'}
    assert evaluate('--metrics psnr_y --color-space y') == 0


def test_scores_of_whole_frames_are_not_reused_for_a_border(evaluate):
    def means(flags):
        assert evaluate(f'--metrics psnr tof flicker consistency --out out {flags}') == 0
        return json.loads(Path('out/metrics.json').read_text())['methods']['ours']['mean']

    whole, cropped = means(''), means('--crop-border 8')
    assert [name for name in whole if whole[name] == cropped[name]] == ['psnr']
    assert means('--crop-border 8 --tof-crop none')['tof'] == whole['tof']


def test_stored_sweep_keeps_whole_frames_and_a_new_sweep_crops(tmp_path):
    sweep = make_sweep(tmp_path, ['x'], protocol={'crop_border': 4})
    assert join_recorded(sweep).measure.protocol == {'crop_border': 4}
    new = replace(sweep, name='new')
    for _ in range(2):
        write_sweep(joined := join_recorded(new))
        assert joined.measure.protocol['tof_crop'] == 'border'


@pytest.mark.parametrize(
    ('is_train', 'uses_plugin', 'val', 'stops'),
    [
        (False, True, {}, True),
        (False, True, {'nan': 'leave-out'}, False),
        (False, False, {}, False),
        (True, True, {}, False),
    ],
)
def test_nan_stops_only_a_test_of_the_plugin_by_default(tmp_path, monkeypatch, is_train, uses_plugin, val, stops):
    monkeypatch.setitem(METRIC_REGISTRY._obj_map, 'calculate_niqe', lambda img: float('nan'))
    model = make_model(tmp_path, metrics={'niqe': {'type': 'calculate_niqe'}}, **val)
    model.opt['is_train'] = is_train
    capabilities = replace(decide_capabilities(model.opt, model_class=type(model)), uses_plugin=uses_plugin)
    with capabilities.in_effect(), pytest.raises(DataError, match='nan: leave-out') if stops else nullcontext():
        validate(model, make_test_set(tmp_path), 1, None)
