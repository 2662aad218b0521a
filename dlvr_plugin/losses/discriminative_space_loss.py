"""The paper's feature losses as one loss of any BasicSR model, with a loss network T that is frozen or learns."""

from collections.abc import Mapping
from dataclasses import fields
from functools import partial
from typing import Annotated, Any

import torch
from torch import Tensor

from dlvr_plugin.core.basicsr_api import get_logger
from dlvr_plugin.core.declarations import (
    NOT_NEGATIVE,
    Built,
    FieldsOf,
    Range,
    annotations_of,
    check_arguments,
    check_value,
)
from dlvr_plugin.core.errors import InvalidTypeError, InvalidValueError
from dlvr_plugin.core.versions import autocast_disabled, uncompiled
from dlvr_plugin.losses.frozen_t import checked_network
from dlvr_plugin.losses.loss_network_file import build_loss_network
from dlvr_plugin.losses.matching_loss import Features, MatchingLoss, Shift, check_architecture
from dlvr_plugin.method.frames.antialiasing import antialiasing_terms
from dlvr_plugin.method.frames.inputs import MIN_SIZE
from dlvr_plugin.method.paper.bundled_t import (
    BUNDLED_T,
    PAPER_RATE,
    TUNED_RATE,
    at_full_scale,
    is_bundled,
    tuned_antialiasing_weight,
)
from dlvr_plugin.method.paper.feature_matching import FeatureMatching, total_loss
from dlvr_plugin.method.paper.huber import Weight
from dlvr_plugin.method.paper.joint_step import weights_copied
from dlvr_plugin.method.paper.loss_network import BNStatistics, JointPass
from dlvr_plugin.method.trainer_support.calls import note_call, warn_caller
from dlvr_plugin.method.trainer_support.learning_t import LearningT
from dlvr_plugin.method.trainer_support.scalar_loss import as_scalar_loss

LEARNING_DEFAULTS = {'lr': PAPER_RATE, 'bn_statistics': 'joint', 'init_t_iters': 0, 'synchronize': True}
"""The arguments that require ``train_t``, with the values that a frozen T also accepts."""
_UNTUNED = {'lr': PAPER_RATE, 'antialiasing_weight': 0.0, 'full_scale': False}


class DiscriminativeSpaceLoss(MatchingLoss):
    """The paper's content and relation losses, for any loss option of any model, and for plain PyTorch.

    The loss is the sum of ``ContentMatchingLoss`` and ``RelationMatchingLoss``. By default, the loss network T is
    pretrained and frozen, and uses its running batch norm statistics. T is part of ``state_dict()``, but not of
    ``modules()`` or ``parameters()``, so the caller's initialization, optimizer, EMA and DDP wrapper ignore it.

    With ``train_t``, each call in training mode with gradients enabled also takes one Adam step for T, on the paper's
    real and fake sequences. That T runs in at least float32, on the device of the input, and ``state_dict()`` also
    contains its optimizer. The attribute ``lr`` can be changed during a run. In both cases, the attribute ``net_t`` is
    T, which can be changed or replaced. Without ``train_t``, an assigned T is frozen in place, so copy a T that another
    loss trains. With it, an assigned T gets a new optimizer, and ``net_t.requires_grad_(False)`` freezes the loss.

    If ``train_t`` trains the bundled T, and ``random_shift`` is not 0, three arguments have *tuned defaults*, which are
    not in the paper: ``lr``, ``antialiasing_weight`` and ``full_scale``.

    Args:
        loss_weight: Weight of the loss. Use 1 with ``HuberLoss``, and 100 with an averaged L1 loss. In an option file,
            the default follows the pixel loss.
        path: A model name, a checkpoint of T (``net_t_*.pth``), or the saved state of a run with ``train_t``. None
            selects the model ``bundled_t``, which was trained for 4x super-resolution.
        param_key: Key of the weights in the checkpoint, or None if the file is a plain state dict.
        random_shift: Number of rows and columns to crop from T's input at a random offset, which prevents a grid; 0
            disables it, as in the paper. None uses 16 in training, or less for frames below 64 pixels.
        flips: Whether to also flip and transpose T's input at random. None does so unless ``random_shift`` is 0.
        network_t: Constructor arguments of T, including ``type``, or None for the architecture that the checkpoint
            records, or else a default ``LossNetT``. With ``train_t`` and without ``path``, this T starts untrained.
        train_t: Whether T learns during the calls, as in the paper. The next four arguments require it.
        lr: Learning rate of T. None uses the tuned default 3e-5, or else the paper's 1e-5.
        bn_statistics: 'joint' normalizes real and fake sequences together, and 'per_sequence' separately.
        init_t_iters: Number of initial updates of T during which the loss is 0.
        synchronize: If true, all processes of a distributed run train one T, and must make the same number of training
            calls. If false, each process trains its own T.
        antialiasing_weight: Weight of the terms of ``AntialiasingLoss``, which ``loss_weight`` multiplies. None uses
            the tuned default, which is ``content_weight`` times the smaller of ``delta`` and 0.03, or else 0.
        grid_period: The argument of that name of ``AntialiasingLoss``.
        full_scale: Whether to multiply the features of T's fourth layer by 8/3, which undoes the scaling of the
            bundled T. None does so only as a tuned default. T's weights keep their scale, so T can be frozen later.
        matching: Loss weights, layers, delta, radius and relation distance, see ``FeatureMatching``.

    Raises:
        InvalidValueError: If an argument is out of range, or requires ``train_t``.
        InvalidTypeError: If an argument has the wrong type.
        CheckpointError: If the file does not contain matching weights for T.

    Source: Equation 6 of the paper, without the pixel term. ``train_t`` adds equation 1.
    """

    accepts_windows = True
    said_no_window = said_eval = False

    def __init__(
        self,
        *,
        loss_weight: Weight = 1.0,
        path: str | None = None,
        param_key: str | None = 'params',
        random_shift: Shift | None = None,
        flips: bool | None = None,
        network_t: Annotated[Mapping[str, Any], Built('network')] | None = None,
        train_t: bool = False,
        lr: Weight | None = None,
        bn_statistics: BNStatistics = 'joint',
        init_t_iters: Annotated[int, NOT_NEGATIVE] = 0,
        synchronize: bool = True,
        antialiasing_weight: Weight | None = None,
        grid_period: Annotated[int, Range(minimum=2, maximum=MIN_SIZE)] = 4,
        full_scale: bool | None = None,
        **matching: Annotated[Any, FieldsOf(FeatureMatching)],
    ) -> None:
        learning: dict[str, Any] = dict(
            lr=lr, bn_statistics=bn_statistics, init_t_iters=init_t_iters, synchronize=synchronize
        )
        given = {'lr': lr, 'antialiasing_weight': antialiasing_weight, 'full_scale': full_scale}
        _check_names(matching)
        check_arguments(DiscriminativeSpaceLoss, {'train_t': train_t, 'grid_period': grid_period, **learning, **given})
        super().__init__(loss_weight, random_shift, flips, matching)
        start = str(BUNDLED_T) if path is None and not network_t else path
        self.antialiasing_weight, self.grid_period, self.full_scale = (
            antialiasing_weight or 0.0,
            grid_period,
            bool(full_scale),
        )
        if train_t:
            check_architecture(network_t)
            self.defaulted += [name for name, value in given.items() if value is None]
            learning['lr'] = PAPER_RATE if lr is None else lr
            self.learning = LearningT(partial(build_loss_network, start, param_key, network_t), **learning)
            origin = 'random' if start is None else f'from {path or "the bundled T"}'
            get_logger().info(f'{type(self).__name__} trains its loss network T. Its initial weights are {origin}.')
        elif changed := [name for name, value in learning.items() if value not in (None, LEARNING_DEFAULTS[name])]:
            raise InvalidValueError(f'{changed[0]} has no effect on a frozen T. Remove it, or set train_t: true.')
        else:
            self._freeze(path, param_key, network_t)
        self._set_matching(matching)
        if train_t and start and is_bundled(start) and random_shift != 0:
            self._switch_defaults(_UNTUNED, self._tuned())

    def _tuned(self) -> dict[str, Any]:
        return {'lr': TUNED_RATE, 'antialiasing_weight': tuned_antialiasing_weight(self.matching), 'full_scale': True}

    def _switch_defaults(self, old: Mapping[str, Any], new: Mapping[str, Any]) -> None:
        for name in new.keys() & self.defaulted:
            if getattr(self, name) == old[name]:  # otherwise, the caller has assigned it
                setattr(self, name, new[name])

    def __getattr__(self, name: str) -> Any:
        return getattr(self.learning, name) if self._is_of_learning(name) else super().__getattr__(name)

    def __setattr__(self, name: str, value: Any) -> None:
        if not self._is_of_learning(name):
            super().__setattr__(name, value)
        elif name == 'net_t':
            if checked_network(value) is not self.net_t:  # the tuned defaults are for the bundled T
                self._switch_defaults(self._tuned(), _UNTUNED)
            self.learning.replace_network(value)
        else:
            check_value(name, value, Weight)
            self.learning.lr = value

    def _is_of_learning(self, name: str) -> bool:
        return name in ('net_t', 'lr') and 'learning' in self.__dict__.get('_modules', ())

    def forward(self, output: Tensor, gt: Tensor) -> Tensor:
        """Compute the weighted sum of the content and relation losses. With ``train_t``, also update T.

        If ``gt`` has fewer than ``2 * radius + 1`` frames per sample, only the content loss is computed, and T learns
        from single frames.

        Args:
            output: Restored frames (B, C, H, W) or clips (B, T, C, H, W), in [0, 1]. A loss network for RGB also
                accepts single-channel input. The first and last ``radius`` frames of a clip get no gradient.
            gt: Ground truth of the same shape, or a window (B, T, C, H, W) that is centered on each restored frame.

        Returns:
            A scalar tensor, which also unpacks as BasicSR's pair of a perceptual loss and a style loss.

        Raises:
            InvalidValueError: If the arguments are swapped, their shapes differ, a window has an even length, or the
                first ground truth is far outside [0, 1].
        """
        note_call(self)
        restored, truth = self._as_clips(output, gt)
        if self.matching.radius and restored.shape[1] == truth.shape[1] and not self.said_no_window:
            reason = self._describe_missing_window(gt)
            get_logger().info(f'DiscriminativeSpaceLoss: the relation loss is disabled, because it {reason}')
            self.said_no_window = True
        if 'learning' in self._modules:
            # A backward pass and an optimizer step cannot be part of a compiled graph.
            loss = uncompiled(self._learn)(restored, truth)
        else:
            loss = self._without_update(restored, truth)
        return as_scalar_loss(self.loss_weight * loss)

    def feature_loss(self, gen_features: Features, gt_features: Features) -> Tensor:
        """Return the content loss plus the relation loss, as a scalar. Override this method for another feature loss.

        Args:
            gen_features: T's features of K restored frames, one tensor (B, K, C_j, h_j, w_j) per layer.
            gt_features: The features of their ground truth with N neighbors at each end, (B, K + 2N, C_j, h_j, w_j).
                N is ``radius``, or 0 if the ground truth has no neighbors.
        """
        return total_loss(*self._terms(gen_features, gt_features))

    def _learn(self, output: Tensor, gt: Tensor) -> Tensor:
        is_trainable = any(each.requires_grad for each in self.net_t.parameters())
        if is_trainable and self.training and torch.is_grad_enabled():
            shift, flip = self._shift_for(gt, spare=1)
            return self.learning(output, gt, match=self._loss_of_pass, penalty=self._penalty, shift=shift, flip=flip)
        self.learning.follow(output)
        if not (is_trainable and torch.is_grad_enabled() and output.requires_grad):
            return self._without_update(output, gt)
        if self.learning.learner.is_untrained and not self.said_eval:
            self.said_eval = True
            warn_caller(
                f'{type(self).__name__} is in eval() mode, so its loss network does not learn despite train_t. Call '
                'its train() method. For validation, use torch.no_grad().'
            )
        with weights_copied():  # a training call may update T before the caller's backward pass
            return self._without_update(output, gt)

    def _without_update(self, output: Tensor, gt: Tensor) -> Tensor:
        return self.feature_loss(*map(self._scaled, self._frozen_features(output, gt))) + self._penalty(output, gt)

    def _loss_of_pass(self, joint: JointPass) -> Tensor:
        return self.feature_loss(
            self._scaled(joint.gen_features), self._scaled([x.detach() for x in joint.gt_features])
        )

    def _scaled(self, features: Features) -> Features:
        # At its full scale, a T that the caller has frozen would cause a grid.
        is_halted = 'full_scale' in self.defaulted and not any(each.requires_grad for each in self.net_t.parameters())
        return at_full_scale(features) if self.full_scale and not is_halted else features

    def _penalty(self, output: Tensor, gt: Tensor) -> Tensor | float:
        """Return the weighted antialiasing terms of the result of ``_as_clips``."""
        if not self.antialiasing_weight or min(gt.shape[-2:]) < MIN_SIZE:
            return 0.0
        dtype, radius = torch.promote_types(output.dtype, torch.float32), (gt.shape[1] - output.shape[1]) // 2
        with autocast_disabled(output.device):
            clips = output.to(dtype), gt[:, radius : gt.shape[1] - radius].to(dtype)
            return self.antialiasing_weight * antialiasing_terms(*clips, self.grid_period)


def _check_names(matching: Mapping[str, Any]) -> None:
    known = {*annotations_of(DiscriminativeSpaceLoss), *(field.name for field in fields(FeatureMatching))}
    known -= {'matching', 'num_layers'}
    if unknown := sorted(set(matching) - known):
        raise InvalidTypeError(f'DiscriminativeSpaceLoss has no argument {unknown[0]}. Use {", ".join(sorted(known))}.')
