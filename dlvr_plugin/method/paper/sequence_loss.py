"""The classification loss that trains the loss network to distinguish real from fake sequences."""

from collections.abc import Sequence
from typing import NamedTuple

import torch
import torch.nn.functional as F
from torch import Tensor

from dlvr_plugin.method.frames.masks import weighted_mean


class SequenceLoss(NamedTuple):
    """The classification losses and accuracies of the loss network T.

    Attributes:
        real: Non-negative cross-entropy on the real sequences.
        fake: Non-negative cross-entropy on the fake sequences.
        acc_real: Fraction of real patches that are classified as real, in [0, 1].
        acc_fake: Fraction of fake patches that are classified as fake, in [0, 1].
    """

    real: Tensor
    fake: Tensor
    acc_real: Tensor
    acc_fake: Tensor

    @property
    def total(self) -> Tensor:
        """The sum of the real and fake losses, which T minimizes."""
        return self.real + self.fake


def sequence_loss(real_logits: Tensor, fake_logits: Tensor, mask: Tensor | None = None) -> SequenceLoss:
    """Return the binary cross-entropy of real (label 1) and fake (label 0) sequences, averaged over patches.

    Args:
        real_logits: Logits of the real sequences, of any shape.
        fake_logits: Logits of the fake sequences, of any shape.
        mask: 1 for the patches that count toward the losses and 0 for the others, with the shape of both logits.

    Returns:
        The losses and accuracies as scalar tensors.

    Source: Equation 1 of the paper.
    """
    with torch.no_grad():
        acc_real, acc_fake = (real_logits > 0), (fake_logits < 0)
    return SequenceLoss(
        *cross_entropies(real_logits, fake_logits, mask),
        acc_real=acc_real.to(real_logits.dtype).mean(),
        acc_fake=acc_fake.to(fake_logits.dtype).mean(),
    )


def cross_entropies(real_logits: Tensor, fake_logits: Tensor, mask: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """Return the real and fake losses of ``sequence_loss``, without the cost of the accuracies."""
    real = F.softplus(-real_logits)  # -log sigmoid(x)
    fake = F.softplus(fake_logits)  # -log (1 - sigmoid(x))
    if mask is not None:
        real, fake = weighted_mean(real, mask), weighted_mean(fake, mask)
    return real.mean(), fake.mean()


def add_up(losses: Sequence[SequenceLoss]) -> SequenceLoss:
    """Combine one or more ``SequenceLoss`` results by summing their losses and averaging their accuracies."""
    real, fake, acc_real, acc_fake = (torch.stack(values) for values in zip(*losses, strict=True))
    return SequenceLoss(real.sum(), fake.sum(), acc_real.mean(), acc_fake.mean())
