"""The baseline model that trains a generator with T as a discriminator, and its options."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

import torch.distributed as dist
from torch import Tensor

from dlvr_plugin.archs import JointPass
from dlvr_plugin.core.declarations import NOT_NEGATIVE, POSITIVE, FieldsOf, Range
from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.registries import MODEL_REGISTRY, register_in
from dlvr_plugin.losses import GanType, SequenceLoss, discriminator_lead, discriminator_loss, generator_loss
from dlvr_plugin.method.huber import Weight
from dlvr_plugin.models.host_contract import HasDiscriminator
from dlvr_plugin.models.loss_network_model import LossNetworkModel
from dlvr_plugin.models.loss_network_options import LossNetworkOptions


@dataclass(frozen=True, kw_only=True)
class AdversarialOptions(LossNetworkOptions):
    """What ``train.adversarial_opt`` and its neighbours say.

    Attributes:
        weight: Weight of the adversarial loss of G; that of the perceptual loss stands in perceptual_opt.
        gan_type: 'vanilla' for cross-entropy, 'lsgan' for squares, 'relativistic' for the relativistic average of
            ESRGAN.
        radius: Temporal radius N; T judges sequences of 2N + 1 frames.
        update_interval: Every how many iterations of G T is updated.
        update_threshold: Lead of T from which on it waits for G, in mean log-probabilities; 0.4 in TecoGAN-PyTorch,
            None to update it whatever its lead.
    """

    section: ClassVar[str] = 'adversarial_opt'

    weight: Weight = 5e-3
    gan_type: GanType = 'vanilla'
    radius: Annotated[int, NOT_NEGATIVE] = 1
    update_interval: Annotated[int, POSITIVE] = 1
    update_threshold: Annotated[float, Range(above=0)] | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.update_threshold is not None and self.gan_type == 'lsgan':
            raise InvalidValueError(
                f'train.{self.section}.update_threshold must be ~ with gan_type: lsgan, whose T gives no '
                f'probabilities; got {self.update_threshold}. Use update_interval, or gan_type: vanilla.'
            )


@dataclass(frozen=True, kw_only=True)
class AdversarialTrainOptions:
    """Keys of ``train`` that ``AdversarialModel`` reads beside those of every model with T.

    Attributes:
        adversarial_opt: adversarial loss of sequences
    """

    adversarial_opt: Annotated[Mapping[str, Any], FieldsOf(AdversarialOptions)] | None = None


@register_in(MODEL_REGISTRY)
class AdversarialModel(LossNetworkModel):
    """Trains G by pixel, perceptual and adversarial loss, with T as the discriminator: the paper's baseline.

    The perceptual loss is the one of ``perceptual_opt``, which the host builds; the host's step adds it up with the
    others. As in the framework's GAN models, G steps first, against the T of the iteration before, and T then learns
    from the same output. Neither step needs weights that the other has moved, so one pass of T serves both.

    G's gradient goes through all restored frames that T sees and that G restores in its step: the middle frame of a
    sliding window, whose neighbours are constants with ``fake: generated``, too; of a recurrent generator with
    ``fake: generated`` the whole clip.

    Source: Section 4.1 ("Our T w/ Adv+VGG" of Table 4) and Figure 6 of the paper.
    """

    TrainOptions = AdversarialTrainOptions
    Options = AdversarialOptions
    without_window = 'T judges single frames'

    options: AdversarialOptions
    lead: Tensor | None = None  # of T in the last batch, where the options ask for it

    def losses_of_g(self, joint: JointPass) -> dict[str, Tensor]:
        """Return the weighted adversarial loss; a host with a discriminator has one of the plain name itself."""
        name = 'l_g_gan_t' if isinstance(self, HasDiscriminator) else 'l_g_gan'
        options = self.options
        return {name: options.weight * generator_loss(joint.real_logits, joint.fake_logits, options.gan_type)}

    def loss_of_t(self, joint: JointPass) -> SequenceLoss:
        """Return the loss of the discriminator."""
        return discriminator_loss(joint.real_logits, joint.fake_logits, self.options.gan_type)

    def is_t_trained_by(self, joint: JointPass) -> bool:
        """Tell whether it is T's turn, and T not too far ahead; alone it is always trained."""
        options, is_behind = self.options, True
        if options.update_threshold is not None:
            self.lead = discriminator_lead(joint.real_logits, joint.fake_logits, options.gan_type)
            if self.opt['dist']:
                dist.all_reduce(self.lead)
                self.lead /= self.opt['world_size']
            is_behind = bool(self.lead < options.update_threshold)
        is_its_turn = self.generator_iter % options.update_interval == 0
        return self.generator_iter < 1 or (is_its_turn and is_behind)

    def frames_for_t(self, frames: Tensor) -> Tensor:
        """Return the restored frames that get a gradient from T: all that it sees and G restores in its step."""
        if self.options.fake == 'generated' and self.generator_type == 'recurrent':
            return frames
        return super().frames_for_t(frames)

    def values_of_t(self) -> dict[str, Tensor]:
        """Return what is logged of T: its losses and accuracies, and its lead where that decides on its updates."""
        return super().values_of_t() | ({} if self.lead is None else {'t_lead': self.lead})
