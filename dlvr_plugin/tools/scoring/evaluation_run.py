"""Evaluation of restored clips, and the ``dlvr evaluate`` command that repeats the scores of a test."""

import os
import platform
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.core.workers import load_items
from dlvr_plugin.data.clips.clip_reader import ClipReader
from dlvr_plugin.data.video.reading import VideoReading
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.frames import resolve_crop
from dlvr_plugin.metrics.spec import MetricNetwork, check_metrics, check_references
from dlvr_plugin.options.run_options import ValidationOptions
from dlvr_plugin.runs.evaluation.measuring import mean_over_clips, measurements_of
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.tools.scoring.clip_matching import Match, Reference, check_sizes, match_clips
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips, pair_clips, stored_reading
from dlvr_plugin.tools.scoring.evaluation_file import (
    FORMAT,
    GROUND_TRUTH,
    INPUT,
    ClipEntry,
    ClipResult,
    Evaluation,
    FileHashes,
    MethodEntry,
    MetricEntry,
    check_method_names,
    without_folders,
)
from dlvr_plugin.tools.scoring.intervals import estimate_method
from dlvr_plugin.tools.scoring.parts import (
    Journal,
    Part,
    PartMeasures,
    digest_of,
    measure_frames,
    plan_parts,
    value_key,
    versions_of_metric,
    versions_of_packages,
)

_READING = 2  # version of the frame decoding; increment it on any change to invalidate cached values
_PACKAGES = ('dlvr_plugin', 'basicsr', 'lpips', 'numpy', 'opencv-python', 'torch')
Hashes = dict[str, dict[str, str]]  # file digests by clip and file name
ValuesByClip = dict[str, dict[str, list[float | None]]]  # per-frame values by clip and metric
ValueKeys = dict[tuple[str, str, str, range], str]  # journal keys by method, metric, clip and frame range


class EvaluationRun:
    """An evaluation of one or more methods on a set of clips.

    No frames are skipped if all clips are single images. If the results or the input cover the ground truth only up to
    a multiple of the scale, all frames are cropped to that multiple.

    Args:
        gt: Ground-truth clips. If None, only metrics that need no ground truth can be computed.
        results: Restored clips by method name.
        metrics: Names of the metrics to compute, from ``METRICS``.
        lq: Low-quality input clips, or None if they are not needed.
        protocol: Evaluation protocol. None uses the defaults.
        networks: Networks for the metrics that need one, on the CPU or a GPU, keyed by ``WeightsSpec`` name.
        clips: Names of the clips to evaluate, or None for all clips.
        device: GPU for the other tensor-based metrics, or None for the CPU.
        num_workers: Number of worker processes that decode frames and compute metrics. 0 uses the main process.
        journal: File that caches the computed values, or None to disable caching.
        not_measured: Requested metrics that are unavailable, with the reason for each. The protocol lists them.
        match: Whether to match result frames to the ground truth by 'name' or by 'order'.

    Raises:
        InvalidValueError: If a metric is unknown or its requirements are not met.
        DataError: If the clips or frames do not match.
    """

    def __init__(
        self,
        gt: ClipReader | None,
        results: Mapping[str, ClipReader],
        *,
        metrics: Sequence[str],
        lq: ClipReader | None = None,
        protocol: Protocol | None = None,
        networks: Mapping[str, MetricNetwork] | None = None,
        clips: Sequence[str] | None = None,
        device: torch.device | None = None,
        num_workers: int = os.cpu_count() or 1,
        journal: Path | None = None,
        not_measured: Mapping[str, str] | None = None,
        match: Match = 'name',
    ) -> None:
        check_metrics(metrics)
        self.protocol, self.networks, self.device = protocol or Protocol(), dict(networks or {}), device
        self.specs = {name: self.protocol.specify(METRICS[name]) for name in metrics}
        check_references(self.specs.values(), has_truth=gt is not None, has_input=lq is not None)
        for spec in self.specs.values():
            if spec.weights is not None and spec.weights.name not in self.networks:
                raise InvalidValueError(f'{spec.name} requires a network. Pass it as networks[{spec.weights.name!r}].')
            if spec.check_tools is not None:
                spec.check_tools()
        self.gt, self.lq, self.results, self.metrics = gt, lq, results, list(metrics)
        self.num_workers, self.journal = num_workers, Journal(journal)
        self._all_clips = [each for each in (gt, lq, *results.values()) if each]
        self._named = {name: each for name, each in ((GROUND_TRUTH, gt), (INPUT, lq), *results.items()) if each}
        self._has_videos = any(each.kind == 'videos' for each in self._all_clips)
        self.not_measured, self.match = dict(not_measured or {}), match
        self.reference = Reference.choose(gt, lq, results)
        self.clips = match_clips(self.reference, results, clips, match=match)
        if lq:
            check_method_names(results)
        if gt and lq:
            match_clips(self.reference, {'input': lq}, self.clips, match=match)
        if all(self.reference.clips.num_frames(clip) == 1 for clip in self.clips):
            self.protocol = replace(self.protocol, skip_frames=0)
        self.kept = {clip: self._kept_frames(clip) for clip in self.clips}
        self._sizes, self._mod_crop, self._scale = check_sizes(gt, lq, results, self.clips)
        self._cut_videos = [problem for each in self._all_clips for problem in each.cut_videos.values()]
        for problem in self._cut_videos:
            get_root_logger().warning(f'{problem}. Only the readable frames are evaluated.')

    def _kept_frames(self, clip: str) -> range:
        num_frames, skipped = self.reference.clips.num_frames(clip), self.protocol.skip_frames
        kept = range(skipped, num_frames - skipped)
        temporal = [name for name, spec in self.specs.items() if spec.looks_at != 'frame']
        if temporal and num_frames == 1:
            raise DataError(
                f'{temporal[0]} requires video clips, but {self.reference.clips.where(clip, 0)} is a single image. '
                'Remove it from --metrics.'
            )
        if len(kept) < 1 + bool(temporal):
            raise DataError(
                f'Clip {clip} in {self.reference.clips.root} is too short ({num_frames} frames) to skip {skipped} '
                'frames at each end. Reduce --skip-frames or exclude the clip.'
            )
        return kept

    def run(self) -> Evaluation:
        """Compute all metric values that are not cached yet, and return the aggregated results.

        Raises:
            DataError: If a frame is invalid or a value is NaN. The message names the frame.
        """
        gt_hashes = self._hash_files(self.gt, 'ground truth') if self.gt else None
        lq_hashes = self._hash_files(self.lq, 'input') if self.lq else None
        hashes = {method: self._hash_files(result, method) for method, result in self.results.items()}
        keys = self._value_keys(gt_hashes, lq_hashes, hashes)
        self._measure(keys)
        evaluation: Evaluation = {
            'format': FORMAT,
            'protocol': self._describe_protocol(),
            'versions': self._versions(),
            'metrics': {metric: self._metric_entry(metric) for metric in self.metrics},
            'clips': {clip: self._clip_entry(clip) for clip in self.clips},
            'methods': {method: self._method_entry(method, keys, hashes[method]) for method in self.results},
        }
        _add_intervals(evaluation)
        if self.gt and gt_hashes:
            evaluation['gt_root'] = str(self.gt.root.resolve())
            for clip in self.clips:
                evaluation['clips'][clip]['sha256'] = gt_hashes[clip]
        if self.lq and lq_hashes:
            lq_clips: dict[str, FileHashes] = {clip: {'sha256': lq_hashes[clip]} for clip in self.clips}
            evaluation['input'] = {'root': str(self.lq.root.resolve()), 'scale': self._scale, 'clips': lq_clips}
        sources = {
            name: each.describe(self.clips) for name, each in self._named.items() if isinstance(each, ComparedClips)
        }
        if any(sources.values()):
            evaluation['sources'] = {name: source for name, source in sources.items() if source}
        return evaluation

    def _hash_files(self, clips: ClipReader, name: str) -> Hashes:
        progress = progress_bar(self.clips, desc=f'Hashing {name}', unit='clip', leave=False)
        return {clip: clips.hash_files(clip) for clip in progress}

    def _value_keys(
        self, gt_hashes: Hashes | None, lq_hashes: Hashes | None, hashes: Mapping[str, Hashes]
    ) -> ValueKeys:
        keys: ValueKeys = {}
        gt_digests, lq_digests = (
            {clip: digest_of(found[clip]) if found else None for clip in self.clips} for found in (gt_hashes, lq_hashes)
        )
        digests = {(name, clip): digest_of(hashes[name][clip]) for name, clip in product(self.results, self.clips)}
        conversions = [*self._describe_conversions().items()]
        if any(each.hides_pixels(clip) for each in self._named.values() for clip in self.clips):
            conversions.append(('pixels', 'visible'))  # releases up to 0.11 have also scored the hidden ones
        for metric, spec in self.specs.items():
            how = {
                'settings': spec.effective(self.protocol.settings_of(spec)),
                'nan': self.protocol.nan,
                'versions': versions_of_metric(spec),
                'reading': _READING,
                'weights': self.networks[spec.weights.name].origin if spec.weights else None,
            }
            for clip, method in product(self.clips, self.results):
                kept = self.kept[clip]
                compared = lq_digests[clip] if spec.needs_input else gt_digests[clip]
                inputs = (clip, how, kept.start, compared, digests[method, clip], *conversions)
                # A video file can only be read from the start.
                for frames in plan_parts(kept, whole=self._has_videos or spec.looks_at == 'clip'):
                    keys[method, metric, clip, frames] = value_key(method, metric, frames, *inputs)
        return keys

    def _measure(self, keys: ValueKeys) -> None:
        """Compute the metric values that are not cached yet, and add them to the cache."""
        todo: dict[tuple[str, range], dict[str, list[str]]] = {}
        for (method, metric, clip, frames), key in keys.items():
            if len(self.journal.find(key) or ()) != len(frames):  # not cached, or the journal was edited
                todo.setdefault((clip, frames), {}).setdefault(method, []).append(metric)
        parts = [
            Part(clip, frames.start, frames.stop, self.kept[clip].start, metrics, self._sizes[clip], self._mod_crop)
            for (clip, frames), metrics in todo.items()
        ]
        nan = self.protocol.nan
        on_device = measurements_of(self.metrics, self.protocol, networks=self.networks, device=self.device)
        shares_work = self.device is not None and not self._has_videos
        device_metrics = [name for name, spec in self.specs.items() if shares_work and spec.may_use_device]
        here = measurements_of(self.metrics, self.protocol) if shares_work else on_device
        dataset = PartMeasures(self.gt, self.results, parts, here, lq=self.lq, device_metrics=device_metrics, nan=nan)
        # Video frames queued for the GPU might not fit in memory, so the main process handles them one at a time.
        num_workers = 0 if self.device is not None and self._has_videos else min(self.num_workers, len(parts))
        num_values = sum(part.num_values for part in parts)
        with progress_bar(total=num_values, desc='Evaluating', unit='frame') as progress:
            for measured in load_items(dataset, num_workers, items_per_worker=4) if parts else ():
                part = measured.part
                if remaining := part.metrics_that(device_metrics.__contains__):
                    images = {name: tensor.numpy() for name, tensor in measured.frames.items()}
                    measure_frames(on_device, part, remaining, images, measured.values, nan)
                frames = range(part.start, part.stop)
                self.journal.add(
                    {
                        keys[method, metric, part.clip, frames]: values
                        for method, by_metric in measured.values.items()
                        for metric, values in by_metric.items()
                    }
                )
                progress.update(part.num_values)

    def _method_entry(self, method: str, keys: ValueKeys, hashes: Hashes) -> MethodEntry:
        frames: ValuesByClip = {}
        for clip in self.clips:
            num_frames = self.reference.clips.num_frames(clip)
            frames[clip] = {metric: [None] * num_frames for metric in self.metrics}
        for (key_method, metric, clip, part), key in keys.items():
            if key_method == method:
                found = self.journal.find(key)
                assert found is not None
                frames[clip][metric][part.start : part.stop] = found
        measured = {
            metric: [[value for value in frames[clip][metric] if value is not None] for clip in self.clips]
            for metric in self.metrics
        }
        self._check_nan_values(method, frames)
        average = self.protocol.average
        results: dict[str, ClipResult] = {}
        for index, clip in enumerate(self.clips):
            means = {metric: mean_over_clips([values[index]], average) for metric, values in measured.items()}
            results[clip] = {'mean': means, 'frames': frames[clip], 'sha256': hashes[clip]}
        return {
            'root': str(self.results[method].root.resolve()),
            'mean': {metric: mean_over_clips(values, average) for metric, values in measured.items()},
            'clips': results,
        }

    def _check_nan_values(self, method: str, frames: ValuesByClip) -> None:
        """Warn about the NaN values that are excluded from the means, once per metric."""
        for metric, spec in self.specs.items():
            expected = {clip: len(self.kept[clip]) - (spec.looks_at == 'previous') for clip in self.clips}
            found = {clip: sum(value is not None for value in frames[clip][metric]) for clip in self.clips}
            if clips := [clip for clip in self.clips if found[clip] < expected[clip]]:
                total = sum(expected.values())
                get_root_logger().warning(
                    f'{method}: {metric} is undefined (NaN) for {total - sum(found.values())} of {total} frames, '
                    f'starting in clip {clips[0]}. These frames are excluded from the mean. To see the reason, pass '
                    '--nan error.'
                )

    def _metric_entry(self, metric: str) -> MetricEntry:
        spec = self.specs[metric]
        label = spec.label
        if spec.weights and not (network := self.networks[spec.weights.name]).is_published:
            label += ' (random weights)' if network.is_random else ' (weights not published)'
        return {'label': label, 'direction': spec.direction, 'decimals': spec.decimals, 'unit': spec.unit}

    def _clip_entry(self, clip: str) -> ClipEntry:
        num_frames = self.reference.clips.num_frames(clip)
        names = self.reference.frame_names(clip) or [f'{index:08d}' for index in range(num_frames)]
        rates = [clips.frame_rate(clip) for clips in self._all_clips]
        rate = next((rate for rate in rates if rate), None)
        return {'size': list(self._sizes[clip]), 'frames': names, 'frame_rate': rate}

    def _describe_conversions(self) -> dict[str, str | int]:
        """Return the changes to the frames before they are compared, for the protocol and the cache keys."""
        described: dict[str, str | int] = {'mod_crop': self._mod_crop} if self._mod_crop > 1 else {}
        for name, clips in self._named.items():
            if settings := [key if value is True else f'{key} {value}' for key, value in stored_reading(clips).items()]:
                described[f'{name}_video'] = f'({", ".join(settings)})'
        return described

    def _describe_protocol(self) -> dict[str, str | int]:
        described = self.protocol.describe(self.specs.values()) | self._describe_conversions()
        if not self.gt:
            described['ground_truth'] = 'none'
        if self.lq:
            described['input_scale'] = self._scale
        for spec in self.specs.values():
            if spec.weights is not None:
                described[f'{spec.weights.name}_weights'] = self.networks[spec.weights.name].origin
        if self.match != 'name':
            described['match'] = self.match
        if self.not_measured:
            labels = ', '.join(METRICS[name].label for name in self.not_measured)
            # The reasons are only logged, because they contain local paths and this file may be shared.
            described['not_measured'] = f'{labels} (missing weights or program; see the log of dlvr evaluate)'
        if self._cut_videos:
            described['cut_videos'] = '; '.join(self._cut_videos)
        return without_folders(described)

    def _versions(self) -> dict[str, str]:
        tools = {name: version() for spec in self.specs.values() for name, version in spec.tool_versions.items()}
        return {'python': platform.python_version(), **versions_of_packages(_PACKAGES), **tools}


def _add_intervals(evaluation: Evaluation) -> None:
    methods = evaluation['methods']
    for index, (method, entry) in enumerate(methods.items()):
        entry['intervals'], entry['differences'] = {}, {}
        for metric in evaluation['metrics']:
            bounds = estimate_method(evaluation, metric, method).interval
            entry['intervals'][metric] = {'frames': None, 'clips': list(bounds) if bounds else None}
            for reference in list(methods)[:index]:
                mean, bounds = estimate_method(evaluation, metric, method, reference)
                by_metric = entry['differences'].setdefault(reference, {})
                by_metric[metric] = {'mean': mean, 'interval': list(bounds) if bounds else None}


def suggest_evaluation(opt: dict[str, Any], options: dict[str, Any], results: Path) -> str:
    """Return the ``dlvr evaluate`` command with the test's protocol, or the reason why it would reject the results."""
    flag, root = ('--gt', options['dataroot_gt']) if options.get('dataroot_gt') else ('--input', options['dataroot_lq'])
    name = opt['name'].replace('=', '_')
    name = name.lower() if name in (GROUND_TRUTH, INPUT) else name
    val = ValidationOptions.from_section(opt['val'])
    nan = val.nan or ('error' if flag == '--gt' else 'leave-out')  # no-reference metrics are undefined on flat frames
    protocol = Protocol(skip_frames=val.skip_frames, nan=nan, **_psnr_settings(opt['val']))
    allow_cut = bool(options.get('allow_cut_videos'))
    try:
        reference = ComparedClips(Path(root).expanduser(), allow_cut_videos=allow_cut, reading=VideoReading())
        restored = ComparedClips(results)
        pair_clips([reference, restored])
        clips = restored.names if len(restored.names) < len(reference.names) else []
        gt, lq = (reference, None) if flag == '--gt' else (None, reference)
        check = partial(
            EvaluationRun, gt, {name: restored}, metrics=['sharpness'], lq=lq, protocol=protocol, clips=clips
        )
        try:
            match = check(match='name').match
        except DataError:  # results are named after the input frames, or numbered
            match = check(match='order').match
    except DataError as error:
        return f'dlvr evaluate cannot compare these frames with {root}: {error}'
    words = [flag, root, '--results', f'{name}={results}', *(['--clips', *clips] if clips else [])]
    for key, value in asdict(protocol).items():
        if value != getattr(Protocol, key):
            words += [f'--{key.replace("_", "-")}', value]
    if protocol.crop_border not in (0, Protocol.crop_border):  # --crop-border would also apply to tOF
        tofs = [each for each in opt['val']['metrics'].values() if each['type'] == 'calculate_tof']
        region, _ = resolve_crop(tofs[0].get('crop'), tofs[0].get('crop_border')) if tofs else ('border', 0)
        words += ['--tof-crop', region] if gt and region != 'border' else []
    words += ['--match', match] * (match != 'name') + ['--allow-cut-videos'] * allow_cut
    out = results.parents[1] / 'evaluation' / (options['name'] if len(opt['datasets']) > 1 else '')
    return f'Next: {format_command("dlvr", "evaluate", *words, "--out", out)}'


def _psnr_settings(val: dict[str, Any]) -> dict[str, Any]:
    """Return the border and color space of the test's first PSNR metric, so that the evaluation reproduces it."""
    for metric in (val.get('metrics') or {}).values():
        if metric['type'] in ('calculate_psnr', 'calculate_psnr_fast'):
            color_space = 'y' if metric.get('test_y_channel') else 'rgb'
            return {'crop_border': metric.get('crop_border', Protocol.crop_border), 'color_space': color_space}
    return {}
