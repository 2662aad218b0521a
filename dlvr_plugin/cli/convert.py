"""``dlvr convert``: convert third-party generator weights to a BasicSR checkpoint."""

import argparse
import sys
from pathlib import Path
from typing import Any, get_args

import yaml

from dlvr_plugin.core.choices import Original
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.options.arguments import input_weights


def add_parser(groups: Any) -> None:
    """Add the ``convert`` subcommand to the ``dlvr`` parser."""
    parser = groups.add_parser(
        'convert',
        help='convert pretrained weights from another codebase',
        description='Convert pretrained weights from another codebase to a checkpoint (.pth). Parameter names, tensor '
        'layouts and color channel order are adapted, and the network options are stored with the weights. No code '
        'in the input file is executed.',
    )
    parser.add_argument(
        'original',
        choices=get_args(Original),
        help='format of the input weights; ESRGAN converts legacy ESRGAN parameter names to RRDBNet names, and RRDBNet '
        'does the reverse; MMagic includes MMEditing, and to-MMagic writes a BasicSR checkpoint in their format',
    )
    parser.add_argument(
        'file',
        type=input_weights,
        help='input weight file; for TensorFlow, the .index file, with the .data file next to it',
    )
    parser.add_argument('target', type=Path, help='output checkpoint (.pth)')
    parser.add_argument(
        '--force', action='store_true', help='overwrite the output file if it was created by dlvr blend or dlvr convert'
    )


def run(args: argparse.Namespace) -> None:
    """Write the converted checkpoint and print the ``network_g`` options needed to load it."""
    from dlvr_plugin.archs import spec_of
    from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
    from dlvr_plugin.core.filesystem.outputs import check_output, has_stamp, stamp
    from dlvr_plugin.tools.conversion.published_weights import convert
    from dlvr_plugin.weights.checkpoint import DESCRIPTION, checkpoint_bytes, describe_network
    from dlvr_plugin.weights.foreign_names import to_mmagic
    from dlvr_plugin.weights.model_zoo import reject_onnx

    if args.target.suffix != '.pth':
        raise InvalidValueError(
            f'The output path must end in .pth, got {args.target}. To get a safetensors file, run dlvr export on the '
            'converted checkpoint.'
        )
    reject_onnx(args.file)
    check_output(args.target, has_stamp, force=args.force, inputs=[args.file])
    network, weights = convert(args.original, args.file)
    spec = spec_of(network)
    options = {'name': args.original, 'scale': spec.scale if spec else 1, 'network_g': network}
    content: dict[str, Any] = {'params': weights, DESCRIPTION: describe_network(options, 'net_g')}
    if 'path' in network:  # detected from its weights, and tools that use these names expect a plain state dict
        content, network = weights, {**network, 'path': str(args.target)}
    section = yaml.safe_dump({'network_g': network}, sort_keys=False)
    advice = f'Add this section to your option file:\n\n{section}'
    if args.original == 'to-MMagic':
        content = to_mmagic(weights, network['type'])
        advice = f'Use it as the checkpoint or as load_from in an MMagic config for {network["type"]}.\n'
    make_folder(args.target.parent)
    write_atomic(args.target, stamp(checkpoint_bytes(content), '.pth'))
    count = sum(value.numel() for value in weights.values())
    sys.stdout.write(f'{args.target}: {len(weights)} tensors, {count:,d} values. {advice}')
