"""HTML preview that compares frames before and after restoration."""

import html
from collections.abc import Sequence
from pathlib import Path

from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.tools.report.report_page import data_for_page, fill_template, read_parts
from dlvr_plugin.tools.restoration.preview import MARK, PAGE, PreviewFrame

_SCRIPTS = ('helpers.js', 'viewer.js', 'wipe.js', 'preview.js')
_STYLES = ('base.css', 'viewer.css')


def write_preview_page(frames: Sequence[PreviewFrame], *, title: str) -> Path:
    """Write ``index.html`` to the folder that contains the preview images, and return its path."""
    parts = {
        'mark': MARK,
        'title': html.escape(title),
        'before': 'original'
        if frames[0].factor == 1
        else f'{"up" if frames[0].factor > 1 else "down"}scaled with bicubic interpolation',
        'disk_usage': html.escape(frames[-1].disk_usage),
        'style': read_parts(_STYLES),
        'script': read_parts(_SCRIPTS),
        'data': data_for_page(
            {
                'methods': [{'name': 'before'}, {'name': 'after'}],
                'first_shown': [0, 1],
                'clips': [
                    {
                        'size': frames[0].size,
                        'frames': [f'{frame.seconds:.2f} s' for frame in frames],
                        'methods': [
                            {'urls': [frame.before.name for frame in frames]},
                            {'urls': [frame.after.name for frame in frames]},
                        ],
                    }
                ],
            }
        ),
    }
    page = frames[0].before.with_name(PAGE)
    write_atomic(page, fill_template('preview.html', parts).encode())
    return page
