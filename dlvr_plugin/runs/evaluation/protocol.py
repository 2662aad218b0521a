"""The evaluation protocol, which defines the frames and pixels to compare and how to average the results."""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Annotated, Any

from dlvr_plugin.core.choices import (
    Average,
    ColorSpace,
    Crop,
    DistsSize,
    FlowNorm,
    LpipsNet,
    NanPolicy,
    WarpingFlow,
    WarpingFrames,
    WarpingMask,
)
from dlvr_plugin.core.declarations import NOT_NEGATIVE, check_fields

if TYPE_CHECKING:  # this module must import quickly, because --help uses it
    from dlvr_plugin.metrics import MetricSpec

REGIONS = ('tof_crop', 'lpips_crop', 'warping_crop', 'other_crop')


@dataclass(frozen=True, kw_only=True)
class Protocol:
    """Settings for evaluating clips. The defaults follow the paper, except for ``tof_norm``.

    Pass a user's settings through ``with_regions``, which extends a given ``crop_border`` to all metrics.

    Attributes:
        skip_frames: Number of frames to skip at each end of a clip, for all metrics.
        average: Averaging method: 'clip' takes the mean of the per-clip means, and 'frame' weights all frames equally.
        crop_border: Number of pixels to crop from each edge. If it is given, it applies to every metric whose region is
            not set. Otherwise, it applies only to PSNR, SSIM, NIQE, sharpness and grid.
        color_space: Color space for PSNR and SSIM: 'rgb', or 'y' for BT.601 luma.
        tof_norm: Norm that tOF applies to the difference between two flow vectors; use 'squared' to compare
            with the paper.
        tof_crop: Region to evaluate for tOF: the whole frame ('none'), the frame without its border ('border'), or
            TecoGAN's center crop ('tecogan').
        lpips_net: Backbone network for LPIPS 0.1.
        lpips_crop: Region to evaluate for LPIPS and tLP, with the same choices as for tOF.
        dists_size: Input size for DISTS: 'frame' uses the full resolution, and 'shorter-256' downscales the shorter
            side to 256 pixels.
        warping_flow: Optical flow estimator for the warping error and flicker: 'dis' (OpenCV's DIS, medium preset) or
            'raft' (torchvision's RAFT-large).
        warping_frames: Frames used to estimate the flow for the warping error: the ground truth ('gt') or the restored
            frames ('result').
        warping_mask: Occlusion mask for the warping error and flicker: 'consistency' keeps pixels whose forward and
            backward flows agree, and 'ruder' also excludes motion boundaries.
        warping_crop: Region to evaluate for the warping error and flicker, with the same choices as for tOF.
        other_crop: Region to evaluate for DISTS, VMAF, the mosaic and consistency, with the same choices as for tOF.
        nan: Handling of NaN values: 'error' aborts the evaluation, and 'leave-out' excludes the frame from the
            metric's mean.

    Raises:
        InvalidValueError: If a value is out of range.
        InvalidTypeError: If a value has the wrong type.

    Source: Section 4 of the paper.
    """

    skip_frames: Annotated[int, NOT_NEGATIVE] = 2
    average: Average = 'clip'
    crop_border: Annotated[int, NOT_NEGATIVE] = 8
    color_space: ColorSpace = 'rgb'
    tof_norm: FlowNorm = 'euclidean'
    tof_crop: Crop = 'none'
    lpips_net: LpipsNet = 'alex'
    lpips_crop: Crop = 'none'
    dists_size: DistsSize = 'frame'
    warping_flow: WarpingFlow = 'dis'
    warping_frames: WarpingFrames = 'gt'
    warping_mask: WarpingMask = 'consistency'
    warping_crop: Crop = 'none'
    other_crop: Crop = 'none'
    nan: NanPolicy = 'error'

    def __post_init__(self) -> None:
        check_fields(self)

    def settings_of(self, spec: 'MetricSpec') -> dict[str, Any]:
        """Return the settings that this protocol defines for a metric."""
        return {name: getattr(self, key) for name, key in spec.settings.items()}

    def specify(self, spec: 'MetricSpec') -> 'MetricSpec':
        """Return a metric's spec without the dependencies that are unnecessary under this evaluation protocol.

        For example, the warping error does not need RAFT weights unless RAFT is the selected flow estimator.
        """
        return spec.under(self.settings_of(spec))

    def effective_keys(self, spec: 'MetricSpec') -> set[str]:
        """Return the names of the protocol settings that affect the given metric."""
        return {spec.settings[name] for name in spec.effective(self.settings_of(spec))}

    def describe(self, specs: 'Iterable[MetricSpec]') -> dict[str, Any]:
        """Return the protocol settings that are relevant to the given metrics, for saving with the results."""
        shown = {'skip_frames', 'average'}.union(*(self.effective_keys(spec) for spec in specs))
        if self.nan != 'error':
            shown.add('nan')
        if self.other_crop == 'none':  # stored evaluations without this key must remain comparable
            shown.discard('other_crop')
        return {name: value for name, value in asdict(self).items() if name in shown}


def with_regions(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``Protocol`` settings that a user has given, with ``crop_border`` applied to all regions not set."""
    return {**dict.fromkeys(REGIONS if given.get('crop_border') else (), 'border'), **given}


def format_protocol(protocol: Mapping[str, Any]) -> str:
    """Format protocol settings as a single line."""
    return 'Protocol: ' + ', '.join(f'{name} {value}' for name, value in protocol.items()) + '.'
