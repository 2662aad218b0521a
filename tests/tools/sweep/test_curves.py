import math

import numpy as np
import pytest

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.report.curve_figures import Series, draw_curves, smooth
from dlvr_plugin.tools.sweep.curves import add_up, points_of, read_checkpoints, read_curves, stack
from tests.tools.sweep.inputs import write_scalars
from tests.tools.sweep.made_sweeps import PROTOCOL, add_measured, make_sweep


def series(values):
    return Series(np.array(list(values)), np.array(list(values.values()), float))


def test_loss_curves_are_stacked_with_one_row_per_seed(tmp_path):
    sweep = make_sweep(tmp_path, ['x', 'y'])
    write_scalars(sweep, 'x', 0, {'losses/l_g_pix': {10: 4, 20: 2}, 'lr': {10: 1}})
    write_scalars(sweep, 'x', 1, {'losses/l_g_pix': {10: 6, 20: 1}})
    curves = read_curves(sweep, sweep.cases[:1])
    found = curves['x']['losses/l_g_pix']
    assert found.steps.tolist() == [10, 20]
    assert found.values.tolist() == [[4, 2], [6, 1]]


def test_curve_is_truncated_to_shortest_run(host_log):
    stacked = stack({'a': {'l': series({10: 1, 20: 2, 30: 3})}, 'b': {'l': series({10: 5, 20: 6})}})
    assert stacked['l'].steps.tolist() == [10, 20]
    assert stacked['l'].values.tolist() == [[1, 2], [5, 6]]
    assert [line.split()[0] for line in host_log if 'truncated' in line] == ['b']


def test_read_curves_deduplicates_shared_runs_and_reports_missing_logs(tmp_path, host_log):
    sweep = make_sweep(tmp_path, ['x', 'y'], shared=['x'])
    with pytest.raises(DataError, match='sweep made .*use_tb_logger: false'):
        read_curves(sweep, sweep.cases)
    host_log.clear()
    write_scalars(sweep, 'x', 0, {'losses/l_g_pix': {10: 4}})
    curves = read_curves(sweep, sweep.cases)
    assert list(curves) == ['x']
    assert curves['x']['losses/l_g_pix'].values.shape == (1, 1)
    assert 'made_case1_seed1' in ' '.join(host_log)


def test_total_loss_is_sum_of_loss_terms_for_each_network():
    totals = add_up(
        {
            'losses/l_g_pix': series({10: 1, 20: 2}),
            'losses/l_g_content': series({10: 0.5, 20: 0.25}),
            'losses/l_t_real': series({5: 9, 10: 3, 20: 4}),
            'losses/l_t_fake': series({5: 9, 10: 5, 20: 6}),
            't_acc_real': series({10: 1}),
        }
    )
    assert list(totals) == ['losses/l_g', 'losses/l_t']
    assert totals['losses/l_g'].values.tolist() == [1.5, 2.25]
    assert totals['losses/l_t'].values.tolist() == [18, 8, 10]


def test_shaded_band_spans_min_to_max_across_seeds():
    steps, values = np.array([10, 20, 30]), np.array([[1.0, 2.0, 4.0], [3.0, 2.0, 0.0]])
    axes = draw_curves({'x': {'l': Series(steps, values)}}, ['l'], smoothing=0.5).axes[0]
    averages = np.array([smooth(row, 0.5) for row in values])
    assert axes.lines[0].get_ydata() == pytest.approx(averages.mean(axis=0))
    (band,) = axes.collections
    corners = {tuple(point) for point in np.round(band.get_paths()[0].vertices, 6)}
    for step, low, high in zip(steps, averages.min(axis=0), averages.max(axis=0), strict=True):
        assert {(step, round(low, 6)), (step, round(high, 6))} <= corners


def test_nan_in_one_seed_is_marked_in_plot():
    values = np.array([[1.0, 2.0, 4.0], [3.0, math.nan, 0.0]])
    axes = draw_curves({'x': {'l': Series(np.array([10, 20, 30]), values)}}, ['l']).axes[0]
    assert axes.lines[-1].get_xdata().tolist() == [20]


def test_tradeoff_plot_averages_checkpoint_metrics_across_seeds(tmp_path):
    sweep = make_sweep(tmp_path, ['x', 'y', 'late'], all_checkpoints=True)
    assert read_checkpoints(sweep, sweep.cases) == {}
    add_measured(sweep, 'y', 0, {'psnr': [30], 'lpips': [0.5]})
    assert points_of(read_checkpoints(sweep, sweep.cases), 'psnr', 'lpips') == {'y': (30, 0.5)}
    for seed in (0, 1):
        for iteration in (20, 100) if seed == 0 else (20, 100, 200):
            add_measured(sweep, 'x', seed, {'psnr': [20 + seed, 22], 'lpips': [0.2, 0.4]}, iteration=iteration)
    with pytest.raises(DataError, match='seed0/20 and made_case1_seed0 .*ground truth'):
        read_checkpoints(sweep, sweep.cases)
    add_measured(sweep, 'y', 0, {'psnr': [30, math.inf], 'lpips': [0.5, 0.5]})
    checkpoints = read_checkpoints(sweep, sweep.cases)
    assert list(checkpoints) == ['x@20', 'x@100', 'y']
    assert points_of(checkpoints, 'psnr', 'lpips') == {name: pytest.approx((21.25, 0.3)) for name in ('x@20', 'x@100')}
    add_measured(sweep, 'y', 0, {'psnr': [30, 30], 'lpips': [0.5, 0.5]}, protocol=PROTOCOL | {'skip_frames': 2})
    with pytest.raises(DataError, match='protocol.*skip_frames'):
        read_checkpoints(sweep, sweep.cases)
