import json
from contextlib import nullcontext

import pytest

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.tools.sweep.results import combine, different_versions, read_results
from tests.tools.sweep.made_sweeps import PROTOCOL, add_measured, make_sweep

VALUES = {'psnr': [25.0, 26.0], 'lpips': [0.2, 0.3]}


@pytest.fixture
def sweep(tmp_path):
    sweep = make_sweep(tmp_path, ['x', 'y'])
    add_measured(sweep, 'x', 0, VALUES)
    return sweep


def test_read_results_loads_partially_evaluated_sweep(sweep):
    add_measured(sweep, 'y', 1, VALUES)
    results = read_results(sweep)
    assert results.clips == ['clip0', 'clip1']
    assert list(results.metrics) == ['psnr', 'lpips']
    assert list(results.cases['x'].evaluations) == ['made_case0_seed0']
    assert results.cases['x'].of_seed(1) is None
    assert results.cases['y'].of_seed(1)['methods']['any']['mean']['psnr'] == 25.5
    assert not results.cases['y'].is_whole


def test_sweep_without_results_raises_error(tmp_path):
    with pytest.raises(DataError, match='made .*no results'):
        read_results(make_sweep(tmp_path, ['x']))


@pytest.mark.parametrize(
    ('values', 'changes', 'message'),
    [
        (VALUES, {'protocol': PROTOCOL | {'skip_frames': 2}}, 'protocol.*skip_frames .*0 .*2'),
        (VALUES, {'protocol': PROTOCOL | {'crop_border': 8}}, 'protocol.*second .*crop_border'),
        ({'psnr': [25.0, 26.0]}, {}, 'metrics.*first .*lpips'),
        ({'psnr': [25.0], 'lpips': [0.2]}, {}, 'ground truth.*first .*clip1'),
    ],
)
def test_mismatched_evaluation_settings_raise_error(sweep, values, changes, message):
    add_measured(sweep, 'y', 1, values, **changes)
    with pytest.raises(DataError, match=f'made_case0_seed0 and made_case1_seed1 .*{message}'):
        read_results(sweep)


@pytest.mark.parametrize(
    ('change', 'message'),
    [
        (lambda content: content['clips']['clip1'].update(sha256={'0.png': 'cd'}), 'ground truth.*clip1'),
        (
            lambda content: content['methods'].update(other=content['methods']['any']),
            'made_case1_seed0: .*one method, found 2',
        ),
        (lambda content: content.clear(), 'metrics.json .*dlvr sweep run again'),
        (lambda content: content['clips']['clip1'].update(frame_rate=25.0), None),  # may come from the outputs
    ],
)
def test_read_results_rejects_invalid_metrics_but_ignores_frame_rate(sweep, change, message):
    path = add_measured(sweep, 'y', 0, VALUES)
    content = json.loads(path.read_text())
    change(content)
    path.write_text(json.dumps(content))
    with pytest.raises(DataError, match=message) if message else nullcontext():
        assert len(read_results(sweep).cases['y'].evaluations) == 1


def test_combine_merges_runs_with_same_seed(sweep):
    add_measured(sweep, 'y', 0, {'psnr': [20.0, 21.0], 'lpips': [0.1, 0.1]})
    add_measured(sweep, 'y', 1, {'psnr': [22.0, 23.0], 'lpips': [0.1, 0.1]})
    results = read_results(sweep)
    evaluation = combine(results, 0)
    assert {name: method['mean']['psnr'] for name, method in evaluation['methods'].items()} == {'x': 25.5, 'y': 20.5}
    assert evaluation['gt_root'] == '/gt'
    assert list(combine(results, 1)['methods']) == ['y']
    with pytest.raises(InvalidValueError, match='seed 7.* 0, 1'):
        combine(results, 7)


def test_combine_rejects_seed_without_results(sweep):
    with pytest.raises(DataError, match='made .*seed 1'):
        combine(read_results(sweep), 1)


def test_combine_rejects_mismatched_package_versions(sweep):
    add_measured(sweep, 'y', 0, VALUES, versions={'numpy': '2.1'})
    results = read_results(sweep)
    evaluations = [each for case in results.cases.values() for each in case.evaluations.values()]
    assert different_versions(evaluations) == ['numpy (2.0, 2.1)']
    with pytest.raises(DataError, match="versions.*numpy .*'2.0' .*'2.1'"):
        combine(results, 0)


def test_combine_rejects_reserved_case_name(tmp_path):
    sweep = make_sweep(tmp_path, ['GT'])
    add_measured(sweep, 'GT', 0, VALUES)
    with pytest.raises(DataError, match='GT .*ground truth'):
        combine(read_results(sweep), 0)
