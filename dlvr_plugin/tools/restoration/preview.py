"""Before/after previews of a few frames, with estimates of the job's time and size on disk."""

import math
import re
import shutil
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import timedelta
from fractions import Fraction
from itertools import islice
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory
from typing import Literal, NamedTuple

import av
import cv2
import numpy as np
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import check_not_input, has_stamp
from dlvr_plugin.core.filesystem.removal import Proof, foreign_files, is_temporary, remove_own
from dlvr_plugin.data.clips.clip_folders import PREVIEW_MARK, PREVIEW_PAGE, is_preview
from dlvr_plugin.data.clips.images import LABEL_HEIGHT, draw_label, line_up, write_png
from dlvr_plugin.data.clips.transparency import on_black, resize_opacity
from dlvr_plugin.data.video.probe import VideoInfo
from dlvr_plugin.data.video.source import FrameSource, TimedImage
from dlvr_plugin.runs.inference.strategies import ScenePart
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions, resize, to_image, to_tensor
from dlvr_plugin.tools.engine.model_files import LoadedModel
from dlvr_plugin.tools.restoration.autotune import choose_tiles, measure_seconds, with_runtime
from dlvr_plugin.tools.restoration.job import RestoreOptions, as_displayed, log_target_size, result_size
from dlvr_plugin.tools.restoration.output import Targets, VideoSegments
from dlvr_plugin.tools.restoration.progress import frame_progress, tell_size_and_time
from dlvr_plugin.tools.restoration.scan import Position, Scan, find_scenes, parts_of
from dlvr_plugin.tools.video_writing.encoder import SEGMENT_SUFFIX, Encoding, VideoWriter
from dlvr_plugin.tools.video_writing.encoder_settings import find_encoder

_RATIO_ENCODING = Encoding('x264', 12, 'yuv444p')  # 4:4:4 accepts any frame size
MARK, PAGE = PREVIEW_MARK, PREVIEW_PAGE
_DETAIL = 'detail.png'
_OWN_NAME = re.compile(rf'(before|after|preview)_\d+\.png|{re.escape(_DETAIL)}|{re.escape(PAGE)}')
_FRAMES_AROUND = 15  # context frames read per preview frame, enough for recurrent networks to warm up
_LONG_SECONDS = 3  # if a frame takes longer, a center crop is written first
_DETAIL_SIDE = 192  # size of that crop in input pixels
_SAMPLE_SIDE = 160  # size in input pixels of the crop that is restored and encoded to estimate the bit rate
_LABEL_RATIO = 30  # image height divided by label height


class DiskUsage(NamedTuple):
    """The size of each output in bytes, or None if it is not written or not known."""

    video: float | None
    frames: float | None


def bytes_per_frame(images: Sequence[np.ndarray], info: VideoInfo, encoding: Encoding, *, interval: int) -> float:
    """Encode consecutive RGB frames (H, W, 3), and extrapolate to a video with a keyframe every ``interval`` frames.

    Raises:
        InvalidValueError: The encoder does not support the frame size.
    """
    step = info.frame_ticks  # a CRF depends on the frame duration
    with TemporaryDirectory(prefix='dlvr_') as folder:
        path = Path(folder) / f'sample{SEGMENT_SUFFIX}'
        writer = VideoWriter(path, info, size=(images[0].shape[0], images[0].shape[1]), encoding=encoding)
        try:
            for number, image in enumerate(images):
                writer.write(image, info.start + number * step, step)
            writer.close()
        finally:
            writer.discard()
        with av.open(f'file:{path}') as container:
            first, *others = (packet.size for packet in container.demux() if packet.size)
    return (first + (interval - 1) * fmean(others or [first])) / interval


def whole_to_crop_ratio(
    whole: Sequence[np.ndarray], crops: Sequence[np.ndarray], info: VideoInfo, *, interval: int
) -> float:
    """Return how many times more bytes whole input frames need than their crops.

    Unlike the ratio of the areas, this accounts for a crop with more or less detail and motion than the whole frame.
    """
    sizes = [bytes_per_frame(images, info, _RATIO_ENCODING, interval=interval) for images in (whole, crops)]
    return sizes[0] / sizes[1]


def total_usage(samples: Sequence[DiskUsage], num_frames: int) -> DiskUsage:
    """Extrapolate the sizes per frame at several places in a video to all frames."""
    known = ([size for size in sizes if size is not None] for sizes in zip(*samples, strict=True))
    return DiskUsage(*(num_frames * fmean(sizes) if sizes else None for sizes in known))


def describe_usage(usage: DiskUsage) -> str:
    """Return a sentence with the estimated sizes, or an empty string if none is known.

    >>> describe_usage(DiskUsage(video=1.234e9, frames=None))
    'Estimated size on disk: 1.2 GB of video (without audio).'
    """
    kinds = ('video (without audio)', 'PNG output')
    parts = [f'{_format_bytes(size)} of {kind}' for size, kind in zip(usage, kinds, strict=True) if size is not None]
    return f'Estimated size on disk: {" and ".join(parts)}.' if parts else ''


def describe_shortage(usage: DiskUsage, folder: Path) -> str:
    """Return a warning if a job needs more space than is free in ``folder``, otherwise an empty string."""
    needed = 2 * (usage.video or 0) + (usage.frames or 0)  # the segments are deleted only after they are joined
    free = shutil.disk_usage(folder).free
    if needed <= free:
        return ''
    reason = ', including a temporary copy of the video' if usage.video else ''
    return (
        f'The job needs about {_format_bytes(needed)}{reason}, but only {_format_bytes(free)} is free in {folder}. '
        'Choose another disk with -o, or a smaller size with --height.'
    )


def _format_bytes(size: float) -> str:
    """Format a size with two significant digits."""
    size = float(f'{size:.2g}')
    units = ((1e12, 'TB'), (1e9, 'GB'), (1e6, 'MB'))
    factor, unit = next((each for each in units if size >= each[0]), (1e3, 'kB'))
    return f'{size / factor:g} {unit}'


class _Shown(NamedTuple):
    """A preview frame with the neighboring frames that are needed to restore it."""

    around: list[TimedImage]
    number: int
    opacity: np.ndarray | None  # of the preview frame

    @property
    def frame(self) -> TimedImage:
        return self.around[self.number]

    @property
    def scan(self) -> Scan:
        height, width = self.frame.image.shape[:2]
        return Scan((height, width), [0, len(self.around)], [each.pts for each in self.around], 0)

    def middle(self, side: int) -> '_Shown':
        """Return a copy in which every frame is center-cropped to ``side`` x ``side`` pixels."""
        tops = [max(0, whole // 2 - side // 2) for whole in self.scan.size]
        rows, columns = (slice(top, top + side) for top in tops)
        around = [each._replace(image=each.image[rows, columns]) for each in self.around]
        return _Shown(around, self.number, None if self.opacity is None else self.opacity[rows, columns])

    @property
    def images(self) -> list[np.ndarray]:
        return [each.image for each in self.around]

    def scene(self, threshold: float) -> '_Shown':
        """Return a copy without the frames of other scenes."""
        scenes = find_scenes(self.images, threshold=threshold)
        part = next(parts_of(scenes, self.number, self.number + 1))
        return _Shown(self.around[part.scene_start : part.scene_stop], self.number - part.scene_start, self.opacity)

    def scaled_like(self, whole: '_Shown', size: tuple[int, int]) -> tuple[int, int]:
        """Return the output size (H, W) of this crop, given the output size of the whole frame."""
        sides = zip(self.scan.size, size, whole.scan.size, strict=True)
        height, width = (max(1, round(own * new / old)) for own, new, old in sides)
        return height, width


class PreviewFrame(NamedTuple):
    """The image files and properties of one preview frame."""

    seconds: float  # its time in the video
    size: tuple[int, int]  # (H, W) of the before and after images
    before: Path  # the input frame, upscaled with bicubic interpolation
    after: Path  # the restored frame
    both: Path  # both images side by side, with the input on the left
    factor: float = 4  # output size divided by input size
    disk_usage: str = ''  # the estimated size of the whole result, set on the last frame of a finished preview


def write_preview(
    source: FrameSource,
    targets: Targets,
    options: RestoreOptions,
    model: LoadedModel,
    *,
    device: str,
    count: int,
    on_frame: Callable[[Sequence[PreviewFrame]], object] = lambda _: None,
) -> list[PreviewFrame]:
    """Restore a few evenly spaced frames, and save before/after comparisons next to the output path.

    If inference is slow, a quick comparison of a small center crop is saved first, for feedback within seconds.
    ``on_frame`` is called after each frame with the list of previews completed so far, and once more with the
    estimated size of the result on disk.

    Raises:
        FileExistsError: The preview folder (``NAME_preview``) contains unrelated files.
        InvalidValueError: The encoder or the container does not support the output video.
    """
    folder = targets.first.with_name(
        f'{targets.first.stem if targets.video or source.is_picture else targets.first.name}_preview'
    )
    is_own = _check_folder(folder, source)
    source.check_fields()
    source.log_warnings()
    part = _part(source, options)
    engine = _make_engine(model, replace(options.engine, device=device))
    previews: list[PreviewFrame] = []
    given = next(source.read()).image.shape[:2]
    size = result_size(given, engine, options, source=source)
    video = _try_video(source, targets, options, result_size(given, engine, options, source) if targets.video else size)
    log_target_size(source, given, engine, options)
    num_frames, samples = part[1] - part[0], list[DiskUsage]()
    count = min(count, num_frames) if source.announced else count
    with frame_progress(count, f'Previewing {source.name}', device) as on_count:
        for number in range(count):
            shown = _read_around(source, (number + 0.5) / count, part)
            if number == 0:
                make_folder(folder)
                older = {path for path in folder.iterdir() if path.name != _DETAIL}
                if device != 'cpu' or engine.onnx:  # a GPU is timed on whole frames, which must fit
                    engine = _with_tiles(engine, source, shown, options)
                if not _begin(folder / _DETAIL, source, engine, shown, options, num_frames):
                    older.add(folder / _DETAIL)
                if device == 'cpu' and not engine.onnx:  # after the detail, because choosing tiles is slow on a CPU
                    engine = _with_tiles(engine, source, shown, options)
            restored = _restore(engine, shown, options, size)
            before, after = _before_and_after(source, shown, restored, options)
            if number == 0:  # the previous preview stays intact until this point
                for path in older:
                    remove_own(path, is_own)
            preview = PreviewFrame(
                seconds=float((shown.frame.pts - (source.info.start if source.info else 0)) * source.time_base),
                size=(before.shape[0], before.shape[1]),
                before=folder / f'before_{number + 1}.png',
                after=folder / f'after_{number + 1}.png',
                both=folder / f'preview_{number + 1}.png',
                factor=max(size[0] / given[0], size[1] / given[1], key=lambda each: abs(each - 1)),
            )
            profile = source.color_profile(shown.frame.pts)
            write_png(preview.before, before, profile=profile)
            write_png(preview.after, after, profile=profile)
            write_png(preview.both, _side_by_side(before, after), profile=profile)
            previews.append(preview)
            on_frame(previews)
            if num_frames > 0:  # otherwise the length is unknown
                encoded = _video_bytes(engine, shown, restored, options, video, num_frames) if video else None
                samples.append(DiskUsage(encoded, _png_bytes(restored, options) if targets.frames else None))
            on_count(1)
    if samples:
        previews[-1] = previews[-1]._replace(disk_usage=_report_usage(source, total_usage(samples, num_frames), folder))
        on_frame(previews)
    return previews


def _make_engine(model: LoadedModel, options: EngineOptions) -> Engine:
    """Create the engine. It only uses OpenVINO on request, because a few frames do not repay its start-up."""
    if options.runtime != 'auto':
        return Engine(model.generator, options)
    engine = Engine(model.generator, replace(options, runtime='torch'))
    return with_runtime(engine, 'winograd') if engine.likely_fastest() == 'winograd' else engine


def _try_video(
    source: FrameSource, targets: Targets, options: RestoreOptions, size: tuple[int, int]
) -> VideoSegments | None:
    """Try the encoder and the container, if the job writes a video."""
    if targets.video is None:
        return None
    is_square = options.target_size is not None
    return VideoSegments(source, size=size, target=targets.video, options=options.video, has_square_pixels=is_square)


def _png_bytes(restored: Tensor, options: RestoreOptions) -> int:
    return len(cv2.imencode('.png', to_image(restored, options.frame_bits))[1])


def _video_bytes(
    engine: Engine, shown: _Shown, restored: Tensor, options: RestoreOptions, video: VideoSegments, num_frames: int
) -> float | None:
    """Estimate the bytes per video frame around a preview frame, or return None if the sample cannot be encoded.

    Most codecs store differences between frames, so a single frame is not enough. To keep the preview fast, the
    neighboring frames are restored only in a crop.
    """
    interval = min(options.segment_frames, num_frames)
    bits: Literal[8, 16] = 16 if video.needs_16_bits else 8
    if find_encoder(video.encoding.codec).intra_only or video.encoding.codec == 'ffv1':
        return bytes_per_frame(
            [to_image(resize(restored, video.size), bits)], video.info, video.encoding, interval=interval
        )
    whole = shown.scene(options.scene_threshold)
    crop, count = whole.middle(_SAMPLE_SIDE), len(whole.around)
    height, width = (side + side % 2 for side in crop.scaled_like(whole, video.size))
    restorer, part = engine.restorer(crop.scan.size), ScenePart(0, count, 0, count)
    frames = engine.restore(restorer, (crop.images[needed] for needed in restorer.needed(part)), part)
    images = [to_image(resize(frame, (height, width)), bits) for frame in frames]
    try:
        size = bytes_per_frame(images, video.info, video.encoding, interval=interval)
        return size * whole_to_crop_ratio(whole.images, crop.images, video.info, interval=interval)
    except InvalidValueError as error:
        get_logger().info(f'Cannot estimate the size of the video from a crop. {error}')
        return None


def _report_usage(source: FrameSource, usage: DiskUsage, folder: Path) -> str:
    """Log the estimated size on disk, warn if it exceeds the free space, and return the text for the HTML page."""
    estimate, shortage = describe_usage(usage), describe_shortage(usage, folder.parent)
    if estimate:
        get_logger().info(f'{source.path.name}: {estimate}')
    if shortage:
        get_logger().warning(f'{source.path.name}: {shortage}')
    return f'{estimate} {shortage}'.strip()


def _with_tiles(engine: Engine, source: FrameSource, shown: _Shown, options: RestoreOptions) -> Engine:
    tile, overlap = choose_tiles(engine, source, shown.scan, tile=options.tile, overlap=options.tile_overlap)
    return engine.configured(tile=tile, tile_overlap=overlap)


def _begin(
    detail: Path, source: FrameSource, engine: Engine, shown: _Shown, options: RestoreOptions, num_frames: int
) -> bool:
    """Log the estimated time to restore the whole video, and write a quick cropped preview if inference is slow.

    Return True if the cropped preview was written.
    """
    size = shown.scan.size
    new_size = result_size(size, engine, options, source=source)
    seconds = measure_seconds(engine, source, shown.scan)
    wait = seconds * (shown.number + 1 if engine.restorer(size).has_state else 1)  # the state needs the earlier frames
    is_long = wait > _LONG_SECONDS and max(size) > _DETAIL_SIDE
    if is_long:
        crop = shown.middle(_DETAIL_SIDE)
        restored = _restore(engine, crop, options, crop.scaled_like(shown, new_size))
        pair = _before_and_after(source, crop, restored, options)
        write_png(detail, _side_by_side(*pair), profile=source.color_profile(shown.frame.pts))
        get_logger().info(
            f'{detail} shows a before/after center crop of the first frame. The full-size previews will take '
            f'about {timedelta(seconds=math.ceil(wait))} each.'
        )
    if num_frames > 1:  # otherwise it is a single image, or a video of unknown length
        tell_size_and_time(
            source.path.name,
            num_frames=num_frames,
            size=as_displayed(size, source),
            new_size=as_displayed(new_size, source),
            has_target_size=options.target_size is not None,
            seconds=num_frames * seconds,
            device=engine.device_name,
            in_preview=True,
        )
    return is_long


def _side_by_side(before: np.ndarray, after: np.ndarray) -> np.ndarray:
    """Place two images of the same size side by side, with a label above each."""
    labelled = []
    for text, image in (('before', before), ('after', after)):
        label = draw_label(text, max(LABEL_HEIGHT, image.shape[0] // _LABEL_RATIO))[:, : image.shape[1]]
        missing = image.shape[1] - label.shape[1]
        labelled.append(np.vstack([np.pad(label, ((0, 0), (0, missing), (0, 0)), constant_values=255), image]))
    return line_up(labelled)


def _check_folder(folder: Path, source: FrameSource) -> Proof:
    """Raise FileExistsError if the preview folder contains unrelated files.

    Returns:
        A predicate that is True for files left by a previous preview, which are safe to delete.
    """

    def is_own(path: Path) -> bool:
        is_page = path == folder / PAGE and is_preview(folder)
        return is_temporary(path) or is_page or (_OWN_NAME.fullmatch(path.name) is not None and has_stamp(path))

    check_not_input(folder, [source.path])
    if next(foreign_files(folder, is_own), None) is not None:
        raise FileExistsError(
            f'{folder} already exists and contains files that are not part of a preview. Choose another name with -o.'
        )
    return is_own


def _part(source: FrameSource, options: RestoreOptions) -> tuple[int, int]:
    """Convert ``--start`` and ``--end`` to approximate frame indices, using the source's reported frame count."""
    rate = 1 / source.time_base if source.info is None else source.info.frame_rate or Fraction(0)

    def number(position: Position | None, default: int) -> int:
        if position is None:
            return default
        return position.frame if position.frame is not None else math.ceil((position.seconds or 0) * rate)

    begin, end = number(options.start, 0), min(number(options.end, source.announced), source.announced)
    if source.announced and begin >= end:
        raise InvalidValueError(
            f'{source.path} has no frames between --start and --end. The input is {source.announced} frames long.'
        )
    return begin, end


def _read_around(source: FrameSource, place: float, part: tuple[int, int]) -> _Shown:
    """Read a frame to preview, along with its temporal neighbors.

    ``place`` is the relative position, from 0 to 1, in the frame range ``part``, which is ``(start, stop)``.
    """
    begin, end = part
    wanted = begin + round(place * (end - begin))
    first = max(begin, wanted - _FRAMES_AROUND // 2)
    count = min(_FRAMES_AROUND, end - first) if end > first else _FRAMES_AROUND
    start: int | None = first if source.info is None else None
    if source.info is not None and source.info.frame_rate:
        start = source.info.start + int(first / source.info.frame_rate / source.time_base)
    frames = list(islice(source.read(start, nearby=True), count)) or list(islice(source.read(), count))
    if not frames:
        raise DataError(f'{source.path} contains no frames.')
    number = min(wanted - first, len(frames) - 1) if end > first else len(frames) // 2
    return _Shown(frames, number, source.opacity(frames[number].pts))


def _restore(engine: Engine, shown: _Shown, options: RestoreOptions, size: tuple[int, int]) -> Tensor:
    """Restore a preview frame, and return it as a tensor (1, 3, H, W) of the given size."""
    scene = shown.scene(options.scene_threshold)
    index, images = scene.number, scene.images
    restorer = engine.restorer(scene.scan.size)
    start = 0 if restorer.has_state else max(place for place in restorer.starts(range(len(images))) if place <= index)
    if engine.way == 'chunks' and engine.options.window:  # otherwise, the previous window would always be restored
        start = index
    part = ScenePart(0, len(images), start, index + 1)
    results = engine.restore(restorer, (images[needed] for needed in restorer.needed(part)), part)
    return resize(next(islice(results, index - start, None)), size)


def _before_and_after(
    source: FrameSource, shown: _Shown, restored: Tensor, options: RestoreOptions
) -> tuple[np.ndarray, np.ndarray]:
    """Return the bicubically upscaled input frame and the restored frame as BGR images in their displayed shape."""
    aspect = source.info.sample_aspect_ratio if source.info is not None and options.target_size is None else None
    size = restored.shape[-2], max(1, round(restored.shape[-1] * (aspect or 1)))  # browsers assume square pixels
    opacity, frames = resize_opacity(shown.opacity, size), (to_tensor(shown.frame.image), restored)
    before, after = (source.upright(on_black(to_image(resize(each, size)), opacity)) for each in frames)
    return cv2.cvtColor(before, cv2.COLOR_RGB2BGR), cv2.cvtColor(after, cv2.COLOR_RGB2BGR)
