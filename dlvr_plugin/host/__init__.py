"""Patches for BasicSR 1.4.2, one per bug.

``repair_imports`` makes BasicSR importable, and runs when the plugin is imported. ``apply`` fixes bugs that affect
CPUs, distributed runs, corrupt files and resuming. It runs when a ``dlvr`` command or a BasicSR script starts.
"""

import os
import sys

from dlvr_plugin.core.platforms import IS_WINDOWS
from dlvr_plugin.host import imports
from dlvr_plugin.host.repair import Repair

_PATCHED = 'DLVR_PATCH_WORKERS'


def repair_imports() -> None:
    """Patch the missing torchvision module so that ``import basicsr`` works."""
    imports.provide_moved_module()


def restore_moved_names() -> None:
    """Make projects that were written for BasicSR 1.3 importable. This imports BasicSR."""
    imports.provide_moved_functions()


def repairs() -> tuple[Repair, ...]:
    """Return all patches in the order in which they are applied."""
    repair_imports()
    # These modules import basicsr.
    from dlvr_plugin.host import data_errors, devices, numerics, resuming, saving, weight_files

    parts = (data_errors, devices, numerics, saving, resuming, weight_files)
    return tuple(repair for part in parts for repair in part.REPAIRS)


def apply() -> list[Repair]:
    """Patch the installed BasicSR and return the patches that were applied. Calling it again has no effect.

    A function that differs from BasicSR 1.4.2 is not patched, and a warning is emitted.
    """
    applied = [repair for repair in repairs() if repair.apply()]
    os.environ[_PATCHED] = '1'
    from dlvr_plugin.host import torch_load  # imports PyTorch

    torch_load.install()
    if IS_WINDOWS:
        from dlvr_plugin.host import unicode_paths

        unicode_paths.install()
    return applied


def apply_in_spawned_worker() -> None:
    """Apply the BasicSR patches in a spawned worker if its parent is patched. Only forked workers inherit patches."""
    if os.environ.get(_PATCHED) and '--multiprocessing-fork' in sys.orig_argv:
        apply()


__all__ = ['Repair', 'apply', 'repair_imports', 'repairs', 'restore_moved_names']
