"""Reads TensorBoard scalars, and plots training curves and the perception-distortion tradeoff."""

import itertools
import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.text import Text
from matplotlib.ticker import EngFormatter, MaxNLocator
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import what_is_wrong_with
from dlvr_plugin.core.filesystem.regular_files import check_regular
from dlvr_plugin.tools.report.figure_style import (
    COLORS,
    MARKERS,
    SMALL_FONT_SIZE,
    WIDTH,
    as_label,
    figure_style,
    line_style,
    new_figure,
)
from dlvr_plugin.tools.report.tradeoff import Checkpoint, parse_checkpoint
from dlvr_plugin.tools.scoring.evaluation_file import MetricEntry

_PANEL_HEIGHT = 1.65  # inches
_LOG_RANGE = 100  # use a log axis if max / min exceeds this ratio
_GAPS = (6, 12, 20, 32, 48)  # candidate distances from a marker's center to its label, in points, tried in order
_METRICS = 'metrics/'  # the prefix of the validation metrics' tags
_MAX_SMALL_PLOT = 8  # maximum number of data points in a single-column figure
_Extent = tuple[float, float, float, float]  # left, bottom, right, top in pixels


@dataclass(frozen=True)
class Series:
    """The logged values of one scalar."""

    steps: np.ndarray  # (n,) int64 iterations in increasing order
    values: np.ndarray  # (n,) float64, or (runs, n) for several seeds; may contain NaN or inf


def read_scalars(folder: Path) -> dict[str, Series]:
    """Read all scalars from a run's ``tb_logger/NAME`` folder, keyed and sorted by tag.

    If training was resumed from a checkpoint, the event files can contain overlapping iterations. In that case, the
    values that the interrupted run logged after the checkpoint are discarded.

    Raises:
        DataError: If the folder does not exist or contains no scalars.
    """
    if not folder.is_dir():
        problem = what_is_wrong_with(folder, wanted='a folder')
        raise DataError(f'{folder} {problem} Pass the TensorBoard folder of a run (tb_logger/NAME).')
    if not any(folder.glob('*.tfevents.*')):
        raise DataError(f'{folder} contains no event files. Pass the TensorBoard folder of a run (tb_logger/NAME).')
    for file in folder.glob('*.tfevents.*'):
        check_regular(file)
    # Size 0 keeps all values. By default, long runs are randomly subsampled.
    events = EventAccumulator(str(folder), size_guidance={'scalars': 0}, purge_orphaned_data=False).Reload()
    tags = sorted(events.Tags()['scalars'])
    if not tags:
        raise DataError(f'The event files in {folder} contain no scalars. Training stopped before any were logged.')
    series = {}
    for tag in tags:
        written = sorted(events.Scalars(tag), key=lambda event: event.wall_time)
        series[tag] = _keep_latest([event.step for event in written], [event.value for event in written])
    return series


def _keep_latest(steps: list[int], values: list[float]) -> Series:
    """Drop logged values that were superseded when training resumed from an earlier checkpoint.

    A value is dropped if any later entry has the same or a lower step. ``steps`` and ``values`` must therefore be in
    logging order.
    """
    kept: list[tuple[int, float]] = []
    for step, value in zip(reversed(steps), reversed(values), strict=True):
        if not kept or step < kept[-1][0]:
            kept.append((step, value))
    kept.reverse()
    return Series(np.array([step for step, _ in kept], np.int64), np.array([value for _, value in kept], np.float64))


def find_tags(tags: list[str], wanted: list[str] | None) -> list[str]:
    """Return the full names of the TensorBoard tags to plot, in the order of ``wanted``.

    A wanted tag is given in full or as the part after the last slash. None selects the means of the validation
    metrics, then all losses, then all accuracies.

    Raises:
        InvalidValueError: If a requested tag does not exist, or if ``wanted`` is None and none of these were logged.
    """
    if wanted is None:
        # The tag of a clip extends the tag of the mean.
        means = [
            tag for tag in tags if tag.startswith(_METRICS) and not any(tag.startswith(f'{each}/') for each in tags)
        ]
        others = [tag for tag in tags if not tag.startswith(_METRICS)]
        losses = [tag for tag in others if short_name(tag).startswith('l_')]
        found = means + losses + [tag for tag in others if 'acc' in short_name(tag) and tag not in losses]
        if not found:
            raise InvalidValueError(f'No metrics, losses or accuracies were logged. Available tags: {", ".join(tags)}.')
        return found
    found = []
    for name in wanted:
        matches = [tag for tag in tags if name in (tag, short_name(tag))]
        if not matches:
            raise InvalidValueError(f'TensorBoard tag {name} not found in any run. Available tags: {", ".join(tags)}.')
        found += [tag for tag in matches if tag not in found]
    return found


def short_name(tag: str) -> str:
    """Return the last slash-separated component of a tag."""
    return tag.rsplit('/', 1)[-1]


def smooth(values: np.ndarray, weight: float) -> np.ndarray:
    """Smooth (n,) values with a debiased exponential moving average, as TensorBoard does.

    ``weight`` is the decay factor in [0, 1). Non-finite values produce NaN, and do not affect later averages.
    """
    averages = np.full(len(values), np.nan)
    total, count = 0.0, 0
    for index, value in enumerate(values):
        if np.isfinite(value):
            total, count = weight * total + (1 - weight) * float(value), count + 1
            averages[index] = total / (1 - weight**count)
    return averages


def draw_curves(runs: Mapping[str, Mapping[str, Series]], tags: Sequence[str], *, smoothing: float = 0.9) -> Figure:
    """Plot raw and smoothed training curves, with one subplot per TensorBoard tag.

    Raw values are drawn as faint lines and smoothed values as bold lines. For runs with multiple seeds, the bold line
    is the mean across seeds and a shaded band shows the min-max range. ``runs`` is keyed by run name and then by tag.
    Runs that did not log a tag are omitted from that subplot. ``smoothing`` is the decay factor of the exponential
    moving average, in [0, 1).
    """
    num_columns = 2 if len(tags) in (2, 4) else min(3, len(tags))
    num_rows = math.ceil(len(tags) / num_columns)
    handles = [Line2D([], [], label=as_label(name), **line_style(index)) for index, name in enumerate(runs)]
    if any(tag in run and not np.isfinite(run[tag].values).all() for run in runs.values() for tag in tags):
        handles.append(Line2D([], [], color='0.3', marker='x', linestyle='none', markersize=4, label='NaN or infinite'))
    has_legend = len(handles) > 1
    with figure_style():
        height = num_rows * _PANEL_HEIGHT + 0.2 + 0.2 * has_legend
        figure = new_figure(height, WIDTH if num_columns > 1 else WIDTH / 2)
        figure.set_layout_engine('constrained', h_pad=0.04, w_pad=0.04)
        grid = figure.subplots(num_rows, num_columns, squeeze=False)
        panels = list(grid.flat)
        for tag, axes in zip(tags, panels, strict=False):
            _draw_curve_panel(axes, tag, runs, smoothing)
        for axes in panels[len(tags) :]:
            axes.remove()
        for axes in panels[max(0, len(tags) - num_columns) : len(tags)]:
            axes.set_xlabel('iteration')
        if has_legend:
            figure.legend(handles=handles, loc='outside lower center', ncols=min(4, len(handles)), frameon=False)
    return figure


def _draw_curve_panel(axes: Axes, tag: str, runs: Mapping[str, Mapping[str, Series]], smoothing: float) -> None:
    all_values, title = [], short_name(tag)
    if tag.startswith(_METRICS):  # there are few validations, so their average would lag far behind
        title, smoothing = tag.removeprefix(_METRICS), 0.0
    for index, run in enumerate(runs.values()):
        if tag not in run:
            continue
        style, steps, values = line_style(index), run[tag].steps, np.atleast_2d(run[tag].values)
        finite = np.isfinite(values)
        all_values.append(values[finite])
        averages = np.array([smooth(row, smoothing) for row in values])  # (runs, n)
        all_finite = finite.all(axis=0)
        if len(values) > 1:
            axes.fill_between(
                steps, averages.min(axis=0), averages.max(axis=0), color=style['color'], linewidth=0, alpha=0.2
            )
        elif smoothing > 0:
            axes.plot(steps, np.where(finite, values, np.nan)[0], color=style['color'], linewidth=0.5, alpha=0.3)
        # A single value does not form a line, so show it with a marker.
        marker = '.' if all_finite.sum() == 1 else None
        axes.plot(steps, averages.mean(axis=0), **style, linewidth=1.1, marker=marker)
        non_finite_steps = steps[~all_finite]
        axes.plot(
            non_finite_steps,
            np.full(len(non_finite_steps), 0.96),  # NaN and inf have no y position, so mark them near the top
            color=style['color'],
            marker='x',
            markersize=4,
            markeredgewidth=0.6,
            linestyle='none',
            transform=axes.get_xaxis_transform(),
        )
    if is_wide(np.concatenate(all_values)):
        axes.set_yscale('log')
    axes.set_title(as_label(title), pad=3)
    axes.xaxis.set_major_locator(MaxNLocator(5, integer=True))
    axes.xaxis.set_major_formatter(EngFormatter(sep=''))
    axes.grid(True)
    axes.spines[['top', 'right']].set_visible(False)


def is_wide(values: np.ndarray) -> bool:
    """Return True if the values need a log axis, i.e., they are positive and span more than two orders of magnitude."""
    return len(values) > 0 and values.min() > 0 and values.max() / values.min() > _LOG_RANGE


def draw_tradeoff(points: Mapping[str, tuple[float, float]], x: MetricEntry, y: MetricEntry) -> Figure:
    """Plot metric ``y`` against metric ``x`` (e.g., LPIPS against PSNR), with one point per evaluated method.

    All values must be finite. Points labeled ``NAME@ITER`` are treated as checkpoints of the training run ``NAME`` and
    are connected by a line in iteration order.
    """
    runs: dict[str, list[tuple[Checkpoint, tuple[float, float]]]] = defaultdict(list)
    for name, point in points.items():
        checkpoint = parse_checkpoint(name)
        runs[checkpoint.run].append((checkpoint, point))
    large = len(points) > _MAX_SMALL_PLOT
    with figure_style():
        figure = new_figure(3.6 if large else 2.8, WIDTH if large else WIDTH / 2)
        figure.set_layout_engine('constrained')
        axes = figure.subplots()
        labels = []
        for index, members in enumerate(runs.values()):
            members.sort(key=lambda member: member[0].iteration or 0)
            color, marker = COLORS[index % len(COLORS)], MARKERS[index % len(MARKERS)]
            places = [point for _, point in members]
            axes.plot(*zip(*places, strict=True), color=color, marker=marker, markersize=4.5, linewidth=0.9)
            for number, (checkpoint, point) in enumerate(members):
                is_last = number == len(members) - 1
                labels.append((as_label(_label(checkpoint, is_last)), color, point))
        for metric, axis in ((x, axes.xaxis), (y, axes.yaxis)):
            arrow = '↑' if metric['direction'] == 'higher' else '↓'
            axis.set_label_text(f'{metric["label"]}{" [" + metric["unit"] + "]" if metric["unit"] else ""} {arrow}')
            axis.set_major_locator(MaxNLocator(6))
        axes.margins(0.2)  # room for labels
        low, high = axes.get_ylim()  # add room for the "better" arrow
        room = 0.15 * (high - low)
        axes.set_ylim((low, high + room) if y['direction'] == 'higher' else (low - room, high))
        axes.grid(True)
        axes.set_axisbelow(True)
        axes.spines[['top', 'right']].set_visible(False)
        figure.draw_without_rendering()  # label placement needs the final layout
        corner = _mark_better_corner(axes, x, y)
        lines = [np.array([point for _, point in members]) for members in runs.values()]
        _place_labels(axes, labels, lines, corner)
    return figure


def _label(checkpoint: Checkpoint, is_last: bool) -> str:
    """Return the label for a checkpoint in the tradeoff plot.

    The label is the iteration number. The last checkpoint of each run is also labeled with the run name.
    """
    if checkpoint.iteration is None:
        return checkpoint.run
    iteration = EngFormatter(sep='')(checkpoint.iteration) if checkpoint.iteration >= 1 else f'{checkpoint.iteration:g}'
    return f'{checkpoint.run} {iteration}' if is_last else iteration


def _mark_better_corner(axes: Axes, x: MetricEntry, y: MetricEntry) -> _Extent:
    """Draw an arrow that points to the corner where both metrics are best, and return its bounding box."""
    x_end, y_end = (float(metric['direction'] == 'higher') for metric in (x, y))
    inwards = (1 - 2 * x_end, 1 - 2 * y_end)
    text = axes.annotate(
        'better',
        xy=(x_end + 0.01 * inwards[0], y_end + 0.01 * inwards[1]),
        xytext=(36 * inwards[0], 16 * inwards[1]),
        xycoords='axes fraction',
        textcoords='offset points',
        ha='center',
        va='center',
        fontsize=SMALL_FONT_SIZE,
        color='0.4',
        arrowprops={'arrowstyle': '->', 'color': '0.4', 'linewidth': 0.8, 'shrinkA': 0, 'shrinkB': 0},
    )
    text.set_in_layout(False)
    return text.get_window_extent().extents


def _place_labels(
    axes: Axes,
    labels: Sequence[tuple[str, str, tuple[float, float]]],
    lines: Sequence[np.ndarray],
    corner: _Extent,
) -> None:
    """Draw a label next to each data point, minimizing overlap with other plot elements."""
    to_pixels = axes.transData.transform
    unit = axes.get_figure(root=True).dpi / 72  # type: ignore[union-attr]
    taken: list[_Extent] = [corner]
    for line in lines:
        pixels = to_pixels(line)
        for start, end in itertools.pairwise(pixels):
            taken += [_around(place, unit) for place in np.linspace(start, end, 30)]
        taken += [_around(place, 4 * unit) for place in pixels]
    for text, color, point in labels:
        label = axes.annotate(
            text,
            point,
            textcoords='offset points',
            xytext=(0, 0),
            ha='center',
            va='center',
            fontsize=SMALL_FONT_SIZE,
            color=color,
            arrowprops={'arrowstyle': '-', 'color': color, 'linewidth': 0.5, 'shrinkA': 0, 'shrinkB': 3},
        )
        label.set_in_layout(False)
        extent = Text.get_window_extent(label)  # only the text, without the leader line
        size = (extent.width / unit, extent.height / unit)
        offset = choose_offset(
            to_pixels(point) / unit, size, np.array(taken) / unit, np.array(axes.bbox.extents) / unit
        )
        label.set_position(offset)
        assert label.arrow_patch is not None
        distance = max(abs(offset[0]) - size[0] / 2, abs(offset[1]) - size[1] / 2)
        label.arrow_patch.set_visible(distance > _GAPS[1])  # labels close to their points need no leader line
        center, half = to_pixels(point) + np.array(offset) * unit, np.array(size) * unit / 2
        taken.append((*(center - half), *(center + half)))


def _around(place: np.ndarray, half: float) -> _Extent:
    return place[0] - half, place[1] - half, place[0] + half, place[1] + half


def choose_offset(
    point: np.ndarray, size: tuple[float, float], taken: np.ndarray, bounds: np.ndarray
) -> tuple[float, float]:
    """Choose the label position that overlaps least with other plot elements.

    Args:
        point: Coordinates of the data point to label.
        size: Width and height of the label.
        taken: Bounding boxes to avoid, as an (n, 4) array in (left, bottom, right, top) format.
        bounds: Bounding box that the label should stay within.

    Returns:
        The (x, y) offset from the data point to the label center. In case of a tie, the first candidate is used.
    """
    best, least = (0.0, 0.0), math.inf
    for gap in _GAPS:
        for x_side, y_side in ((1, 0), (1, 1), (1, -1), (0, 1), (0, -1), (-1, 0), (-1, 1), (-1, -1)):
            reach = gap if x_side == 0 or y_side == 0 else gap * 0.6
            offset = (x_side * (reach + size[0] / 2), y_side * (reach + size[1] / 2))
            center = point + offset
            extent = np.concatenate([center - np.array(size) / 2, center + np.array(size) / 2])
            overlap = _overlap(extent, taken).sum() + size[0] * size[1] - _overlap(extent, bounds[None]).sum()
            if overlap < least - 1e-6:
                best, least = offset, overlap
    return best


def _overlap(extent: np.ndarray, others: np.ndarray) -> np.ndarray:
    """Compute the intersection area of a bounding box with each box in the (n, 4) array ``others``."""
    sides = np.minimum(extent[2:], others[:, 2:]) - np.maximum(extent[:2], others[:, :2])
    return np.maximum(sides, 0).prod(axis=1)
