"""Validation of all options and input files of a sweep before the first run starts.

Checkpoints that an earlier stage (such as pretraining) will produce do not exist yet. For these files, validation
checks that the earlier stage is configured to save them.
"""

import copy
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import DataError, UserError
from dlvr_plugin.data.clips.provenance import skip_restored
from dlvr_plugin.metrics import METRICS
from dlvr_plugin.metrics.spec import MetricNetwork, MetricSpec
from dlvr_plugin.options.locations import resolve_output_paths
from dlvr_plugin.options.yaml_reader import Document, KeyPath, OptionsError, Problem, dotted, load_classes_of, value_at
from dlvr_plugin.runs.checks.option_values import check_options, refuse
from dlvr_plugin.runs.evaluation.protocol import Protocol
from dlvr_plugin.runs.pipelines.dry_run import try_run
from dlvr_plugin.tools.scoring.compared_clips import ComparedClips
from dlvr_plugin.tools.sweep.cases import ChangedOptions, Plan, PlannedRun
from dlvr_plugin.tools.sweep.run_state import selected_clips
from dlvr_plugin.tools.sweep.sweep_folder import Measure

_NETWORK = re.compile(r'models/net_([a-z]+)_(latest|[0-9]+)\.pth')


def check_plan(plan: Plan, names: Sequence[str], *, runs_here: bool = True) -> None:
    """Validate the options, datasets and metrics of the sweep runs listed in ``names``.

    If ``runs_here`` is True, also perform a dry run of the first step of each run. Pass False for cluster jobs.

    Raises:
        UserError: If validation fails. The message includes the file, line and key.
    """
    checked: list[tuple[str, Any]] = []
    datasets = {}
    for name in names:
        planned = plan.runs[name]
        for kind, options in (('training', planned.training), ('test', planned.test)):
            if options is None:
                continue
            path = {} if kind == 'training' else {'path': {**options.find(('path',)), 'pretrain_network_g': ''}}
            shape = (kind, {**options.document.value, 'name': '', 'manual_seed': 0, **path})
            if shape in checked:  # another seed of the same case, or a test that differs only in its weights
                continue
            checked.append(shape)
            _check_options(plan, options, is_train=kind == 'training', is_tried=runs_here)
            if kind == 'test':
                dataset = _test_set(options.document)
                datasets[repr(dataset)] = dataset
    check_metrics(plan)
    for dataset in datasets.values():
        _check_lengths(plan, dataset)


def _check_lengths(plan: Plan, dataset: dict[str, Any]) -> None:
    """Reject a test set whose clips are too short for the metrics or the protocol."""
    gt = _open_ground_truth(dataset)
    is_own = dataset['type'] == 'ClipTestDataset'  # other datasets can select and name clips in their own way
    if gt.is_flat and not is_own and gt.looks_like_video():
        return
    measure, place = plan.sweep.measure, plan.file.document.place(('measure', 'metrics'))
    temporal = [name for name in measure.metrics if METRICS[name].looks_at != 'frame']
    lengths = {clip: gt.num_frames(clip) for clip in selected_clips(gt.names, dataset)}
    if set(lengths.values()) <= {1}:
        if temporal:
            raise OptionsError(
                f'{place}: measure.metrics: {temporal[0]} requires video clips, but {gt.root} contains single images. '
                'Remove the metric.'
            )
        return
    needed = 2 * Protocol(**measure.protocol).skip_frames + 1 + bool(temporal)
    short = [clip for clip, length in lengths.items() if length < needed]
    if short and (is_own or len(short) == len(lengths)):
        raise OptionsError(
            f'{place}: measure: clip {short[0]} in {gt.root} has {lengths[short[0]]} frames, but the evaluation '
            f'requires {needed}. Reduce measure.protocol.skip_frames, or exclude the clip.'
        )


def _open_ground_truth(dataset: dict[str, Any]) -> ComparedClips:
    root, clips = Path(dataset['dataroot_gt']).expanduser(), [str(name) for name in dataset.get('clips') or ()]
    return ComparedClips(root, allow_cut_videos=True, without=skip_restored(root, clips))


def _check_options(plan: Plan, options: ChangedOptions, *, is_train: bool, is_tried: bool) -> None:
    """Validate the options of a run before it starts.

    Input files that do not exist yet are skipped if a prerequisite run, such as pretraining, will create them.
    """
    source = options.document
    document = Document(source.name, copy.deepcopy(source.value), source.places, anchors=source.anchors)
    load_classes_of(document)
    roots = [key for key in ('experiments_root', 'results_root') if value_at(document.value, ('path', key))]
    refuse(document, [Problem(('path', key), 'is not supported in a sweep. Set DLVR_ROOT instead.') for key in roots])
    resolve_output_paths(document.value, plan.sweep.root)
    awaited = dict(_awaited_files(document.value, options))
    for key, path in awaited.items():
        maker = plan.runs.get(path.parent.parent.name)
        if is_train and maker is not None and (reason := _why_not_saved(path, maker)):
            refuse(document, [Problem(key, f'{path} {reason}')])
        if key[0] == 'path':
            document.value['path'][key[1]] = None
    if is_tried and all(key[0] == 'path' for key in awaited):
        try_run(document, plan.sweep.root, is_train=is_train)
    else:
        check_options(document, is_train=is_train)


def _awaited_files(opt: Any, options: ChangedOptions) -> Iterator[tuple[KeyPath, Path]]:
    """Yield the option key and path of each input file that an earlier run, such as pretraining, will create."""
    for key, _ in options.awaited:
        value = opt
        for part in key:
            value = value[part]
        if not Path(value).exists():
            yield key, Path(value)


def _why_not_saved(path: Path, maker: PlannedRun) -> str:
    """Return the reason why the prerequisite run ``maker`` will not save a checkpoint, or an empty string."""
    opt = maker.run.options
    match = _NETWORK.fullmatch('/'.join(path.parts[-2:]))
    networks = [name.removeprefix('network_') for name in opt if str(name).startswith('network_')]
    if match is None or match[1] not in networks:
        names = ', '.join(f'models/net_{letter}_latest.pth' for letter in networks)
        return f'is not an output of run {maker.case}, which saves {names} and the corresponding numbered checkpoints.'
    if match[2] == 'latest':
        return ''
    iteration, total = int(match[2]), int(opt['train']['total_iter'])
    frequency = int(opt['logger']['save_checkpoint_freq'])
    if iteration > total or (iteration != total and iteration % frequency):
        return (
            f'will not be saved: run {maker.case} trains for {total} iterations and saves every {frequency} '
            'iterations. Change its logger.save_checkpoint_freq, or use net_*_latest.pth.'
        )
    keep_last = opt['logger'].get('keep_last')
    later = {each for each in range(frequency, total + 1, frequency) if each > iteration} | {total} - {iteration}
    if keep_last is not None and len(later) >= keep_last:
        return (
            f'will be deleted: run {maker.case} keeps only the last {keep_last} checkpoints (logger.keep_last) and '
            f'saves {len(later)} more after this one.'
        )
    return ''


def _test_set(document: Document) -> dict[str, Any]:
    """Return the test dataset options, checking that there is exactly one dataset and its ground truth is readable."""
    sets = document.value['datasets']
    if len(sets) != 1:
        raise OptionsError(
            f'{document.place(("datasets",))}: datasets: a sweep requires exactly one test dataset, got '
            f'{", ".join(map(str, sets))}. Use a separate test file and sweep for each dataset, or merge the datasets.'
        )
    phase, section = next(iter(sets.items()))
    key = ('datasets', phase, 'dataroot_gt')
    if not section.get('dataroot_gt'):
        raise OptionsError(
            f'{document.place(key)}: datasets.{phase}.dataroot_gt is missing. A sweep requires ground truth to '
            'compute metrics.'
        )
    try:
        _open_ground_truth(section)
    except DataError as error:
        raise DataError(f'{document.place(key)}: datasets.{phase}.dataroot_gt: {error}') from error
    return section


def check_metrics(plan: Plan) -> None:
    """Check that the evaluation protocol is valid and that the weights and tools for each metric are available."""
    document, measure = plan.file.document, plan.sweep.measure
    try:
        protocol = Protocol(**measure.protocol)
    except UserError as error:
        raise OptionsError(f'{document.place(("measure", "protocol"))}: measure.protocol: {error}') from error
    for index, name in enumerate(measure.metrics):
        spec = protocol.specify(METRICS[name])
        try:
            load_network(spec, measure, protocol)
            if spec.check_tools is not None:
                spec.check_tools()
        except UserError as error:
            is_lpips = spec.weights is not None and spec.weights.name == 'lpips'
            names_file = is_lpips and measure.lpips_weights is not None
            key: KeyPath = ('measure', 'lpips_weights') if names_file else ('measure', 'metrics', index)
            advice = ' Set measure.lpips_weights to a weights file, or remove the metric.' if is_lpips else ''
            raise DataError(
                f'{document.place(key)}: {dotted(key)}: {name} is not available: {error}{advice}'
            ) from error


def load_network(
    spec: MetricSpec, measure: Measure, protocol: Protocol, device: str = 'cpu'
) -> dict[str, MetricNetwork]:
    """Load a metric's pretrained network and return ``{name: network}``, or ``{}`` if the metric does not use one."""
    weights = spec.weights
    if weights is None:
        return {}
    given: dict[str, Any] = {}
    if weights.name == 'lpips':
        given = {'weights': measure.lpips_weights, 'random_weights': measure.lpips_random_weights}
    settings = protocol.settings_of(spec)
    return {weights.name: weights.load(device=device, **given, **{name: settings[name] for name in weights.settings})}
