"""The paper's alternating step inside one call, for ``DiscriminativeSpaceLoss(train_t=True)``."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from dlvr_plugin.core.versions import autocast_disabled
from dlvr_plugin.method.frames.random_shift import crop_alike, crop_and_flip
from dlvr_plugin.method.paper.joint_step import joint_step
from dlvr_plugin.method.paper.layers import settle_statistics
from dlvr_plugin.method.paper.loss_network import BNStatistics, JointPass, LossNetT, LossNetwork
from dlvr_plugin.method.paper.sequence_loss import sequence_loss
from dlvr_plugin.method.trainer_support.hidden_state import SelfTrainingLoss
from dlvr_plugin.method.trainer_support.recomputation import compute_once
from dlvr_plugin.method.trainer_support.self_training_t import BETAS, SelfTrainingT, split_like

_WORSE_THAN_CHANCE = 1.5  # an untrained T has a loss of about 2 ln 2 = 1.39
_Match = Callable[[JointPass], Tensor]
_Penalty = Callable[[Tensor, Tensor], Tensor | float]


class LearningT(SelfTrainingLoss):
    """A loss network T that takes one step on equation 1 in each call. ``DiscriminativeSpaceLoss`` has the arguments.

    T keeps running statistics, so that it can be frozen later. It is in evaluation mode between the calls.
    """

    def __init__(
        self,
        build: Callable[[], LossNetwork],
        *,
        lr: float,
        bn_statistics: BNStatistics,
        init_t_iters: int,
        synchronize: bool,
    ) -> None:
        super().__init__()
        self.build, self.bn_statistics, self.init_t_iters = build, bn_statistics, init_t_iters
        self._set_learner(SelfTrainingT(build().eval(), lr, BETAS, is_shared=synchronize, keeps_statistics=True))

    def _new_learner(self) -> SelfTrainingT:
        return self._learner_of(self.build())

    def _learner_of(self, net_t: LossNetwork) -> SelfTrainingT:
        old = self.learner
        return SelfTrainingT(net_t.eval(), old.lr, old.betas, is_shared=old.is_shared, keeps_statistics=True)

    def replace_network(self, net_t: LossNetwork) -> None:
        """Train another T, with a new optimizer and a new initial phase. A T that is entirely frozen is unfrozen."""
        if net_t is not self.net_t:
            if not any(each.requires_grad for each in net_t.parameters()):
                net_t.requires_grad_()
            self._set_learner(self._learner_of(net_t))

    def _precision(self, dtype: torch.dtype) -> torch.dtype:
        return torch.promote_types(dtype, torch.float32)  # T's unscaled gradients would underflow in float16

    def _prepare_to_load(self, saved: Mapping[str, Any], metadata: Mapping[str, Any]) -> None:
        self.learner.follow_network()
        super()._prepare_to_load(saved, metadata)

    def _save_to_state_dict(self, *args: Any, **kwargs: Any) -> None:
        self.learner.follow_network()
        super()._save_to_state_dict(*args, **kwargs)

    def follow(self, frames: Tensor) -> torch.dtype:
        """Move T to the device and the precision of some frames, and return T's data type."""
        self._move_learner(frames.device, frames.dtype)
        return self._precision(frames.dtype)

    def forward(
        self, output: Tensor, gt: Tensor, *, match: _Match, penalty: _Penalty, shift: int, flip: bool
    ) -> Tensor:
        """Return the generator's loss, and update T on the same pass.

        Args:
            output: The restored frames (B, T - 2N, C, H, W) that have a full window.
            gt: The ground truth (B, T, C, H, W).
            match: Computes the generator's loss from T's features.
            penalty: Computes a further term of that loss from the uncropped ``output`` and ``gt``.
            shift: Number of rows and columns to crop at a random offset.
            flip: Whether to also flip the frames at random.
        """
        dtype = self.follow(output)
        step = partial(self._step, match=match, penalty=penalty, shift=shift, flip=flip)
        with autocast_disabled(output.device):
            return compute_once(self, lambda: step(output.to(dtype), gt.to(dtype)), [output])

    def _step(self, output: Tensor, gt: Tensor, *, match: _Match, penalty: _Penalty, shift: int, flip: bool) -> Tensor:
        learner, radius = self.learner, (gt.shape[1] - output.shape[1]) // 2
        learner.follow_network()
        is_first = learner.is_untrained
        if is_first and not radius:
            _reset_misled_classifier(self.net_t, output, gt, self.bn_statistics)
        learner.synchronize()
        added = penalty(output, gt)
        if flip:
            output, gt = crop_and_flip((output, gt), learner.next_offsets, shift)
        elif shift:
            output, gt = crop_alike((output, gt), learner.next_offsets(shift), shift)
        is_matched = learner.steps >= self.init_t_iters  # a tensor, because reading the count would wait for the GPU
        buffers = [each for each in self.net_t.buffers() if each.is_floating_point()]
        before = _joined(buffers, output)
        self.net_t.train()
        try:
            loss, _ = joint_step(
                output,
                lambda frames: self.net_t(gt, frames, radius=radius, bn_statistics=self.bn_statistics, fake='mixed'),
                lambda joint: {'matching': match(joint)},
                learner.learn,
            )
        finally:
            self.net_t.eval()
        after = learner.averaged(_joined(buffers, output))
        kept = after.where(after.isfinite().all(), before)  # one batch with NaN must not spoil the statistics
        for buffer, values in zip(buffers, split_like(kept, buffers), strict=True):
            buffer.copy_(values)
        if is_first and after.isfinite().all():
            settle_statistics(self.net_t)
        return (loss + added) * is_matched if self.init_t_iters else loss + added


@torch.no_grad()
def _reset_misled_classifier(net_t: LossNetwork, output: Tensor, gt: Tensor, bn_statistics: BNStatistics) -> None:
    """Start at chance if T is worse than that on single frames, as after training with their neighbors."""
    if type(net_t) is LossNetT and type(last := net_t.classifier[-1]) is nn.Conv3d and last.weight.requires_grad:
        statistics = {name: each.clone() for name, each in net_t.named_buffers()}
        joint = net_t.train()(gt, output, radius=0, bn_statistics=bn_statistics)
        net_t.eval().load_state_dict(statistics, strict=False)
        is_misled = sequence_loss(joint.real_logits, joint.fake_logits).total > _WORSE_THAN_CHANCE
        for parameter in last.parameters():
            parameter.masked_fill_(is_misled, 0)


def _joined(tensors: list[Tensor], like: Tensor) -> Tensor:
    return torch.cat([like.new_zeros(0), *(each.reshape(-1) for each in tensors)])
