"""``dlvr export``: export a checkpoint to safetensors or ONNX for use in other tools."""

import argparse
import json
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from dlvr_plugin.core.errors import CheckpointError, InvalidValueError
from dlvr_plugin.core.user_modules import add_import_flag
from dlvr_plugin.options.arguments import input_weights

_MAX_EXPANDED_BYTES = 2**28  # size limit for a tensor that is larger than its storage

if TYPE_CHECKING:
    from torch import Tensor


def add_parser(groups: Any) -> None:
    """Add the ``export`` subcommand to the ``dlvr`` parser."""
    parser = groups.add_parser(
        'export',
        help='export a checkpoint to safetensors or ONNX',
        description='Export the weights of a checkpoint (net_g_*.pth) to a safetensors file, which keeps the parameter '
        'names and contains no executable code. With --onnx, export the network to an ONNX file instead. The ONNX '
        'graph is verified against PyTorch before it is saved, and a VapourSynth script is written next to it.',
    )
    parser.add_argument(
        'checkpoint',
        type=input_weights,
        help='checkpoint to export (.pth or .safetensors), or a name such as basicvsr-learned',
    )
    parser.add_argument(
        'target',
        type=Path,
        nargs='?',
        help='output file, whose extension selects the format: .safetensors, .onnx, or .pth, .pt or .ckpt for PyTorch '
        '(default: the checkpoint path with the extension .safetensors)',
    )
    parser.add_argument(
        '--safetensors',
        type=Path,
        metavar='FILE',
        help='output safetensors file; an alternative to the positional target argument',
    )
    parser.add_argument('--onnx', type=Path, metavar='FILE', help='write an ONNX file (.onnx) instead of safetensors')
    parser.add_argument(
        '--opt',
        type=Path,
        metavar='YML',
        help='with --onnx: option file with a network_g section, needed if the architecture cannot be detected from '
        'the checkpoint',
    )
    parser.add_argument(
        '--size',
        type=_size,
        metavar='HEIGHTxWIDTH',
        help='with --onnx: export for a fixed input size (default: dynamic height and width)',
    )
    add_import_flag(parser)
    parser.add_argument(
        '--param-key', help='checkpoint key of the weights to export (default: params_ema if present, otherwise params)'
    )
    parser.add_argument('--half', action='store_true', help='store float32 weights as float16 (not for ONNX)')
    parser.add_argument(
        '--force', action='store_true', help='overwrite the output file if it was created by this command'
    )


def _size(text: str) -> tuple[int, int]:
    found = re.fullmatch(r'([1-9]\d{0,4})x([1-9]\d{0,4})', text, re.ASCII)
    if found is None:
        raise argparse.ArgumentTypeError(f'expected HEIGHTxWIDTH in pixels, such as 270x480, got {text!r}.')
    return int(found[1]), int(found[2])


def run(args: argparse.Namespace) -> None:
    """Export the checkpoint and print a summary of the output file."""
    import torch

    from dlvr_plugin.core.filesystem.files import make_folder
    from dlvr_plugin.core.filesystem.outputs import check_output
    from dlvr_plugin.tools.conversion.weight_files import is_exported_weights
    from dlvr_plugin.weights.checkpoint import (
        description_in,
        key_to_restore_with,
        read_checkpoint,
        weights_in,
        without_folders,
    )
    from dlvr_plugin.weights.foreign_names import PARAM_KEYS, from_mmagic, is_whole_model
    from dlvr_plugin.weights.model_zoo import is_onnx, reject_onnx

    if sum(each is not None for each in (args.target, args.safetensors, args.onnx)) > 1:
        raise InvalidValueError('Only one output file can be written. Pass either --onnx FILE or --safetensors FILE.')
    reject_onnx(args.checkpoint)
    if args.onnx is not None or is_onnx(args.target or ''):
        from dlvr_plugin.cli import export_onnx  # imports all architectures

        args.onnx = args.onnx or args.target
        export_onnx.run(args)
        return
    for flag, value in (('--size', args.size), ('--opt', args.opt)):
        if value is not None:
            raise InvalidValueError(f'{flag} requires --onnx, because the other formats contain only weights.')
    target = args.target or args.safetensors or args.checkpoint.with_suffix('.safetensors')
    check_output(target, is_exported_weights, force=args.force, inputs=[args.checkpoint])
    content = read_checkpoint(args.checkpoint)
    if is_whole_model(content) and args.param_key not in content:
        content, args.param_key = from_mmagic(content) or content, PARAM_KEYS.get(args.param_key, args.param_key)
    key = args.param_key or key_to_restore_with(content, args.checkpoint)
    if key is not None and key not in content:  # do not fall back to another key, as BasicSR would
        raise CheckpointError(
            f'{args.checkpoint} has no key {key!r}. Available keys: {", ".join(map(str, content))[:200]}.'
        )
    found, of_key = weights_in(content, args.checkpoint, key), f' from {key}' if key else ''
    if not found:
        raise CheckpointError(f'{args.checkpoint} contains no weights{f" under the key {key}" if key else ""}.')
    _check_sizes(found, args.checkpoint)
    # Copy tensors that share storage, such as tied weights, because safetensors does not support sharing.
    weights = {name: value.clone(memory_format=torch.contiguous_format) for name, value in found.items()}
    if args.half:
        weights = {name: value.half() if value.dtype == torch.float32 else value for name, value in weights.items()}
    metadata = {'format': 'pt', 'source': args.checkpoint.name, 'param_key': key or ''}
    make_folder(target.parent)
    description = without_folders(description_in(content, args.checkpoint))
    kind = _write(target, weights, metadata, description, by_name=not args.safetensors)
    count = sum(value.numel() for value in weights.values())
    sys.stdout.write(f'{target}: {len(weights)} tensors, {count:,d} values{of_key}. Format: {kind}.\n')


def _write(
    target: Path,
    weights: 'dict[str, Tensor]',
    metadata: dict[str, str],
    description: dict[str, Any] | None,
    *,
    by_name: bool,
) -> str:
    """Write the weights and return the name of the format. With ``by_name``, the extension selects the format."""
    from safetensors.torch import save

    from dlvr_plugin.cli.output_names import warn_about_format
    from dlvr_plugin.core.filesystem.files import write_atomic
    from dlvr_plugin.core.filesystem.outputs import write_outputs
    from dlvr_plugin.tools.conversion.weight_files import EXPORT, PYTORCH_SUFFIXES, is_exported_weights
    from dlvr_plugin.weights.checkpoint import DESCRIPTION, checkpoint_bytes

    if by_name and target.suffix.lower() in PYTORCH_SUFFIXES:
        content = {'params': weights, EXPORT: metadata, **({DESCRIPTION: description} if description else {})}
        write_outputs({target: checkpoint_bytes(content)}, proof=is_exported_weights)
        return 'PyTorch'
    if target.suffix.lower() != '.safetensors':
        warn_about_format(target, 'safetensors')
    write_atomic(target, save(weights, metadata | ({DESCRIPTION: json.dumps(description)} if description else {})))
    return 'safetensors'


def _check_sizes(weights: 'Mapping[str, Tensor]', path: Path) -> None:
    """Raise CheckpointError if a tensor is much larger than its underlying storage, e.g. after ``Tensor.expand``.

    Exporting requires contiguous tensors, and materializing such a view could exhaust memory.
    """
    for name, value in weights.items():
        needed, stored = value.numel() * value.element_size(), value.untyped_storage().nbytes()
        if needed > max(_MAX_EXPANDED_BYTES, stored):
            raise CheckpointError(
                f'{path}: the tensor {name} is a view that expands {stored} bytes to {needed} bytes, with shape '
                f'{tuple(value.shape)}. Call .contiguous() on it before saving the checkpoint.'
            )
