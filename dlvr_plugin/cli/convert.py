"""``dlvr convert``: published weights of a generator as a checkpoint that option files and ``dlvr`` take."""

import argparse
import sys
from pathlib import Path
from typing import Any, get_args

import yaml

from dlvr_plugin.core.choices import Original
from dlvr_plugin.core.errors import InvalidValueError


def add_parser(groups: Any) -> None:
    """Add the command to ``dlvr``."""
    parser = groups.add_parser(
        'convert',
        help='convert published weights of another program',
        description='Make a checkpoint (.pth) of published weights: names, layout and order of colours as the network '
        'here has them, and the options that build it. Nothing in the file is executed.',
    )
    parser.add_argument(
        'original',
        choices=get_args(Original),
        help="whose weights they are; ESRGAN's old names become those of RRDBNet, and the other way round",
    )
    parser.add_argument(
        'file', type=Path, help='file with the weights; for TensorFlow the .index file, with its .data file beside it'
    )
    parser.add_argument('target', type=Path, help='checkpoint to write (.pth)')
    parser.add_argument('--force', action='store_true', help='overwrite the earlier output of this command')


def run(args: argparse.Namespace) -> None:
    """Write the checkpoint, and say which network it holds."""
    from dlvr_plugin.archs import spec_of
    from dlvr_plugin.archs.conversion import convert
    from dlvr_plugin.core.files import make_folder, write_atomic
    from dlvr_plugin.core.outputs import check_output
    from dlvr_plugin.core.stamps import stamp
    from dlvr_plugin.weights.checkpoint import DESCRIPTION, checkpoint_bytes, describe_network, is_own_weight_file

    if args.target.suffix != '.pth':
        raise InvalidValueError(
            f'{args.target} must end in .pth. For a safetensors file, run dlvr export on what this command writes.'
        )
    check_output(args.target, is_own_weight_file, force=args.force, inputs=[args.file])
    network, weights = convert(args.original, args.file)
    spec = spec_of(network)
    options = {'name': args.original, 'scale': spec.scale if spec else 1, 'network_g': network}
    content: dict[str, Any] = {'params': weights, DESCRIPTION: describe_network(options, 'net_g')}
    if 'path' in network:  # known by its weights alone, and programs that want these names take nothing beside them
        content, network = weights, {**network, 'path': str(args.target)}
    make_folder(args.target.parent)
    write_atomic(args.target, stamp(checkpoint_bytes(content), '.pth'))
    count = sum(value.numel() for value in weights.values())
    section = yaml.safe_dump({'network_g': network}, sort_keys=False)
    sys.stdout.write(f'{args.target}: {len(weights)} tensors, {count:,d} values. In option files:\n\n{section}')
