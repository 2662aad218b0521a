"""The description of a restoration job: its input, its outputs, and the parameters that its result depends on."""

import hashlib
import json
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from dlvr_plugin.core.choices import Kind
from dlvr_plugin.inference.engine import Engine, EngineOptions
from dlvr_plugin.inference.loading import LoadedModel
from dlvr_plugin.restoration.output import Targets, VideoOptions, size_multiples
from dlvr_plugin.restoration.scan import Position
from dlvr_plugin.restoration.sources import FrameSource, VideoSource


@dataclass(frozen=True, kw_only=True)
class RestoreOptions:
    """What the result of a restoration depends on, beside input and network."""

    engine: EngineOptions = field(default_factory=EngineOptions)
    tile: int | None = None  # side of a tile in low-quality pixels, 0 for none, None for what the memory allows
    tile_overlap: int | None = None  # pixels beyond a seam, None for what the network needs
    start: Position | None = None  # first frame, None for that of the video
    end: Position | None = None  # frame after the last one, None for all
    scene_threshold: float = 27.0
    outscale: float | None = None  # factor between the sizes of result and input, None for the network's
    frame_bits: Literal[8, 16] = 8  # of frames that are written as images
    segment_frames: int = 100
    video: VideoOptions = field(default_factory=VideoOptions)


@dataclass(frozen=True, kw_only=True)
class VideoRestoration:
    """A video to restore."""

    source: FrameSource
    targets: Targets
    options: RestoreOptions
    replaces: bool = False  # whether results that exist are replaced, and work that was begun is thrown away
    without: tuple[Kind, ...] = ()  # kinds of streams of the source that the video is not to have


def parameters_of(job: VideoRestoration, model: LoadedModel) -> dict[str, Any]:
    """Return what the results depend on, by name, in plain values."""
    section = model.generator.description.get('network')
    section = section and {name: value for name, value in section.items() if name != 'path'}
    network = json.dumps(section, sort_keys=True, default=str)  # wherever the file lies
    given = {name: value for name, value in asdict(job.options).items() if name != 'engine'}
    engine = {
        name: value
        for name, value in asdict(job.options.engine).items()
        if 'tile' not in name and name not in ('device', 'runtime')  # which change no more than the last bits
    }
    if engine['strength'] == 1:  # which older versions do not say
        del engine['strength']
    values = {
        **given,
        **engine,
        'model': model.sha256,
        'network': hashlib.sha256(network.encode()).hexdigest(),
        'input': job.source.fingerprint(),
        'time_base': job.source.time_base,
        'video_result': job.targets.video,
        'frames_result': job.targets.frames,
    }
    if isinstance(job.source, VideoSource) and job.source.field_order is not None:
        values['deinterlace'] = job.source.field_order  # only if it applies, so that older jobs still match
    plain: dict[str, Any] = json.loads(json.dumps(values, default=str))
    return plain


def result_size(
    given: tuple[int, ...], engine: Engine, options: RestoreOptions, encoded: FrameSource | None = None
) -> tuple[int, int]:
    """Return the size (H, W) of a result for an input size.

    ``encoded`` is the source if the result is a video. A size that needs resampling anyway is then rounded to what the
    video's chroma subsampling requires.
    """
    height, width = given
    if options.outscale in (None, engine.scale):
        return height * engine.scale, width * engine.scale
    assert options.outscale is not None
    rows, columns = (1, 1) if encoded is None else size_multiples(encoded, options.video)
    return rows * max(1, round(height * options.outscale / rows)), columns * max(
        1, round(width * options.outscale / columns)
    )
