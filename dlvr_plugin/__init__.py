"""BasicSR plugin for video restoration with loss functions that are learned in a discriminative space.

Importing this package, before or after torch, makes ``basicsr`` importable and registers the plugin's architectures,
datasets, losses, metrics and models. Bug fixes for BasicSR are applied only when a BasicSR script or a ``dlvr`` command
starts a run, or when a program calls ``host.apply()``.

Registration takes a few seconds, mostly to import PyTorch, so the ``dlvr`` command parses its arguments first.
"""

import dlvr_plugin._compat.moved  # noqa: F401  must come first, because it affects later imports
from dlvr_plugin import host
from dlvr_plugin.core.platforms import enable_mps_fallback
from dlvr_plugin.core.program import is_dlvr_command, let_threads_sleep
from dlvr_plugin.core.telemetry import disable_telemetry
from dlvr_plugin.core.version import __version__
from dlvr_plugin.registration import is_basicsr_loading, register

disable_telemetry()
let_threads_sleep()
enable_mps_fallback()
if not is_dlvr_command() and not is_basicsr_loading():
    register()

__all__ = ['__version__', 'host', 'register']
