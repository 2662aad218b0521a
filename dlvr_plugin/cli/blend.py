"""``dlvr blend``: a network between two of one kind, such as a pretrained one and what was trained on from it."""

import argparse
import sys
from pathlib import Path
from typing import Any

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.arguments import input_path


def add_parser(groups: Any) -> None:
    """Add the command to ``dlvr``."""
    parser = groups.add_parser(
        'blend',
        help='blend two checkpoints of one network, for a weaker effect',
        description='Blend the weights of two checkpoints of one network, such as a pretrained one and what was '
        'trained on from it. The result lies between the two in sharpness and in fidelity.',
    )
    parser.add_argument('first', type=input_path, help='checkpoint of a network')
    parser.add_argument('second', type=input_path, help='another checkpoint of the same network')
    parser.add_argument(
        '--share', type=float, default=0.65, metavar='S', help='share of the second checkpoint (default: 0.65)'
    )
    parser.add_argument('-o', '--out', type=Path, required=True, metavar='FILE', help='checkpoint to write (.pth)')
    parser.add_argument('--force', action='store_true', help='overwrite the earlier output of this command')


def run(args: argparse.Namespace) -> None:
    """Write the checkpoint."""
    from dlvr_plugin.core.files import make_folder, write_atomic
    from dlvr_plugin.core.outputs import check_output
    from dlvr_plugin.core.stamps import stamp
    from dlvr_plugin.weights.blend import blend
    from dlvr_plugin.weights.checkpoint import is_own_weight_file

    if not 0 <= args.share <= 1:
        raise InvalidValueError(f'--share must be between 0 and 1, got {args.share}.')
    if args.out.suffix != '.pth':
        raise InvalidValueError(f'{args.out} must end in .pth.')
    check_output(args.out, is_own_weight_file, force=args.force, inputs=[args.first, args.second])
    content = blend(args.first, args.second, args.share)
    make_folder(args.out.parent)
    write_atomic(args.out, stamp(content, '.pth'))
    sys.stdout.write(f'{args.out}: {args.share:g} of {args.second}, the rest of {args.first}.\n')
