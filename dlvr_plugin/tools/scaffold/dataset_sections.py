"""Chooses the validation clips, crop size and degradation for generated option files."""

import math
import re
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import cv2
import numpy as np
import yaml

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset, TrainingMethod
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder
from dlvr_plugin.core.filesystem.outputs import write_outputs
from dlvr_plugin.core.names import nearest
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.data.clips.clip_store import ClipStore, check_pair
from dlvr_plugin.data.clips.images import image_bytes, read_size
from dlvr_plugin.data.preparation.build import prepare_store
from dlvr_plugin.data.preparation.frame_sources import read_visible
from dlvr_plugin.data.preparation.items import Processing
from dlvr_plugin.data.realistic import RealisticDegradation
from dlvr_plugin.data.realistic.degradation import StoredCopy

_NUM_CANDIDATES = 16
_SIDE = 160  # pixels; downscaling removes noise, which would count as both detail and motion
_FAINTEST = 0.1  # gray levels
_LARGEST_CROP = 128  # the crop size in the paper
_STEP = 16  # EDVR requires ground-truth sizes that are multiples of this, at scale 4 and at scale 1
_MOST_VALIDATION_IMAGES = 8
VALIDATION_FRAMES = 30  # per clip
FEWEST_VALIDATION_FRAMES = 6  # two frames are skipped at each end, and tOF needs two
# A whole-clip network holds its test clip in memory, so that clip is at most as large as a clip of REDS.
_TEST_FRAMES, _TEST_PIXELS = 100, 100 * 720 * 1280
_PERCEPTUAL_METRICS = """\
  missing: leave-out  # if the LPIPS weights cannot be downloaded, continue without LPIPS
  metrics:
    lpips:  # perceptual distance; lower is better, and PSNR is expected to fall with it
      type: calculate_lpips
      weights: ~  # or a local copy of torchvision's AlexNet weights"""
_TEMPORAL_METRICS = '    tof:  # measures flicker and motion errors; lower is better\n      type: calculate_tof\n'


def choose_clip(store: ClipStore, names: Sequence[str], num_frames: int) -> str:
    """Return the last candidate that has at least a third of the typical detail and motion in its first frames."""
    candidates = names[:: -(len(names) // _NUM_CANDIDATES + 1)]
    scores = {name: _detail_and_motion(store, name, num_frames) for name in candidates}
    if not (lively := {name: each for name, each in scores.items() if min(each) >= _FAINTEST}):
        return max(scores, key=lambda name: scores[name][0] >= _FAINTEST)
    typical = [statistics.median(values) for values in zip(*lively.values(), strict=True)]
    return max(lively, key=lambda name: min(*np.divide(lively[name], typical), 1 / 3))


def find_missing_quality(store: ClipStore, name: str, num_frames: int) -> str | None:
    """Return 'detail' or 'motion' if the first frames of a clip have almost none."""
    detail, motion = _detail_and_motion(store, name, num_frames)
    return 'detail' if detail < _FAINTEST else 'motion' if motion < _FAINTEST else None


def _detail_and_motion(store: ClipStore, name: str, num_frames: int) -> tuple[float, float]:
    clip = store.clips[name]
    length = min(len(clip.frames), num_frames)
    try:
        images = [store.read(clip, index) for index in (length // 4, 3 * length // 4)]
    except DataError:  # the dataset reports it if the clip is used
        return 0, 0
    size = [min(side, _SIDE) for side in images[0].shape[1::-1]]
    frames = np.stack([cv2.resize(each, size, interpolation=cv2.INTER_AREA).mean(2) for each in images])
    detail = np.quantile(np.abs(np.diff(frames)), 0.75, axis=(1, 2)).min()  # text on black covers too few pixels
    return float(detail), float(np.abs(frames[1] - frames[0]).mean())


@dataclass(frozen=True)
class Clips:
    """The dataset settings for generating option files.

    Attributes:
        folder: Output folder for the option files, created if necessary.
        name: Prefix for the experiment names.
        gt: Ground truth: a folder of clip folders, a folder of single images, or an LMDB.
        lq: Low-quality frames with the same file names and format as ``gt``. If None, a dataset that
            ``dlvr data prepare`` wrote next to ``gt`` is used if present. Otherwise, frames are degraded on the fly.
        val_clips: Clips or images for validation. Defaults to a late clip with detail and motion, or the last images.
        degradation: Degradation to apply if ``lq`` is None. Defaults to BI (bicubic), or motion_blur at scale 1.
        preset: The preset of the realistic degradation.
        method: The fine-tuning method. None selects the paper's method for clips and the learned loss for single
            images, without a metric that needs a download.
    """

    folder: Path
    name: str
    gt: Path
    lq: Path | None = None
    val_clips: Sequence[str] = ()
    degradation: AnyDegradationType | None = None
    preset: RealisticPreset = 'real_esrgan'
    method: TrainingMethod | None = None

    def degradation_at(self, scale: int) -> AnyDegradationType:
        """Return the configured degradation, or the default degradation for ``scale`` if none is set."""
        return self.degradation or ('motion_blur' if scale == 1 else 'BI')

    def stored_lq(self, scale: int) -> Path | None:
        """Return the path of the low-quality dataset, or None if its frames are generated during training."""
        kind = self.degradation_at(scale)
        if self.lq is not None or kind == 'realistic':  # the name of a prepared dataset does not contain its preset
            return self.lq
        lq = self.gt.with_name(f'{self.gt.stem}_{kind}{f"x{scale}" if scale > 1 else ""}{self.gt.suffix}')
        return lq if lq.is_dir() else None

    def describe_input(self, scale: int) -> str:
        """Return a message that describes where the low-quality frames come from."""
        if lq := self.stored_lq(scale):
            return f'Low-quality frames are read from {lq}.'
        return f'Low-quality frames are generated with the degradation {_degradation_option(self, scale)}, x{scale}.'


def values_of_clips(
    clips: Clips,
    scale: int,
    *,
    step: int = _STEP,
    smallest: int = 2 * _STEP,
    num_frame: int = 1,
    val_frames: int = VALIDATION_FRAMES,
) -> dict[str, str]:
    """Return the experiment name and dataset settings to substitute into the option file templates.

    The crop size is rounded down to a multiple of ``step``, and is at least ``smallest``. Clips with fewer than
    ``num_frame`` frames are excluded. ``val_frames`` is the maximum number of validation frames per clip.

    Raises:
        InvalidValueError: The name or the degradation is invalid.
        DataError: The clips are missing or unusable.
    """
    name, gt, lq = clips.name, clips.gt, clips.stored_lq(scale)
    if not re.fullmatch(r'\w[\w.-]*', name):
        raise InvalidValueError(
            f'{name!r} is not a valid experiment name. Use only letters, digits, periods, hyphens and underscores.'
        )
    store = ClipStore(gt)
    if clips.method == 'paper' and store.has_single_images:
        raise InvalidValueError(
            f'--method paper requires clips, but {gt} contains single images. Use --method learned-loss.'
        )
    if lq is None:
        _check_degradation(clips.degradation_at(scale), scale, store)
    elif ClipStore(lq).is_lmdb != store.is_lmdb:
        raise DataError(
            f'{gt} and {lq} must have the same format, but one is an LMDB and the other is a folder. Convert one of '
            'them with dlvr data prepare.'
        )
    sides = _shorter_sides(store)
    # A few thumbnails among photographs must not shrink the crop for all of them.
    shortest = statistics.median_low(sides.values()) if store.has_single_images else min(sides.values())
    crop = min(shortest, max(_LARGEST_CROP, smallest)) // step * step
    if crop < smallest:
        raise DataError(
            f'Frame height and width must be at least {smallest} pixels, got {shortest} in clip '
            f'{min(sides, key=sides.__getitem__)}. Remove such clips, or prepare them with a smaller --downscale.'
        )
    too_small = [key for key, side in sides.items() if side < crop or len(store.clips[key].frames) < num_frame]
    if len(too_small) == len(sides):  # the dataset then reports the required length
        too_small = []
    chosen = _choose(store, clips.val_clips, sides)
    held_out = chosen if len(store.clips) > len({*chosen, *too_small}) else []
    if not held_out and not clips.val_clips:
        raise DataError(
            f'{gt} has only one clip that suits training, {chosen[0]}, so the validation and the test would score '
            'the training frames. Add another clip, or move the last frames into a clip folder of their own. To score '
            f'the training frames on purpose, pass --val-clips {format_command(chosen[0])}.'
        )
    is_long = any(len(store.clips[key].frames) > val_frames for key in chosen)
    option = '~' if lq else _degradation_option(clips, scale)
    values = {
        'folder': clips.folder.as_posix(),
        'name': name,
        'quoted_name': name if name[0].isalpha() and yaml.safe_load(name) == name else _escaped(name),
        'scale': str(scale),
        'gt': quoted_path(gt),
        'lq': quoted_path(lq),
        'degradation': option,
        'io_backend': 'lmdb' if store.is_lmdb else 'disk',
        'val_clips': f'[{", ".join(map(_escaped, [*held_out, *too_small]))}]',
        'gt_size': str(crop),
        'random_shift': str(max(min(crop - 2 * _STEP, 16), 0)),  # T needs 32 pixels
        'skip_frames': '0' if store.has_single_images else '2',
        'temporal_metrics': '' if store.has_single_images else _TEMPORAL_METRICS,
        'metrics': _PERCEPTUAL_METRICS if clips.method else '  metrics:',
        'max_frames': f'    max_frames: {val_frames}  # per clip, to keep validation short\n' * is_long,
        'separation': 'held out from training' if held_out else 'also used for training, so the scores are too good',
        'chosen': f'[{", ".join(map(_escaped, chosen))}]',
    }
    values |= {'val_gt': values['gt'], 'val_lq': values['lq'], 'val_degradation': option}
    if _stores_validation(clips):
        val_gt, val_lq = _validation_roots(clips)
        values |= {'val_gt': quoted_path(val_gt), 'val_lq': quoted_path(val_lq), 'val_degradation': '~', 'chosen': '~'}
    elif _excerpt_length(store, chosen):
        val_gt, val_lq = _excerpt_roots(clips)
        values |= {'val_gt': quoted_path(val_gt), 'val_lq': quoted_path(lq and val_lq)}
    return values


def store_validation(clips: Clips, scale: int) -> None:
    """Save the start of long validation clips, and fixed low-quality frames if the degradation is random."""
    source, store = clips.gt, ClipStore(clips.gt)
    chosen = _choose(store, clips.val_clips, _shorter_sides(store))
    for name in () if store.has_single_images else chosen:
        if missing := find_missing_quality(store, name, VALIDATION_FRAMES):
            get_logger().warning(f'The held-out clip {name} has almost no {missing}. Choose another with --val-clips.')
    if length := _excerpt_length(store, chosen):
        source, lq = _excerpt_roots(clips)
        if stored := clips.stored_lq(scale):
            lq_store = ClipStore(stored)
            for name in chosen:
                check_pair(store, lq_store, name)
            _write_excerpt(lq_store, chosen, length, lq)
        _write_excerpt(store, chosen, length, source)
    if _stores_validation(clips):
        gt, lq = _validation_roots(clips)
        degradation = RealisticDegradation.from_options({'preset': clips.preset}, scale=scale)
        prepare_store(source, gt, clips=chosen)
        prepare_store(gt, lq, processing=Processing(codec='png', degradation=StoredCopy(degradation=degradation)))


def _excerpt_length(store: ClipStore, names: Sequence[str]) -> int | None:
    """Return the number of frames to test per clip, or None if no clip has more."""
    chosen = [store.clips[name] for name in names]
    pixels = max(math.prod(clip.size or read_size(store.root / clip.frames[0])) for clip in chosen)
    length = max(min(_TEST_FRAMES, _TEST_PIXELS // pixels), FEWEST_VALIDATION_FRAMES)
    return length if any(len(clip.frames) > length for clip in chosen) else None


def _write_excerpt(store: ClipStore, names: Sequence[str], length: int, root: Path) -> None:
    for name in names:
        if not (root / name).resolve().is_relative_to(root.resolve()):
            raise DataError(f'The clip name {name!r} points outside {root}. Choose another clip with --val-clips.')
        make_folder(root / name)
        for index in range(min(length, len(store.clips[name].frames))):
            path = root / name / f'{index:08d}.png'
            write_outputs({path: image_bytes(path, read_visible(store, store.clips[name], index))}, sync=False)


def _excerpt_roots(clips: Clips) -> tuple[Path, Path]:
    return clips.folder / 'excerpt_gt', clips.folder / 'excerpt_lq'


def _stores_validation(clips: Clips) -> bool:
    return clips.lq is None and clips.degradation == 'realistic'


def _validation_roots(clips: Clips) -> tuple[Path, Path]:
    return clips.folder / 'validation_gt', clips.folder / 'validation_lq'


def _degradation_option(clips: Clips, scale: int) -> str:
    kind = clips.degradation_at(scale)
    return f'{{type: realistic, preset: {clips.preset}}}' if kind == 'realistic' else kind


def _check_degradation(kind: AnyDegradationType, scale: int, store: ClipStore) -> None:
    if kind == 'motion_blur' and store.has_single_images:
        problem = f'it averages consecutive frames, and {store.root} contains single images'
    elif kind == 'motion_blur' and scale != 1:
        problem = f'it requires scale 1, but the scale is {scale}'
    elif kind == 'BI' and scale == 1:
        problem = 'it does not change frames at scale 1'
    else:
        return
    raise InvalidValueError(
        f'Cannot use the {kind} degradation: {problem}. Choose a different --degradation, or pass --lq.'
    )


def quoted_path(path: Path | None) -> str:
    """Quote a path for YAML. Single quotes are preferred, so that Windows backslashes do not need escaping."""
    if path is None:
        return '~'
    text = path.as_posix()
    # Other characters are escaped, because unpatched BasicSR reads option files in the locale's encoding.
    return f"'{text}'" if text.isascii() and text.isprintable() and "'" not in text else _escaped(text)


def _escaped(text: str) -> str:
    """Quote a string for YAML in ASCII. JSON's escapes would split an emoji into two characters."""
    return yaml.safe_dump(text, default_style='"', width=math.inf).strip()


def _shorter_sides(store: ClipStore) -> dict[str, int]:
    return {name: min(clip.size or read_size(store.root / clip.frames[0])) for name, clip in store.clips.items()}


def _choose(store: ClipStore, val_clips: Sequence[str], sides: Mapping[str, int]) -> list[str]:
    unknown = [clip for clip in val_clips if clip not in store.clips]
    if unknown:
        known = list(store.clips)
        shown = f'{", ".join(known[:20])}{" ..." * (len(known) > 20)}'
        raise DataError(
            f'{store.root} does not contain clip {unknown[0]}. Available clips: {shown}.{nearest(unknown[0], known)}'
        )
    if val_clips or not store.has_single_images:
        usable = [name for name, clip in store.clips.items() if len(clip.frames) >= FEWEST_VALIDATION_FRAMES]
        return list(val_clips) or [choose_clip(store, usable or list(store.clips), VALIDATION_FRAMES)]
    least = min(statistics.median_low(sides.values()), _LARGEST_CROP)
    usable = [name for name, side in sides.items() if side >= least]
    return usable[-min(max(len(usable) // 20, 1), _MOST_VALIDATION_IMAGES) :]
