"""Rendering of the HTML report, which combines the template, scripts and data into a single file."""

import html
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.tools.report.tradeoff import Pair, list_findings
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation

MARK = '<meta name="generator" content="dlvr report">'

_PARTS = Path(__file__).with_name('page')
_SCRIPTS = ('helpers.js', 'table.js', 'viewer.js', 'wipe.js', 'player.js', 'profile.js', 'curves.js', 'page.js')
_STYLES = ('base.css', 'viewer.css', 'page.css')


def describe_frames(
    num_frames: int, num_bytes: int, image_format: ImageFormat, quality: int, *, is_input_enlarged: bool = False
) -> str:
    """Return the footer text that lists the number, total size and image format of the frames."""
    kind = (
        'lossless PNG, identical to the evaluated frames'
        if image_format == 'png'
        else f'{image_format.upper()} at quality {quality}, compressed after the metrics were computed'
    )
    upscaled = '; the input is upscaled with bicubic interpolation' if is_input_enlarged else ''
    return f'{num_frames} frames, {num_bytes / 1e6:.1f} MB ({kind}{upscaled})'


def collect_data(
    evaluation: Evaluation,
    names: Sequence[str],
    urls: Mapping[str, Sequence[Sequence[str]]],
    frame_rate: float,
    pairs: Sequence[Pair],
) -> dict[str, Any]:
    """Build the JSON-serializable data to embed in the HTML report.

    The ``methods`` lists contain the evaluated methods, followed by the input and ground-truth videos. The metric
    values of the input and ground truth are set to None.
    """
    methods = list(evaluation['methods'].values())
    results = [*methods, *[None] * (len(names) - len(methods))]
    return {
        'metrics': [{'name': name, **metric} for name, metric in evaluation['metrics'].items()],
        'methods': [
            {'name': name, 'mean': result and result['mean'], 'intervals': result and result['intervals']}
            for name, result in zip(names, results, strict=True)
        ],
        'first_shown': [names.index(name) for name in reversed(pairs[0])] if pairs else [0, min(1, len(names) - 1)],
        'num_clips': len(evaluation['clips']),
        'clips': [
            {
                'name': clip,
                'size': evaluation['clips'][clip]['size'],
                'frames': evaluation['clips'][clip]['frames'],
                'frame_rate': evaluation['clips'][clip]['frame_rate'] or frame_rate,
                'methods': [
                    {
                        'urls': urls[clip][index],
                        'mean': result and result['clips'][clip]['mean'],
                        'values': result and result['clips'][clip]['frames'],
                    }
                    for index, result in enumerate(results)
                ],
            }
            for clip in urls
        ],
    }


def build_page(
    title: str, evaluation: Evaluation, data: dict[str, Any], frames: str, pairs: Sequence[Pair] = ()
) -> str:
    """Render the HTML report, escaping all user-provided text."""
    parts = {
        'mark': MARK,
        'title': html.escape(title),
        'summary': html.escape(_summarize(evaluation)),
        'findings': ''.join(f'<p class="finding">{html.escape(text)}</p>' for text in list_findings(evaluation, pairs)),
        'protocol': _list_entries({key.replace('_', ' '): value for key, value in evaluation['protocol'].items()}),
        'versions': _list_entries(evaluation['versions']),
        'frames': html.escape(frames),
        'style': read_parts(_STYLES),
        'script': read_parts(_SCRIPTS),
        'data': data_for_page(data),
    }
    return fill_template('page.html', parts)


def fill_template(name: str, parts: Mapping[str, str], folder: Path = _PARTS) -> str:
    """Load the template file ``name`` and replace each ``{{key}}`` placeholder with ``parts[key]``."""
    return re.sub(r'{{(\w+)}}', lambda match: parts[match[1]], read_parts([name], folder))


def read_parts(names: Iterable[str], folder: Path = _PARTS) -> str:
    """Read and concatenate asset files from ``folder``, which defaults to the HTML report's asset directory."""
    return '\n'.join((folder / name).read_text(encoding='utf-8') for name in names)


def data_for_page(data: Any) -> str:
    """Serialize data as JSON for embedding in a ``<script>`` tag, escaping "<" so that strings cannot close the tag."""
    return format_json(data).replace('<', '\\u003c')


def _summarize(evaluation: Evaluation) -> str:
    counts = {
        'method': len(evaluation['methods']),
        'clip': len(evaluation['clips']),
        'frame': sum(len(clip['frames']) for clip in evaluation['clips'].values()),
    }
    texts = [f'{count} {name}{"" if count == 1 else "s"}' for name, count in counts.items()]
    return ', '.join(texts if 'gt_root' in evaluation else [*texts, 'no ground truth'])


def _list_entries(entries: Mapping[str, Any]) -> str:
    """Format a mapping as the items of an HTML description list."""
    return ''.join(f'<dt>{html.escape(key)}</dt><dd>{html.escape(str(value))}</dd>' for key, value in entries.items())
