"""Everything that changes or adapts BasicSR. ``docs/patches.md`` lists the patches.

- ``import_hook`` and ``hook_files``: loading the plugin when a program imports BasicSR.
- ``registration``: adding the plugin's classes to BasicSR's registries.
- ``patches``: one module per subject. ``patch`` is the mechanism that they share.
- ``bug_fixes``: applying the patches for BasicSR's bugs when a run starts.
- ``scripts``: running the plugin's option files with BasicSR's ``train.py`` and ``test.py``.

Importing this package does not import BasicSR.
"""

from dlvr_plugin.basicsr_integration.bug_fixes import apply_patches
from dlvr_plugin.basicsr_integration.registration import register

__all__ = ['apply_patches', 'register']
