"""Keeps option files working that import this file. The plugin itself registers ``BasicVSRHead``."""

from dlvr_plugin.archs import BasicVSRHead as BasicVSRHead
