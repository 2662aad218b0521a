"""``dlvr blend``: interpolate between the weights of two checkpoints of the same architecture."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.arguments import input_weights


def add_parser(groups: Any) -> None:
    """Add the ``blend`` subcommand to the ``dlvr`` parser."""
    parser = groups.add_parser(
        'blend',
        help='interpolate between two checkpoints, for example to weaken the effect of fine-tuning',
        description='Interpolate between two checkpoints of the same architecture, for example a pretrained model and '
        'its fine-tuned version. This lets you trade off sharpness against fidelity.',
    )
    parser.add_argument('first', type=input_weights, help='first checkpoint, such as the pretrained model')
    parser.add_argument('second', type=input_weights, help='second checkpoint, with the same architecture')
    parser.add_argument(
        '--share',
        type=float,
        default=0.65,
        metavar='S',
        help='interpolation weight of the second checkpoint, between 0 and 1 (default: 0.65)',
    )
    parser.add_argument('-o', '--out', type=Path, required=True, metavar='FILE', help='output checkpoint (.pth)')
    parser.add_argument(
        '--force', action='store_true', help='overwrite the output file if it was created by dlvr blend or dlvr convert'
    )


def run(args: argparse.Namespace) -> None:
    """Interpolate between the two checkpoints and write the result."""
    from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
    from dlvr_plugin.core.filesystem.outputs import check_output, has_stamp, stamp
    from dlvr_plugin.tools.conversion.weight_files import blend

    if not 0 <= args.share <= 1:
        raise InvalidValueError(f'--share must be between 0 and 1, got {args.share}.')
    if args.out.suffix != '.pth':
        raise InvalidValueError(f'The output path must end in .pth, got {args.out}.')
    check_output(args.out, has_stamp, force=args.force, inputs=[args.first, args.second])
    content = blend(args.first, args.second, args.share)
    make_folder(args.out.parent)
    write_atomic(args.out, stamp(content, '.pth'))
    sys.stdout.write(f'{args.out}: blended {args.second} (weight {args.share:g}) with {args.first}.\n')
