"""Randomized realistic degradations for training: blur, resizing, noise, JPEG and video compression."""

from dlvr_plugin.data.realistic.degradation import Chain, RealisticDegradation

__all__ = ['Chain', 'RealisticDegradation']
