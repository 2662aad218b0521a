"""Generate training.png, the curves of a healthy run of the paper's method, from the stored results.

The run is edvr-s-replication. scripts/benchmarks/quality/run.py checkpoints_edvr writes both CSV files.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path
from statistics import fmean

from matplotlib.axes import Axes
from matplotlib.figure import Figure

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.tools.report.figure_style import figure_style, line_style, new_figure, save_figure

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from doc_tables import RESULTS
from tables import START, Row, grouped, read_csv

FIGURE = Path(__file__).resolve().parents[2] / 'docs/images/training.png'
PANELS = {
    "T's loss": ('l_t_real', 'l_t_fake'),
    "T's accuracy": ('t_acc_real', 't_acc_fake'),
    "The generator's losses": ('l_g_content', 'l_g_pix', 'l_g_relation'),
}
BLOCK = 1000  # iterations per point, because the values of a single batch are mostly noise


def draw_logged(axes: Axes, losses: Sequence[Row], keys: Sequence[str]) -> None:
    """Plot the mean of each logged value per block of iterations."""
    for index, key in enumerate(keys):
        rows = ({**row, 'block': (int(row['iteration']) - 1) // BLOCK} for row in losses if row[key])
        blocks = grouped(rows, 'block').values()
        steps, values = ([fmean(float(row[name]) for row in each) for each in blocks] for name in ('iteration', key))
        axes.plot(steps, values, label=key, **line_style(index))
    axes.legend(frameon=False)


def draw_validation(axes: Axes, scores: Sequence[Row]) -> None:
    """Plot the mean LPIPS of each checkpoint, whose name ends with its iteration."""
    clips = grouped(scores, 'method')
    steps = [0 if name == START else int(name.split()[-1]) for (name,) in clips]
    axes.plot(
        steps, [fmean(float(row['lpips']) for row in each) for each in clips.values()], **line_style(0), marker='o'
    )


def draw(losses: Sequence[Row], scores: Sequence[Row]) -> Figure:
    """Return the four panels, in which the initial phase of T is shaded."""
    initial_phase = max(int(row['iteration']) for row in losses if not row['l_g_pix'])
    with figure_style():
        figure = new_figure(4.4)
        figure.set_layout_engine('constrained')
        panels = figure.subplots(2, 2, sharex=True).ravel()
        for axes, keys in zip(panels, PANELS.values(), strict=False):
            draw_logged(axes, losses, keys)
        draw_validation(panels[3], scores)
        for axes, title in zip(panels, (*PANELS, 'Validation LPIPS (lower is better)'), strict=True):
            axes.axvspan(0, initial_phase, color='0.93', zorder=0)
            axes.set(title=title, xlim=(0, None))
        panels[2].set(yscale='log', xlabel='Iteration (shaded: only T is trained)')
        panels[3].set(xlabel='Iteration (shaded: only T is trained)')
    return figure


def main() -> None:
    """Write the figure to docs/images."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    losses, scores = (read_csv(RESULTS / f'checkpoints_edvr{suffix}.csv') for suffix in ('_losses', ''))
    print(f'Saved {save_figure(draw(losses, scores), FIGURE, dpi=150)[0]}.')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
