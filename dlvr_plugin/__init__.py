"""BasicSR plugin for video restoration with loss functions that are learned in a discriminative space.

The classes that option files name are registered from these folders:

- ``archs``: the loss network T (``LossNetT``, implemented in ``method/paper/loss_network.py``), and generators that
  BasicSR lacks.
- ``losses``: the paper's three losses (``content_matching_loss.py``, ``relation_matching_loss.py`` and
  ``huber_loss.py``), and other losses to mix into any model.
- ``models``: ``DiscriminativeSpaceModel`` (``discriminative_space_model.py``), which trains a generator and T.
- ``data`` and ``metrics``: datasets with the readers of frames and videos, and metrics.

They are built on:

- ``method``: the mathematics, in plain PyTorch. To read the paper's whole method, open ``method/reference.py``. To
  change it in a run, edit ``method/paper``, where ``feature_matching.py`` has the content and relation losses.

These folders support training and test runs:

- ``basicsr_integration``: the registration, the optional import hook, and the patches for BasicSR and its scripts.
- ``options``: the reader and the schema of option files.
- ``runs``: the checks, the safeguards and the validation of a run, and the loops of ``dlvr train`` and ``dlvr test``.
  A validation calls the model's ``test`` method through ``runs/evaluation``. ``runs/inference`` loads and pads a bare
  generator, which ``tools/engine`` runs over the videos of ``dlvr restore``.
- ``weights``, ``ops`` and ``core``: checkpoints, operators and utilities.

BasicSR's scripts do not import these:

- ``cli``: the ``dlvr`` command.
- ``tools``: its conveniences, such as restoring videos, sweeps and reports.

``stored`` opens the files of earlier releases.

Importing this package loads neither PyTorch nor BasicSR. The classes are registered when BasicSR is imported, or at
once if it already is.
"""

import importlib
import importlib.util
from typing import TYPE_CHECKING, Any

from dlvr_plugin.basicsr_integration.registration import register, register_with_basicsr
from dlvr_plugin.core.platforms import enable_mps_fallback
from dlvr_plugin.core.program import disable_telemetry, let_threads_sleep
from dlvr_plugin.core.version import __version__
from dlvr_plugin.stored.pickles import find_moved_classes

if TYPE_CHECKING:
    from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
    from dlvr_plugin.method.recipes.plain_loss import PlainLoss
    from dlvr_plugin.runs.inference.loading import load_network

__all__ = ['LearnedPerceptualLoss', 'PlainLoss', '__version__', 'load_network', 'register']


def __getattr__(name: str) -> Any:
    """Import the losses, ``load_network`` and the subpackages on first use."""
    if name in ('LearnedPerceptualLoss', 'PlainLoss'):
        return getattr(importlib.import_module(f'{__name__}.method.recipes.learned_perceptual_loss'), name)
    if name == 'load_network':
        return importlib.import_module(f'{__name__}.runs.inference.loading').load_network
    if name.isidentifier() and not name.startswith('_') and importlib.util.find_spec(f'{__name__}.{name}'):
        return importlib.import_module(f'{__name__}.{name}')
    raise AttributeError(f'module {__name__!r} has no attribute {name!r}', name=name)


find_moved_classes()
disable_telemetry()
let_threads_sleep()
enable_mps_fallback()
register_with_basicsr()
