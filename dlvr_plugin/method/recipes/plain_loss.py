"""The mathematics of ``LearnedPerceptualLoss``, as a plain module without an optimizer or hidden state.

With the features F_j of the loss network T, its logits C, the Huber distance H, the output x and the target y:

    distance = mean_j H(F_j(x), F_j(y)) + relation loss
    loss_t   = -log sigmoid(C(y)) - log(1 - sigmoid(C(x)))
    loss_g   = matching_scale * distance + sum_k weight_k * term_k(x, y)

A ``Recipe`` supplies T, the scale and the terms. Clips are float32 tensors (B, T, C, H, W) in [0, 1].
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.method.frames.inputs import MIN_SIZE, Clips, as_clips
from dlvr_plugin.method.frames.masks import fill_holes
from dlvr_plugin.method.frames.random_shift import crop_alike, crop_unmasked
from dlvr_plugin.method.paper.feature_matching import FeatureMatching
from dlvr_plugin.method.paper.loss_network import JointPass, LossNetwork, logit_mask
from dlvr_plugin.method.paper.sequence_loss import cross_entropies
from dlvr_plugin.method.recipes.builtin import ANTIALIASED, SETTINGS
from dlvr_plugin.method.recipes.recipe import Recipe


class PlainLoss(nn.Module):
    """The losses of the generator and of T. T is an ordinary submodule, and the caller trains it.

    Args:
        recipe: The variant of the loss.
        net_t: The loss network. The default is the recipe's network for RGB.
        matching: The feature distance. The default uses the recipe's layers.
        settings: Values for the weights and arguments that the recipe's terms name.
        random_shift: Number of rows and columns to crop from T's input at a random offset. Use 0 for validation.
        per_sample: If True, the generator's loss has one value per sample.
    """

    def __init__(
        self,
        *,
        recipe: Recipe = ANTIALIASED,
        net_t: LossNetwork | None = None,
        matching: FeatureMatching | None = None,
        settings: Mapping[str, Any] = SETTINGS,
        random_shift: int = 16,
        per_sample: bool = False,
    ) -> None:
        super().__init__()
        self.net_t = recipe.network(num_in_ch=3) if net_t is None else net_t
        self.matching = matching or FeatureMatching(layers=recipe.layers, num_layers=self.net_t.num_layers)
        self.recipe, self.settings = recipe, {**SETTINGS, **settings}
        self.random_shift, self.per_sample = random_shift, per_sample

    def forward(
        self, output: Tensor, target: Tensor, weight: Tensor | None = None, *, step: int = 0
    ) -> tuple[Tensor, Tensor]:
        """Return ``loss_g`` and ``loss_t`` for images or clips. ``step`` is the input of the terms' schedules.

        Both losses depend on both networks, so restrict each to its own parameters with ``backward(inputs=...)``.
        """
        clips = as_clips(output, target, weight, time_dim=1, value_range=(0, 1))
        view = self.view(clips, lambda limit: torch.randint(limit, (2,), device=output.device))
        joint = self.features(view)
        return self.loss_g(self.distance(joint, view), clips, torch.tensor(step)), self.loss_t(joint, view)

    def view(self, clips: Clips, sample: Callable[[int], Tensor]) -> Clips:
        """Return T's input, shifted so that its strides leave no grid. ``sample(n)`` returns two integers below n."""
        output, target, weight = clips
        shift = min(self.random_shift, min(target.shape[-2:]) - MIN_SIZE)
        if weight is not None:
            return crop_unmasked(fill_holes(output, target, weight), sample, shift, flip=self.recipe.flips)
        if shift > 0:
            output, target = crop_alike((output, target), sample(shift), shift, flip=self.recipe.flips)
        return Clips(output, target, None)

    def features(self, view: Clips) -> JointPass:
        """Return T's features and logits from one pass, in which the output and the target share batch statistics."""
        radius = self._radius(view) if getattr(self.net_t, 'classifies_sequences', True) else 0
        mask = None if view.weight is None else view.weight.sign()
        return self.net_t(view.target, view.output, radius=radius, fake='mixed', mask=mask)

    def distance(self, joint: JointPass, view: Clips) -> Tensor:
        """Return the sum of the content and relation losses (equations 2 to 4 of the paper)."""
        has_relation = self._radius(view) and self.matching.relation_weight > self.recipe.negligible_relation
        matching = self.matching if has_relation else replace(self.matching, radius=0)
        weight = self._weight(view.weight, view.target[:, :, :1])
        content, relation = matching(joint.gen_features, joint.gt_features, edge_frames=True, weight=weight)
        return self._reduce(content if relation is None else content + relation)

    def loss_t(self, joint: JointPass, view: Clips) -> Tensor:
        """Return T's loss: the cross-entropy of classifying the target as real and the output as fake (equation 1)."""
        real, fake = cross_entropies(joint.real_logits, joint.fake_logits, self.counted_logits(joint, view))
        return real + fake

    def counted_logits(self, joint: JointPass, view: Clips) -> Tensor | None:
        """Return 1 for the logits that count toward T's loss and 0 for the masked ones, or None without a mask."""
        return None if view.weight is None else logit_mask(view.weight.sign(), joint.real_logits)

    def loss_g(self, distance: Tensor, clips: Clips, step: Tensor) -> Tensor:
        """Return the generator's loss: the scaled distance, plus the recipe's terms on the unshifted clips."""
        loss, weight = self.recipe.matching_scale * distance, self._weight(clips.weight, clips.target)
        if self.recipe.batch_scale is not None:
            loss = loss * self.recipe.batch_scale(clips.target, weight)
        for factor, value in self.recipe.evaluate_terms(clips._replace(weight=weight), self.settings, step):
            loss = loss + factor * self._reduce(value)
        return loss

    def _radius(self, view: Clips) -> int:
        return self.matching.radius if view.target.shape[1] > 2 * self.matching.radius else 0

    def _weight(self, weight: Tensor | None, like: Tensor) -> Tensor | None:
        return torch.ones_like(like) if weight is None and self.per_sample else weight  # weighted means are per sample

    def _reduce(self, loss: Tensor) -> Tensor:
        return loss if self.per_sample or loss.dim() == 0 else loss.mean()
