"""Defines a restoration job: its input, its outputs, and the parameters that affect the result."""

import hashlib
import json
from dataclasses import asdict, dataclass, field
from fractions import Fraction
from functools import cache
from pathlib import Path
from typing import Any, Literal, NamedTuple

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import Kind
from dlvr_plugin.data.video.source import FrameSource, VideoSource
from dlvr_plugin.tools.engine.bundled_models import DEFAULT_X2_MODEL, find_model
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.model_files import LoadedModel, load_model
from dlvr_plugin.tools.restoration.output import Targets, VideoOptions, size_multiples
from dlvr_plugin.tools.restoration.scan import Position
from dlvr_plugin.weights.model_zoo import EDVR_FOLDER

# The tags of finished outputs contain a hash of the parameters, so an option that is off must not change them.
_OMITTED_IF_OFF = ('target_size', 'fp16', 'steady', 'window', 'fade', 'hides_pixels')


class TargetSize(NamedTuple):
    """The requested output size as displayed, in square pixels. With a width, the frame is fitted inside the box."""

    height: int
    width: int | None = None


@dataclass(frozen=True, kw_only=True)
class RestoreOptions:
    """The options that affect the output of a restoration job, apart from the input and the network."""

    engine: EngineOptions = field(default_factory=EngineOptions)
    tile: int | None = None  # tile size in input pixels; 0 for no tiling, None to fit the free memory
    tile_overlap: int | None = None  # pixels that a tile extends past a seam; None to measure it
    start: Position | None = None  # the first frame; None for the start of the video
    end: Position | None = None  # the end (exclusive); None for the end of the video
    scene_threshold: float = 27.0
    outscale: float | None = None  # output size divided by input size; None for the network's scale
    target_size: TargetSize | None = None  # an alternative to ``outscale``
    frame_bits: Literal[8, 16] = 8  # bit depth of PNG frames
    segment_frames: int = 100
    video: VideoOptions = field(default_factory=VideoOptions)


@dataclass(frozen=True, kw_only=True)
class VideoRestoration:
    """A restoration job for one input."""

    source: FrameSource
    targets: Targets
    options: RestoreOptions
    replaces: bool = False  # overwrite existing outputs, and discard saved progress that does not match
    without: tuple[Kind, ...] = ()  # stream types of the source to omit from the output video
    has_default_model: bool = False  # the user named no model, so the job may use another bundled one


def parameters_of(job: VideoRestoration, model: LoadedModel) -> dict[str, Any]:
    """Return the parameters that determine a job's output, as a JSON-compatible dict."""
    section = model.generator.description.get('network')
    section = section and {name: value for name, value in section.items() if name != 'path'}
    if section and model.network is None and model.file.parent == EDVR_FOLDER:  # as these files record it
        section = {name: value for name, value in section.items() if name != 'num_frame'} | {'center_frame_idx': 2}
    network = json.dumps(section, sort_keys=True, default=str)  # independent of the checkpoint's location
    given = {name: value for name, value in asdict(job.options).items() if name != 'engine'}
    engine = {
        name: value
        for name, value in asdict(job.options.engine).items()
        if 'tile' not in name and name not in ('device', 'runtime')  # these affect only rounding
    }
    if engine['strength'] == 1:
        del engine['strength']
    values = {
        **given,
        **engine,
        'model': model.sha256,
        'network': hashlib.sha256(network.encode()).hexdigest(),
        'input': job.source.fingerprint(),
        'time_base': job.source.time_base,
        'hides_pixels': job.source.hides_pixels,  # results that show these pixels must not be resumed or count as done
        'video_result': job.targets.video,
        'frames_result': job.targets.frames,
    }
    if isinstance(job.source, VideoSource) and job.source.field_order is not None:
        values['deinterlace'] = job.source.field_order
    if isinstance(job.source, VideoSource) and job.source.field_mode is not None:
        values['field_mode'] = job.source.field_mode
    values = {name: value for name, value in values.items() if value or name not in _OMITTED_IF_OFF}
    plain: dict[str, Any] = json.loads(json.dumps(values, default=str))
    return plain


def result_size(
    given: tuple[int, ...],
    engine: Engine,
    options: RestoreOptions,
    encoded: FrameSource | None = None,
    *,
    source: FrameSource | None = None,
) -> tuple[int, int]:
    """Compute the output size (H, W) from the input size.

    For video output, pass the frame source as ``encoded``. Frames that are resized to match ``outscale`` are then
    rounded to dimensions that the video's chroma subsampling supports. A target size requires ``source`` or
    ``encoded``, for the rotation and the pixel aspect ratio. Both sizes are as stored, before rotation.
    """
    if options.target_size is not None:
        rows, columns = (max(2, 2 * round(side / 2)) for side in _fit(given, source or encoded, options.target_size))
        return rows, columns
    height, width = given
    if (scale := options.outscale) is None or scale == engine.scale:
        return height * engine.scale, width * engine.scale
    rows, columns = (1, 1) if encoded is None else size_multiples(encoded, options.video)
    return rows * max(1, round(height * scale / rows)), columns * max(1, round(width * scale / columns))


def needed_scale(source: FrameSource, options: RestoreOptions) -> float | None:
    """Return the largest per-axis factor that ``outscale`` or the target size needs, or None if neither is set."""
    if options.target_size is None:
        return options.outscale
    given = source.info.size if source.info is not None else next(source.read()).image.shape[:2]
    return float(max(new / old for new, old in zip(_fit(given, source, options.target_size), given, strict=True)))


def suited_model(job: VideoRestoration, model: LoadedModel) -> LoadedModel:
    """Return the 2x default model if the user named no model and the output needs at most 2x, otherwise ``model``."""
    needed = needed_scale(job.source, job.options) if job.has_default_model else None
    return load_bundled(find_model(DEFAULT_X2_MODEL)) if needed is not None and needed <= 2 else model


@cache
def load_bundled(file: Path) -> LoadedModel:
    """Load a bundled checkpoint. The result is cached and shared across jobs."""
    return load_model(file)


def log_target_size(source: FrameSource, given: tuple[int, ...], engine: Engine, options: RestoreOptions) -> None:
    """Log if the output size differs from the target size, and warn if it exceeds the size that the model produces."""
    if (target := options.target_size) is None:
        return
    size = result_size(given, engine, options, source=source)
    height, width = as_displayed(size, source)
    if (height, width) != (target.height, target.width or width):
        flag = f'--height {target.height}' if target.width is None else f'--size {target.width}x{target.height}'
        get_logger().info(
            f'{source.path.name}: the output is {width}x{height} pixels, the largest even size within {flag} that '
            'preserves the aspect ratio. Nothing is cropped, and no bars are added.'
        )
    if any(new > old * engine.scale + 1 for new, old in zip(size, given, strict=True)):  # 1 for rounding to even
        rows, columns = (side * engine.scale for side in as_displayed(given, source))
        get_logger().warning(
            f'{source.path.name}: the {engine.scale}x model produces {columns}x{rows} pixels. Reaching '
            f'{width}x{height} requires bicubic upscaling, which adds no detail. Choose a smaller size or a model with '
            'a larger scale.'
        )


def as_displayed(size: tuple[int, ...], source: FrameSource | None) -> tuple[int, int]:
    """Convert a frame size (H, W) as stored to the displayed orientation."""
    return (size[1], size[0]) if _is_on_its_side(source) else (size[0], size[1])


def _is_on_its_side(source: FrameSource | None) -> bool:
    return source is not None and source.info is not None and source.info.rotation % 180 != 0


def _fit(given: tuple[int, ...], source: FrameSource | None, target: TargetSize) -> tuple[Fraction, Fraction]:
    """Scale a stored frame size (h, w) to the target, and return the unrounded stored size (H, W) in square pixels."""
    aspect = source.info.sample_aspect_ratio if source is not None and source.info is not None else None
    stored = Fraction(given[0]), given[1] * (aspect or Fraction(1))
    displayed = stored[::-1] if _is_on_its_side(source) else stored
    factor = min(limit // 2 * 2 / side for limit, side in zip(target, displayed, strict=True) if limit is not None)
    return stored[0] * factor, stored[1] * factor
