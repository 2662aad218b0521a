"""``dlvr options new``: generate starter option files for a custom dataset."""

import argparse
import logging
import math
import sys
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset, TrainingMethod
from dlvr_plugin.core.errors import DataError, InvalidValueError, UserError
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from torch import nn

    from dlvr_plugin.tools.scaffold.dataset_sections import Clips


def add_parser(commands: Any) -> None:
    """Add the ``new`` subcommand to ``dlvr options``."""
    parser = commands.add_parser(
        'new',
        help='generate option files for a custom dataset',
        description='Generate three commented option files for a custom dataset: pretraining, fine-tuning '
        'and testing. With --finetune, generate two files that fine-tune and test a pretrained model.',
    )
    parser.add_argument('folder', type=Path, metavar='DIR', help='output folder for the option files')
    parser.add_argument(
        '--gt',
        type=input_path,
        required=True,
        metavar='SOURCE',
        help='ground truth: an LMDB, a folder of clip folders, or a folder of images',
    )
    parser.add_argument(
        '--lq',
        type=Path,
        metavar='SOURCE',
        help='low-quality frames with the same file names as the ground truth (default: the frames saved next to '
        '--gt by dlvr data prepare if available, otherwise generated on the fly during training)',
    )
    parser.add_argument(
        '--scale',
        type=int,
        metavar='N',
        help='upscaling factor, between 1 and 4 (default: the scale of --finetune or of the --lq frames, otherwise 4)',
    )
    parser.add_argument(
        '--degradation',
        choices=get_args(AnyDegradationType),
        help='degradation used to generate the low-quality frames; required with --finetune unless low-quality frames '
        'already exist, or the model has a known name '
        '(default: BI, i.e. bicubic downsampling, or motion_blur with --scale 1)',
    )
    parser.add_argument(
        '--preset', choices=get_args(RealisticPreset), help='preset for --degradation realistic (default: real_esrgan)'
    )
    parser.add_argument('--name', help='prefix for the experiment names (default: the name of the output folder)')
    parser.add_argument(
        '--val-clips',
        nargs='+',
        default=[],
        metavar='CLIP',
        help='clips to hold out for validation (default: a late clip with detail and motion)',
    )
    parser.add_argument(
        '--hours',
        type=float,
        metavar='H',
        help='time budget for training and validation; the network size, batch size and number of iterations are '
        'chosen based on a short benchmark on this machine (default: no time limit; train EDVR-M for 150000 '
        'iterations, or fine-tune for 3000 with --method learned-loss, and otherwise for 1450)',
    )
    parser.add_argument(
        '--finetune',
        '--model',
        type=Path,
        metavar='MODEL',
        help='pretrained model to fine-tune instead of training from scratch: a checkpoint, or a name from dlvr models',
    )
    parser.add_argument(
        '--method',
        choices=get_args(TrainingMethod),
        help="fine-tune with LearnedPerceptualLoss (recommended) or with the paper's DiscriminativeSpaceModel, and "
        "validate with LPIPS (default: the paper's method for clips and the loss for single images, without LPIPS)",
    )
    parser.add_argument(
        '--opt',
        type=input_path,
        metavar='YML',
        help='option file that defines network_g, if the --finetune checkpoint does not specify its architecture',
    )
    add_import_flag(parser)


def run(args: argparse.Namespace) -> None:
    """Write the option files, and print the commands that run them."""
    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.basicsr_integration.patches import speedups
    from dlvr_plugin.core.filesystem.files import free_name, write_atomic
    from dlvr_plugin.core.filesystem.outputs import check_output
    from dlvr_plugin.core.program import project_root
    from dlvr_plugin.data.clips.clip_folders import reject_videos
    from dlvr_plugin.tools.scaffold.dataset_sections import Clips
    from dlvr_plugin.tools.scaffold.option_files import check_new, list_commands, make_texts, write_texts
    from dlvr_plugin.tools.scaffold.schema_export import is_json_schema, write_json_schema
    from dlvr_plugin.tools.scaffold.time_budget import fit_hours

    _check_flags(args)
    reject_videos(args.gt)
    schema = args.folder / 'schema.json'  # the option files point editors to it
    check_output(schema, is_json_schema)
    name = args.name or args.folder.resolve().name
    apply_patches()
    if args.hours is not None:
        speedups.install()
    choices = {'degradation': args.degradation, 'preset': args.preset or 'real_esrgan', 'method': args.method}
    clips, net = Clips(args.folder, name, args.gt, args.lq, args.val_clips, **choices), None
    paired = _scale_of_pairs(args)
    if paired and args.scale not in (None, paired):
        raise InvalidValueError(
            f'--scale {args.scale} does not match the frames of --gt and --lq, which have scale {paired}. Remove '
            '--scale, or pass other frames.'
        )
    if args.finetune is not None:
        texts, net = _finetune(args, clips, paired)
    else:
        scale = paired or args.scale or 4
        _check_scale(scale, 'The scale of the pairs')
        make = partial(make_texts, clips, scale)
        check_new(texts := make())
        _prepare_data(clips, scale)
        if args.hours is not None:
            texts = make(size=fit_hours(make, args.hours, project_root()))
    paths = write_texts(texts)
    write_json_schema(schema)
    steps, saved = list_commands(paths), ''
    if args.method:
        write_atomic(file := free_name(args.folder / 'commands.txt', ''), '\n'.join([*steps, '']).encode())
        saved = f', and the list below to {file}'
    if problem := _find_data_problem(paths[0], net, args.val_clips):
        LOG.warning(problem)
    first = 'Fix the problem above, then run' if problem else 'Run'
    heading = f'Wrote {len(paths)} option files to {args.folder}{saved}. {first} these commands in order:'
    sys.stdout.write('\n'.join([heading, *steps, '']))
    sys.stderr.write(
        'Replace VIDEO with a low-quality video. The comparison downloads the weights of LPIPS and DISTS once.\n'
        'Expect a lower LPIPS (better) and a lower PSNR, and look at the frames in the report.\n'
    )


def suggest_command(gt: Path, lq: Path | None) -> str:
    """Return the command that generates option files for prepared datasets. Raise UserError if it would fail."""
    from dlvr_plugin.core.filesystem.files import free_name
    from dlvr_plugin.data.clips.provenance import check_ground_truth
    from dlvr_plugin.tools.scaffold.dataset_sections import Clips
    from dlvr_plugin.tools.scaffold.option_files import make_texts

    folder, scale = free_name(Path('my_options'), ''), 4 if lq is None else _scale_of(gt, lq)
    _check_scale(scale)
    make_texts(clips := Clips(folder, folder.name, gt, lq), scale)
    if stored := clips.stored_lq(scale):
        check_ground_truth(gt, stored)
    paired = [] if lq is None else ['--lq', lq, '--scale', scale]
    return format_command('dlvr', 'options', 'new', folder, '--gt', gt, *paired)


def _scale_of_pairs(args: argparse.Namespace) -> int | None:
    """Return the ratio of the frame sizes, or None without usable pairs, which the datasets then report."""
    with suppress(UserError):
        return None if args.lq is None else _scale_of(args.gt, args.lq)
    return None


def _check_model_scale(args: argparse.Namespace, paired: int | None, scale: int) -> None:
    if (wanted := paired or args.scale) not in (None, scale):
        source = f'The scale {paired} of the pairs' if paired else f'--scale {wanted}'
        other = {2: '--finetune footage_x2', 4: '--finetune basicvsr-reds'}.get(wanted, f'a model of scale {wanted}')
        raise InvalidValueError(
            f'{source} does not match {args.finetune}, which has scale {scale}. Use {other}, or omit --finetune to '
            f'train from scratch. Alternatively, fine-tune at scale {scale}, and resize with dlvr restore --height.'
        )


def _scale_of(gt: Path, lq: Path) -> int:
    from dlvr_plugin.data.clips.clip_store import ClipStore

    gt_store, lq_store = ClipStore(gt), ClipStore(lq)
    lq_store.name_images_like(gt_store.clips)
    name = next((name for name in gt_store.clips if name in lq_store.clips), None)
    if name is None:
        raise DataError(f'{gt} and {lq} have no clip name in common.')
    gt_height, lq_height = (len(store.read(store.clips[name], 0)) for store in (gt_store, lq_store))
    scale = gt_height // lq_height
    if not scale or gt_height // scale != lq_height:
        raise DataError(
            f'The frame height of {gt} ({gt_height}) is not a multiple of the height of {lq} ({lq_height}).'
        )
    return scale


def _find_data_problem(path: Path, net: 'nn.Module | None', val_clips: list[str]) -> str | None:
    """Open the datasets of a generated option file, run the starting model on them, and return the first problem."""
    from dlvr_plugin.core.system import has_usable_gpu
    from dlvr_plugin.data import ClipDataset, ClipTestDataset
    from dlvr_plugin.options.yaml_reader import read_file
    from dlvr_plugin.runs.checks.starting_point import check_starting_point

    options, level = read_file(path).value, LOG.level
    LOG.setLevel(logging.WARNING)  # the degradation has already been logged
    try:
        ClipDataset({**options['datasets']['train'], 'scale': options['scale']})[0]
        held_out = ClipTestDataset({**options['datasets']['val'], 'scale': options['scale']}).folders
        excluded = options['datasets']['train']['exclude_clips']
        if not set(val_clips) <= set(excluded):
            LOG.warning('--val-clips leaves no other clip for training, so these clips are also trained on.')
        if unused := [name for name in excluded if name not in held_out]:
            LOG.warning(f'{path} excludes {len(unused)} clip(s) that are too short or too small, such as {unused[0]}.')
        start = check_starting_point(options, net.cuda() if net is not None and has_usable_gpu() else net)
    except UserError as error:
        return str(error)
    finally:
        LOG.setLevel(level)
    if start.gain is not None:
        LOG.info(f'On a few training pairs, the starting model scores {start.gain:+.1f} dB against plain upscaling.')
    return next(iter(start.warnings), None)


def _check_scale(scale: int, source: str = '--scale') -> None:
    if not 1 <= scale <= 4:
        raise InvalidValueError(
            f'{source} must be between 1 and 4, got {scale}. To use a different scale, pass a pretrained model with '
            '--finetune FILE.'
        )


def _check_flags(args: argparse.Namespace) -> None:
    if args.hours is not None and not 0 < args.hours < math.inf:
        raise InvalidValueError(f'--hours must be a finite number greater than 0, got {args.hours:g}.')
    for flag, is_given in (('--opt', args.opt), ('--import', args.imports)):
        if is_given and args.finetune is None:
            raise InvalidValueError(f'{flag} requires --finetune, because it only applies to a pretrained network.')
    if args.finetune is None and args.scale is not None:
        _check_scale(args.scale)
    if args.lq and args.degradation:
        raise InvalidValueError('--lq cannot be combined with --degradation. Use only one of them.')
    if args.preset and args.degradation != 'realistic':
        raise InvalidValueError('--preset requires --degradation realistic.')


def _prepare_data(clips: 'Clips', scale: int) -> None:
    """Log the source of the low-quality frames, report unsuitable or stale data, and save the validation frames."""
    from dlvr_plugin.data.clips.clip_store import ClipStore, describe_unrelated
    from dlvr_plugin.data.clips.provenance import check_ground_truth
    from dlvr_plugin.tools.scaffold.dataset_sections import store_validation

    store = ClipStore(clips.gt)
    if lq := clips.stored_lq(scale):
        check_ground_truth(clips.gt, lq)
    LOG.info(clips.describe_input(scale))
    if store.has_single_images:
        LOG.info(
            f'Treating {clips.gt} as a dataset of single images. To load the images as one clip, '
            'pass the parent folder.'
        )
    for clip in list(store.clips.values())[:3]:
        if problem := describe_unrelated(store, clip):
            LOG.warning(f'{clips.gt / clip.name} {problem}')
    store_validation(clips, scale)


def _finetune(args: argparse.Namespace, clips: 'Clips', paired: int | None) -> 'tuple[dict[Path, str], nn.Module]':
    """Return the fine-tuning files as ``{path: content}`` and the starting model. Warn about harmful settings."""
    from dlvr_plugin.core.program import project_root
    from dlvr_plugin.options.yaml_reader import read_text
    from dlvr_plugin.runs.inference.loading import check_kind
    from dlvr_plugin.tools.engine.bundled_models import find_model
    from dlvr_plugin.tools.engine.model_files import load_model
    from dlvr_plugin.tools.scaffold.finetune_files import find_risks, known_degradation, make_finetuning
    from dlvr_plugin.tools.scaffold.option_files import check_new
    from dlvr_plugin.tools.scaffold.time_budget import fit_length

    weights = args.finetune if args.finetune.is_file() else find_model(args.finetune.as_posix(), flag='--finetune')
    check_kind(weights)
    model = load_model(weights, option_file=args.opt, imports=args.imports)
    generator = model.generator
    scale = (generator.spec and generator.spec.scale) or 1
    if generator.spec is not None:
        _check_model_scale(args, paired, scale)
    known = known_degradation(weights)
    # Weights for one kind of downsampling would learn another kind, and report that as a gain.
    prefers_known = clips.stored_lq(scale) is None or (clips.lq is None and known and known[0] != 'realistic')
    if generator.spec is not None and args.degradation is None and prefers_known:
        if known is None:
            raise InvalidValueError(
                f'--finetune requires --degradation or --lq, because {args.finetune} does not record which degradation '
                "it was trained on. Use BI for bicubic super-resolution (as in BasicSR's REDS and BIx4 models), "
                'realistic for noisy or compressed input, BD_centered for the BDx4 weights of the BasicVSR family, BD '
                'for TecoGAN, or motion_blur for video deblurring.'
            )
        clips = replace(clips, degradation=known[0], preset=known[1])
    make = partial(make_finetuning, clips, weights, generator, imports=list(model.imports))
    check_new(texts := make())
    _prepare_data(clips, scale)
    if args.hours is not None:
        texts = make(length=fit_length(lambda length: make(length=length), args.hours, project_root(), args.method))
    path, text = next(iter(texts.items()))
    for risk in find_risks(read_text(text, str(path)).value, clips, weights, generator):
        LOG.warning(risk)
    return texts, generator.net
