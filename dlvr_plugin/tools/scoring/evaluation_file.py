"""The ``metrics.json`` format with the results and the protocol of an evaluation, and its method names."""

import copy
import functools
import math
import os
import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, cast

from typing_extensions import NotRequired, TypedDict  # pydantic only supports typing.TypedDict on Python 3.12+

from dlvr_plugin.core.declarations import Length, Range
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.core.platforms import relative_path
from dlvr_plugin.core.typed_values import describe
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.metrics.spec import Direction
from dlvr_plugin.options.arguments import split_named_path
from dlvr_plugin.stored.results import upgrade_evaluation

if TYPE_CHECKING:
    from pydantic import TypeAdapter

FILE_NAME = 'metrics.json'
FORMAT = 1
GROUND_TRUTH = 'GT'
"""Name of the ground truth in figures and reports. Methods cannot use this name."""
INPUT, ENLARGED_INPUT = 'Input', 'Input (bicubic)'
"""Names of the low-quality input at its original and upscaled size. Reserved if the evaluation has an input."""
BICUBIC = 'bicubic'
"""Name of the method that ``dlvr evaluate --bicubic`` adds."""
Count = Annotated[int, Range(minimum=1, maximum=2**31 - 1)]
Value = Annotated[float, Range(minimum=-math.inf)]
"""Any number, including infinity, which is the PSNR of identical frames."""


def read_content(content: Any, kind: Any, *, is_strict: bool = True) -> Any:
    """Return decoded JSON data parsed as the type ``kind``, or raise DataError if it does not match.

    ``is_strict`` disables coercion, such as from strings to numbers. Types declared as strict are never coerced.

    >>> read_content({'a': [1, 'x']}, dict[str, list[int]])
    Traceback (most recent call last):
    ...
    dlvr_plugin.core.errors.DataError: a.1: Input should be a valid integer, got 'x' (a string)
    """
    from pydantic import ValidationError  # slow to import, and not needed for --help

    try:
        return _adapter(kind).validate_python(content, strict=is_strict or None)
    except ValidationError as error:
        problem = error.errors(include_url=False)[0]
        got = '' if problem['type'] == 'missing' else f', got {describe(problem["input"])}'
        message = f'{".".join(map(str, problem["loc"]))}: {problem["msg"]}{got}'.removeprefix(': ')
        raise DataError(message.encode(errors='backslashreplace').decode()) from error  # escapes lone surrogates


@functools.cache
def _adapter(kind: Any) -> 'TypeAdapter[Any]':
    from pydantic import TypeAdapter

    return TypeAdapter(kind)


if TYPE_CHECKING:
    Mean = float
else:  # a mean without any value is null in the file, and NaN after reading
    Mean = Value | None


class MetricEntry(TypedDict):
    """Metadata for displaying a metric in tables. ``unit`` is an empty string if the metric is unitless."""

    label: str
    direction: Direction
    decimals: Annotated[int, Range(minimum=0, maximum=20)]
    unit: str


class ClipEntry(TypedDict):
    """Metadata for an evaluated clip.

    Attributes:
        size: Frame size as (height, width).
        frames: Frame names in temporal order.
        frame_rate: Frames per second, or None if unknown.
        sha256: SHA-256 hash of each ground-truth file. Omitted if there is no ground truth.
    """

    size: Annotated[list[Count], Length(2, 2)]
    frames: list[str]
    frame_rate: Annotated[float, Range(minimum=0, below=math.inf)] | None
    sha256: NotRequired[dict[str, str]]


class ClipResult(TypedDict):
    """Metric values for a single restored clip.

    Attributes:
        mean: Mean value of each metric. It is NaN if the metric is undefined for all frames.
        frames: Per-frame values of each metric. A value is None if the frame was skipped or the metric is undefined,
            as temporal metrics are for the first frame.
        sha256: SHA-256 hash of each file in the clip.
    """

    mean: dict[str, Mean]
    frames: dict[str, list[Value | None]]
    sha256: dict[str, str]


class Interval(TypedDict):
    """The 95% confidence interval of a mean. Tables and reports compute it again from the means of the clips.

    Attributes:
        frames: None, because the frames of a clip are not independent samples.
        clips: The interval over clips, or None if there is only one.
    """

    frames: Annotated[list[Value], Length(2, 2)] | None
    clips: Annotated[list[Value], Length(2, 2)] | None


class Difference(TypedDict):
    """The mean paired difference between two methods, and its 95% confidence interval over clips."""

    mean: Mean
    interval: Annotated[list[Value], Length(2, 2)] | None


class MethodEntry(TypedDict):
    """Evaluation results for one restoration method, including the mean scores shown in the results table."""

    root: str
    mean: dict[str, Mean]
    intervals: NotRequired[dict[str, Interval]]
    differences: NotRequired[dict[str, dict[str, Difference]]]  # from each preceding method, by its name and the metric
    clips: dict[str, ClipResult]


class FileHashes(TypedDict):
    """The SHA-256 hashes of the files in a low-quality input clip, keyed by file name."""

    sha256: dict[str, str]


class InputEntry(TypedDict):
    """Metadata of the low-quality input clips. ``scale`` is the upscaling factor from the input to the results."""

    root: str
    scale: Count
    clips: dict[str, FileHashes]


class SourceEntry(TypedDict, total=False):
    """The settings for reading the clips of a method, the ground truth or the input again.

    Attributes:
        names: The name of the file or folder of each clip that was paired with a clip of another name.
        reading: The arguments of ``VideoReading``, if HDR or interlaced videos were converted.
        skipped: The files and folders under the root that were ignored, as relative paths.
    """

    names: dict[str, str]
    reading: dict[str, Any]
    skipped: list[str]


class Evaluation(TypedDict):
    """Schema of the ``metrics.json`` results file.

    Restoration methods, metrics and clips are stored in the order requested by the user. The ``gt_root`` key and the
    ground-truth hashes are omitted if no ground truth was used. Paths are absolute in memory, and relative in the file.
    """

    format: int
    protocol: dict[str, Any]
    versions: dict[str, str]
    metrics: dict[str, MetricEntry]
    clips: dict[str, ClipEntry]
    methods: dict[str, MethodEntry]
    gt_root: NotRequired[str]
    input: NotRequired[InputEntry]
    sources: NotRequired[dict[str, SourceEntry]]


def input_label(scale: int) -> str:
    """Return the display name of the low-quality input when it is upscaled by ``scale``."""
    return ENLARGED_INPUT if scale > 1 else INPUT


def check_method_names(names: Iterable[str]) -> None:
    """Raise InvalidValueError if a method uses a name that is reserved for the low-quality input."""
    for name in names:
        if name in (INPUT, ENLARGED_INPUT):
            raise InvalidValueError(f'The name {name} is reserved for the low-quality input. Choose a different name.')


def without_folders(protocol: dict[str, Any]) -> dict[str, Any]:
    """Reduce the paths in a protocol to file names, because tables and reports show it and are shared.

    >>> without_folders({'lpips_weights': '/home/ann/alex.pth (SHA-256 7be5be79)', 'cut_videos': 'a/b ends; c/d ends'})
    {'lpips_weights': 'alex.pth (SHA-256 7be5be79)', 'cut_videos': 'b ends; d ends'}
    """
    reduced = dict(protocol)
    for key, value in protocol.items():
        if key.endswith('_weights') or key == 'cut_videos':
            parts = str(value).split('; ') if key == 'cut_videos' else [str(value)]
            reduced[key] = '; '.join(re.split(r'[/\\]', part)[-1] for part in parts)
    return reduced


def with_relative_paths(evaluation: Evaluation, folder: Path) -> Evaluation:
    """Return a copy to store in ``folder``, with paths relative to it, because the file may be shared."""
    return _change_roots(copy.deepcopy(evaluation), lambda root: relative_path(Path(root), folder))


def _change_roots(content: Any, change: Callable[[str], str]) -> Evaluation:
    for entry in (content, content.get('input', {}), *content['methods'].values()):
        if (key := 'gt_root' if entry is content else 'root') in entry:
            entry[key] = change(entry[key])
    return cast(Evaluation, content)


def read_evaluation(folder: str | Path) -> Evaluation:
    """Read the ``metrics.json`` file from an output folder of ``dlvr evaluate --out``.

    Raises:
        DataError: If the file is missing, is not a regular file, is corrupt, has invalid content, or has a different
            format version.
    """
    path = Path(folder)
    if path.is_dir() or not path.exists():
        path /= FILE_NAME
    if not path.exists():
        if sets := sorted(str(each.parent) for each in path.parent.glob(f'*/{FILE_NAME}')):
            raise DataError(f'{path} does not exist. Pass the folder of one evaluation, such as {sets[0]}.')
        raise DataError(f'{path} does not exist. Check that {folder} was created by dlvr evaluate --out.')
    try:
        content = read_json(path)
    except DataError as error:
        raise DataError(f'{error} Run dlvr evaluate again.') from error
    if not isinstance(content, dict) or content.get('format') != FORMAT:
        raise DataError(
            f'{path} is not a supported evaluation file (expected format version {FORMAT}). Run dlvr evaluate again.'
        )
    try:
        check_evaluation(content)
    except DataError as error:
        raise DataError(f'{path} is corrupt or has been modified: {error}. Run dlvr evaluate again.') from error
    for method in content['methods'].values():
        for entry in (method, *method['clips'].values()):
            entry['mean'] = {name: math.nan if mean is None else mean for name, mean in entry['mean'].items()}
    upgrade_evaluation(content)
    content['protocol'] = without_folders(content['protocol'])
    return _change_roots(content, lambda root: os.path.normpath(path.resolve().parent / root))


def check_evaluation(content: Any) -> None:
    """Raise DataError, with the key path of the invalid value, if parsed JSON content is not a valid evaluation."""
    read_content(content, Evaluation)
    read_content({'protocol.mod_crop': content['protocol'].get('mod_crop', 1)}, dict[str, Count])
    for name, source in content.get('sources', {}).items():
        reading = source.get('reading', {})
        if read_content({name: reading}, dict[str, VideoReading], is_strict=False)[name].to_store() != reading:
            raise DataError(f'sources.{name}.reading: unknown settings in {reading}')
    if any(('sha256' in entry) != ('gt_root' in content) for entry in content['clips'].values()):
        raise DataError('the sha256 of each clip and gt_root must either both be present or both be absent')
    if content.get('input', content)['clips'].keys() != content['clips'].keys():
        raise DataError(f'input.clips: expected {", ".join(content["clips"])}')
    metrics = content['metrics']
    lengths = {clip: dict.fromkeys(metrics, len(entry['frames'])) for clip, entry in content['clips'].items()}
    for name, method in content['methods'].items():  # otherwise, a mean would be shown for other clips than its own
        clips = method['clips']
        found = {clip: {metric: len(each) for metric, each in clips[clip]['frames'].items()} for clip in clips}
        means = [method['mean'], method.get('intervals', metrics), *(result['mean'] for result in clips.values())]
        if found != lengths or any(each.keys() != metrics.keys() for each in means):
            raise DataError(f'methods.{name} does not have values for exactly the listed clips, frames and metrics')


def parse_results(items: Sequence[str]) -> dict[str, Path]:
    """Parse ``NAME=DIR`` arguments into a dictionary. The folders need not exist."""
    folders: dict[str, Path] = {}
    for item in items:
        name, folder = split_named_path(item)
        if '=' not in item:
            raise InvalidValueError(f'--results: expected NAME=DIR, such as ours=results/ours, got {item!r}.')
        if not name.strip() or not folder:
            raise InvalidValueError(f'--results: empty {"folder" if name.strip() else "name"} in {item!r}.')
        if name.strip() in folders:
            raise InvalidValueError(f'--results: duplicate name {name.strip()!r}. Use a unique name for each folder.')
        if name.strip() == GROUND_TRUTH:
            raise InvalidValueError(
                f'--results: the name {GROUND_TRUTH} is reserved for the ground truth. Choose a different name.'
            )
        folders[name.strip()] = Path(folder)
    return folders
