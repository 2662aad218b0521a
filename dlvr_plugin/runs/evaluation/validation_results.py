"""Logs validation results, writes them and their images to TensorBoard, and saves the best checkpoint."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from basicsr.models.base_model import BaseModel
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError
from dlvr_plugin.core.filesystem.files import write_atomic
from dlvr_plugin.core.filesystem.regular_files import read_json
from dlvr_plugin.data.clips.images import line_up
from dlvr_plugin.metrics.frames import in_color
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.evaluation.json_text import format_json
from dlvr_plugin.runs.evaluation.measuring import (
    Measurement,
    describe_protocol,
    direction_of,
    mean_over_clips,
    nan_policy,
)
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.runs.evaluation.validation_frames import RestoredFrame

_CROP = 256  # pixels; TensorBoard scales larger images down, which hides fine patterns
Values = dict[str, dict[int, dict[str, float]]]
"""Values by clip, frame index and metric. A single-image dataset is one clip with an empty name."""
_BEST = 'best'  # replaces the iteration number in the checkpoint's file name


@dataclass
class ClipPictures:
    """Collects TensorBoard images for the selected validation clips, or one crop if ``clips`` is None."""

    set_name: str
    clips: Sequence[str | int] | str | None
    first_clip: str = ''  # the clip of that crop; empty for single images
    # Per clip: the center frame's input, result and ground truth (if available), side by side.
    frames: dict[str, np.ndarray] = field(default_factory=dict)
    # Per clip and frame index: the center rows of the result and the ground truth, stacked vertically.
    rows: dict[str, dict[int, np.ndarray]] = field(default_factory=dict)

    def add(self, frame: RestoredFrame) -> None:
        """Add a restored frame to the side-by-side comparison image and the temporal profile of its clip."""
        if self.clips is None:
            if frame.clip == self.first_clip and frame.index == (frame.num_frames // 2 if frame.clip else 0):
                sides = [_center(in_color(image)) for image in (frame.result, frame.truth) if image is not None]
                self.frames['crop'] = line_up(sides)
            return
        if self.clips != 'all' and frame.clip not in [str(clip) for clip in self.clips]:
            return
        sides = [in_color(image) for image in (frame.result, frame.truth) if image is not None]
        if frame.index == frame.num_frames // 2:
            height, width = frame.result.shape[:2]
            lq = cv2.resize(in_color(frame.lq), (width, height), interpolation=cv2.INTER_NEAREST)
            self.frames[frame.clip] = line_up([lq, *sides])
        self.rows.setdefault(frame.clip, {})[frame.index] = np.stack([image[len(image) // 2] for image in sides])

    def merge(self, other: 'ClipPictures') -> None:
        """Merge in the images collected by another process."""
        self.frames.update(other.frames)
        for clip, rows in other.rows.items():
            self.rows.setdefault(clip, {}).update(rows)

    def log(self, tb_logger: Any, step: Any) -> None:
        """Write side-by-side comparisons and temporal profiles to TensorBoard.

        Comparisons are logged under the ``images`` tag, and temporal profiles under the ``profiles`` tag. A temporal
        profile is a slice through the video with time on the vertical axis.
        """
        for clip, image in self.frames.items():
            tb_logger.add_image(as_tag(f'images/{self.set_name}/{clip}'), _to_rgb(image), step, dataformats='HWC')
        for clip, rows in self.rows.items():
            by_time = np.stack([rows[index] for index in sorted(rows)])  # (T, sides, w, 3)
            picture = line_up([np.repeat(by_time[:, side], 4, axis=0) for side in range(by_time.shape[1])])
            tb_logger.add_image(as_tag(f'profiles/{self.set_name}/{clip}'), _to_rgb(picture), step, dataformats='HWC')


def as_tag(text: str) -> str:
    """Escape the bytes of a folder name that are not valid UTF-8, which TensorBoard rejects."""
    return text.encode(errors='backslashreplace').decode()


def _center(image: np.ndarray) -> np.ndarray:
    top, left = (max(side - _CROP, 0) // 2 for side in image.shape[:2])
    return image[top : top + _CROP, left : left + _CROP]


def _to_rgb(image: np.ndarray) -> np.ndarray:
    return np.ascontiguousarray(image[..., ::-1])


def log_results(
    model: BaseModel,
    set_name: str,
    lengths: Mapping[str, int],
    measurements: Mapping[str, Measurement],
    values: Values,
    current_iter: int | str,
    tb_logger: Any,
    options: ValidationOptions | None = None,
) -> None:
    """Log the mean metric values and the evaluation settings, and save the best checkpoint.

    The log uses BasicSR's format. The results are also stored in ``model.metric_results`` and, during training, in
    ``model.best_metric_results``. ``current_iter`` is the training iteration, or the run name during testing.
    ``options`` replaces the ``val`` section, if some of its options do not apply to this set.
    """
    if not measurements:
        return
    by_clip = {name: {clip: _mean_of(values[clip], name) for clip in lengths} for name in measurements}
    means = {
        name: mean_over_clips([[mean] for mean in clip_means.values()], 'clip') for name, clip_means in by_clip.items()
    }
    model.metric_results = means if '' in lengths else _to_tables(lengths, measurements, values)
    _warn_about_excluded(set_name, values, means)
    if model.opt['is_train']:
        _update_best(model, set_name, means, current_iter)
    options = options or ValidationOptions.from_section(model.opt['val'])
    best = getattr(model, 'best_metric_results', {}).get(set_name, {}) if model.opt['is_train'] else {}
    text = _format_means(set_name, means, by_clip, best)
    protocol = Protocol(skip_frames=options.skip_frames, nan=nan_policy(model.opt))
    get_root_logger().info(f'{text}\t{describe_protocol(protocol, measurements.values())}\n')
    for name, mean in means.items() if tb_logger else ():
        tag = f'metrics/{set_name}/{name}'
        tb_logger.add_scalar(as_tag(tag), mean, current_iter)
        for clip in filter(None, lengths):
            tb_logger.add_scalar(as_tag(f'{tag}/{clip}'), by_clip[name][clip], current_iter)
    if options.keep_best and model.opt['is_train']:
        _keep_best(model, set_name, means, options.keep_best, current_iter)


def _mean_of(frames: Mapping[int, Mapping[str, float]], name: str) -> float:
    """Return a metric's mean over the frames of a clip, ignoring missing and NaN values."""
    found = [frames[index].get(name, math.nan) for index in sorted(frames)]
    return mean_over_clips([found], 'clip')


def _to_tables(
    lengths: Mapping[str, int], measurements: Mapping[str, Measurement], values: Values
) -> dict[str, torch.Tensor]:
    """Return each clip's values in BasicSR's layout: a float64 tensor (frames, metrics) with NaN for missing values."""
    return {
        clip: torch.tensor(
            [[values[clip].get(index, {}).get(name, math.nan) for name in measurements] for index in range(length)],
            dtype=torch.float64,
        )
        for clip, length in lengths.items()
    }


def _warn_about_excluded(set_name: str, values: Values, means: Mapping[str, float]) -> None:
    """Log a warning about NaN and infinite metric values that are excluded from the means.

    Infinite values are only excluded if the metric also has finite values.
    """
    places: dict[tuple[str, str], list[str]] = {}
    for clip, frames in values.items():
        for index, found in frames.items():
            for name, value in found.items():
                if math.isnan(value) or (math.isinf(value) and not math.isinf(means[name])):
                    what = 'NaN' if math.isnan(value) else 'infinite (identical images)'
                    place = f'clip {clip}, frame {index}' if clip else f'image {index}'
                    places.setdefault((name, what), []).append(place)
    for (name, what), where in places.items():
        get_root_logger().warning(
            f'{name} is {what} for {len(where)} frame(s) in {set_name}, starting at {where[0]}. These frames are '
            'excluded from the mean.'
        )


def _update_best(model: BaseModel, set_name: str, means: Mapping[str, float], current_iter: int | str) -> None:
    if not hasattr(model, 'best_metric_results'):
        model.best_metric_results = {}
    record = model.best_metric_results.setdefault(set_name, {})
    for name, mean in means.items():
        # BasicSR records an infinite best value if a single frame matched the ground truth.
        if name not in record or math.isinf(record[name]['val']):
            better = direction_of(model.opt['val']['metrics'][name])
            record[name] = {'better': better, 'val': -math.inf if better == 'higher' else math.inf, 'iter': -1}
        best = record[name]
        if mean >= best['val'] if best['better'] == 'higher' else mean <= best['val']:
            best.update(val=mean, iter=current_iter)


def _format_means(
    set_name: str,
    means: Mapping[str, float],
    by_clip: Mapping[str, Mapping[str, float]],
    best: Mapping[str, Mapping[str, Any]],
) -> str:
    """Format the mean metric values exactly as BasicSR does, so that existing log parsers keep working.

    During training, the best value of each metric so far is also included.
    """
    text = f'Validation {set_name}\n'
    for name, mean in means.items():
        text += f'\t # {name}: {mean:.4f}'
        text += ''.join(f'\t # {clip}: {clip_mean:.4f}' for clip, clip_mean in by_clip[name].items() if clip)
        if name in best:
            text += f'\n\t    Best: {best[name]["val"]:.4f} @ {best[name]["iter"]} iter'
        text += '\n'
    return text


def metric_to_keep(opt: Mapping[str, Any], set_name: str) -> str | None:
    """Return the metric that ``val.keep_best`` selects, or None if it does not refer to this validation set."""
    if not (wanted := opt['val'].get('keep_best')):
        return None
    wanted_set, _, name = str(wanted).rpartition('/')
    first_set = next(each['name'] for phase, each in opt['datasets'].items() if phase.startswith('val'))
    return name if set_name == (wanted_set or first_set) else None


def _keep_best(
    model: BaseModel, set_name: str, means: Mapping[str, float], wanted: str, current_iter: int | str
) -> None:
    """Save the generator as the best checkpoint if the metric selected by ``val.keep_best`` has improved.

    The best score persists across runs of the same experiment.
    """
    if (name := metric_to_keep(model.opt, set_name)) is None or math.isnan(means[name]):
        return
    record = Path(model.opt['path']['models']) / f'net_g_{_BEST}.json'
    higher = direction_of(model.opt['val']['metrics'][name]) == 'higher'
    value = means[name]
    if record.exists():
        best = read_json(record)
        if not isinstance(best, dict) or not isinstance(best.get('value'), (int, float)):
            raise DataError(
                f'{record} is corrupt: expected a metric name and a numeric value. Delete the file to reset '
                'best-checkpoint tracking.'
            )
        is_comparable = best.get('metric') == wanted and math.isfinite(best['value'])  # as in _update_best
        if is_comparable and (best['value'] >= value if higher else best['value'] <= value):
            return
    nets = {'params': model.net_g}
    if hasattr(model, 'net_g_ema'):
        nets['params_ema'] = model.net_g_ema
    model.save_network(list(nets.values()), 'net_g', _BEST, param_key=list(nets))
    content = {'metric': wanted, 'set': set_name, 'value': value, 'iter': current_iter}
    write_atomic(record, format_json(content).encode())
    get_root_logger().info(f'Best checkpoint by {wanted}: {value:.4f} @ {current_iter} iter, net_g_{_BEST}.pth.')
