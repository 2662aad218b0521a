"""A perceptual loss that uses a pretrained, frozen loss network and works with any BasicSR model."""

from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Annotated, Any

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import NOT_NEGATIVE, Built, FieldsOf, annotations_of, check_arguments
from dlvr_plugin.core.errors import CheckpointError, InvalidTypeError, InvalidValueError
from dlvr_plugin.method._tensors.inputs import check_order
from dlvr_plugin.method.paper.feature_matching import FeatureMatching, total_loss
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.paper.loss_network import LossNetT, LossNetwork
from dlvr_plugin.method.recipes.bundled_t import BUNDLED_T, CLASSIFIER_CHANNELS
from dlvr_plugin.method.recipes.random_shift import shift_at_random
from dlvr_plugin.method.recipes.texture_network import TextureNetT

_BUNDLED_NETWORK = {'type': 'LossNetT', 'num_feat_classifier': CLASSIFIER_CHANNELS}
_NETWORKS = {'LossNetT': LossNetT, 'TextureNetT': TextureNetT}  # these work without BasicSR
_USE_NET_T = 'Use the net_t_*.pth of a DiscriminativeSpaceModel run, or remove path to use the bundled T.'


class DiscriminativeSpaceLoss(nn.Module):
    """Content and relation matching with a pretrained, frozen loss network T, for use as ``perceptual_opt``.

    The loss works with any BasicSR model. T uses its running batch norm statistics and is never updated.

    Args:
        loss_weight: Weight of the loss.
        path: Path to a checkpoint of T (``net_t_*.pth``), or None for the bundled T, which was trained for 4x
            super-resolution on photographs.
        param_key: Key of the weights in the checkpoint, or None if the file is a plain state dict.
        random_shift: Number of rows and columns to crop from T's input, at a random offset per call; 0 disables
            cropping, and 16 covers every alignment with T's strided convolutions uniformly.
        network_t: Constructor arguments of T, including ``type``, or None for the architecture that the checkpoint
            records, or else a default ``LossNetT``.
        matching: Loss weights, layers, delta, radius and relation distance, see ``FeatureMatching``.

    Raises:
        InvalidValueError: If an argument is out of range, or ``network_t`` is set without ``path``.
        InvalidTypeError: If an argument has the wrong type.
        CheckpointError: If the file does not contain matching weights for T.

    Source: Equation 6 of the paper, without the pixel term.
    """

    loss_weight = 1.0  # for modules that 0.4 pickled

    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        path: str | None = None,
        param_key: str | None = 'params',
        random_shift: Annotated[int, NOT_NEGATIVE] = 0,
        network_t: Annotated[Mapping[str, Any], Built('network')] | None = None,
        **matching: Annotated[Any, FieldsOf(FeatureMatching)],
    ) -> None:
        check_arguments(DiscriminativeSpaceLoss, {'loss_weight': loss_weight, 'random_shift': random_shift})
        _check_names(matching)
        super().__init__()
        if path is None and network_t:
            raise InvalidValueError('network_t requires a checkpoint to load. Set path, or remove network_t.')
        if path is None:
            path, network_t = str(BUNDLED_T), _BUNDLED_NETWORK
        self.net_t = _load_network(path, param_key, network_t).requires_grad_(False).eval()
        matching.setdefault('layers', FeatureMatching.layers[: self.net_t.num_layers])
        self.matching = FeatureMatching(**matching, num_layers=self.net_t.num_layers)
        self.loss_weight, self.random_shift = loss_weight, random_shift
        self.said_no_window = False

    def train(self, mode: bool = True) -> 'DiscriminativeSpaceLoss':
        """Set the training mode, but always keep the frozen loss network in evaluation mode."""
        return super().train(False)

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Compute the weighted sum of the content and relation losses.

        For single frames and for clips with fewer than ``2 * radius + 1`` frames, only the content loss is computed.

        Args:
            output: Restored frames (B, C, H, W) or clips (B, T, C, H, W), in [0, 1]. A loss network for RGB also
                accepts single-channel input.
            gt: Ground truth of the same shape.

        Returns:
            The tuple ``(loss, None)``. BasicSR expects a style loss as the second item, and this loss has none.

        Raises:
            InvalidValueError: If only ``gt`` requires a gradient, which means that the arguments are swapped.
        """
        check_order('DiscriminativeSpaceLoss', output, gt)
        if gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
            output, gt = output.unsqueeze(1), gt.unsqueeze(1)
        if gt.shape[2] == 1 and getattr(self.net_t, 'num_in_ch', None) == 3:  # grayscale as three equal channels
            output, gt = output.expand(-1, -1, 3, -1, -1), gt.expand(-1, -1, 3, -1, -1)
        matching = self.matching
        if gt.shape[1] < 2 * matching.radius + 1:
            self._log_no_window_once(gt.shape[1])
            matching = replace(matching, radius=0)
        output, gt = shift_at_random((output, gt), self.random_shift)
        return self.loss_weight * total_loss(*matching(self._features(output), self._features(gt))), None

    def _features(self, clip: Tensor) -> tuple[Tensor, ...]:
        features = self.net_t.extract(clip)  # a user's own network may define only this method
        return self.net_t.matched_features(features) if isinstance(self.net_t, LossNetwork) else features

    def _log_no_window_once(self, num_frame: int) -> None:
        if not self.said_no_window:
            get_logger().info(
                f'DiscriminativeSpaceLoss: the relation loss is disabled, because it requires at least '
                f'{2 * self.matching.radius + 1} frames per sample, but the model provides {num_frame}.'
            )
            self.said_no_window = True


def _load_network(path: str, param_key: str | None, network_t: Mapping[str, Any] | None) -> Any:
    """Build T from ``network_t``, or else as the checkpoint records it, and load its weights."""
    from dlvr_plugin.weights import checkpoint  # slow to import

    content = checkpoint.read_checkpoint(path)
    weights = checkpoint.weights_in(content, path, param_key)
    if any(name.startswith('net_t.') for name in weights) and 'exp_avg' in weights:
        raise CheckpointError(f'{path} is a state of LearnedPerceptualLoss, whose T cannot be frozen. {_USE_NET_T}')
    arguments = dict(network_t or (checkpoint.description_in(content, path) or {}).get('network', {}))
    name = str(arguments.pop('type', 'LossNetT'))
    arch = _find_arch(name)
    if not network_t and isinstance(arch, type) and not hasattr(arch, 'extract'):
        raise CheckpointError(f'{path} contains {name}, which is not a loss network. {_USE_NET_T}')
    if not network_t and arguments.get('norm') == 'sync':  # it requires a GPU, and a frozen T has nothing to share
        del arguments['norm']
    net_t = arch(**arguments)
    try:
        checkpoint.check_weights(
            weights, net_t.state_dict(), where=checkpoint.name_checkpoint(content, path), network=name
        )
    except CheckpointError as error:
        raise CheckpointError(f"{error} Set the loss's network_t as in the run that trained T.") from None
    net_t.load_state_dict(weights)
    return net_t


def _find_arch(name: str) -> Any:
    if name in _NETWORKS:
        return _NETWORKS[name]
    from dlvr_plugin.core.registries import ARCH_REGISTRY  # imports BasicSR

    try:
        return ARCH_REGISTRY.get(name)
    except KeyError:
        raise InvalidValueError(
            f'The loss network {name} is not registered. List its file under imports, or set another network_t.'
        ) from None


def _check_names(matching: Mapping[str, Any]) -> None:
    known = {*annotations_of(DiscriminativeSpaceLoss), *(field.name for field in fields(FeatureMatching))}
    known -= {'matching', 'num_layers'}
    if unknown := sorted(set(matching) - known):
        raise InvalidTypeError(f'DiscriminativeSpaceLoss has no argument {unknown[0]}. Use {", ".join(sorted(known))}.')
