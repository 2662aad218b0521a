"""``dlvr export --onnx``: export a network to an ONNX file, with a VapourSynth script next to it."""

import argparse
import sys
from importlib.resources import files
from pathlib import Path

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.filesystem.outputs import check_output
from dlvr_plugin.tools.conversion.weight_files import is_exported_weights
from dlvr_plugin.tools.engine.model_files import load_model
from dlvr_plugin.tools.engine.onnx_export import (
    OnnxStep,
    build_graph,
    check_graph,
    check_size,
    find_layouts,
    import_onnx,
    metadata_of,
    with_metadata,
)
from dlvr_plugin.weights.checkpoint import without_folders
from dlvr_plugin.weights.model_zoo import is_onnx

_SCRIPT = files('dlvr_plugin.tools.engine') / 'templates' / 'restore.vpy'


def run(args: argparse.Namespace) -> None:
    """Write the ONNX file and the VapourSynth script, and print the graph's inputs and outputs."""
    if not is_onnx(args.onnx):
        raise InvalidValueError(f'The --onnx path must end in .onnx, got {args.onnx}.')
    if args.half:
        raise InvalidValueError(
            '--half is not supported with --onnx. Export in float32 and enable float16 in your inference runtime.'
        )
    script = args.onnx.with_suffix('.vpy')
    for path, proof in ((args.onnx, _is_export), (script, _is_unedited_script)):
        check_output(path, proof, force=args.force, inputs=[args.checkpoint, args.opt])
    apply_patches()  # implements deformable convolutions with standard ONNX operators
    loaded = load_model(args.checkpoint, option_file=args.opt, imports=args.imports, param_key=args.param_key).generator
    step = OnnxStep(loaded)
    import_onnx()  # only now, so that nobody installs it for an unsupported network
    sizes = [args.size] if args.size else [step.traced_at(), step.other_size()]
    if args.size:
        check_size(step.spec, args.size)
    layouts = find_layouts(step, sizes)
    loaded = loaded._replace(description=without_folders(loaded.description))
    facts = {**metadata_of(step, loaded, layouts), 'source': args.checkpoint.name}
    content = with_metadata(build_graph(step, args.size), facts)
    difference = check_graph(step, content, sizes)
    make_folder(args.onnx.parent)
    write_atomic(args.onnx, content)
    write_atomic(script, _SCRIPT.read_bytes())
    limits = {'multiples of': step.spec.multiple, 'at least': step.spec.smallest}
    rule = ' and '.join(f'{words} {number}' for words, number in limits.items() if number > 1)
    size = f'whose height and width are {rule}' if rule else 'of any size'
    if args.size:
        size = f'of {args.size[0]}x{args.size[1]}'
    sys.stdout.write(
        f'{args.onnx}: {step.spec.arch} for frames {size}, {", ".join(step.input_names)} -> '
        f'{", ".join(step.output_names)}. Maximum difference from PyTorch: {difference:.1e}. Format: ONNX.\n'
        f'{script}: VapourSynth script that restores a video with this model.\n'
    )


def _is_export(path: Path) -> bool:
    """Return True if the file is an ONNX model created by ``dlvr export``, based on its metadata."""
    if is_exported_weights(path):  # --safetensors accepts any name
        return True
    onnx, _ = import_onnx()
    from google.protobuf.message import DecodeError

    try:
        model = onnx.load_model_from_string(path.read_bytes())
    except DecodeError:
        return False
    return {'network', 'source', 'multiple', 'smallest'} <= {each.key for each in model.metadata_props}


def _is_unedited_script(path: Path) -> bool:
    return path.read_bytes() == _SCRIPT.read_bytes()
