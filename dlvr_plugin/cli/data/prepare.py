"""``dlvr data prepare``: build training and test datasets from clips or videos."""

import argparse
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias, get_args

from dlvr_plugin.cli.arguments import (
    LOG,
    VIDEO_FLAGS,
    add_jobs,
    add_video_flags,
    check_least,
    read_video_flags,
    reject_given,
    reject_unused,
)
from dlvr_plugin.cli.main import RecordValues
from dlvr_plugin.core.choices import AnyDegradationType, Codec, RealisticPreset
from dlvr_plugin.core.errors import DataError, InvalidValueError, UserError
from dlvr_plugin.core.names import shorten
from dlvr_plugin.options.arguments import describe_missing, input_path
from dlvr_plugin.options.yaml_reader import read_file

if TYPE_CHECKING:
    from dlvr_plugin.data.preparation.items import Processing
    from dlvr_plugin.data.realistic.degradation import RealisticDegradation

_EPILOG = """
If TARGET ends in .lmdb, an LMDB is written along with its meta files (use meta_info_clips.txt as meta_info_file).
Otherwise, TARGET is a folder of PNG frames, which is the usual format for test sets. You can interrupt the command at
any time and run it again to resume. TARGET appears only once it is complete, and complete datasets are skipped.
If the source of a complete dataset has changed, the command stops until you pass --force. HDR video is always
tone-mapped to SDR.

examples:
  dlvr data prepare datasets/REDS/train_sharp datasets/REDS/train_sharp.lmdb \\
      --lq-source datasets/REDS/train_sharp_bicubic/X4 --lq-target datasets/REDS/train_sharp_bicubic_X4.lmdb
  dlvr data prepare my_videos datasets/my_videos.lmdb --downscale 2 --degradation BI
  dlvr data prepare my_videos datasets/my_videos.lmdb --degradation realistic --preset phone --copies 4
  dlvr data prepare my_videos datasets/two_scenes --clips garden_002 pan_000 --min-frames 5
"""


def add_parser(commands: Any) -> None:
    """Register the ``dlvr data prepare`` subcommand."""
    parser = commands.add_parser(
        'prepare',
        help='build training and test datasets from clips or videos',
        description='Build training and test datasets from folders of frames or from video files.',
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        'source',
        type=input_path,
        help='input data: a video file, an LMDB, or a folder that contains clip folders, videos or images',
    )
    parser.set_defaults(given={}, needs_inputs=lambda args: args.force or not args.target.exists())
    parser.add_argument('target', type=Path, help='output LMDB (NAME.lmdb) or output folder')
    parser.add_argument(
        '--codec',
        choices=get_args(Codec),
        help="LMDB record format: raw for speed, or png for compatibility with BasicSR's readers (default: raw)",
    )
    parser.add_argument(
        '--downscale',
        type=int,
        default=1,
        metavar='N',
        help='downscale frames by a factor of N to reduce compression artifacts',
    )
    parser.add_argument(
        '--subfolder', default='', metavar='NAME', help='read the frames from this subfolder of each clip folder'
    )
    parser.add_argument(
        '--clips',
        nargs='+',
        default=[],
        metavar='NAME',
        help='use only these clips (video scenes are named VIDEO_000, VIDEO_001, ...)',
    )
    parser.add_argument('--exclude-clips', nargs='+', default=[], metavar='NAME', help='skip these clips')
    parser.add_argument(
        '--lossy', action='store_true', help='convert 16-bit images to 8-bit RGB, and make transparent areas black'
    )
    add_jobs(parser)
    parser.add_argument(
        '--force', action='store_true', help='overwrite existing datasets that were created by this command'
    )
    videos = parser.add_argument_group('video options')
    videos.add_argument(
        '--scene-threshold',
        type=float,
        default=27.0,
        metavar='X',
        help='scene cut threshold for splitting videos into clips, as the mean pixel difference between consecutive '
        'frames (0 to 255); 0 disables splitting (default: 27)',
    )
    videos.add_argument(
        '--min-frames', type=int, default=15, metavar='N', help='skip scenes shorter than N frames (default: 15)'
    )
    videos.add_argument(
        '--seconds-per-minute',
        type=float,
        metavar='S',
        help='subsample long videos by extracting one S-second clip per minute (default: use all frames)',
    )
    add_video_flags(videos)
    lq = parser.add_argument_group(
        'low-quality (LQ) frame options', 'If no LQ frames are prepared, they are generated on the fly during training.'
    )
    lq.add_argument(
        '--lq-source',
        type=input_path,
        help='path to existing low-quality frames; must contain the same clips and frames as SOURCE',
    )
    lq.add_argument(
        '--lq-subfolder',
        metavar='NAME',
        help='read the LQ frames from this subfolder of each clip folder (default: same as --subfolder)',
    )
    lq.add_argument(
        '--degradation',
        choices=get_args(AnyDegradationType),
        help='generate low-quality frames from the ground truth using bicubic downsampling (BI), Gaussian blur and '
        'downsampling (BD for TecoGAN, BD_centered for BasicVSR), motion blur, or a realistic mix of degradations',
    )
    lq.add_argument(
        '--lq-target',
        type=Path,
        help='output path for the low-quality frames (with --degradation, defaults to TARGET with a suffix such as '
        '_BIx4)',
    )
    lq.add_argument(
        '--scale',
        action=RecordValues,
        type=int,
        default=4,
        metavar='N',
        help='downscaling factor for the BI, BD and realistic degradations (default: 4)',
    )
    lq.add_argument(
        '--sigma',
        action=RecordValues,
        type=float,
        default=1.5,
        help='standard deviation of the Gaussian blur for --degradation BD, in pixels (default: 1.5)',
    )
    lq.add_argument(
        '--blur-frames',
        action=RecordValues,
        type=int,
        default=7,
        metavar='N',
        help='number of frames to average for --degradation motion_blur (default: 7)',
    )
    lq.add_argument(
        '--linear-light',
        action='store_true',
        help='average the frames for --degradation motion_blur in linear RGB instead of sRGB',
    )
    realistic = parser.add_argument_group(
        'realistic degradation options', 'With --degradation realistic, the parameters are sampled once per clip.'
    )
    realistic.add_argument(
        '--preset',
        choices=get_args(RealisticPreset),
        help='type of footage that --degradation realistic simulates (default: real_esrgan)',
    )
    realistic.add_argument(
        '--degradation-options',
        type=Path,
        metavar='FILE.yml',
        help='YAML file that overrides the parameter ranges of the degradation preset',
    )
    realistic.add_argument(
        '--copies',
        type=int,
        metavar='N',
        help='number of low-quality datasets to generate, each with different random degradations; they are named '
        'TARGET_realisticx4_0, TARGET_realisticx4_1, etc. (default: 1)',
    )
    realistic.add_argument('--seed', type=int, help='random seed (default: 0)')


def run(args: argparse.Namespace) -> None:
    """Build the ground-truth dataset and any low-quality datasets."""
    from dlvr_plugin.core.log import shows_next_steps
    from dlvr_plugin.data.preparation.build import check_current, prepare_store, warn_about_derived

    check_least(args, 1, 'downscale', 'jobs', 'min_frames', 'scale')
    if both := sorted({*args.clips} & {*args.exclude_clips}):
        raise InvalidValueError(f'--clips and --exclude-clips both list {both[0]}. Remove it from one of them.')
    args.without = _find_skipped(args)
    if args.source.exists():
        _check_kind_of_source(args)
    args.tonemap = args.tonemap or _has_hdr(args)
    jobs = [_gt_job(args), *_lq_jobs(args)]
    finished = _check_targets(args, jobs)
    try:
        for root, target, processing, selection in jobs:
            if target.exists() and not args.force:
                check_current(target, root)  # only now, because the previous job may have rebuilt its ground truth
                continue
            prepare_store(
                root,
                target,
                processing=processing,
                num_workers=args.jobs if args.jobs > 1 else 0,
                force=args.force,
                allow_cut_videos=args.allow_cut_videos,
                lossy=args.lossy,
                named_like=args.target if root == args.lq_source and target != args.target else None,
                without=args.without.get(root),
                **selection,
            )
    except KeyboardInterrupt:
        LOG.warning('Progress has been saved. Run the same command again to resume.')
        raise
    if jobs[0] not in finished:
        warn_about_derived(args.target)
    if args.target.suffix == '.lmdb' and len(finished) < len(jobs) and shows_next_steps():
        _suggest_options(args.target, jobs[1][1] if jobs[1:] else None)


def _find_skipped(args: argparse.Namespace) -> dict[Path, list[Path]]:
    """Return the outputs of ``dlvr restore`` in each source. An output with a partner in the other source is used."""
    from dlvr_plugin.data.clips.clip_folders import list_visible
    from dlvr_plugin.data.clips.provenance import skip_restored

    roots, paired = [root for root in (args.source, args.lq_source) if root], set[str]()
    if args.lq_source and args.lq_source != args.source and all(root.is_dir() for root in roots):
        paired = set.intersection(*({Path(entry).stem for entry in list_visible(root)} for root in roots))
    return {root: skip_restored(root, args.clips or paired, args.exclude_clips) for root in roots}


def _suggest_options(gt: Path, lq: Path | None) -> None:
    """Log the ``dlvr options new`` command for the new datasets, or the reason why it would fail."""
    from dlvr_plugin.cli.options.new import suggest_command

    try:
        command = suggest_command(gt, lq)
        LOG.info('To fine-tune instead of training from scratch, add --method and --finetune to the next command.')
        LOG.info(f'Next: {command}')
    except UserError as error:
        LOG.info(f'dlvr options new cannot generate option files for this dataset: {error}')


_ONLY_REALISTIC = ('preset', 'degradation_options', 'copies', 'seed')
_Job: TypeAlias = 'tuple[Path, Path, Processing, dict[str, Any]]'  # source, target, processing, clip selection


def _check_targets(args: argparse.Namespace, jobs: list[_Job]) -> list[_Job]:
    """Reject unusable targets before anything is written, and return the jobs whose targets are kept."""
    from dlvr_plugin.core.filesystem.outputs import check_not_input

    if any(target.resolve() == args.target.resolve() for _, target, *_ in jobs[1:]):
        raise InvalidValueError(
            f'The ground truth and the LQ frames would both be written to {args.target}. Choose a different '
            '--lq-target.'
        )
    for _, target, *_ in jobs:
        check_not_input(target, [args.source, args.lq_source])
    finished = [] if args.force else [job for job in jobs if job[1].exists()]
    if any(job not in finished and job[0] != args.target for job in jobs):
        _require(args.source, args.lq_source)
    for job in finished:
        _check_settings(job)
    return finished


def _require(*sources: Path | None) -> None:
    for source in sources:
        if source is not None and not source.exists():
            raise DataError(describe_missing(source))


def _check_settings(job: _Job) -> None:
    """Raise FileExistsError if a complete dataset has other settings. A moved source is compared later, by content."""
    from dlvr_plugin.core.typed_values import as_yaml
    from dlvr_plugin.data.clips.provenance import SOURCE_FILES, locate, read_description
    from dlvr_plugin.data.clips.store_writer import changed_settings, check_replaceable
    from dlvr_plugin.data.preparation.build import describe_store

    root, target, processing, selection = job
    changed = changed_settings(target, describe_store(root, target, processing, **selection))
    if 'source' in changed and (recorded := changed['source'][0]):
        _require(root)
        if read_description(target)[SOURCE_FILES] or locate(target, recorded).resolve() == root.resolve():
            del changed['source']
    if changed:
        check_replaceable(target)  # --force is suggested only if it would help
        listed = '; '.join(
            f'{key}: {shorten(as_yaml(old), 150)} instead of {shorten(as_yaml(new), 150)}'
            for key, (old, new) in changed.items()
        )
        raise FileExistsError(
            f'{target} already exists and was created with different settings ({listed}). Use --force to overwrite it.'
        )


def _processing(args: argparse.Namespace, target: Path, **settings: Any) -> 'Processing':
    from dlvr_plugin.data.preparation.items import Processing

    return Processing(codec=args.codec or ('raw' if target.suffix == '.lmdb' else 'png'), **settings)


def _gt_job(args: argparse.Namespace) -> _Job:
    names = ('subfolder', 'clips', 'exclude_clips', 'scene_threshold', 'min_frames')
    selection = {name: getattr(args, name) for name in names} | read_video_flags(args).to_store()
    if args.seconds_per_minute is not None:
        if not 0 < args.seconds_per_minute <= 60:
            raise InvalidValueError(
                f'--seconds-per-minute must be greater than 0 and at most 60, got {args.seconds_per_minute}.'
            )
        selection['seconds_per_minute'] = args.seconds_per_minute
    return args.source, args.target, _processing(args, args.target, downscale=args.downscale), selection


def _check_degradation_flags(args: argparse.Namespace) -> None:
    for name in _ONLY_REALISTIC:
        if getattr(args, name) is not None and args.degradation != 'realistic':
            raise InvalidValueError(f'--{name.replace("_", "-")} requires --degradation realistic.')
    for names, kind in (('sigma', 'BD'), ('blur_frames linear_light', 'motion_blur')):
        if args.degradation != kind:
            reject_given(args, names, f'it applies only to --degradation {kind}')
    if args.degradation == 'motion_blur' and args.scale != 1:
        reject_given(args, 'scale', '--degradation motion_blur keeps the frame size')
    if args.degradation is None and args.lq_source is None:
        reject_given(args, 'scale', 'no --degradation is given (use --downscale to resize the ground truth)')
    if args.lq_source is None:
        reject_unused(args, 'lq_subfolder', 'no --lq-source is given')
    else:
        reject_unused(args, 'scale', 'the frames of --lq-source are not resized')


def _lq_jobs(args: argparse.Namespace) -> list[_Job]:
    from dlvr_plugin.data.degradations import Degradation

    _check_degradation_flags(args)
    if args.lq_source and args.degradation:
        raise InvalidValueError(
            '--lq-source cannot be combined with --degradation, because both provide the LQ frames. Use only one.'
        )
    if args.lq_source:
        if not args.lq_target:
            raise InvalidValueError('--lq-source requires --lq-target.')
        if args.downscale > 1:
            raise InvalidValueError(
                '--downscale cannot be combined with --lq-source, because it would resize only the ground truth.'
            )
        subfolder = args.subfolder if args.lq_subfolder is None else args.lq_subfolder
        if args.source.exists() and args.lq_source.exists():
            _check_pairs(args, subfolder)
        selection = {**_gt_job(args)[3], 'subfolder': subfolder}
        return [(args.lq_source, args.lq_target, _processing(args, args.lq_target), selection)]
    if args.degradation == 'realistic':
        return _realistic_jobs(args)
    if args.degradation:
        scale = 1 if args.degradation == 'motion_blur' else args.scale
        options = {
            'BD': {'sigma': args.sigma},
            'motion_blur': {'num_frame': args.blur_frames, 'linear_light': args.linear_light},
        }.get(args.degradation, {})
        section = {'type': args.degradation, **options}
        degradation = Degradation.from_options(section, scale=scale, name='--degradation')
        suffix = f'{args.degradation}x{scale}' if scale > 1 else args.degradation
        target = args.lq_target or _with_suffix(args.target, suffix)
        # The LQ frames are generated from the ground-truth dataset that the first job writes.
        return [(args.target, target, _processing(args, target, degradation=degradation), {})]
    if args.lq_target:
        raise InvalidValueError('--lq-target requires --lq-source or --degradation.')
    return []


def _check_kind_of_source(args: argparse.Namespace) -> None:
    """Reject the flags that do not apply to the kind of source: videos, frames or single images."""
    from dlvr_plugin.data.clips.clip_reader import find_clips
    from dlvr_plugin.data.clips.store_writer import unfinished_settings

    store = find_clips(args.source, subfolder=args.subfolder, without=args.without[args.source])
    # A dataset records even the flags that had no effect, and only the same command recognizes it.
    is_new = not args.target.exists() and unfinished_settings(args.target) is None
    if isinstance(store, dict):
        reject_unused(args, 'subfolder' * is_new, f'{args.source} contains videos, not clip folders')
        return
    # Clips of frames are neither split nor skipped, which is what a threshold of 0 and a length of 1 ask for.
    unmet = ' scene_threshold' * (args.scene_threshold > 0) + ' min_frames' * (args.min_frames > 1)
    reject_unused(args, VIDEO_FLAGS + unmet * is_new, f'{args.source} contains frames, not videos')
    if not store.has_single_images:
        return
    if args.degradation == 'motion_blur':
        raise InvalidValueError(
            f'--degradation motion_blur requires consecutive video frames, but {args.source} contains only single '
            'images.'
        )
    LOG.info(
        f'Treating {args.source} as a dataset of single images. To load the images as one clip, pass the parent folder.'
    )


def _has_hdr(args: argparse.Namespace) -> bool:
    """Return True if a selected video is HDR. If the source is gone, the complete dataset has recorded the answer."""
    from dlvr_plugin.data.clips.clip_folders import find_videos
    from dlvr_plugin.data.clips.provenance import read_description
    from dlvr_plugin.data.preparation.source_files import SourceFiles
    from dlvr_plugin.data.video.probe import probe_video

    if not args.source.exists():
        return bool(read_description(args.target).get('tonemap'))
    if find_videos(args.source, without := args.without[args.source]):
        for video in SourceFiles(args.source, _gt_job(args)[3], without).videos.values():
            with suppress(DataError):  # reported if the video has to be read
                if probe_video(video.path).is_hdr:
                    LOG.info(f'{video.path} is an HDR video. HDR videos are tone-mapped to SDR (BT.709).')
                    return True
    return False


def _realistic_jobs(args: argparse.Namespace) -> list[_Job]:
    """Return the jobs that generate low-quality datasets for ``--degradation realistic``, one job per dataset.

    The jobs use the prepared ground-truth dataset as input, so they must run after it has been written.
    """
    from dlvr_plugin.data.realistic.degradation import StoredCopy

    check_least(args, 1, 'copies')
    copies = args.copies or 1
    degradation = _read_realistic(args)
    lq_target = args.lq_target or _with_suffix(args.target, f'realisticx{args.scale}')
    jobs: list[_Job] = []
    for copy in range(copies):
        target = _with_suffix(lq_target, str(copy)) if copies > 1 else lq_target
        stored = StoredCopy(degradation=degradation, seed=args.seed or 0, copy=copy)
        jobs.append((args.target, target, _processing(args, target, degradation=stored), {}))
    return jobs


def _read_realistic(args: argparse.Namespace) -> 'RealisticDegradation':
    from dlvr_plugin.data.realistic.degradation import RealisticDegradation

    path, section, name = args.degradation_options, {}, 'degradation'
    if path is not None:
        section, name = read_file(path).value, f'{path}: degradation'
        if section.get('type', 'realistic') != 'realistic':
            raise InvalidValueError(f'{path}: type must be realistic or omitted, got {section["type"]!r}.')
        if args.preset and 'preset' in section:
            raise InvalidValueError(
                f'{path} already specifies the preset {section["preset"]}. Remove the preset key or omit --preset.'
            )
    if args.preset:
        section = {'preset': args.preset, **section}
    return RealisticDegradation.from_options(section, scale=args.scale, name=name)


def _with_suffix(target: Path, suffix: str) -> Path:
    return target.with_name(f'{target.stem}_{suffix}{target.suffix}')


def _check_pairs(args: argparse.Namespace, lq_subfolder: str) -> None:
    """Check that the ground-truth and low-quality sources contain the same clips and frames.

    Preparing a dataset can take hours, so mismatches are reported up front.
    """
    from dlvr_plugin.data.clips.clip_reader import find_clips
    from dlvr_plugin.data.clips.clip_store import check_pair

    gt_store = find_clips(args.source, subfolder=args.subfolder, without=args.without[args.source])
    lq_store = find_clips(args.lq_source, subfolder=lq_subfolder, without=args.without[args.lq_source])
    if isinstance(gt_store, dict) or isinstance(lq_store, dict):
        videos = args.source if isinstance(gt_store, dict) else args.lq_source
        raise InvalidValueError(
            f'--lq-source requires frames on both sides, because videos can be split into different scenes, but got '
            f'video in {videos}. Give both versions the same file names, convert each with dlvr data prepare SOURCE '
            'TARGET --scene-threshold 0, and pass the results to dlvr options new as --gt and --lq.'
        )
    lq_store.name_images_like(gt_store.clips)
    for name in args.clips or {**gt_store.clips, **lq_store.clips}:
        if name not in args.exclude_clips:
            check_pair(gt_store, lq_store, name)
