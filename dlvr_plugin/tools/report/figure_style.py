"""Shared fonts, colors, sizes, layout helpers and file output for figures."""

import io
from collections.abc import Sequence
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any

import matplotlib
import numpy as np
from matplotlib.axes import Axes
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.figure import Figure
from matplotlib.mathtext import MathTextParser
from matplotlib.text import Text

from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.tools.report.figure_files import check_suffix
from dlvr_plugin.tools.report.table_formats import MATH

WIDTH = 7.0
"""Figure width in inches, spanning both columns of a paper."""

COLORS = ('#0072B2', '#D55E00', '#009E73', '#CC79A7', '#E69F00', '#56B4E9', '#000000')
"""Colorblind-safe Okabe-Ito palette, without the yellow, which is hard to see on white paper."""

MARKERS = ('o', 's', '^', 'D', 'v', 'P')  # one fewer than COLORS, so that color and marker pairs rarely repeat
FONT_SIZE, SMALL_FONT_SIZE, _MIN_FONT_SIZE = 8.0, 7.0, 5.0

_LINE_STYLES = ('-', '--', '-.', ':')
_STYLE: dict[Any, Any] = {  # the type of the rcParams keys differs between matplotlib versions
    'font.family': 'DejaVu Sans',  # bundled with matplotlib, so figures look the same on every machine
    'font.size': FONT_SIZE,
    'axes.titlesize': FONT_SIZE,
    'axes.labelsize': FONT_SIZE,
    'xtick.labelsize': SMALL_FONT_SIZE,
    'ytick.labelsize': SMALL_FONT_SIZE,
    'legend.fontsize': SMALL_FONT_SIZE,
    'axes.linewidth': 0.6,
    'xtick.major.width': 0.6,
    'ytick.major.width': 0.6,
    'xtick.major.size': 2.5,
    'ytick.major.size': 2.5,
    'axes.grid': False,
    'grid.color': '0.88',
    'grid.linewidth': 0.5,
    'pdf.fonttype': 42,  # TrueType, because publishers reject Type 3 fonts
}


def figure_style() -> AbstractContextManager[None]:
    """Return a context manager that applies the figure style without affecting other figures in the process."""
    return matplotlib.rc_context(_STYLE)


def new_figure(height: float, width: float = WIDTH) -> Figure:
    """Return an empty figure of the given size in inches, with a canvas attached so that text can be measured."""
    figure = Figure(figsize=(width, height))
    FigureCanvasAgg(figure)
    return figure


def line_style(index: int) -> dict[str, Any]:
    """Return the color and dash pattern for a plot line. The pattern changes each time the color cycle repeats."""
    return {
        'color': COLORS[index % len(COLORS)],
        'linestyle': _LINE_STYLES[index // len(COLORS) % len(_LINE_STYLES)],
    }


def add_panel(figure: Figure, left: float, top: float, width: float, height: float) -> Axes:
    """Add axes without ticks to a figure. The position is given in inches from the top-left corner."""
    total_width, total_height = figure.get_size_inches()
    axes = figure.add_axes(
        (left / total_width, 1 - (top + height) / total_height, width / total_width, height / total_height)
    )
    axes.set(xticks=[], yticks=[])
    return axes


def show_image(axes: Axes, image: np.ndarray, *, interpolation: str = 'auto') -> None:
    """Fill the axes with a uint8 BGR image of shape (h, w, 3)."""
    axes.imshow(image[..., ::-1], interpolation=interpolation, aspect='auto')
    axes.set(xticks=[], yticks=[])
    axes.spines[:].set_visible(False)


def draw_edge(axes: Axes, color: str, width: float) -> None:
    """Draw a border around the axes, ``width`` points wide."""
    axes.spines[:].set(visible=True, color=color, linewidth=width)


def as_label(name: str) -> str:
    """Escape the dollar signs in a name, unless they enclose math that Matplotlib can typeset."""
    if '$' in name and '$' not in MATH.sub('', name):
        with suppress(ValueError, RecursionError):
            MathTextParser('path').parse(name)
            return name
    return name.replace('$', r'\$')


def add_text(figure: Figure, x: float, y: float, text: str, **properties: Any) -> Text:
    """Add text at (x, y), measured in inches from the top-left corner. The default alignment is top center."""
    width, height = figure.get_size_inches()
    return figure.text(x / width, 1 - y / height, as_label(text), **{'ha': 'center', 'va': 'top', **properties})


def fit_texts(texts: Sequence[Text], width: float) -> float:
    """Reduce the font size of each label until it fits in ``width`` inches, and return the largest width in inches.

    Labels that are still too wide at the minimum font size are truncated.
    """
    widths = [0.0]
    for text in texts:
        figure = text.get_figure(root=True)
        assert figure is not None
        room = width * figure.dpi
        if (measured := _measure(text)) > room:
            text.set_fontsize(max(_MIN_FONT_SIZE, 0.97 * room / measured * float(text.get_fontsize())))
        content = text.get_text()
        while len(content) > 1 and _measure(text) > room:
            content = content[:-1]
            text.set_text(f'{content.rstrip()}…')
        widths.append(_measure(text) / figure.dpi)
    return max(widths)


def _measure(text: Text) -> float:
    """Return the rendered length of a horizontal or vertical text label, in pixels."""
    extent = text.get_window_extent()
    return extent.height if text.get_rotation() == 90 else extent.width


def save_figure(figure: Figure, path: Path, dpi: int = 300, *, keep_aside: bool = False) -> list[Path]:
    """Save a figure as PNG or PDF, and return the saved paths. The output is byte-for-byte reproducible.

    If ``path`` has no extension, both formats are written. ``dpi`` also applies to images embedded in the PDF file. See
    ``write_outputs`` for ``keep_aside``.

    Raises:
        InvalidValueError: If the extension is not supported.
        FileExistsError: If the output file already exists and is not a previously saved figure.
        OSError: If a file cannot be written.
    """
    contents = {}
    for target in check_suffix(path):
        suffix = target.suffix.lower()
        content = io.BytesIO()
        with figure_style():
            metadata = {'CreationDate': None} if suffix == '.pdf' else None
            figure.savefig(content, format=suffix[1:], dpi=dpi, metadata=metadata)  # type: ignore[arg-type]
        contents[target] = content.getvalue()
    write_outputs(contents, keep_aside=keep_aside)
    return list(contents)
