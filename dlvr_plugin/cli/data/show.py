"""``dlvr data show``: render a contact sheet of cropped and augmented training samples."""

import argparse
import random
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, get_args

from dlvr_plugin.cli.arguments import LOG, check_least, reject_given
from dlvr_plugin.cli.main import RecordValues
from dlvr_plugin.core.choices import AnyDegradationType, RealisticPreset
from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path

if TYPE_CHECKING:
    from dlvr_plugin.data import ClipDataset


def add_parser(commands: Any) -> None:
    """Register the ``dlvr data show`` subcommand."""
    parser = commands.add_parser(
        'show',
        help='render a contact sheet of training samples',
        description='Render training samples after cropping and augmentation, with the low-quality (LQ) frames above '
        'the ground truth (GT).',
    )
    parser.set_defaults(given={})
    parser.add_argument(
        'source',
        type=input_path,
        help='dataset to sample from: an LMDB, a folder of clip folders, or a training option file (.yml)',
    )
    parser.add_argument(
        '--lq', type=input_path, help='low-quality clips paired with SOURCE (default: generated on the fly)'
    )
    parser.add_argument('--out', type=Path, help='output PNG file (default: NAME_samples.png in the working directory)')
    parser.add_argument('--samples', type=int, default=4, metavar='N', help='number of samples to show (default: 4)')
    parser.add_argument('--seed', type=int, default=0, help='random seed (default: 0)')
    parser.add_argument(
        '--num-frame', action=RecordValues, type=int, default=5, metavar='N', help='frames per sample (default: 5)'
    )
    parser.add_argument(
        '--gt-size',
        action=RecordValues,
        type=int,
        default=128,
        metavar='N',
        help='ground-truth crop size in pixels (default: 128)',
    )
    parser.add_argument(
        '--scale',
        action=RecordValues,
        type=int,
        default=4,
        metavar='N',
        help='scale factor between the low-quality and ground-truth frames (default: 4)',
    )
    parser.add_argument(
        '--degradation',
        choices=get_args(AnyDegradationType),
        help='degradation used to generate low-quality frames on the fly (default: BI, i.e. bicubic downsampling, or '
        'motion_blur with --scale 1)',
    )
    parser.add_argument('--preset', choices=get_args(RealisticPreset), help='preset for --degradation realistic')
    add_import_flag(parser)


def run(args: argparse.Namespace) -> None:
    """Render a grid of training samples and save it as a PNG file."""
    from dlvr_plugin.core.filesystem.outputs import check_outside, write_outputs
    from dlvr_plugin.data.clip_dataset import list_roots
    from dlvr_plugin.data.clips.clip_folders import reject_videos
    from dlvr_plugin.data.clips.images import image_bytes
    from dlvr_plugin.data.clips.store_writer import read_warnings
    from dlvr_plugin.tools.report.contact_sheet import draw_contact_sheet

    check_least(args, 1, 'samples')
    if args.preset and args.degradation != 'realistic':
        raise InvalidValueError('--preset requires --degradation realistic.')
    reject_videos(args.source)
    if args.source.is_file():
        reject_given(args, 'lq num_frame gt_size scale degradation', 'the dataset settings come from the option file')
    dataset: Any = _build_from_file(args.source, args.imports) if args.source.is_file() else _build_from_store(args)
    options = dataset.opt
    roots = list_roots(options.get('dataroot_gt')) + list_roots(options.get('dataroot_lq'))
    for root in roots:
        for warning in read_warnings(root):
            LOG.warning(f'{root}: {warning}.')
    random.seed(args.seed)
    indices = random.sample(range(len(dataset)), min(args.samples, len(dataset)))
    sheet = draw_contact_sheet([dataset[index] for index in indices])
    out = args.out or Path(f'{args.source.stem}_samples.png')
    check_outside(out, roots)
    write_outputs({out: image_bytes(out, sheet)})
    LOG.info(f'Wrote {out} with {len(indices)} of {len(dataset)} samples from {args.source}.')


def _build_from_file(path: Path, imports: Sequence[str]) -> Any:
    """Build the training dataset defined in an option file.

    BasicSR is patched first so that its built-in datasets can read LMDBs that store raw frames.
    """
    from basicsr.data import build_dataset

    from dlvr_plugin.basicsr_integration import apply_patches
    from dlvr_plugin.cli.data.datasets_of_files import read_datasets
    from dlvr_plugin.data.stock_listing import build_listed

    apply_patches()
    for phase, scale, dataset in read_datasets(path, imports):
        if phase == 'train':
            return build_listed(build_dataset, {**dataset, 'phase': phase, 'scale': scale})
    raise DataError(f'{path} has no training set: datasets.train is missing.')


def _build_from_store(args: argparse.Namespace) -> 'ClipDataset':
    from dlvr_plugin.data import ClipDataset
    from dlvr_plugin.data.clips.clip_store import ClipStore

    store = ClipStore(args.source)
    if store.has_single_images and args.num_frame != 1:
        reject_given(args, 'num_frame', f'{args.source} contains single images')
    return ClipDataset(
        {
            'name': args.source.name,
            'dataroot_gt': args.source,
            'dataroot_lq': args.lq,
            'io_backend': {'type': 'lmdb' if store.is_lmdb else 'disk'},
            'degradation': {'type': args.degradation, 'preset': args.preset} if args.preset else args.degradation,
            'num_frame': 1 if store.has_single_images else args.num_frame,
            'gt_size': args.gt_size,
            'scale': args.scale,
            'random_reverse': True,
            'use_hflip': True,
            'use_rot': True,
        }
    )
