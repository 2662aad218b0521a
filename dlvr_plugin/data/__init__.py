"""Registered datasets, degradations and the demo clips."""

from dlvr_plugin.data.clip_dataset import ClipDataset
from dlvr_plugin.data.clip_test_dataset import ClipTestDataset
from dlvr_plugin.data.degradations import Degradation, gaussian_downsample, motion_blur
from dlvr_plugin.ops.resize import bicubic_downsample

__all__ = [
    'ClipDataset',
    'ClipTestDataset',
    'Degradation',
    'bicubic_downsample',
    'gaussian_downsample',
    'motion_blur',
]
