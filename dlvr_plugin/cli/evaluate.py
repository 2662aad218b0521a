"""``dlvr evaluate``: compute metrics for the restored clips of several methods, with or without ground truth."""

import argparse
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import fields
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args, get_type_hints

from dlvr_plugin.cli.arguments import (
    LOG,
    VIDEO_FLAGS,
    add_jobs,
    add_video_flags,
    check_least,
    read_video_flags,
    reject_unused,
)
from dlvr_plugin.cli.evaluate_sets import split_by_set
from dlvr_plugin.core.choices import Match, MissingPolicy, WeightedNetwork
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.files import append_line
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.options.arguments import input_path, input_text
from dlvr_plugin.runs.evaluation.protocol import REGIONS, Protocol, with_regions

if TYPE_CHECKING:
    from dlvr_plugin.data.clips.clip_reader import ClipReader
    from dlvr_plugin.metrics.spec import MetricNetwork, MetricSpec
    from dlvr_plugin.tools.scoring.compared_clips import ComparedClips
    from dlvr_plugin.tools.scoring.evaluation_file import Evaluation

    _Clips = tuple[ComparedClips | None, ComparedClips | None, dict[str, ComparedClips]]  # GT, input and results

_JOURNAL = '.measured.jsonl'
_DEFAULT_METRICS = ('psnr', 'ssim', 'tof')  # if ground truth is available
_NETWORKS: dict[WeightedNetwork, tuple[str, str]] = {
    'lpips': ('LPIPS', 'backbone weights for LPIPS'),
    'dists': ('DISTS', 'VGG16 backbone weights for DISTS'),
    'raft': ('RAFT', 'RAFT weights for --warping-flow raft'),
}
# The settings that a metric has built in, so that repeating them is not a mistake.
_BUILT_IN = {'psnr_y': ('color_space', 'y'), 'ssim_y': ('color_space', 'y'), 'flicker': ('warping_frames', 'result')}
_FIXES = {'raft': 'Compute warping_error or flicker with --warping-flow raft', 'crop': 'Set their region to border'}


def add_parser(commands: Any) -> None:
    """Add the ``evaluate`` subcommand to the ``dlvr`` parser."""
    parser = commands.add_parser(
        'evaluate',
        help='compute metrics for restored clips, with or without ground truth',
        description='Evaluate the results of one or more methods against the ground truth. Without --gt, only '
        'no-reference metrics are computed. Each path can be a video, a folder of videos, a folder of 8-bit '
        'images or frames, a folder with one subfolder of frames per clip, or an LMDB dataset. With --out, progress is '
        'saved, and running the same command again resumes an interrupted evaluation.',
    )
    parser.add_argument('--gt', type=input_path, metavar='DIR', help='ground-truth clips')
    parser.add_argument(
        '--sets',
        nargs='+',
        metavar='NAME=DIR',
        help='several test sets instead of --gt, each given as a name and its ground truth; the paths of --results and '
        '--input must then have a subfolder per set, or contain {set}',
    )
    parser.set_defaults(needs_inputs=lambda args: not args.sets)  # those paths are checked per set
    parser.add_argument(
        '--input',
        type=input_path,
        metavar='DIR',
        help='low-quality input clips, used for the consistency metric and shown in the HTML report',
    )
    parser.add_argument(
        '--results',
        type=input_text,
        nargs='+',
        required=True,
        metavar='NAME=DIR',
        help='methods to evaluate, each given as a name and the path to its restored clips',
    )
    parser.add_argument(
        '--bicubic', action='store_true', help='add a baseline that upscales --input with bicubic interpolation'
    )
    parser.add_argument('--clips', nargs='+', metavar='CLIP', help='clips to evaluate (default: all)')
    parser.add_argument(
        '--match',
        choices=get_args(Match),
        default='name',
        help='how to pair frames, and clips or images whose names differ: by name or by position (default: name)',
    )
    parser.add_argument(
        '--metrics',
        nargs='+',
        metavar='METRIC',
        help=f'metrics to compute, which --help lists (default: {" ".join(_DEFAULT_METRICS)}, or without --gt, all '
        'no-reference metrics except mosaic; temporal metrics are omitted for single images)',
    )
    parser.add_argument(
        '--missing',
        choices=get_args(MissingPolicy),
        default='error',
        help='how to handle metrics whose pretrained weights or external program are not available: raise an error '
        'or skip the metric (default: error)',
    )
    parser.add_argument(
        '--out', type=Path, metavar='DIR', help='output folder for metrics.json, metrics.csv, table.md and table.tex'
    )
    add_jobs(parser)
    parser.add_argument('--device', help='device to compute metrics on: cpu, cuda or mps (default: a GPU if available)')
    parser.format_help = partial(_with_metrics, parser.format_help)
    _add_protocol(
        parser.add_argument_group('evaluation protocol', 'The defaults follow the paper, except for --tof-norm.')
    )
    add_video_flags(
        parser.add_argument_group(
            'video files',
            'Deinterlacing applies to the videos that are flagged as interlaced or show combing. If there are none, '
            'it applies to the first video of --input, --gt and --results.',
        )
    )
    weights = parser.add_argument_group(
        'metric weights', 'By default, the published weights are used. They are downloaded if they are not cached.'
    )
    for name, (label, content) in _NETWORKS.items():
        weights.add_argument(f'--{name}-weights', type=Path, metavar='FILE', help=f'{content}, in torchvision format')
        weights.add_argument(
            f'--{name}-random-weights',
            action='store_true',
            help=f'use random {label} weights for testing (the scores are not meaningful)',
        )


def _with_metrics(format_help: Callable[[], str]) -> str:
    """Append the table of metrics that ``scripts/generate_docs.py`` writes. The metrics themselves import PyTorch."""
    return f'{format_help()}\nmetrics:\n{Path(__file__).with_name("metrics.txt").read_text("utf-8")}'


def _add_protocol(group: Any) -> None:
    """Add a command-line flag for each evaluation setting in the ``Protocol`` dataclass.

    Types and defaults are taken from the dataclass fields, and help texts are extracted from the class docstring.
    """
    for field in fields(Protocol):
        annotation = get_type_hints(Protocol)[field.name]
        found = re.search(rf'^( +){field.name}: (.*(?:\n\1 +.*)*)', Protocol.__doc__ or '', re.MULTILINE)
        doc = ' '.join(found[2].split()) if found else ''
        kind = {'choices': get_args(annotation)} if get_args(annotation) else {'type': annotation, 'metavar': 'N'}
        group.add_argument(
            f'--{field.name.replace("_", "-")}',
            default=None if field.name in ('crop_border', *REGIONS) else field.default,  # see with_regions
            help=f'{doc} (default: {field.default})'.replace('%', '%%'),
            **kind,
        )


def run(args: argparse.Namespace) -> None:
    """Run the evaluation, print the results table and write the output files."""
    from dlvr_plugin.core.system import choose_device
    from dlvr_plugin.metrics.spec import check_metrics
    from dlvr_plugin.tools.report.evaluation_tables import check_summary, format_summary, write_summary

    check_least(args, 1, 'jobs')
    device = choose_device(args.device, '--device')
    given = {each.name: value for each in fields(Protocol) if (value := getattr(args, each.name)) is not None}
    protocol = Protocol(**with_regions(given))
    if args.metrics:
        check_metrics(args.metrics)
    _reject_ignored_flags(args, protocol)
    if not args.sets:
        _evaluate(args, _open_clips([args])[0], protocol, device)
        return
    sets, evaluations = dict(split_by_set(args)), {}
    if args.out:
        check_summary(args.out)
    for (name, of_set), clips in zip(sets.items(), _open_clips([*sets.values()]), strict=True):
        sys.stdout.write(f'{name}:\n')
        evaluations[name] = _evaluate(of_set, clips, protocol, device)
        sys.stdout.write('\n')
    sys.stdout.write(format_summary(evaluations, 'terminal' if sys.stdout.isatty() else 'text'))
    sys.stdout.flush()
    if args.out:
        write_summary(args.out, evaluations)
        LOG.info(f'Wrote sets.csv, sets.md and sets.tex to {args.out}.')


def _evaluate(args: argparse.Namespace, clips: '_Clips', protocol: Protocol, device: str) -> 'Evaluation':
    """Evaluate one set, and print and write its tables."""
    import torch

    from dlvr_plugin.core.filesystem.folder_lock import FolderLock, lock_inside
    from dlvr_plugin.core.log import shows_next_steps
    from dlvr_plugin.metrics import METRICS
    from dlvr_plugin.metrics.spec import check_references
    from dlvr_plugin.runs.checks.shifts import describe_shifts
    from dlvr_plugin.tools.report.evaluation_tables import check_folder, format_evaluation, write_evaluation
    from dlvr_plugin.tools.scoring.evaluation_file import BICUBIC
    from dlvr_plugin.tools.scoring.evaluation_run import EvaluationRun

    gt, lq, results = clips
    metrics = _choose_metrics(args, gt or lq or next(iter(results.values())))
    load = partial(_load_network, args, protocol, device)
    specs = [protocol.specify(METRICS[name]) for name in metrics]
    check_references(specs, has_truth=gt is not None, has_input=lq is not None)  # before weights are loaded
    missing = _find_missing(specs, load, args.missing)
    measured = [spec for spec in specs if spec.name not in missing]
    advice = 'Wait for the other process to finish, or choose a different folder with --out.'
    with FolderLock(lock_inside(args.out), args.out, advice) if args.out else nullcontext():
        if args.out:
            check_folder(args.out)
        run = EvaluationRun(
            gt,
            {BICUBIC: _make_bicubic(args, gt, lq, results), **results} if args.bicubic else results,
            lq=lq,
            metrics=[spec.name for spec in measured],
            not_measured=missing,
            protocol=protocol,
            networks={spec.weights.name: load(spec) for spec in measured if spec.weights},
            clips=args.clips,
            # PSNR and SSIM need float64, which MPS does not support.
            device=torch.device(device) if device.startswith('cuda') else None,
            num_workers=args.jobs if args.jobs > 1 else 0,
            journal=args.out / _JOURNAL if args.out else None,
            match=args.match,
        )
        if args.out:
            append_line(args.out / _JOURNAL, '')  # fail early if the output folder is not writable
        evaluation = run.run()
        try:
            if args.out:
                write_evaluation(args.out, evaluation)
        finally:  # a failure of one output must not lose the other
            sys.stdout.write(format_evaluation(evaluation, 'terminal' if sys.stdout.isatty() else 'text'))
            sys.stdout.flush()  # the warnings follow the table
        for warning in describe_shifts(gt, run.results, run.clips) if gt else ():
            LOG.warning(warning)
        if args.out:
            LOG.info(f'Wrote metrics.json, metrics.csv, table.md and table.tex to {args.out}.')
            if shows_next_steps():
                LOG.info(f'Next: {format_command("dlvr", "report", args.out)}')
    return evaluation


def _open_clips(sets: Sequence[argparse.Namespace]) -> 'list[_Clips]':
    """Open the ground truth, the input and the results of each set, and pair their clips."""
    from dlvr_plugin.data.clips.clip_reader import open_related
    from dlvr_plugin.metrics import METRICS
    from dlvr_plugin.tools.scoring.compared_clips import ComparedClips, assign_reading, check_dynamic_range, pair_clips
    from dlvr_plugin.tools.scoring.evaluation_file import parse_results

    reading, opened = read_video_flags(sets[0]), []
    for args in sets:
        open_clips = partial(ComparedClips, allow_cut_videos=args.allow_cut_videos)
        sources, folders = [each for each in (args.gt, args.input) if each], parse_results(args.results)
        readers = open_related(open_clips, sources, list(folders.values()), clips=args.clips or (), out=args.out)
        gt, lq = readers[0] if args.gt else None, readers[len(sources) - 1] if args.input else None
        opened.append((gt, lq, dict(zip(folders, readers[len(sources) :], strict=True))))
    # The video flags are for the sets that need them, and must not affect the others.
    readers = [each for gt, lq, results in opened for each in (lq, gt, *results.values()) if each]
    if all(each.kind == 'frames' for each in readers):
        reject_unused(args, VIDEO_FLAGS, 'there are no video files')
    assign_reading(readers, reading)
    needs_video = not args.sets and any(METRICS[name].looks_at != 'frame' for name in args.metrics or ())
    scores_input = any(METRICS[name].needs_input for name in args.metrics) if args.metrics else args.gt is None
    for gt, lq, results in opened:
        readers = [each for each in (gt, lq, *results.values()) if each]
        pair_clips(readers, args.clips, match=args.match, needs_video=needs_video)
        check_dynamic_range([each for each in readers if each is not lq or scores_input or args.bicubic], args.clips)
    return opened


def _default_metrics(args: argparse.Namespace) -> list[str]:
    from dlvr_plugin.metrics.spec import metrics_without_truth

    if args.gt or args.sets:
        return list(_DEFAULT_METRICS)
    # The mosaic applies only to a scale of 4.
    return [name for name in metrics_without_truth(has_input=args.input is not None) if name != 'mosaic']


def _reject_ignored_flags(args: argparse.Namespace, protocol: Protocol) -> None:
    """Raise InvalidValueError for a protocol or weights flag that affects none of the requested metrics."""
    from dlvr_plugin.metrics import METRICS

    names = args.metrics or _default_metrics(args)
    specs = [protocol.specify(METRICS[name]) for name in names]
    used = {key for spec in specs for key in protocol.effective_keys(spec)}
    used |= {key for name, (key, value) in _BUILT_IN.items() if name in names and getattr(args, key) == value}
    if not args.crop_border:  # whole frames have no border to crop
        used.add('crop_border')
    unused = [key for spec in METRICS.values() for key in spec.settings.values() if key not in used]
    networks = {spec.weights.name for spec in specs if spec.weights}
    unused += [f'{name}_{kind}' for name in _NETWORKS if name not in networks for kind in ('weights', 'random_weights')]
    for key in unused:
        if getattr(args, key) != args.parser.get_default(key):
            fix = _FIXES.get(key.partition('_')[0], 'Add a metric that uses it to --metrics')
            raise InvalidValueError(
                f'--{key.replace("_", "-")} has no effect on the metrics {" ".join(names)}. {fix}, or remove the flag.'
            )


def _choose_metrics(args: argparse.Namespace, reference: 'ComparedClips') -> list[str]:
    """Return the metrics for a set. If a clip has only one frame to evaluate, omit the optional temporal ones."""
    from dlvr_plugin.metrics import METRICS

    metrics: list[str] = args.metrics or _default_metrics(args)
    per_frame = [name for name in metrics if METRICS[name].looks_at == 'frame']
    if args.metrics and not (args.sets and per_frame and reference.has_single_images):
        return metrics
    for clip in reference.names:
        if (not args.clips or clip in args.clips) and reference.num_frames(clip) in (1, 2 * args.skip_frames + 1):
            if not reference.has_single_images:
                LOG.warning(f'Skipping the temporal metrics, because clip {clip} has only one frame to evaluate.')
            return per_frame
    return metrics


def _make_bicubic(
    args: argparse.Namespace, gt: 'ClipReader | None', lq: 'ClipReader | None', results: 'Mapping[str, ClipReader]'
) -> 'ClipReader':
    """Upscale the input clips with bicubic interpolation, save them, and return their reader."""
    from dlvr_plugin.core.filesystem.outputs import check_not_input
    from dlvr_plugin.tools.scoring.bicubic import enlarge_clips, find_scale
    from dlvr_plugin.tools.scoring.clip_matching import Reference, match_clips
    from dlvr_plugin.tools.scoring.compared_clips import ComparedClips
    from dlvr_plugin.tools.scoring.evaluation_file import BICUBIC

    if lq is None or args.out is None:
        raise InvalidValueError('--bicubic requires --input (the clips to upscale) and --out (where to save them).')
    if BICUBIC in results:
        raise InvalidValueError(
            f'--results already contains a method named {BICUBIC}. Rename that method or omit --bicubic.'
        )
    folder, reference = args.out / BICUBIC, Reference.choose(gt, lq, results)
    check_not_input(folder, [each.root for each in (gt, *results.values()) if each])
    clips = match_clips(reference, results, args.clips, match=args.match)
    match_clips(reference, {'input': lq}, clips, match=args.match)
    scale = find_scale(lq, gt or next(iter(results.values())))
    enlarge_clips(lq, folder, scale=scale, clips=clips, named_like=gt if args.match == 'name' else None)
    baseline = ComparedClips(folder)
    baseline.rename({clip: clip for clip in clips}, keep_others=False)  # an earlier run may have written other clips
    return baseline


def _load_network(args: argparse.Namespace, protocol: Protocol, device: str, spec: 'MetricSpec') -> 'MetricNetwork':
    weights = spec.weights
    assert weights is not None
    settings = protocol.settings_of(spec)
    return weights.load(
        weights=getattr(args, f'{weights.name}_weights'),
        random_weights=getattr(args, f'{weights.name}_random_weights'),
        device=device,
        **{name: settings[name] for name in weights.settings},
    )


def _find_missing(
    specs: 'Sequence[MetricSpec]', load: 'Callable[[MetricSpec], MetricNetwork]', policy: MissingPolicy
) -> dict[str, str]:
    """Return the reason, by name, for each metric whose pretrained weights or external program are missing.

    Raises:
        DataError: If a metric is unavailable and ``policy`` is ``'error'``, or if all metrics are unavailable.
    """
    missing: dict[str, str] = {}
    for spec in specs:
        try:
            if spec.weights is not None:
                load(spec)
            if spec.check_tools is not None:
                spec.check_tools()
        except DataError as error:
            if policy == 'error' or len(missing) + 1 == len(specs):
                raise
            missing[spec.name] = str(error)
            LOG.warning(f'Skipping {spec.label}: {error}')
    return missing
