"""Datasets and degradations, and below them the readers of frames (``clips``) and of video files (``video``).

The names are imported on first use, so that the readers work without BasicSR. As in BasicSR, each module whose name
ends in ``_dataset`` is imported for the registration.
"""

import importlib
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from dlvr_plugin.data.clip_dataset import ClipDataset
    from dlvr_plugin.data.clip_test_dataset import ClipTestDataset
    from dlvr_plugin.data.degradations import Degradation, gaussian_downsample, motion_blur
    from dlvr_plugin.ops.resize import bicubic_downsample

__all__ = ['ClipDataset', 'ClipTestDataset', 'Degradation', 'bicubic_downsample', 'gaussian_downsample', 'motion_blur']

_MODULES = {
    'ClipDataset': 'data.clip_dataset',
    'ClipTestDataset': 'data.clip_test_dataset',
    'Degradation': 'data.degradations',
    'bicubic_downsample': 'ops.resize',
    'gaussian_downsample': 'data.degradations',
    'motion_blur': 'data.degradations',
}


def __getattr__(name: str) -> Any:
    if name not in _MODULES:
        raise AttributeError(f'module {__name__!r} has no attribute {name!r}', name=name)
    return getattr(importlib.import_module(f'dlvr_plugin.{_MODULES[name]}'), name)
