"""The base of the three losses that compare frames in the features of a loss network T."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

import torch
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import NOT_EMPTY, NOT_NEGATIVE, POSITIVE, check_arguments
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.filesystem.regular_files import hash_file
from dlvr_plugin.core.versions import is_compiling
from dlvr_plugin.losses.frozen_t import FrozenTHolder
from dlvr_plugin.losses.loss_network_file import build_loss_network
from dlvr_plugin.losses.targets import (
    around_center,
    check_floating,
    describe_wrong_range,
    is_window_of,
    report_narrow_output,
)
from dlvr_plugin.method.frames.inputs import check_order
from dlvr_plugin.method.frames.random_shift import check_shift, fitting_shift, shift_at_random
from dlvr_plugin.method.paper.bundled_t import BUNDLED_T, is_bundled
from dlvr_plugin.method.paper.feature_matching import FeatureMatching
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.paper.loss_network import LossNetT, LossNetwork, fake_windows, windows
from dlvr_plugin.method.trainer_support.calls import callers
from dlvr_plugin.stored.pickles import upgrade_matching_loss
from dlvr_plugin.weights.model_zoo import resolve_weights

Layers = Annotated[Sequence[Annotated[int, POSITIVE]], NOT_EMPTY]
Shift = Annotated[int, NOT_NEGATIVE]
Features = Sequence[Tensor]


def check_architecture(network_t: Any) -> None:
    """Raise InvalidTypeError unless the argument ``network_t`` is a mapping or None."""
    if not isinstance(network_t, Mapping | None):
        raise InvalidTypeError(
            f'network_t must be a section such as {{type: LossNetT}}, got {type(network_t).__name__}. To use a network '
            'that you have built, assign it to the attribute net_t of the loss.'
        )


class MatchingLoss(FrozenTHolder):
    """Holds T, and prepares the frames for it. ``DiscriminativeSpaceLoss`` describes the arguments.

    Attributes:
        defaulted: The names of the settings that the caller has left to their defaults.
    """

    loss_weight = 1.0
    has_checked_range = False

    def __init__(
        self, loss_weight: Weight, random_shift: Shift | None, flips: bool | None, matching: Mapping[str, Any]
    ) -> None:
        check_arguments(MatchingLoss, {'loss_weight': loss_weight, 'random_shift': random_shift, 'flips': flips})
        if flips and random_shift == 0:
            raise InvalidValueError('flips requires a random shift, got random_shift: 0. Remove one of them.')
        super().__init__()
        self.loss_weight, self.random_shift, self.flips = loss_weight, random_shift, flips
        given = {'random_shift': random_shift, 'flips': flips, 'layers': matching.get('layers')}
        self.defaulted = [name for name, value in given.items() if value is None]

    def __setstate__(self, state: dict[str, Any]) -> None:
        super().__setstate__(upgrade_matching_loss(state))

    def _freeze(self, path: str | None, param_key: str | None, network_t: Mapping[str, Any] | None) -> None:
        check_architecture(network_t)
        if path is None and network_t:
            raise InvalidValueError(
                'network_t requires a checkpoint to load, because an untrained T that stays frozen has no effect. Set '
                'path, remove network_t, or use DiscriminativeSpaceLoss with train_t: true.'
            )
        file = str(BUNDLED_T if path is None else path)
        self.net_t, self.frozen_path = build_loss_network(file, param_key, network_t), path and file
        self.frozen_digest, self.has_bundled_t = hash_file(resolve_weights(file)), is_bundled(file)

    def _set_matching(self, matching: Mapping[str, Any]) -> None:
        num_layers, layers = self.net_t.num_layers, matching.get('layers')
        layers = tuple(range(1, num_layers + 1)) if layers is None else layers
        self.matching = FeatureMatching(**{**matching, 'layers': layers}, num_layers=num_layers)

    def default_settings(self) -> dict[str, Any]:
        """Return the settings that the caller has left to their defaults, for a training state."""
        return {
            name: list(self.matching.layers) if name == 'layers' else getattr(self, name) for name in self.defaulted
        }

    def keep_setting(self, name: str, value: Any) -> bool:
        """Replace one of ``default_settings`` with a resumed run's value. Return False if other options rule it out."""
        if name == 'layers' and max(value) <= self.matching.num_layers:
            self.matching = replace(self.matching, layers=tuple(value))
        elif name == 'layers' or (name, value, self.flips) == ('random_shift', 0, True):
            return False
        else:
            setattr(self, name, value)
        return True

    def _follow_network(self) -> None:
        """Adapt the matched layers if the caller has changed the depth of T."""
        if self.net_t.num_layers != self.matching.num_layers:
            settings = {key: value for key, value in vars(self.matching).items() if key != 'num_layers'}
            self._set_matching({**settings, 'layers': None} if 'layers' in self.defaulted else settings)

    def _as_clips(self, output: Tensor, gt: Tensor, *, with_neighbors: bool = True) -> tuple[Tensor, Tensor]:
        """Return the restored frames (B, T - 2N, C, H, W) that have a full window, and their ground truth with it.

        N is 0 if ``gt`` has too few frames, or the neighbors are not needed.
        """
        check_order(name := type(self).__name__, output, gt)
        check_floating(name, output, gt)
        self._check_range(gt)
        self._follow_replica(output)
        self._follow_network()
        radius = self.matching.radius if gt.dim() == 5 and gt.shape[1] > 2 * self.matching.radius else 0
        if output.dim() == 5 and output.shape[1] == 1:
            output = output[:, 0]
        shapes = f'{name} got the shapes {tuple(output.shape)} and {tuple(gt.shape)}'
        if is_window_of(output, gt) and output.shape[-2:] == gt.shape[-2:]:
            output, gt = output.unsqueeze(1), around_center(name, gt, radius)
        elif gt.dim() not in (4, 5) or (output.shape[:-3], output.shape[-2:]) != (gt.shape[:-3], gt.shape[-2:]):
            raise InvalidValueError(
                f'{shapes}. Pass frames (B, C, H, W) or clips (B, T, C, H, W) of the same shape, or frames with one '
                'ground-truth window each.'
            )
        elif gt.dim() == 4:  # (B, C, H, W) -> (B, 1, C, H, W)
            output, gt = output.unsqueeze(1), gt.unsqueeze(1)
        elif radius:
            output = output[:, radius:-radius]
        if output.shape[2] == 1 < gt.shape[2]:  # BasicSR's datasets load gray frames as three equal channels
            report_narrow_output(self, output[:, 0], gt[:, 0])
            output = output.expand(-1, -1, gt.shape[2], -1, -1)
        if gt.shape[2] not in (1, output.shape[2]):
            raise InvalidValueError(f'{shapes}, whose channels differ. Pass ground truth with the same channels.')
        if radius and not with_neighbors and not getattr(self.net_t, 'mixes_frames', False):
            gt = gt[:, radius:-radius]
        if gt.shape[2] == 1 and getattr(self.net_t, 'num_in_ch', None) == 3:  # grayscale as three equal channels
            output, gt = output.expand(-1, -1, 3, -1, -1), gt.expand(-1, -1, 3, -1, -1)
        return output, gt.detach()

    def _check_range(self, gt: Tensor) -> None:
        """Reject a first ground truth that is far outside [0, 1]. Reading later ones would wait for the GPU."""
        if is_compiling() or self.has_checked_range or torch.jit.is_tracing() or gt.is_meta or not gt.numel():
            return
        try:
            message = describe_wrong_range(type(self).__name__, gt)
        except RuntimeError:  # torch.func.vmap hides the values
            return
        if message:
            is_for_rgb = type(self.net_t) is LossNetT and self.net_t.num_in_ch == 3
            if is_for_rgb and type(self).__module__.startswith('dlvr_plugin.'):  # a subclass may rescale the frames
                raise InvalidValueError(message)
            get_logger().warning(message)
        self.has_checked_range = True

    def _shift_for(self, gt: Tensor, *, spare: int = 0) -> tuple[int, bool]:
        """Return the shift and whether to flip. ``spare`` is the number of pixels that T needs beyond its strides."""
        shift = self.random_shift
        if shift is None:
            shift = fitting_shift(min(gt.shape[-2:]), 2**self.net_t.num_layers + spare)
        check_shift(gt, shift)
        return shift, shift > 0 and self.flips is not False

    def _frozen_features(self, output: Tensor, gt: Tensor) -> tuple[Features, Features]:
        """Return the features of the result of ``_as_clips``, without updating T."""
        dtype = next(self.net_t.parameters(), output).dtype  # the output may come from an autocast region
        output, gt = output.to(dtype), gt.to(dtype)
        # The default shift only shapes the gradient, so a validation gets the same value in every call.
        if self.random_shift is not None or (torch.is_grad_enabled() and output.requires_grad):
            shift, flip = self._shift_for(gt)
            output, gt = shift_at_random((output, gt), shift, flip=flip)
        if not getattr(self.net_t, 'mixes_frames', False):
            return self._features(output), self._features(gt)
        radius = (gt.shape[1] - output.shape[1]) // 2
        fake = self._features(fake_windows(gt, output, radius))
        return [each[:, radius : radius + 1] for each in fake], self._features(windows(gt, radius))

    def _features(self, clip: Tensor) -> tuple[Tensor, ...]:
        features = self.net_t.extract(clip)  # a user's own network may define only this method
        return self.net_t.matched_features(features) if isinstance(self.net_t, LossNetwork) else features

    def _terms(self, gen_features: Features, gt_features: Features) -> tuple[Tensor, Tensor | None]:
        """Return the content loss, and the relation loss if the ground truth has the neighbors."""
        radius = (gt_features[0].shape[1] - gen_features[0].shape[1]) // 2
        matching = self.matching if radius == self.matching.radius else replace(self.matching, radius=radius)
        return matching(gen_features, gt_features)

    def _describe_missing_window(self, gt: Tensor) -> str:
        needed, passed = 2 * self.matching.radius + 1, gt.shape[1] if gt.dim() == 5 else 1
        start = f'requires at least {needed} ground-truth frames per sample, but'
        for model in (frame.f_locals.get('self') for _, frame in callers()):
            batch = getattr(model, '__dict__', {}).get('gt')  # where BasicSR's models keep it
            if isinstance(batch, Tensor) and batch.dim() == 5 and batch.shape[1] >= needed:
                return (
                    f"{start} {type(model).__name__} passes only {passed} of the dataset's {batch.shape[1]}. Call this "
                    'loss with the clips (B, T, C, H, W), before the model flattens them or selects a frame.'
                )
        return (
            f'{start} the model passes {passed}. The stock video models pass the neighbors if the dataset is '
            'REDSRecurrentDataset, or ClipDataset with gt_frames: all.'
        )
