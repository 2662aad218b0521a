"""Blends two checkpoints, and recognizes exported weights."""

from pathlib import Path

import torch
from safetensors import SafetensorError, safe_open

from dlvr_plugin.core.filesystem.outputs import is_own_output
from dlvr_plugin.weights.checkpoint import (
    DESCRIPTION,
    check_weights,
    checkpoint_bytes,
    description_in,
    key_to_restore_with,
    read_checkpoint,
    weights_in,
    without_folders,
)
from dlvr_plugin.weights.foreign_names import is_whole_model, with_basicsr_names
from dlvr_plugin.weights.model_zoo import reject_onnx

PYTORCH_SUFFIXES = ('.pth', '.pt', '.ckpt')
EXPORT = 'export'  # the key that distinguishes an exported PyTorch file from other checkpoints


def blend(first_path: Path, second_path: Path, share: float, *, keeps_folders: bool = False) -> bytes:
    """Interpolate between two checkpoints of the same architecture and return the serialized result.

    ``keeps_folders`` leaves the absolute paths in the description, for a file that does not leave this machine.

    Raises:
        CheckpointError: A checkpoint cannot be read, or the architectures differ.

    Source: network interpolation in ESRGAN (Wang et al., 2018).
    """
    reject_onnx(first_path)
    reject_onnx(second_path)
    contents = [(path, read_checkpoint(path)) for path in (first_path, second_path)]
    # A model from MMagic can also contain a discriminator, and its fine-tuned version has BasicSR's names.
    names_differ = sum(with_basicsr_names(each) is None for _, each in contents) == 1
    if names_differ or any(is_whole_model(each) for _, each in contents):
        contents = [(path, with_basicsr_names(each) or each) for path, each in contents]
    first, second = (weights_in(each, path, key_to_restore_with(each, path)) for path, each in contents)
    check_weights(second, first, where=str(second_path), network=f'the network in {first_path}')
    blended = dict(second)
    for name, own in second.items():
        if own.is_floating_point():
            dtype = torch.promote_types(first[name].dtype, own.dtype)  # an export may be in half precision
            blended[name] = torch.lerp(first[name].to(dtype), own.to(dtype), share)
    descriptions = [found for path, each in contents if (found := description_in(each, path))]
    descriptions = descriptions if keeps_folders else without_folders(descriptions)
    return checkpoint_bytes({'params': blended, **({DESCRIPTION: descriptions[-1]} if descriptions else {})})


def is_exported_weights(path: Path) -> bool:
    """Return True if ``dlvr export`` wrote a file as PyTorch weights, or as safetensors under any extension."""
    if path.suffix.lower() in PYTORCH_SUFFIXES and is_own_output(path):
        return EXPORT in read_checkpoint(path)
    try:
        with safe_open(path, 'pt') as file:
            return {'source', 'param_key'} <= set(file.metadata() or ())
    except SafetensorError:
        return False
