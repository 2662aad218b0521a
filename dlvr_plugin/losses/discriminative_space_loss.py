"""A perceptual loss that uses a pretrained, frozen loss network and works with any BasicSR model."""

from collections.abc import Mapping, Sequence
from dataclasses import fields, replace
from typing import Annotated, Any

from torch import Tensor, nn

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import (
    NOT_EMPTY,
    NOT_NEGATIVE,
    POSITIVE,
    Built,
    FieldsOf,
    annotations_of,
    check_arguments,
)
from dlvr_plugin.core.errors import CheckpointError, InvalidTypeError, InvalidValueError
from dlvr_plugin.losses.narrow_outputs import report_narrow_output
from dlvr_plugin.losses.target_windows import around_center, is_window_of
from dlvr_plugin.method._runtime.call_record import note_call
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
_DEFAULTS_ADVICE = (
    'uses its defaults: loss_weight 1, random_shift 0 and layers [1, 2, 3, 4] of the bundled T. They can cause strokes '
    'or a grid. The measured settings are random_shift: 16, HuberLoss with loss_weight: 50, and 2000 iterations at a '
    'learning rate of 1e-5 (docs/mix.md).'
)

Layers = Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY]


class FrozenMatchingLoss(nn.Module):
    """Base class of the losses that match the features of a frozen T. See ``DiscriminativeSpaceLoss``."""

    loss_weight = 1.0  # for modules that 0.4 pickled

    def __init__(
        self,
        loss_weight: Weight,
        path: str | None,
        param_key: str | None,
        random_shift: Annotated[int, NOT_NEGATIVE],
        network_t: Mapping[str, Any] | None,
        matching: dict[str, Any],
    ) -> None:
        check_arguments(FrozenMatchingLoss, {'loss_weight': loss_weight, 'random_shift': random_shift})
        super().__init__()
        if path is None and network_t:
            raise InvalidValueError('network_t requires a checkpoint to load. Set path, or remove network_t.')
        if path is None:
            path, network_t = str(BUNDLED_T), _BUNDLED_NETWORK
        self.net_t = _load_network(path, param_key, network_t).requires_grad_(False).eval()
        if matching.get('layers') is None:
            matching['layers'] = FeatureMatching.layers[: self.net_t.num_layers]
        self.matching = FeatureMatching(**matching, num_layers=self.net_t.num_layers)
        self.loss_weight, self.random_shift = loss_weight, random_shift
        is_bare = network_t is _BUNDLED_NETWORK and (loss_weight, random_shift) == (1, 0)
        if is_bare and replace(self.matching, layers=tuple(self.matching.layers)) == FeatureMatching():
            get_logger().info(f'{type(self).__name__} {_DEFAULTS_ADVICE}')

    def train(self, mode: bool = True) -> 'FrozenMatchingLoss':
        """Set the training mode, but always keep the frozen loss network in evaluation mode."""
        return super().train(False)

    def _match(self, output: Tensor, gt: Tensor, *, with_relation: bool = True) -> tuple[Tensor, Tensor | None]:
        """Return the content loss, and the relation loss if it is requested and ``gt`` has enough frames."""
        check_order(name := type(self).__name__, output, gt)
        radius = self.matching.radius if gt.dim() == 5 and gt.shape[1] > 2 * self.matching.radius else 0
        if output.dim() == 5 and output.shape[1] == 1:
            output = output[:, 0]
        if is_window_of(output, gt):
            output, gt = output.unsqueeze(1), around_center(name, gt, radius)
        elif output.dim() != gt.dim() or gt.dim() not in (4, 5):
            raise InvalidValueError(
                f'{name} got the shapes {tuple(output.shape)} and {tuple(gt.shape)}. Pass frames (B, C, H, W) or clips '
                '(B, T, C, H, W) of the same shape, or frames with one ground-truth window each.'
            )
        elif gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
            output, gt = output.unsqueeze(1), gt.unsqueeze(1)
        if output.shape[2] == 1 < gt.shape[2]:  # BasicSR's datasets load gray frames as three equal channels
            report_narrow_output(self, output[:, 0], gt[:, 0])
            output = output.expand(-1, -1, gt.shape[2], -1, -1)
        if gt.shape[2] not in (1, output.shape[2]):
            raise InvalidValueError(
                f'{name} got the shapes {tuple(output.shape)} and {tuple(gt.shape)}, whose channels differ. Pass '
                'ground truth with the channels of the output.'
            )
        if radius and not with_relation:  # T does not need to run on the neighbors
            output = output[:, radius:-radius] if output.shape[1] == gt.shape[1] else output
            gt, radius = gt[:, radius:-radius], 0
        if gt.shape[2] == 1 and getattr(self.net_t, 'num_in_ch', None) == 3:  # grayscale as three equal channels
            output, gt = output.expand(-1, -1, 3, -1, -1), gt.expand(-1, -1, 3, -1, -1)
        matching = self.matching if radius == self.matching.radius else replace(self.matching, radius=radius)
        output, gt = shift_at_random((output, gt), self.random_shift)
        return matching(self._features(output), self._features(gt))

    def _features(self, clip: Tensor) -> tuple[Tensor, ...]:
        features = self.net_t.extract(clip)  # a user's own network may define only this method
        return self.net_t.matched_features(features) if isinstance(self.net_t, LossNetwork) else features

    def _describe_missing_window(self, gt: Tensor) -> str:
        return (
            f'requires at least {2 * self.matching.radius + 1} ground-truth frames per sample, but the model passes '
            f'{gt.shape[1] if gt.dim() == 5 else 1}. The stock video models pass the neighbors if the dataset '
            'is REDSRecurrentDataset, or ClipDataset with gt_frames: all.'
        )


class DiscriminativeSpaceLoss(FrozenMatchingLoss):
    """Content and relation matching with a pretrained, frozen loss network T, for use as ``perceptual_opt``.

    The loss is the sum of ``ContentMatchingLoss`` and ``RelationMatchingLoss``, and works with any BasicSR model.
    T uses its running batch norm statistics and is never updated.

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

    accepts_windows = True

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
        _check_names(matching)
        super().__init__(loss_weight, path, param_key, random_shift, network_t, matching)
        self.said_no_window = False

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Compute the weighted sum of the content and relation losses.

        If ``gt`` has fewer than ``2 * radius + 1`` frames per sample, only the content loss is computed.

        Args:
            output: Restored frames (B, C, H, W) or clips (B, T, C, H, W), in [0, 1]. A loss network for RGB also
                accepts single-channel input.
            gt: Ground truth of the same shape, or a window (B, T, C, H, W) that is centered on each restored frame.

        Returns:
            The tuple ``(loss, None)``. BasicSR expects a style loss as the second item, and this loss has none.

        Raises:
            InvalidValueError: If the arguments are swapped, or a window has an even number of frames.
        """
        note_call(self)
        content, relation = self._match(output, gt)
        if relation is None and self.matching.radius and not self.said_no_window:
            reason = self._describe_missing_window(gt)
            get_logger().info(f'DiscriminativeSpaceLoss: the relation loss is disabled, because it {reason}')
            self.said_no_window = True
        return self.loss_weight * total_loss(content, relation), None


def _load_network(path: str, param_key: str | None, network_t: Mapping[str, Any] | None) -> Any:
    """Build T from ``network_t``, or else as the checkpoint records it, and load its weights."""
    from dlvr_plugin.weights import checkpoint, description, state_dicts  # slow to import

    content = checkpoint.read_checkpoint(path)
    weights = state_dicts.weights_in(content, path, param_key)
    if any(name.startswith('net_t.') for name in weights) and 'exp_avg' in weights:
        raise CheckpointError(f'{path} is a state of LearnedPerceptualLoss, whose T cannot be frozen. {_USE_NET_T}')
    arguments = dict(network_t or (description.description_in(content, path) or {}).get('network', {}))
    name = str(arguments.pop('type', 'LossNetT'))
    arch = _find_arch(name)
    if not network_t and isinstance(arch, type) and not hasattr(arch, 'extract'):
        raise CheckpointError(f'{path} contains {name}, which is not a loss network. {_USE_NET_T}')
    if not network_t and arguments.get('norm') == 'sync':  # it requires a GPU, and a frozen T has nothing to share
        del arguments['norm']
    net_t = arch(**arguments)
    try:
        state_dicts.check_weights(
            weights, net_t.state_dict(), where=description.name_checkpoint(content, path), network=name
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
