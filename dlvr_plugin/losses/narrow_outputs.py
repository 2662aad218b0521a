"""Lets a loss compare an output with several copies of its ground truth, such as gray frames in three channels."""

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger


def report_narrow_output(loss: nn.Module, output: Tensor, gt: Tensor) -> None:
    """Warn if the ground truth differs along an axis over which the output is broadcast.

    Both tensors have the same number of dimensions. Only the first such call of a loss is checked, because reading the
    values waits for the GPU.
    """
    first = gt[tuple(slice(1) if side == 1 else slice(None) for side in output.shape)]
    if first.shape == gt.shape or gt.is_meta or getattr(loss, '_has_checked_broadcast', False):
        return
    vars(loss)['_has_checked_broadcast'] = True
    if ((gt - first).abs() > 0).any():
        get_logger().warning(
            f'{type(loss).__name__} broadcasts an output {tuple(output.shape)} over ground truth {tuple(gt.shape)}, '
            'whose channels or samples differ, so the output is trained toward their average. Unless that is intended, '
            'give the generator the output channels of the ground truth, for example with num_out_ch.'
        )
