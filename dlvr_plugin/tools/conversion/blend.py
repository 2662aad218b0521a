"""Interpolation between the weights of two checkpoints."""

from pathlib import Path

import torch

from dlvr_plugin.weights.checkpoint import checkpoint_bytes, read_checkpoint
from dlvr_plugin.weights.description import DESCRIPTION, description_in
from dlvr_plugin.weights.foreign_names import with_basicsr_names
from dlvr_plugin.weights.mmagic_format import is_whole_model
from dlvr_plugin.weights.onnx_files import reject_onnx
from dlvr_plugin.weights.state_dicts import check_weights, key_to_restore_with, weights_in


def blend(first_path: Path, second_path: Path, share: float) -> bytes:
    """Interpolate between two checkpoints of the same architecture and return the serialized result.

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
    return checkpoint_bytes({'params': blended, **({DESCRIPTION: descriptions[-1]} if descriptions else {})})
