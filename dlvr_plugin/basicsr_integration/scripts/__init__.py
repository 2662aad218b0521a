"""Support for running the plugin's option files with BasicSR's unmodified ``train.py`` and ``test.py``.

The scripts keep their own training loop. They enter ``script_run`` through ``patches.script_start``.
"""
