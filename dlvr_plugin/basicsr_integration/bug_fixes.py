"""Applies the patches for BasicSR's bugs, which take effect when a run starts.

``import dlvr_plugin`` imports this module, so everything that needs PyTorch or BasicSR is imported inside a function.
"""

import os
import sys
import warnings
from typing import TYPE_CHECKING

from dlvr_plugin.core.platforms import IS_WINDOWS

if TYPE_CHECKING:
    from dlvr_plugin.basicsr_integration.patch import Patch

_PATCHED = 'DLVR_PATCH_WORKERS'


def patches_by_default() -> bool:
    """Return False if ``DLVR_PATCHES=0``. Only ``apply_patches``, which the ``dlvr`` commands call, then patches."""
    return os.environ.get('DLVR_PATCHES') != '0'


def bug_fixes() -> tuple['Patch', ...]:
    """Return the patches for bugs in BasicSR 1.4.2, in the order in which they are applied."""
    from dlvr_plugin.basicsr_integration.patches import (
        data_errors,
        devices,
        launchers,
        numerics,
        resuming,
        saving,
        video_networks,
        weight_files,
    )

    parts = data_errors, launchers, devices, numerics, saving, resuming, video_networks, weight_files
    return tuple(patch for part in parts for patch in part.PATCHES)


def install_data_patches() -> None:
    """Let BasicSR's datasets read raw records and edited meta files. Repeated calls have no effect."""
    from dlvr_plugin.basicsr_integration.patches import meta_files, raw_records

    raw_records.install()
    meta_files.install()


def fix_bugs() -> list['Patch']:
    """Like ``apply_patches``, but leave the log message to the caller."""
    from dlvr_plugin.basicsr_integration.patches import (
        data_errors,
        flow_warp,
        frozen_layers,
        loss_states,
        torch_load,
        unicode_paths,
    )

    if not patches_by_default():  # otherwise, the registration has installed these
        loss_states.install()
        flow_warp.install()
        install_data_patches()
    applied = [patch for patch in bug_fixes() if patch.apply()]
    os.environ[_PATCHED] = '1'
    data_errors.install()
    frozen_layers.install()
    torch_load.install()
    warnings.filterwarnings('ignore', 'torch.meshgrid: in an upcoming release')  # from BasicSR's flow_warp
    if IS_WINDOWS:
        unicode_paths.install()
    return applied


def apply_patches() -> list['Patch']:
    """Fix the known bugs of the installed BasicSR, and return the applied patches. Calling it again has no effect.

    The ``dlvr`` commands and BasicSR's scripts do this when a run starts. Functions that differ from BasicSR 1.4.2 are
    not patched, and one log line names them.
    """
    from dlvr_plugin.basicsr_integration.patch import log_skipped

    applied = fix_bugs()
    log_skipped()
    return applied


def fix_bugs_in_worker() -> None:
    """Apply the patches in a worker process of a patched run. Only the start method ``fork`` inherits them."""
    command = ' '.join(sys.orig_argv)
    if os.environ.get(_PATCHED) and ('--multiprocessing-fork' in command or 'multiprocessing.forkserver' in command):
        fix_bugs()
