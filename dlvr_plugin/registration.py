"""Registers the archs, datasets, losses, metrics and models of the plugin with BasicSR."""

from dlvr_plugin import host
from dlvr_plugin.core.program import garbage_collection_paused


@garbage_collection_paused()
def register() -> None:
    """Make ``basicsr`` importable, and register the plugin's classes; a second call changes nothing."""
    host.repair_imports()  # before anything imports basicsr
    from dlvr_plugin import archs, data, losses, metrics, models  # noqa: F401
    from dlvr_plugin.data import framework_datasets

    framework_datasets.install()
    host.repair_in_pipelines()
