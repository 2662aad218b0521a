"""Recognizes the weight files that ``dlvr export`` writes."""

from pathlib import Path

from safetensors import SafetensorError, safe_open

from dlvr_plugin.core.filesystem.outputs import is_own_output
from dlvr_plugin.weights.checkpoint import read_checkpoint

PYTORCH_SUFFIXES = ('.pth', '.pt', '.ckpt')
EXPORT = 'export'  # the key that distinguishes an exported PyTorch file from other checkpoints


def is_exported_weights(path: Path) -> bool:
    """Return True if ``dlvr export`` wrote a file as PyTorch weights, or as safetensors under any extension."""
    if path.suffix.lower() in PYTORCH_SUFFIXES and is_own_output(path):
        return EXPORT in read_checkpoint(path)
    try:
        with safe_open(path, 'pt') as file:
            return {'source', 'param_key'} <= set(file.metadata() or ())
    except SafetensorError:
        return False
