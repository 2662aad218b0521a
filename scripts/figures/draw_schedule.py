"""Plot the Vid4 metrics and the training losses of `studies.py on_video paper` over the iterations.

The lower row corresponds to Figure 6 of the paper.
"""

import argparse
import sys
from pathlib import Path

import numpy as np

from dlvr_plugin.cli.sweep.arguments import find_sweep
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.errors import DataError
from dlvr_plugin.tools.report.curve_figures import draw_curves
from dlvr_plugin.tools.report.figure_style import save_figure
from dlvr_plugin.tools.report.training_log import Series
from dlvr_plugin.tools.sweep.curves import read_checkpoints, read_curves
from dlvr_plugin.tools.sweep.results import result_of
from dlvr_plugin.tools.sweep.sweep_folder import Case, Sweep

LABELS = {'Ours': "The paper's method", 'Adv+VGG': "The paper's GAN", 'L1': 'L1'}
METRICS = {'lpips': 'Vid4 LPIPS', 'psnr': 'Vid4 PSNR (dB)', 'tof': 'Vid4 tOF'}
BLOCK = 2000  # iterations per point, because the loss of a single crop is mostly noise


def metric_curves(sweep: Sweep, case: Case) -> dict[str, Series]:
    """Return the metrics of each evaluated checkpoint, with one row per seed."""
    found = read_checkpoints(sweep, [case])
    if not found or case.title in found:
        raise DataError(
            f'{case.name} has no evaluated checkpoints. Run scripts/benchmarks/quality/studies.py on_video paper first.'
        )
    steps = np.array([int(name.rpartition('@')[2]) for name in found])
    return {
        title: Series(steps, np.array([[result_of(run)['mean'][name] for run in runs] for runs in found.values()]).T)
        for name, title in METRICS.items()
    }


def block_means(series: Series) -> Series:
    """Average a curve over its seeds and over blocks of iterations."""
    _, blocks, counts = np.unique((series.steps - 1) // BLOCK, return_inverse=True, return_counts=True)
    return Series(*(np.bincount(blocks, each) / counts for each in (series.steps, series.values.mean(0))))


def draw(sweep: Sweep) -> Path:
    """Save the figure in the sweep's folder, and return its path."""
    runs = {}
    for case in (each for each in sweep.cases if each.name in LABELS):
        curves = runs[LABELS[case.name]] = metric_curves(sweep, case)
        if case.name != 'L1':
            losses = read_curves(sweep, [case], totals=True)[case.title]
            curves["T's loss"] = block_means(losses['losses/l_t'])
            curves[f'Generator loss, {LABELS[case.name].split()[-1]}'] = block_means(losses['losses/l_g'])
    panels = list(dict.fromkeys(title for curves in runs.values() for title in curves))
    return save_figure(draw_curves(runs, panels, smoothing=0), sweep.folder / 'schedule.png', dpi=150)[0]


if __name__ == '__main__':
    argparse.ArgumentParser(description=__doc__).parse_args()
    sys.exit(exit_code_of(lambda: print(f'Saved {draw(find_sweep("paper_BasicVSR"))}.')))
