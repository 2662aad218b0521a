"""HTML report of an evaluation, with a results table, a frame viewer and per-frame metric plots."""

import base64
import html
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, NamedTuple
from urllib.parse import quote

import cv2
import numpy as np

from dlvr_plugin.core.choices import ImageFormat
from dlvr_plugin.core.declarations import Range, check_fields
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_partial_folder, partial_path, write_atomic
from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
from dlvr_plugin.core.filesystem.outputs import MANIFEST, foreign_file_error, is_own_output, write_outputs
from dlvr_plugin.core.filesystem.removal import Proof, foreign_files, is_plain_file, remove_own
from dlvr_plugin.core.platforms import rename
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.tools.report.tradeoff import Pair, list_findings, parse_pair
from dlvr_plugin.tools.scoring.compared_clips import EvaluatedClips, check_remaining, choose_clips, open_all
from dlvr_plugin.tools.scoring.evaluation_file import Evaluation, read_evaluation
from dlvr_plugin.tools.scoring.intervals import estimate_method

MARK = '<meta name="generator" content="dlvr report">'
_PARTS = Path(__file__).with_name('page')
_SCRIPTS = ('helpers.js', 'table.js', 'viewer.js', 'wipe.js', 'player.js', 'profile.js', 'curves.js', 'page.js')
_STYLES = ('base.css', 'viewer.css', 'page.css')
_PAGE, _FRAMES = 'index.html', 'frames'
_LONGEST_SLUG = 100  # file names are limited to 255 bytes
_QUALITY_FLAGS = {'jpg': cv2.IMWRITE_JPEG_QUALITY, 'webp': cv2.IMWRITE_WEBP_QUALITY}
_MIME_TYPES = {'png': 'image/png', 'jpg': 'image/jpeg', 'webp': 'image/webp'}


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
    intervals = {
        name: {metric: estimate_method(evaluation, metric, name).interval for metric in evaluation['metrics']}
        for name in evaluation['methods']
    }
    return {
        'metrics': [{'name': name, **metric} for name, metric in evaluation['metrics'].items()],
        'methods': [
            {'name': name, 'mean': result and result['mean'], 'intervals': result and intervals[name]}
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


@dataclass(frozen=True)
class ReportOptions:
    """Options for the HTML report.

    Raises:
        InvalidValueError: If a value is out of range.
    """

    embed: bool = False  # embed the frames in the HTML file
    image_format: ImageFormat = 'png'  # image format of the frames; PNG is lossless
    quality: Annotated[int, Range(minimum=1, maximum=100)] = 95  # JPEG and WebP quality
    frame_rate: Annotated[float, Range(above=0, maximum=1000)] = 24.0  # fps for clips that do not specify a frame rate
    clips: Sequence[str] | None = None  # clips to include, or None for all
    title: str | None = None  # report title, or None to derive it from the evaluation's name
    # ``METHOD:REFERENCE`` pairs whose metric differences are summarized at the top of the report. The frame viewer
    # opens with the first pair.
    pairs: Sequence[str] = ()

    def __post_init__(self) -> None:
        check_fields(self)


class _Picture(NamedTuple):
    method: int
    clip: str
    path: str  # relative to the frames folder, without the extension
    image: np.ndarray


class Report(NamedTuple):
    """The path and size of a written report."""

    page: Path
    num_frames: int  # total number of images
    num_bytes: int  # total size of the HTML file and its images


def write_report(source: Path | Evaluation, out: Path, options: ReportOptions | None = None) -> Report:
    """Write the HTML report to ``out/index.html``, and save the frames next to it unless they are embedded.

    An existing report in the folder is replaced.

    Raises:
        FileExistsError: If the folder is not empty and does not contain a report.
        DataError: If the evaluation or its frames are missing or invalid.
        InvalidValueError: If a requested clip or method is not in the evaluation.
        InUseError: If another process is writing to the folder.
        OSError: If the report cannot be written.
    """
    with FolderLock(lock_inside(out), out, 'Wait for it to finish, or choose another folder with --out.'):
        return _write(source, out, options or ReportOptions())


def _write(source: Path | Evaluation, out: Path, options: ReportOptions) -> Report:
    evaluation = read_evaluation(source) if isinstance(source, Path) else source
    clips = choose_clips(evaluation, options.clips)
    pairs = [parse_pair(pair, evaluation) for pair in options.pairs]
    methods = open_all(evaluation)
    if hidden := evaluation['clips'].keys() - set(clips):  # their scores are part of the means
        check_remaining(evaluation, hidden)
    _check_folder(out)
    is_own_frame = _frames_of_report(out)
    if not options.embed and (foreign := next(foreign_files(out / _FRAMES, is_own_frame), None)):
        raise foreign_file_error(foreign)
    frames, partial = out / _FRAMES, make_partial_folder(out / _FRAMES)
    urls: dict[str, list[list[str]]] = {clip: [[] for _ in methods] for clip in clips}
    num_frames = len(methods) * sum(len(evaluation['clips'][clip]['frames']) for clip in clips)
    num_bytes = 0
    pictures = _read_pictures(evaluation, clips, methods)
    for picture in progress_bar(pictures, total=num_frames, desc='Report', unit='frame'):
        content = encode_image(picture.image, options.image_format, options.quality)
        path = f'{picture.path}.{options.image_format}'
        url = _embed(content, options) if options.embed else _save(partial, path, content)
        urls[picture.clip][picture.method].append(url)
        num_bytes += len(content) if options.embed else (partial / path).stat().st_size  # saving adds a stamp

    title = options.title or _title_of(source)
    data = collect_data(evaluation, [method.label for method in methods], urls, options.frame_rate, pairs)
    is_enlarged = any(method.scale > 1 for method in methods)
    footer = describe_frames(
        num_frames, num_bytes, options.image_format, options.quality, is_input_enlarged=is_enlarged
    )
    page = build_page(title, evaluation, data, footer, pairs).encode()
    remove_own(frames, is_own_frame)
    write_atomic(out / _PAGE, page)  # first, because the page identifies the folder as a report
    if options.embed:
        remove_own(partial)
    else:
        rename(partial, frames)
    return Report(out / _PAGE, num_frames, len(page) + (0 if options.embed else num_bytes))


def _title_of(source: Path | Evaluation) -> str:
    if not isinstance(source, Path):
        return 'Evaluation'
    name = (source if source.is_dir() else source.parent).resolve().name
    return 'Evaluation' if name == 'evaluation' else f'Evaluation {name}'


def _check_folder(out: Path) -> None:
    """Raise FileExistsError unless the folder is empty or contains a complete or partially written report."""
    names = {path.name for path in out.iterdir()}
    temporary = {partial_path(out / _FRAMES).name, partial_path(out / _PAGE).name, lock_inside(out).name}
    if not names <= temporary and not _is_report(out / _PAGE):
        raise FileExistsError(
            f'{out} is not empty and does not contain an existing report. Refusing to overwrite it. '
            'Choose another folder with --out.'
        )


def _frames_of_report(out: Path) -> Proof:
    """Return a predicate that tests whether a path is a frame image saved by a previous report in ``out``."""
    files = list(foreign_files(out / _FRAMES, lambda _: False))
    own = {path for path in files if is_own_output(path) or (path.name == MANIFEST and is_plain_file(path))}
    return own.__contains__


def _is_report(page: Path) -> bool:
    if not is_plain_file(page):
        return False
    with page.open('rb') as file:
        return MARK.encode() in file.read(1000)  # the marker is near the top, and the file may be large


def _read_pictures(
    evaluation: Evaluation, clips: Sequence[str], methods: Sequence[EvaluatedClips]
) -> Iterator[_Picture]:
    """Yield all frames, grouped by method. Raise DataError if a clip is missing or has changed since its evaluation."""
    method_slugs, clip_slugs = _slug_all([method.label for method in methods]), _slug_all(clips)
    for index, method in enumerate(methods):
        method.warn_of_mere_list(clips)
        for clip, clip_slug in zip(clips, clip_slugs, strict=True):
            method.check(clip)
            frames = _slug_all(evaluation['clips'][clip]['frames'])
            for slug, image in zip(frames, method.read_shown(clip), strict=True):
                yield _Picture(index, clip, f'{method_slugs[index]}/{clip_slug}/{slug}', image)


def _slug_all(names: Sequence[str]) -> list[str]:
    """Convert each name to a safe file name that is unique even on case-insensitive file systems."""
    slugs: dict[str, str] = {}  # keyed by the lowercase slug
    for name in names:
        plain = re.sub(r'[^A-Za-z0-9._-]+', '-', name).strip('.-')[:_LONGEST_SLUG] or 'unnamed'
        slug, number = plain, 2
        while slug.lower() in slugs:
            slug, number = f'{plain}-{number}', number + 1
        slugs[slug.lower()] = slug
    return list(slugs.values())


def encode_image(image: np.ndarray, image_format: ImageFormat, quality: int) -> bytes:
    """Encode a uint8 BGR image of shape (h, w, 3) in the given format, and return the bytes.

    Raises:
        InvalidValueError: If the format does not support images of this size.
    """
    flag = _QUALITY_FLAGS.get(image_format)
    done, content = cv2.imencode(f'.{image_format}', image, [flag, quality] if flag else [])
    if not done:
        raise InvalidValueError(
            f'Failed to encode a frame of size {image.shape[:2]} (height, width) as {image_format}. Use png instead.'
        )
    return content.tobytes()


def _embed(content: bytes, options: ReportOptions) -> str:
    return f'data:{_MIME_TYPES[options.image_format]};base64,{base64.b64encode(content).decode()}'


def _save(folder: Path, path: str, content: bytes) -> str:
    """Write a frame and return its URL relative to the HTML file."""
    target = folder / path
    target.parent.mkdir(parents=True, exist_ok=True)
    write_outputs({target: content}, sync=False)
    return quote(f'{_FRAMES}/{path}')
