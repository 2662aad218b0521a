"""BasicSR's warning about exploding offsets, for the code that replaces its deformable convolution."""

from dlvr_plugin.core.basicsr_api import get_logger

LARGE_OFFSET = 50  # pixels; BasicSR's threshold


def warn_of_large_offset(offset: float) -> None:
    """Log BasicSR's warning if the mean absolute offset of a deformable convolution is too large or NaN."""
    if not offset <= LARGE_OFFSET:
        get_logger().warning(
            f'Offset abs mean is {offset:.1f}, larger than {LARGE_OFFSET}. The alignment may have diverged. If the '
            'offsets keep growing in training, resume from an earlier checkpoint with a lower learning rate. In '
            'EDVRModel, train.dcn_lr_mul lowers it only for these layers.'
        )
