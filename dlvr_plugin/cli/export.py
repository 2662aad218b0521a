"""``dlvr export``: a network's weights as a safetensors file, or the network as an ONNX file, for other tools."""

import argparse
import json
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_path

_MOST_REPEATED = 2**28  # bytes of a tensor that takes less in its file

if TYPE_CHECKING:
    from torch import Tensor


def add_parser(groups: Any) -> None:
    """Add the command to ``dlvr``."""
    parser = groups.add_parser(
        'export',
        help='write the weights of a checkpoint as a safetensors file, or the network as an ONNX file',
        description='Write the weights of a checkpoint (net_g_*.pth) as a safetensors file: names and tensors as the '
        'network has them, and nothing that a reader could run. Or the network as an ONNX file, which is compared with '
        'torch before it gets its name, and a script for VapourSynth beside it.',
    )
    parser.add_argument(
        'checkpoint', type=input_path, help='checkpoint of a network (.pth; --onnx also takes .safetensors)'
    )
    parser.add_argument('target', type=Path, nargs='?', help='the safetensors file (default: beside it, .safetensors)')
    parser.add_argument('--safetensors', type=Path, metavar='FILE', help='the same')
    parser.add_argument('--onnx', type=Path, metavar='FILE', help='write an ONNX file (.onnx) instead')
    parser.add_argument(
        '--opt',
        type=Path,
        metavar='YML',
        help='ONNX: option file with network_g, if the checkpoint does not say which network it holds',
    )
    parser.add_argument(
        '--size', type=_size, metavar='HEIGHTxWIDTH', help='ONNX: only for frames of this size (default: of any size)'
    )
    add_import_flag(parser)
    parser.add_argument('--param-key', help='weights to take (default: params_ema where there are, else params)')
    parser.add_argument('--half', action='store_true', help='safetensors: store float32 as float16')
    parser.add_argument('--force', action='store_true', help='overwrite the earlier output of this command')


def _size(text: str) -> tuple[int, int]:
    found = re.fullmatch(r'([1-9]\d{0,4})x([1-9]\d{0,4})', text, re.ASCII)
    if found is None:
        raise argparse.ArgumentTypeError(f'{text!r} is no size: give height and width in pixels, such as 270x480.')
    return int(found[1]), int(found[2])


def run(args: argparse.Namespace) -> None:
    """Write the file, and say what is in it."""
    import torch
    from safetensors.torch import save

    from dlvr_plugin.core.files import make_folder, write_atomic
    from dlvr_plugin.core.outputs import check_output
    from dlvr_plugin.weights.checkpoint import (
        DESCRIPTION,
        description_in,
        key_to_restore_with,
        read_checkpoint,
        weights_in,
    )

    if sum(each is not None for each in (args.target, args.safetensors, args.onnx)) > 1:
        raise InvalidValueError('Give one file to write: --onnx FILE or --safetensors FILE.')
    if args.onnx is not None:
        from dlvr_plugin.cli import export_onnx  # loads all of the networks

        export_onnx.run(args)
        return
    for flag, value in (('--size', args.size), ('--opt', args.opt)):
        if value is not None:
            raise InvalidValueError(f'{flag} goes with --onnx: a safetensors file holds weights alone.')
    target = args.target or args.safetensors or args.checkpoint.with_suffix('.safetensors')
    check_output(target, _is_export, force=args.force, inputs=[args.checkpoint])
    content = read_checkpoint(args.checkpoint)
    key = args.param_key or key_to_restore_with(content, args.checkpoint)
    if key is not None and key not in content:  # what the framework would take instead is not what was asked for
        raise CheckpointError(f'{args.checkpoint} has no key {key!r}, only {", ".join(map(str, content))[:200]}.')
    found, of_key = weights_in(content, args.checkpoint, key), f' of {key}' if key else ''
    if not found:
        raise CheckpointError(f'{args.checkpoint}{f", key {key}," if key else ""} holds no weights: it is empty.')
    _check_sizes(found, args.checkpoint)
    # Tensors that share their values, such as tied weights, become several: the format has no shared ones.
    weights = {name: value.clone(memory_format=torch.contiguous_format) for name, value in found.items()}
    if args.half:
        weights = {name: value.half() if value.dtype == torch.float32 else value for name, value in weights.items()}
    metadata = {'format': 'pt', 'source': args.checkpoint.name, 'param_key': key or ''}
    if description := description_in(content, args.checkpoint):
        metadata[DESCRIPTION] = json.dumps(description)
    make_folder(target.parent)
    write_atomic(target, save(weights, metadata))
    count = sum(value.numel() for value in weights.values())
    sys.stdout.write(f'{target}: {len(weights)} tensors, {count:,d} values{of_key}.\n')


def _is_export(path: Path) -> bool:
    """Return True for a safetensors file with the metadata that this command writes."""
    from safetensors import SafetensorError, safe_open

    try:
        with safe_open(path, 'pt') as file:
            return {'source', 'param_key'} <= set(file.metadata() or ())
    except SafetensorError:
        return False


def _check_sizes(weights: 'Mapping[str, Tensor]', path: Path) -> None:
    """Refuse tensors that show a few values again and again: written out they can take any amount of memory."""
    for name, value in weights.items():
        needed, there = value.numel() * value.element_size(), value.untyped_storage().nbytes()
        if needed > max(_MOST_REPEATED, there):
            raise CheckpointError(
                f'{path}: {name} repeats {there} bytes so that they become {needed}, {tuple(value.shape)}. Save it '
                'with .contiguous().'
            )
