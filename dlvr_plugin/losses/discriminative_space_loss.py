"""Losses in the space of a trained, frozen loss network, for any model's option file."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, Any

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import NOT_NEGATIVE, Built, FieldsOf, check_arguments
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import ARCH_REGISTRY, LOSS_REGISTRY, register_in
from dlvr_plugin.method.bundled_t import BUNDLED_T, CLASSIFIER_CHANNELS
from dlvr_plugin.method.feature_matching import FeatureMatching, total_loss
from dlvr_plugin.method.loss_network import LossNetT
from dlvr_plugin.method.random_shift import shift_at_random
from dlvr_plugin.weights.checkpoint import load_weights

_BUNDLED_NETWORK = {'type': 'LossNetT', 'num_feat_classifier': CLASSIFIER_CHANNELS}


@register_in(LOSS_REGISTRY)
class DiscriminativeSpaceLoss(nn.Module):
    """Content and relation matching for ``perceptual_opt`` of any model, with a frozen, trained T.

    T normalises by its running statistics and is never updated.

    Args:
        path: Checkpoint of T (``net_t_*.pth``); None for the one that comes with this package, which learned on
            photographs, x4.
        param_key: Key of the weights in the file; None where the file is the state dict itself.
        random_shift: Rows and columns cut off what T looks at, at a place drawn for each call; 0 for none, 16 for each
            phase of T's strides as often.
        network_t: Constructor arguments of T, ``type`` included, where it is not the default ``LossNetT``.
        matching: Weights, layers, delta, radius and relation distance, see ``FeatureMatching``.

    Raises:
        InvalidValueError: A value out of range, or ``network_t`` without ``path``. InvalidTypeError: of the wrong type.
            CheckpointError: a file that holds no such T.

    Source: Equation 6 of the paper, without the pixel term.
    """

    def __init__(
        self,
        *,
        path: str | None = None,
        param_key: str | None = 'params',
        random_shift: Annotated[int, NOT_NEGATIVE] = 0,
        network_t: Annotated[Mapping[str, Any], Built('network')] | None = None,
        **matching: Annotated[Any, FieldsOf(FeatureMatching)],
    ) -> None:
        check_arguments(DiscriminativeSpaceLoss, {'random_shift': random_shift})
        super().__init__()
        if path is None and network_t:
            raise InvalidValueError('network_t describes the T of a file. Set path, too, or leave network_t out.')
        arguments = dict(_BUNDLED_NETWORK if path is None else network_t or {'type': 'LossNetT'})
        name = arguments.pop('type')
        # Nothing is registered if there is no BasicSR.
        arch: Any = LossNetT if name == 'LossNetT' and name not in ARCH_REGISTRY else ARCH_REGISTRY.get(name)
        self.net_t = arch(**arguments)
        load_weights(self.net_t, BUNDLED_T if path is None else path, param_key=param_key)
        self.net_t.requires_grad_(False).eval()
        self.matching = FeatureMatching(**matching, num_layers=self.net_t.num_layers)
        self.random_shift = random_shift
        self.said_no_window = False

    def train(self, mode: bool = True) -> 'DiscriminativeSpaceLoss':
        """Keep T in evaluation mode."""
        return super().train(False)

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Compute the weighted losses, in the form of the framework's perceptual losses.

        Args:
            output: Generated frames (B, C, H, W), or clips (B, T, C, H, W), in [0, 1]. A T for RGB also accepts
                one channel.
            gt: Their ground truth, the same shape. Single frames, and clips shorter than 2N + 1, have no window, and
                so no relation loss.

        Returns:
            The loss and None, for the style loss that there is not.
        """
        if gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
            output, gt = output.unsqueeze(1), gt.unsqueeze(1)
        if gt.shape[2] == 1 and getattr(self.net_t, 'num_in_ch', None) == 3:  # grayscale as three equal channels
            output, gt = output.expand(-1, -1, 3, -1, -1), gt.expand(-1, -1, 3, -1, -1)
        matching = self.matching
        if gt.shape[1] < 2 * matching.radius + 1:
            self._say_no_window(gt.shape[1])
            matching = replace(matching, radius=0)
        output, gt = shift_at_random((output, gt), self.random_shift)
        return total_loss(*matching(self.net_t.extract(output), self.net_t.extract(gt))), None

    def _say_no_window(self, num_frame: int) -> None:
        if not self.said_no_window:
            get_logger().info(
                f'DiscriminativeSpaceLoss: no relation loss, because the model compares {num_frame} frame(s) at once '
                f'and a window has {2 * self.matching.radius + 1}.'
            )
            self.said_no_window = True
