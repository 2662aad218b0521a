"""Image and video quality metrics.

The metric functions take images as OpenCV loads them: shape (h, w, 3), BGR, uint8. Use ``basicsr.utils.tensor2img`` to
convert a network output (3, h, w), RGB in [0, 1]. Each function documents its own options and exceptions.

>>> import numpy as np
>>> from dlvr_plugin.metrics import lpips, psnr, ssim, tof
>>> truth = np.random.default_rng(0).integers(0, 256, (2, 64, 80, 3)).astype(np.uint8)  # two frames
>>> restored = truth // 2 + 60
>>> print(f'{psnr(restored[1], truth[1], crop_border=0):.1f} dB, SSIM {ssim(restored[1], truth[1]):.2f}')
16.7 dB, SSIM 0.80
>>> tof(restored[0], restored[1], truth[0], truth[1]) > 0  # restored frames t-1 and t, then their ground truth
True
>>> lpips(restored[1], truth[1], random_weights=True) > 0  # omit random_weights to download the real LPIPS weights
True
"""

# The import order determines the order in which metrics are listed.
# isort: off
from dlvr_plugin.metrics.psnr_ssim import psnr, ssim
from dlvr_plugin.metrics.lpips_metric import lpips
from dlvr_plugin.metrics.dists import dists
from dlvr_plugin.metrics.tof import tof
from dlvr_plugin.metrics.tlp import tlp
from dlvr_plugin.metrics.warping_error import warping_error
from dlvr_plugin.metrics.flicker import flicker
from dlvr_plugin.metrics.vmaf import vmaf
from dlvr_plugin.metrics.niqe import niqe
from dlvr_plugin.metrics.sharpness import sharpness
from dlvr_plugin.metrics.consistency import consistency
from dlvr_plugin.metrics.grid import grid
from dlvr_plugin.metrics.mosaic import mosaic

# isort: on
from dlvr_plugin.metrics.spec import METRICS, MetricContext, MetricSpec, register

__all__ = [
    'METRICS',
    'MetricContext',
    'MetricSpec',
    'consistency',
    'dists',
    'flicker',
    'grid',
    'lpips',
    'mosaic',
    'niqe',
    'psnr',
    'register',
    'sharpness',
    'ssim',
    'tlp',
    'tof',
    'vmaf',
    'warping_error',
]
