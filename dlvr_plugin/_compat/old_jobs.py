"""The former location of ``dlvr_plugin.restoration.old_jobs``."""

from dlvr_plugin.restoration.old_jobs import *  # noqa: F403
