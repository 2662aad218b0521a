"""Generate search.png, a plot of LPIPS against PSNR for four weights of each loss, from the stored results.

scripts/benchmarks/quality/run.py losses --search writes the CSV file.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from matplotlib.figure import Figure

from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.tools.report.figure_style import COLORS, MARKERS, figure_style, new_figure, save_figure

sys.path.append(str(Path(__file__).parents[1] / 'benchmarks' / 'quality'))
from doc_tables import RESULTS
from tables import LARGEST_PSNR_LOSS, START, Row, change, chosen_weights, grouped, mean_of, read_csv

FIGURE = Path(__file__).resolve().parents[2] / 'docs/images/search.png'


def draw(rows: Sequence[Row]) -> Figure:
    """Return one line per loss, with a ring around its chosen weight."""
    runs = {name: clips for (name,), clips in grouped(rows, 'method').items()}
    start = runs.pop(START)
    points = {
        name: [change(key, mean_of(start, key), mean_of(clips, key)) for key in ('psnr', 'lpips')]
        for name, clips in runs.items()
    }
    with figure_style():
        figure = new_figure(3.4)
        figure.set_layout_engine('constrained')
        axes = figure.subplots()
        for index, loss in enumerate(dict.fromkeys(name.rpartition(' x ')[0] for name in points)):
            line = [point for name, point in points.items() if name.rpartition(' x ')[0] == loss]
            style = {'color': COLORS[index % len(COLORS)], 'marker': MARKERS[index % len(MARKERS)], 'markersize': 4}
            axes.plot(*zip(*line, strict=True), label=loss, **style)
        chosen = zip(*(points[name] for name in chosen_weights(rows)), strict=True)
        axes.scatter(*chosen, s=110, facecolors='none', edgecolors='0.3', linewidths=0.7, label='Chosen weight')
        axes.axvline(-LARGEST_PSNR_LOSS, color='0.6', linestyle=':', label='Limit of the search')
        axes.set(xlabel='Change in PSNR (dB), higher is better', ylabel='Change in LPIPS (%), lower is better')
        axes.grid()
        figure.legend(loc='outside right center', frameon=False)
    return figure


def main() -> None:
    """Write the figure to docs/images."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    print(f'Saved {save_figure(draw(read_csv(RESULTS / "losses_search.csv")), FIGURE, dpi=150)[0]}.')


if __name__ == '__main__':
    sys.exit(exit_code_of(main))
