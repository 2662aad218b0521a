"""BasicSR plugin for video restoration with loss functions that are learned in a discriminative space.

Importing this package loads neither PyTorch nor BasicSR. The plugin's architectures, datasets, losses, metrics and
models are registered when BasicSR is imported, or at once if it already is. The package has five parts:

- The method, in plain PyTorch: ``method``.
- The registered classes: ``archs``, ``data``, ``losses``, ``metrics`` and ``models``. The paper's training step is in
  ``models.loss_network_model``.
- The BasicSR integration: ``basicsr_integration``, with ``options``, ``training`` and ``evaluation``.
- Shared I/O and operators: ``clips``, ``core``, ``inference``, ``ops``, ``video`` and ``weights``.
- The tools, which the plugin does not need: ``tools`` and ``cli``.
"""

import importlib
import importlib.util
from typing import TYPE_CHECKING, Any

import dlvr_plugin._compat.moved  # noqa: F401  must come first, because it affects later imports
from dlvr_plugin.basicsr_integration.registration import register, register_with_basicsr
from dlvr_plugin.core.platforms import enable_mps_fallback
from dlvr_plugin.core.program import let_threads_sleep
from dlvr_plugin.core.telemetry import disable_telemetry
from dlvr_plugin.core.version import __version__

if TYPE_CHECKING:
    from dlvr_plugin.inference.loading import load_network
    from dlvr_plugin.method.learned_perceptual_loss import LearnedPerceptualLoss
    from dlvr_plugin.method.plain_loss import PlainLoss

__all__ = ['LearnedPerceptualLoss', 'PlainLoss', '__version__', 'host', 'load_network', 'register']


def __getattr__(name: str) -> Any:
    """Import the losses, ``load_network`` and the subpackages on first use."""
    if name in ('LearnedPerceptualLoss', 'PlainLoss'):
        return getattr(importlib.import_module(f'{__name__}.method.learned_perceptual_loss'), name)
    if name == 'load_network':
        return importlib.import_module(f'{__name__}.inference.loading').load_network
    if name.isidentifier() and not name.startswith('_') and importlib.util.find_spec(f'{__name__}.{name}'):
        return importlib.import_module(f'{__name__}.{name}')
    raise AttributeError(f'module {__name__!r} has no attribute {name!r}', name=name)


disable_telemetry()
let_threads_sleep()
enable_mps_fallback()
register_with_basicsr()
