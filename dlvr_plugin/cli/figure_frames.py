"""``dlvr figure crops``, ``profile`` and ``flow``: figures that compare frames across methods."""

import argparse
import difflib
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np
from matplotlib.figure import Figure

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.data.clips.clip_reader import open_related
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.ops.resize import enlarge_image
from dlvr_plugin.tools.report.frame_figures import (
    Box,
    Line,
    draw_crops,
    draw_flow_maps,
    draw_profiles,
    temporal_profile,
)
from dlvr_plugin.tools.report.table_formats import heading_of
from dlvr_plugin.tools.scoring.clip_matching import find_mod_crop, mod_crop, size_of
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips, EvaluatedClips, pair_clips
from dlvr_plugin.tools.scoring.evaluation_file import (
    BICUBIC,
    GROUND_TRUTH,
    INPUT,
    Evaluation,
    check_method_names,
    input_label,
    parse_results,
    read_evaluation,
)


class _ClipSet:
    """Reads the same clip from multiple sources for side-by-side comparison.

    The sources are ordered as follows: the low-quality input (optional), the output of each restoration method, and
    the ground truth (optional). They must have the same frame count and, after upscaling the input, the same size
    up to a mod crop.
    """

    def __init__(self, args: argparse.Namespace) -> None:
        self.clip: str = args.clip
        self.evaluation = evaluation = read_evaluation(args.evaluation) if args.evaluation else None
        roots = _find_roots(args, evaluation)
        self.last = list(roots)[-1]
        self.input_scales = {}  # input label -> upscaling factor
        if evaluation and 'input' in evaluation:
            scale = evaluation['input']['scale']
            self.input_scales[input_label(scale)] = scale
        if evaluation:
            self.sources = {
                name: ComparedClips.reopen(root, evaluation, INPUT if name in self.input_scales else name)
                for name, root in roots.items()
            }
        else:
            open_clips = partial(ComparedClips, allow_cut_videos=True)
            gt, *results = open_related(open_clips, [args.gt], list(roots.values())[:-1], clips=[self.clip])
            self.sources = dict(zip(roots, [*results, gt], strict=True))
            pair_clips(list(self.sources.values())[::-1], [self.clip])
        reference = self.sources[self.last]
        self._reference_name = 'the ground truth' if self.last == GROUND_TRUTH else self.last
        for source in (reference, *self.sources.values()):
            if self.clip not in source.names:
                source.name_like([self.clip])
            if self.clip not in source.names:
                similar = difflib.get_close_matches(self.clip, source.names, n=8) or source.names[:8]
                raise DataError(
                    f'--clip: clip {self.clip} does not exist in {source.root}. '
                    f'Available clips include: {", ".join(similar)}.'
                )
        self.num_frames = reference.num_frames(self.clip)
        for source in self.sources.values():
            if source.num_frames(self.clip) != self.num_frames:
                raise DataError(
                    f'{source.root} has {source.num_frames(self.clip)} frames for clip {self.clip}, but '
                    f'{self._reference_name} has {self.num_frames}. Frames are matched by index, so the frame counts '
                    'must be equal.'
                )
            if problem := source.cut_videos.get(self.clip):
                LOG.warning(f'{problem}. Using the frames that could be read.')
        first = next(reference.read_frames(self.clip, 0, 1))
        sizes = [size_of(source, self.clip) for name, source in self.sources.items() if name not in self.input_scales]
        recorded = evaluation['protocol'].get('mod_crop') if evaluation else None
        self._mod_crop = recorded or find_mod_crop((first.shape[:2], size) for size in sizes) or 1
        self.size: tuple[int, int] = mod_crop(first, self._mod_crop).shape[:2]

    def read(self, name: str, start: int = 0, stop: int | None = None) -> Iterator[np.ndarray]:
        """Yield the clip's frames from the source ``name``. Low-quality input frames are upscaled to match."""
        source, scale = self.sources[name], self.input_scales.get(name, 1)
        for index, whole in enumerate(source.read_frames(self.clip, start, stop), start):
            frame = whole if name in self.input_scales else mod_crop(whole, self._mod_crop)
            size = tuple(scale * side for side in frame.shape[:2])
            if size != self.size:
                how = f' after {scale}x upscaling' if scale > 1 else ''
                raise DataError(
                    f'{source.where(self.clip, index)} has size {size} (h, w){how}, but {self._reference_name} has '
                    f'size {self.size}.'
                )
            yield enlarge_image(frame, scale)

    def read_frame(self, name: str, index: int) -> np.ndarray:
        """Return frame ``index`` of the clip from the source ``name``."""
        return next(self.read(name, index, index + 1))

    def describe(self, what: str) -> str:
        """Return a caption with the clip name and ``what``. Without ground truth, also name the model shown."""
        return f'{self.clip}, {what}' + ('' if self.last == GROUND_TRUTH else f' of {self.last}')

    def check_frame(self, index: int, first: int = 0) -> None:
        """Raise ValueError if the frame index is less than ``first`` or beyond the end of the clip."""
        if not first <= index < self.num_frames:
            raise InvalidValueError(
                f'--frame must be between {first} and {self.num_frames - 1} for clip {self.clip}, got {index}.'
            )

    def check_position(self, argument: str, position: int, axis: int) -> None:
        """Raise ValueError if a row (axis 0) or column (axis 1) is outside the frame."""
        if not 0 <= position < self.size[axis]:
            raise InvalidValueError(
                f'{argument} must be between 0 and {self.size[axis] - 1} for clip {self.clip}, got {position}.'
            )


def _find_roots(args: argparse.Namespace, evaluation: Evaluation | None) -> dict[str, Path]:
    """Map each figure label to the path of its clips: restored outputs, plus input and ground truth if available."""
    roots, gt_root = parse_results(args.results) if args.results else {}, args.gt
    if evaluation:
        roots = roots or {name: Path(method['root']) for name, method in evaluation['methods'].items()}
        if not gt_root and 'gt_root' in evaluation:
            gt_root = Path(evaluation['gt_root'])
        if 'input' in evaluation:
            label = input_label(evaluation['input']['scale'])
            check_method_names(roots)
            if BICUBIC not in map(str.lower, roots):  # that method is the upscaled input, and has scores
                roots = {label: Path(evaluation['input']['root']), **roots}
    elif not roots or not gt_root:
        raise InvalidValueError('Missing inputs. Pass --gt DIR together with --results NAME=DIR, or --evaluation DIR.')
    return {**roots, GROUND_TRUTH: gt_root} if gt_root else roots


def _draw_crops(args: argparse.Namespace) -> tuple[str, Figure]:
    clips = _ClipSet(args)
    evaluation = clips.evaluation
    clips.check_frame(args.frame)
    boxes = [Box(*numbers) for numbers in args.box]
    for box in boxes:
        if min(box.top, box.left) < 0 or min(box.height, box.width) < 1 or _exceeds(box, clips.size):
            raise InvalidValueError(
                f'--box {" ".join(map(str, box))} (top, left, height, width) must be a non-empty region inside the '
                f'frame. Clip {clips.clip} has size {clips.size} (h, w).'
            )
    profiles = None
    if args.profile_row is not None:
        clips.check_position('--profile-row', args.profile_row, 0)
        if not any(box.top <= args.profile_row < box.top + box.height for box in boxes):
            raise InvalidValueError(
                f'--profile-row {args.profile_row} does not intersect any --box region. Choose a row inside a box.'
            )
        line = Line('row', args.profile_row, 0, clips.size[1])
        profiles = {name: temporal_profile(clips.read(name), line) for name in clips.sources}
    figure = draw_crops(
        {name: clips.read_frame(name, args.frame) for name in clips.sources},
        boxes,
        caption=clips.describe(f'frame {args.frame}') + (f': {_label_metrics(evaluation)}' if evaluation else ''),
        notes=_format_metrics(evaluation, clips, args.frame) if evaluation else None,
        profiles=profiles,
        profile_row=args.profile_row or 0,
        zoom=args.zoom,
    )
    return f'crops_{clips.clip}_{args.frame}', figure


def _exceeds(box: Box, size: tuple[int, int]) -> bool:
    return box.top + box.height > size[0] or box.left + box.width > size[1]


def _noted_metrics(evaluation: Evaluation) -> list[str]:
    """Select the metrics to display below each crop in a comparison figure.

    Returns the first distortion metric (such as PSNR) and the first perceptual metric (such as LPIPS) found in the
    evaluation results. If the evaluation has no ground truth, returns its first two metrics instead.
    """
    if 'gt_root' not in evaluation:
        return list(evaluation['metrics'])[:2]
    found = []
    for aspect in ('distortion', 'perception'):
        of_aspect = [name for name, spec in METRICS.items() if spec.aspect == aspect and name in evaluation['metrics']]
        found += of_aspect[:1]
    if not found:
        known = ', '.join(evaluation['metrics'])
        raise DataError(f'--evaluation does not contain a distortion or perceptual metric. Available metrics: {known}.')
    return found


def _label_metrics(evaluation: Evaluation) -> str:
    return ' / '.join(heading_of(evaluation['metrics'][metric]) for metric in _noted_metrics(evaluation))


def _format_metrics(evaluation: Evaluation, clips: _ClipSet, frame: int) -> dict[str, str]:
    metrics = _noted_metrics(evaluation)
    notes = {}
    for name in clips.sources:
        if name == GROUND_TRUTH or name in clips.input_scales:
            continue
        if name not in evaluation['methods']:
            raise DataError(
                f'--evaluation does not contain the method {name}. '
                f'Available methods: {", ".join(evaluation["methods"])}.'
            )
        results = evaluation['methods'][name]['clips']
        if clips.clip not in results:
            raise DataError(
                f'--evaluation does not contain the clip {clips.clip} for method {name}. '
                f'Available clips: {", ".join(results)}.'
            )
        values = []
        for metric in metrics:
            per_frame = results[clips.clip]['frames'].get(metric, [])
            value = per_frame[frame] if frame < len(per_frame) else None
            values.append('–' if value is None else f'{value:.{evaluation["metrics"][metric]["decimals"]}f}')
        notes[name] = ' / '.join(values)
    for name, source in clips.sources.items():
        if name != GROUND_TRUTH or 'gt_root' in evaluation:
            evaluated = EvaluatedClips(evaluation, INPUT if name in clips.input_scales else name, source.root)
            evaluated.warn_of_mere_list([clips.clip])
            evaluated.check(clips.clip)
    return notes


def _draw_profile(args: argparse.Namespace) -> tuple[str, Figure]:
    clips = _ClipSet(args)
    is_row = args.row is not None
    axis, position = ('row', args.row) if is_row else ('column', args.column)
    clips.check_position(f'--{axis}', position, 0 if is_row else 1)
    length = clips.size[1 if is_row else 0]
    start, stop = args.range or (0, length)
    if not 0 <= start < stop <= length:
        raise InvalidValueError(f'--range A B must satisfy 0 <= A < B <= {length}, got {start} {stop}.')
    line = Line('row' if is_row else 'column', position, start, stop)
    figure = draw_profiles(
        clips.read_frame(clips.last, 0),
        line,
        {name: temporal_profile(clips.read(name), line) for name in clips.sources},
        caption=clips.describe(f'{axis} {position}'),
    )
    return f'profile_{clips.clip}_{axis}_{position}', figure


def _draw_flow(args: argparse.Namespace) -> tuple[str, Figure]:
    clips = _ClipSet(args)
    if clips.last != GROUND_TRUTH:
        raise InvalidValueError(
            'dlvr figure flow requires ground truth, but the evaluation does not include any. '
            'Pass the ground-truth folder with --gt.'
        )
    clips.check_frame(args.frame, first=1)
    if args.max_length is not None and not args.max_length > 0:
        raise InvalidValueError(f'--max-length must be greater than 0, got {args.max_length}.')
    pairs = {}
    for name in clips.sources:
        previous, current = clips.read(name, args.frame - 1, args.frame + 1)
        pairs[name] = (previous, current)
    figure = draw_flow_maps(pairs, caption=f'{clips.clip}, frame {args.frame}', max_length=args.max_length)
    return f'flow_{clips.clip}_{args.frame}', figure


FRAME_KINDS = {'crops': _draw_crops, 'profile': _draw_profile, 'flow': _draw_flow}
