"""Loss functions and loss classes. They import only PyTorch.

Every ``nn.Module`` in ``__all__`` is registered when BasicSR is imported, except ``PlainLoss``, which needs its own
training loop. Each has a file of its name here, except ``LearnedPerceptualLoss``, which is in
``method/recipes/learned_perceptual_loss.py``.
"""

from dlvr_plugin.losses.adversarial_loss import GanType, discriminator_lead, discriminator_loss, generator_loss
from dlvr_plugin.losses.amplitude_loss import AmplitudeLoss
from dlvr_plugin.losses.antialiasing_loss import AntialiasingLoss
from dlvr_plugin.losses.combined_loss import CombinedLoss
from dlvr_plugin.losses.content_matching_loss import ContentMatchingLoss
from dlvr_plugin.losses.discriminative_space_loss import DiscriminativeSpaceLoss
from dlvr_plugin.losses.huber_loss import HuberLoss
from dlvr_plugin.losses.lpips_loss import LPIPSLoss
from dlvr_plugin.losses.relation_matching_loss import RelationMatchingLoss
from dlvr_plugin.losses.warping_loss import WarpingLoss
from dlvr_plugin.method.frames.random_shift import shift_at_random
from dlvr_plugin.method.paper.feature_matching import FeatureMatching, content_matching, relation_matching, total_loss
from dlvr_plugin.method.paper.huber import huber, huber_loss
from dlvr_plugin.method.paper.sequence_loss import SequenceLoss, add_up, sequence_loss
from dlvr_plugin.method.recipes.learned_perceptual_loss import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.plain_loss import PlainLoss

__all__ = [
    'AmplitudeLoss',
    'AntialiasingLoss',
    'CombinedLoss',
    'ContentMatchingLoss',
    'DiscriminativeSpaceLoss',
    'FeatureMatching',
    'GanType',
    'HuberLoss',
    'LPIPSLoss',
    'LearnedPerceptualLoss',
    'PlainLoss',
    'RelationMatchingLoss',
    'SequenceLoss',
    'WarpingLoss',
    'add_up',
    'content_matching',
    'discriminator_lead',
    'discriminator_loss',
    'generator_loss',
    'huber',
    'huber_loss',
    'relation_matching',
    'sequence_loss',
    'shift_at_random',
    'total_loss',
]
