"""The contents of ``dlvr_plugin.host``, which programs and the import hook of version 0.4 use."""

from dlvr_plugin.basicsr_integration.patch import Patch as Repair
from dlvr_plugin.basicsr_integration.patches.moved_names import provide_moved_functions as restore_moved_names
from dlvr_plugin.basicsr_integration.patches.moved_names import provide_moved_module as repair_imports
from dlvr_plugin.basicsr_integration.registration import apply_patches as apply
from dlvr_plugin.basicsr_integration.registration import bug_fixes as repairs

__all__ = ['Repair', 'apply', 'repair_imports', 'repairs', 'restore_moved_names']
