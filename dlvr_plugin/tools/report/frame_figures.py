"""Figures that compare frames: side-by-side crops, temporal profiles and optical flow maps.

All images are uint8 BGR arrays of shape (h, w, 3). Dicts of images are keyed by method name. If the ground truth is
included, it must be the last item.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

import cv2
import numpy as np
from matplotlib.axes import Axes
from matplotlib.cm import ScalarMappable
from matplotlib.colors import Normalize
from matplotlib.figure import Figure
from matplotlib.patches import Rectangle
from matplotlib.patheffects import withStroke
from matplotlib.ticker import MaxNLocator

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.metrics.frames import to_grey
from dlvr_plugin.metrics.tof import farneback_flow
from dlvr_plugin.tools.report.figure_style import (
    COLORS,
    SMALL_FONT_SIZE,
    WIDTH,
    add_panel,
    add_text,
    draw_edge,
    figure_style,
    fit_texts,
    new_figure,
    show_image,
)

Zoom = Literal['nearest', 'bicubic']
# Inches.
_MARGIN, _GAP, _TEXT_GAP, _TEXT_LINE, _SMALL_LINE = 0.03, 0.05, 0.03, 0.17, 0.13
_PROFILE_REFERENCE, _PROFILE_LABEL, _LEGEND_HEIGHT = 1.7, 0.9, 0.6
_PROFILE_ASPECT = 0.5  # maximum height / width of a temporal profile below a crop
_REFERENCE_SHARE = 0.4  # target fraction of the figure width for the reference frame
_LINE_COLOR = COLORS[0]
_HEAT = 'inferno'
# Lower bounds for the color scales, in pixels. Static regions show a few hundredths of a pixel of flow noise, which
# should not be visible.
_MIN_LENGTH, _MIN_DIFFERENCE = 0.5, 0.01
_BOX_COLORS = tuple(COLORS[index] for index in (1, 2, 4, 3, 5))


def color_flow(flow: np.ndarray, max_length: float) -> np.ndarray:
    """Convert optical flow to a color image, using ``mmcv.flow2rgb`` if mmcv is installed and an HSV wheel otherwise.

    The positive magnitude of ``max_length`` pixels maps to full saturation. Larger magnitudes are clipped.

    Returns:
        A uint8 RGB image of shape (h, w, 3). Static regions are white.
    """
    length = np.linalg.norm(flow, axis=-1, keepdims=True)
    unit = flow / np.maximum(length, max_length)
    try:
        from mmcv import flow2rgb  # imported lazily because it takes seconds
    except ImportError:
        return _color_by_hsv(unit)
    # mmcv normalizes by the longest vector in the image, so append a temporary row of unit vectors to fix the scale.
    # The real vectors are kept just below 1, because mmcv darkens any vector that rounds to more than 1.
    longest = np.broadcast_to(np.array([1, 0], np.float32), (1, unit.shape[1], 2))
    colors = flow2rgb(np.concatenate([unit * 0.9999, longest]))[:-1]
    return np.round(colors * 255).astype(np.uint8)


def draw_color_wheel(size: int) -> np.ndarray:
    """Draw the flow color wheel as a uint8 RGB image of shape (size, size, 3).

    Each pixel has the color of the flow vector from the center to that pixel. The rim corresponds to the maximum
    magnitude, and the area outside the wheel is white.
    """
    side = np.linspace(-1, 1, size, dtype=np.float32)
    flow = np.stack(np.meshgrid(side, side), axis=-1)
    wheel = color_flow(flow, 1.0)
    wheel[np.linalg.norm(flow, axis=-1) > 1] = 255
    return wheel


def _color_by_hsv(unit: np.ndarray) -> np.ndarray:
    """Convert normalized flow (magnitude at most 1) to RGB with an HSV color wheel."""
    hue = np.degrees(np.arctan2(unit[..., 1], unit[..., 0])) % 360
    saturation = np.minimum(np.linalg.norm(unit, axis=-1), 1)
    hsv = np.stack([hue, saturation, np.ones_like(hue)], axis=-1).astype(np.float32)
    return np.round(cv2.cvtColor(hsv, cv2.COLOR_HSV2RGB) * 255).astype(np.uint8)


class Box(NamedTuple):
    """A rectangular region of a frame, in pixels."""

    top: int
    left: int
    height: int
    width: int

    def cut(self, image: np.ndarray) -> np.ndarray:
        """Crop the image to this box."""
        return image[self.top : self.top + self.height, self.left : self.left + self.width]


@dataclass(frozen=True)
class Line:
    """A horizontal or vertical line segment in a frame, from pixel ``start`` (inclusive) to ``stop`` (exclusive)."""

    axis: Literal['row', 'column']
    position: int
    start: int
    stop: int

    def cut(self, image: np.ndarray) -> np.ndarray:
        """Return the pixels of ``image`` along this line segment as an (n, 3) array."""
        whole = image[self.position] if self.axis == 'row' else image[:, self.position]
        return whole[self.start : self.stop]

    def draw(self, axes: Axes) -> None:
        """Draw this segment as a dotted line on axes that show the full frame."""
        along, across = (self.start, self.stop - 1), (self.position, self.position)
        x, y = (along, across) if self.axis == 'row' else (across, along)
        outline = [withStroke(linewidth=2.2, foreground='white')]
        axes.plot(x, y, color=_LINE_COLOR, linestyle=(0, (1, 1)), linewidth=1.4, path_effects=outline)


def temporal_profile(frames: Iterable[np.ndarray], line: Line) -> np.ndarray:
    """Stack the pixels along ``line`` from all frames into a (T, n, 3) image, with time on the vertical axis."""
    return np.stack([line.cut(frame) for frame in frames])


@dataclass(frozen=True)
class _Panel:
    """A single panel of the crop comparison figure, showing either an image crop or its temporal profile."""

    box: Box
    color: str
    is_profile: bool
    aspect: float  # height / width


@dataclass(frozen=True)
class _CropGrid:
    """Layout of the crop comparison figure: a full reference frame next to a grid with one cell per method.

    The reference frame and the grid have the same height.
    """

    num_columns: int
    crop_width: float
    block_height: float  # without the label
    label_height: float
    reference_size: tuple[float, float]  # width and height

    @classmethod
    def fit(cls, num_methods: int, panels: Sequence[_Panel], frame_aspect: float, label_height: float) -> '_CropGrid':
        """Compute the layout, choosing the number of rows that brings the reference frame closest to its ideal size."""
        grids = []
        for num_lines in range(1, num_methods + 1):
            num_columns = math.ceil(num_methods / num_lines)
            room = WIDTH - 2 * _MARGIN - (num_columns + 1) * _GAP
            gaps = num_lines * (len(panels) - 1) * _GAP + (num_lines - 1) * (label_height + _GAP)
            aspect = sum(panel.aspect for panel in panels)
            # Equal heights on both sides: frame_aspect * (room - columns * crop) = lines * aspect * crop + gaps.
            crop = (frame_aspect * room - gaps) / (num_lines * aspect + frame_aspect * num_columns)
            width = room - num_columns * crop
            block = aspect * crop + (len(panels) - 1) * _GAP
            grids.append(cls(num_columns, crop, block, label_height, (width, width * frame_aspect)))
        usable = [grid for grid in grids if grid.crop_width > 0]
        if not usable:
            raise InvalidValueError(
                'Failed to fit the crops into one figure: there are too many crop boxes, or they are too tall. '
                'Use fewer or wider crop boxes.'
            )
        return min(usable, key=lambda grid: abs(grid.reference_size[0] / WIDTH - _REFERENCE_SHARE))

    def corner(self, index: int) -> tuple[float, float]:
        """Return the (left, top) coordinates of the grid cell for the method at ``index``."""
        line, column = divmod(index, self.num_columns)
        left = _MARGIN + self.reference_size[0] + 2 * _GAP + column * (self.crop_width + _GAP)
        return left, _MARGIN + line * (self.block_height + self.label_height + _GAP)


def draw_crops(
    frames: Mapping[str, np.ndarray],
    boxes: Sequence[Box],
    *,
    caption: str,
    notes: Mapping[str, str] | None = None,
    profiles: Mapping[str, np.ndarray] | None = None,
    profile_row: int = 0,
    zoom: Zoom = 'nearest',
) -> Figure:
    """Draw a figure that compares zoomed-in crops from each method, next to a full frame showing the crop locations.

    Args:
        frames: One frame per method. The last frame (the ground truth, if available) is also shown in full.
        boxes: The regions to crop.
        caption: Text displayed below the full frame.
        notes: Text displayed below each method's name.
        profiles: One full-width temporal profile of shape (T, w, 3) per method, to be cropped to each box's columns.
        profile_row: The pixel row from which the temporal profiles were sampled.
        zoom: Interpolation mode for the crops.

    Raises:
        InvalidValueError: If the boxes do not fit in one figure.
    """
    reference = list(frames.values())[-1]
    panels = _plan_panels(boxes, len(next(iter(profiles.values()))) if profiles else 0, profile_row)
    label_height = _TEXT_LINE + (_SMALL_LINE if notes else 0)
    grid = _CropGrid.fit(len(frames), panels, reference.shape[0] / reference.shape[1], label_height)
    lines = math.ceil(len(frames) / grid.num_columns)
    with figure_style():
        figure = new_figure(grid.corner(lines * grid.num_columns)[1] - _GAP + _MARGIN)
        _draw_reference(figure, grid.reference_size, reference, panels, profile_row)
        below = _MARGIN + grid.reference_size[1] + _TEXT_GAP
        width = grid.reference_size[0]
        fit_texts([add_text(figure, _MARGIN + width / 2, below, caption)], width)
        names, seconds = [], []
        for index, (name, frame) in enumerate(frames.items()):
            left, top = grid.corner(index)
            x, y = left + grid.crop_width / 2, top + grid.block_height + _TEXT_GAP
            for panel in panels:
                box, image = panel.box, frame
                if profiles and panel.is_profile:
                    image = profiles[name]
                    box = box._replace(top=0, height=len(image))  # same columns, all frames
                axes = add_panel(figure, left, top, grid.crop_width, grid.crop_width * panel.aspect)
                show_image(axes, box.cut(image), interpolation=zoom)
                draw_edge(axes, panel.color, 1.2)
                top += grid.crop_width * panel.aspect + _GAP
            names.append(add_text(figure, x, y, name))
            if notes:
                seconds.append(add_text(figure, x, y + _SMALL_LINE, notes.get(name, ''), fontsize=SMALL_FONT_SIZE))
        fit_texts(names, grid.crop_width)
        fit_texts(seconds, grid.crop_width)
    return figure


def _plan_panels(boxes: Sequence[Box], num_frames: int, row: int) -> list[_Panel]:
    """Return the panels to draw for each method in the crop comparison figure, from top to bottom.

    There is one image panel per crop box. If ``num_frames`` is nonzero, a temporal profile panel is added for each box
    that intersects the pixel row ``row``.
    """
    panels = []
    for index, box in enumerate(boxes):
        color = _BOX_COLORS[index % len(_BOX_COLORS)]
        panels.append(_Panel(box, color, False, box.height / box.width))
        if num_frames and box.top <= row < box.top + box.height:
            panels.append(_Panel(box, color, True, min(_PROFILE_ASPECT, num_frames / box.width)))
    return panels


def _draw_reference(
    figure: Figure, size: tuple[float, float], frame: np.ndarray, panels: Sequence[_Panel], row: int
) -> None:
    axes = add_panel(figure, _MARGIN, _MARGIN, *size)
    show_image(axes, frame)
    for panel in panels:
        box = panel.box
        if panel.is_profile:
            Line('row', row, box.left, box.left + box.width).draw(axes)
        else:
            corner = (box.left - 0.5, box.top - 0.5)  # pixel centers are at integer coordinates
            axes.add_patch(Rectangle(corner, box.width, box.height, fill=False, color=panel.color, linewidth=1.4))


def draw_profiles(reference: np.ndarray, line: Line, profiles: Mapping[str, np.ndarray], *, caption: str) -> Figure:
    """Draw (T, n, 3) temporal profiles stacked vertically, next to a thumbnail that marks the sampled line."""
    num_frames, num_pixels = next(iter(profiles.values())).shape[:2]
    height = _PROFILE_REFERENCE * reference.shape[0] / reference.shape[1]
    with figure_style():
        figure = new_figure(1)
        labels = [add_text(figure, 0, 0, name, ha='right', va='center') for name in profiles]
        left = _MARGIN + _PROFILE_REFERENCE + fit_texts(labels, _PROFILE_LABEL) + 4 * _GAP
        width = WIDTH - left - _MARGIN
        # Keep pixels square if the strips remain legible. Together, the strips are at least as tall as the thumbnail.
        strip = min(max(width * num_frames / num_pixels, 0.35), 1.2)
        strip = max(strip, (height - (len(profiles) - 1) * _GAP) / len(profiles))
        bottom = _MARGIN + len(profiles) * (strip + _GAP) - _GAP
        total = max(bottom, _MARGIN + height) + _TEXT_LINE + _MARGIN
        figure.set_size_inches(WIDTH, total)
        axes = add_panel(figure, _MARGIN, _MARGIN, _PROFILE_REFERENCE, height)
        show_image(axes, reference)
        line.draw(axes)
        text = add_text(figure, _MARGIN + _PROFILE_REFERENCE / 2, _MARGIN + height + _TEXT_GAP, caption)
        fit_texts([text], _PROFILE_REFERENCE)
        for index, (label, profile) in enumerate(zip(labels, profiles.values(), strict=True)):
            top = _MARGIN + index * (strip + _GAP)
            show_image(add_panel(figure, left, top, width, strip), profile)
            label.set_position(((left - _GAP) / WIDTH, 1 - (top + strip / 2) / total))
        axis = 'x' if line.axis == 'row' else 'y'
        note = f'{axis} = {line.start} … {line.stop - 1} →      t: {num_frames} frames ↓'
        add_text(figure, left + width / 2, bottom + _TEXT_GAP, note, fontsize=SMALL_FONT_SIZE)
    return figure


def flow_of(pair: tuple[np.ndarray, np.ndarray]) -> np.ndarray:
    """Compute the optical flow (h, w, 2) between two frames, in pixels."""
    previous, current = map(to_grey, pair)
    return farneback_flow(previous, current)


def flow_difference(flow: np.ndarray, reference: np.ndarray) -> np.ndarray:
    """Return the (h, w) endpoint error between two flow fields. Its mean is the temporal optical flow (tOF) metric."""
    return np.linalg.norm(flow - reference, axis=-1)


def draw_flow_maps(
    pairs: Mapping[str, tuple[np.ndarray, np.ndarray]], *, caption: str, max_length: float | None = None
) -> Figure:
    """Visualize the optical flow of each method and compare it with the ground-truth flow.

    Each row shows one method's output frame, its flow, the ground-truth flow and the endpoint error.

    Args:
        pairs: A (previous frame, current frame) tuple per method, with the ground truth last.
        caption: The figure caption.
        max_length: Flow magnitude, in pixels, that maps to full saturation. Defaults to the 99th percentile of the
            ground-truth flow magnitudes.
    """
    flows = {name: flow_of(pair) for name, pair in pairs.items()}
    gt_flow = flows.pop(list(flows)[-1])
    differences = {name: flow_difference(flow, gt_flow) for name, flow in flows.items()}
    if max_length is None:
        max_length = _scale_of(np.linalg.norm(gt_flow, axis=-1), _MIN_LENGTH)
    max_difference = _scale_of(np.stack(list(differences.values())), _MIN_DIFFERENCE)
    frame_height, frame_width = gt_flow.shape[:2]
    left = _MARGIN + _TEXT_LINE
    width = (WIDTH - left - _MARGIN - 3 * _GAP) / 4
    height = width * frame_height / frame_width
    lefts = [left + column * (width + _GAP) for column in range(4)]
    top = _MARGIN + _TEXT_LINE
    with figure_style():
        figure = new_figure(top + len(flows) * (height + _TEXT_LINE) + _LEGEND_HEIGHT + _MARGIN)
        titles = (caption, 'flow', 'ground-truth flow', 'difference')
        fit_texts(
            [add_text(figure, x + width / 2, _MARGIN, text) for x, text in zip(lefts, titles, strict=True)], width
        )
        labels = []
        for name, flow in flows.items():
            images = (pairs[name][1], *(color_flow(part, max_length)[..., ::-1] for part in (flow, gt_flow)))
            for x, image in zip(lefts, images, strict=False):
                axes = add_panel(figure, x, top, width, height)
                show_image(axes, image)
                draw_edge(axes, '0.5', 0.5)  # static regions are white and would blend into the page
            axes = add_panel(figure, lefts[3], top, width, height)
            axes.imshow(differences[name], cmap=_HEAT, vmin=0, vmax=max_difference, aspect='auto')
            draw_edge(axes, '0.5', 0.5)
            mean = f'mean (tOF) {differences[name].mean():.3f}'
            add_text(figure, lefts[3] + width / 2, top + height + _TEXT_GAP, mean, fontsize=SMALL_FONT_SIZE)
            labels.append(add_text(figure, _MARGIN, top + height / 2, name, rotation=90, ha='left', va='center'))
            top += height + _TEXT_LINE
        fit_texts(labels, height)
        _draw_flow_legend(figure, top + _GAP, lefts[1] + width + _GAP / 2, max_length)
        _draw_heat_legend(figure, top + _GAP, lefts[3], width, max_difference)
    return figure


def _scale_of(lengths: np.ndarray, minimum: float) -> float:
    """Return the upper limit of a color scale: the 99th percentile of the magnitudes, but at least ``minimum``."""
    return max(float(np.percentile(lengths, 99)), minimum)


def _draw_flow_legend(figure: Figure, top: float, center: float, max_length: float) -> None:
    """Draw the color wheel with a label that gives the flow magnitude at its rim."""
    size = _LEGEND_HEIGHT - _GAP
    axes = add_panel(figure, center - size, top, size, size)
    show_image(axes, draw_color_wheel(401)[..., ::-1])
    text = f'rim: {max_length:.2g} pixels/frame\nor more'
    add_text(figure, center + _GAP, top + size / 2, text, ha='left', va='center', fontsize=SMALL_FONT_SIZE)


def _draw_heat_legend(figure: Figure, top: float, left: float, width: float, max_difference: float) -> None:
    axes = add_panel(figure, left + 0.1 * width, top, 0.8 * width, 0.08)
    colors = ScalarMappable(Normalize(0, max_difference), _HEAT)
    bar = figure.colorbar(colors, cax=axes, orientation='horizontal', extend='max')
    bar.locator = MaxNLocator(4)
    bar.set_label('pixels/frame', fontsize=SMALL_FONT_SIZE, labelpad=1)
