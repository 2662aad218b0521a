"""The training step of the paper, which alternates between the generator G and the loss network T.

Shapes: B is the batch size, S the number of restored frames and C the number of channels. The frames are H x W.
"""

from collections import OrderedDict
from functools import partial
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin.archs import JointPass
from dlvr_plugin.core.versions import autocast_disabled
from dlvr_plugin.losses import SequenceLoss, shift_at_random
from dlvr_plugin.method.paper.joint_step import joint_step
from dlvr_plugin.method.paper.layers import settle_statistics
from dlvr_plugin.models.host_contract import bind_step, frames_of
from dlvr_plugin.models.host_with_loss_network import HostWithLossNetwork
from dlvr_plugin.models.windows import follow_augmentation


class LossNetworkModel(HostWithLossNetwork):
    """Base class for models that alternately train a generator G and a loss network T.

    A subclass defines the generator's losses in ``losses_of_g`` and T's loss in ``loss_of_t``. Instantiating it creates
    a class that inherits from both the subclass and the BasicSR model that the ``host_model`` option specifies.

    The host model's training step runs unchanged, but its perceptual loss is replaced by ``learn_from_t``. That method
    runs T once on a detached copy of G's output and computes the gradients of both networks from the same graph. The
    result equals two separate passes: an update of G with T fixed, then an update of T on the same, detached output.
    T is only updated in iterations in which the host model calls its perceptual loss. If it calls the loss several
    times, the gradients accumulate for both networks.

    The first ``init_t_iters`` iterations train only T. The generator's iteration-based options (learning rate schedule,
    warm-up and frozen layers) count from the end of that phase.

    Args:
        opt: The parsed BasicSR options.

    Raises:
        InvalidValueError: If an option or a checkpoint is invalid.
        InvalidTypeError: If an option has the wrong type.
    """

    def optimize_parameters(self, *args: Any, **kwargs: Any) -> None:
        """Update only T during the first ``init_t_iters`` iterations, and both G and T afterward.

        Args:
            *args: The arguments of the host model's method. In BasicSR, that is ``current_iter``, counted from 1.
            **kwargs: The same arguments by name.

        Raises:
            InvalidValueError: If G does not return restored frames, or the host model applies an unsupported
                transform to the ground truth.
        """
        current_iter, update_g = bind_step(super().optimize_parameters, self.perceptual_calls.host, args, kwargs)
        self.generator_iter = current_iter - self.options.init_t_iters
        self.generator_losses, self.sequence_losses, self.log_dict, self.t_is_due = {}, [], {}, False

        if current_iter == 1:
            self._prepare_first_pass()
        self.optimizer_t.zero_grad()
        if self.generator_iter < 1:
            self._train_only_t()
        else:
            # The host model runs G, adds its pixel loss to the result of learn_from_t, and steps G's optimizer.
            update_g(self.generator_iter)
        if self.t_is_due:
            self.optimizer_t.step()
        if current_iter == 1:
            settle_statistics(self.net_t)

    def _train_only_t(self) -> None:
        """Compute T's gradients on the output of the fixed generator."""
        follow_augmentation(self, self.gt)
        self.output = self._restore_without_graph(self.lq)
        frames = frames_of(self, self.output, self.window.restored.shape)
        joint = self._run_t(self.frames_for_t(frames), frames)
        self._add_gradients_of_t(joint)
        self.log_dict = self.reduce_loss_dict(OrderedDict())

    def learn_from_t(self, output: Tensor, gt: Tensor) -> tuple[Tensor, Tensor | None]:
        """Compute the generator's losses and T's gradients. The host model calls this as its perceptual loss.

        Args:
            output: The generator's output.
            gt: The corresponding ground truth.

        Returns:
            The sum of ``losses_of_g`` and the optional ``perceptual_opt`` loss, and the style loss or None.
        """
        self.perceptual_calls.seen = True
        follow_augmentation(self, gt)
        frames = frames_of(self, output, self.window.restored.shape)
        # A host model's own autocast must not apply: these gradients are computed unscaled, and underflow in float16.
        frames = frames.to(torch.promote_types(frames.dtype, torch.float32))
        with autocast_disabled(frames.device):
            loss, losses = joint_step(
                self.frames_for_t(frames),
                partial(self._run_t, frames=frames),  # one pass of T over the real and the fake sequences
                self.losses_of_g,  # content and relation matching (equations 2 to 4), differentiated only for G
                self._add_gradients_of_t,  # real against fake (equation 1), differentiated only for T
            )
        self.keep_for_log(losses)
        if self.perceptual_loss is None:
            return loss, None
        perceptual, style = self.perceptual_loss(output, gt)
        found = {'l_g_percep': perceptual, 'l_g_style': style}
        self.keep_for_log({name: value for name, value in found.items() if value is not None})
        return loss if perceptual is None else loss + perceptual, style

    def _run_t(self, restored: Tensor, frames: Tensor) -> JointPass:
        """Run the loss network on the ground-truth and generated frames.

        Args:
            restored: The generated frames that receive gradients.
            frames: All frames in the generator's output.
        """
        radius, generated = self.radius, [restored]
        if self.options.fake == 'generated' and self.generator_type == 'recurrent':
            clip, num_left = frames.detach(), (frames.shape[1] - restored.shape[1]) // 2
            generated = [clip[:, :num_left], restored, clip[:, clip.shape[1] - num_left :]]
        elif self.options.fake == 'generated':
            outputs = [self._restore_without_graph(lq) for lq in self.window.lq_neighbours]
            neighbours = [frames_of(self, output, frames.shape) for output in outputs]
            generated = [*neighbours[:radius], restored, *neighbours[radius:]]
        clips = self.window.gt_window, torch.cat(generated, dim=1)
        joint: JointPass = self.net_t(
            *shift_at_random(clips, self.options.random_shift, flip=self.options.flips),
            radius=radius,
            bn_statistics=self.options.bn_statistics,
            fake=self.options.fake,
        )
        return joint

    def _prepare_first_pass(self) -> None:
        """Adapt T to the data in the first iteration of a run."""

    def losses_of_g(self, joint: JointPass) -> dict[str, Tensor]:
        """Compute the generator's weighted losses from the loss network's outputs, and return them keyed by name."""
        raise NotImplementedError

    def _add_gradients_of_t(self, joint: JointPass) -> None:
        """Compute the loss network's gradients. This frees its graph before the generator's backward pass."""
        loss = self.loss_of_t(joint)
        if self.is_t_trained_by(joint):
            loss.total.backward(inputs=list(self.net_t.parameters()))
            self.t_is_due = True
        self.sequence_losses.append(SequenceLoss(*(value.detach() for value in loss)))

    def loss_of_t(self, joint: JointPass) -> SequenceLoss:
        """Compute the loss network's real/fake classification loss from its outputs."""
        raise NotImplementedError

    def is_t_trained_by(self, joint: JointPass) -> bool:
        """Return True if the loss network should be updated on this batch. All processes must return the same value."""
        return True

    def frames_for_t(self, frames: Tensor) -> Tensor:
        """Select the restored frames that receive gradients from the loss network.

        For recurrent generators, the first and last ``radius`` frames of each clip (B, S, C, H, W) are dropped, because
        they do not have a full temporal window.
        """
        if self.generator_type != 'recurrent':
            return frames
        return frames[:, self.radius : frames.shape[1] - self.radius]

    @torch.no_grad()
    def _restore_without_graph(self, lq: Tensor) -> Any:
        # DataParallel spreads the batch over its GPUs. DDP would only add a synchronization.
        net_g = self.net_g if isinstance(self.net_g, torch.nn.DataParallel) else self.get_bare_model(self.net_g)
        net_g.eval()
        output = net_g(lq[:, 0] if self.generator_type == 'image' and lq.dim() == 5 else lq)
        net_g.train()
        return output

    def phase(self, current_iter: int) -> str:
        """Return a description of the training phase at an iteration (counted from 1), for the log."""
        if current_iter <= self.options.init_t_iters:
            return f'training only the loss network T until iteration {self.options.init_t_iters}'
        return 'alternately training the generator G and the loss network T'
