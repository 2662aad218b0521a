"""``dlvr options new``: option files to start from, for clips of one's own."""

import argparse
import math
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from dlvr_plugin.cli.arguments import LOG
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.training.scaffold.option_files import Clips


def add_parser(commands: Any) -> None:
    """Add the subcommand to those of ``dlvr options``."""
    parser = commands.add_parser(
        'new',
        help='write option files for your own clips',
        description='Write three commented option files for your own clips, with validation and test sets; or two that '
        'train a network on, which is trained already.',
    )
    parser.add_argument('folder', type=Path, metavar='DIR', help='folder to write them to')
    parser.add_argument(
        '--gt',
        type=input_path,
        required=True,
        metavar='SOURCE',
        help='an LMDB, a folder of clip folders, or a folder of images',
    )
    parser.add_argument(
        '--lq',
        type=Path,
        metavar='SOURCE',
        help='low-quality frames of the same names (default: what dlvr data prepare made beside them, or else they are '
        'made while training)',
    )
    parser.add_argument(
        '--scale',
        type=int,
        default=4,
        metavar='N',
        help='upscaling factor, from 1 to 4; with --finetune, the scale of the model is used (default: 4)',
    )
    parser.add_argument(
        '--degradation',
        choices=get_args(AnyDegradationType),
        help='how to generate low-quality frames; --finetune requires it unless they are stored (default: BI, or '
        'motion_blur at scale 1)',
    )
    parser.add_argument(
        '--preset', choices=get_args(RealisticPreset), help='preset of --degradation realistic (default: real_esrgan)'
    )
    parser.add_argument('--name', help='first part of the names of the runs (default: name of DIR)')
    parser.add_argument(
        '--val-clips', nargs='+', default=[], metavar='CLIP', help='clips kept for validation (default: the last one)'
    )
    parser.add_argument(
        '--hours',
        type=float,
        metavar='H',
        help='time to train on this machine, by which it chooses network, batch and iterations, measuring a few steps '
        '(default: EDVR-M, 150000 iterations)',
    )
    parser.add_argument(
        '--finetune',
        '--model',
        type=input_path,
        metavar='FILE',
        help='checkpoint of a network to train on in the discriminative space, instead of a new one',
    )
    parser.add_argument(
        '--opt', type=input_path, metavar='YML', help='option file with its network_g, where the checkpoint has none'
    )
    add_import_flag(parser)


def run(args: argparse.Namespace) -> None:
    """Write the files, and say what to do with them."""
    from dlvr_plugin import host
    from dlvr_plugin.core.outputs import check_output
    from dlvr_plugin.core.project_root import project_root
    from dlvr_plugin.options.write import is_json_schema, write_json_schema
    from dlvr_plugin.training import step_features
    from dlvr_plugin.training.scaffold.dataset_sections import store_validation
    from dlvr_plugin.training.scaffold.option_files import Clips, check_new, make_texts, write_texts
    from dlvr_plugin.training.scaffold.time_budget import fit_hours

    _check_flags(args)
    schema = args.folder / 'schema.json'  # the option files point editors to it
    check_output(schema, is_json_schema)
    name = args.name or args.folder.resolve().name
    if args.hours is not None:
        host.apply()
        step_features.install()
    degradation = {'degradation': args.degradation, 'preset': args.preset or 'real_esrgan'}
    clips, scale = Clips(args.folder, name, args.gt, args.lq, args.val_clips, **degradation), args.scale
    if args.finetune is not None:
        texts, scale = _finetune(args, clips)
    else:
        make = partial(
            make_texts, args.folder, args.gt, args.lq, name=name, scale=scale, val_clips=args.val_clips, **degradation
        )
        check_new(texts := make())
        if args.hours is not None:
            texts = make(size=fit_hours(lambda size: make(size=size), args.hours, project_root()))
    _log_data(clips, scale)
    store_validation(clips, scale)
    paths = write_texts(texts)
    write_json_schema(schema)
    commands = ['dlvr options check', *['dlvr train -opt'] * (len(paths) - 1), 'dlvr test -opt']
    steps = [f'{command} {path}' for command, path in zip(commands, [paths[0], *paths], strict=True)]
    sys.stdout.write('\n'.join([f'{len(paths)} option files are in {args.folder}. One after the other:', *steps, '']))


def _check_flags(args: argparse.Namespace) -> None:
    if args.hours is not None and not 0 < args.hours < math.inf:
        raise InvalidValueError(f'--hours must be a number above 0, got {args.hours:g}.')
    for flag, is_given in (('--opt', args.opt), ('--import', args.imports)):
        if is_given and args.finetune is None:
            raise InvalidValueError(f'{flag} goes with --finetune, the network that it is for.')
    if args.finetune is None and not 1 <= args.scale <= 4:
        raise InvalidValueError(
            f'--scale must be from 1 to 4, got {args.scale}. For another scale, pass a pretrained model of that scale '
            'with --finetune FILE.'
        )
    if args.lq and args.degradation:
        raise InvalidValueError('--lq provides the frames that --degradation would generate. Use only one of them.')
    if args.preset and args.degradation != 'realistic':
        raise InvalidValueError('--preset requires --degradation realistic.')


def _log_data(clips: 'Clips', scale: int) -> None:
    """Log how the data will be used, and warn if that is probably not intended."""
    from dlvr_plugin.clips.clip_store import ClipStore
    from dlvr_plugin.clips.unrelated_frames import describe_unrelated

    store = ClipStore(clips.gt)
    LOG.info(clips.describe_input(scale))
    if store.has_single_images:
        LOG.info(f'{clips.gt} contains single images. If they are the frames of one clip, use the folder above.')
    for clip in list(store.clips.values())[:3]:
        if problem := describe_unrelated(store, clip):
            LOG.warning(f'{clips.gt / clip.name} {problem}')
    if len(store.clips) == 1:
        LOG.warning(f'{clips.gt} has one clip: validation measures what training sees. Add another.')


def _finetune(args: argparse.Namespace, clips: 'Clips') -> tuple[dict[Path, str], int]:
    """Return the option files for fine-tuning, and the scale of the network."""
    from dlvr_plugin.core.project_root import project_root
    from dlvr_plugin.inference.loading import load_model
    from dlvr_plugin.training.scaffold.finetune_files import make_finetuning
    from dlvr_plugin.training.scaffold.option_files import check_new
    from dlvr_plugin.training.scaffold.time_budget import fit_length

    model = load_model(args.finetune, option_file=args.opt, imports=args.imports)
    generator = model.generator
    if args.scale != 4 and generator.spec is not None and generator.spec.scale != args.scale:
        raise InvalidValueError(f'--scale {args.scale}: {args.finetune} has the scale {generator.spec.scale}.')
    scale = (generator.spec and generator.spec.scale) or 1
    if generator.spec is not None and args.degradation is None and clips.stored_lq(scale) is None:
        raise InvalidValueError(
            f'--finetune requires --degradation or --lq, because {args.finetune} does not specify the input that it '
            'was trained for. Use BI for bicubic super-resolution, realistic for noisy or compressed input, BD for '
            'Gaussian blur, or motion_blur for video deblurring.'
        )
    make = partial(make_finetuning, clips, args.finetune, generator, imports=list(model.imports))
    check_new(texts := make())
    if args.hours is None:
        return texts, scale
    return make(length=fit_length(lambda length: make(length=length), args.hours, project_root())), scale
