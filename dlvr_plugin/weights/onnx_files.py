"""Recognizes ONNX files, which can be run but cannot be used as a source of PyTorch weights."""

from pathlib import Path

from dlvr_plugin.core.errors import CheckpointError


def is_onnx(path: str | Path) -> bool:
    """Return True if the file extension indicates an ONNX model."""
    return Path(path).suffix.lower() == '.onnx'


def reject_onnx(path: Path) -> None:
    """Raise CheckpointError if a file that must contain PyTorch weights is an ONNX model."""
    if is_onnx(path):
        raise CheckpointError(
            f'{path} is an ONNX model, which only dlvr restore --model can run. PyTorch weights are required here. '
            'Pass the original .pth or .safetensors file, which is usually published with it.'
        )
