"""The two halves of the backbone recipe and a PatchGAN discriminator, for use in the ``imports`` of an option file."""

from dataclasses import replace
from functools import partial
from itertools import pairwise
from typing import Any, Literal

from basicsr.utils.registry import ARCH_REGISTRY, LOSS_REGISTRY
from torch import nn
from torch.nn.utils.parametrizations import spectral_norm

from dlvr_plugin import LearnedPerceptualLoss
from dlvr_plugin.method.recipes.backbone_network import BackboneNetT
from dlvr_plugin.method.recipes.builtin import BACKBONE

_PARTS: dict[str, dict[str, Any]] = {'frozen': {'learned_weight': 0}, 'learned': {'frozen_weights': (0, 0, 0, 0)}}


@LOSS_REGISTRY.register()
class PartialBackboneLoss(LearnedPerceptualLoss):
    """The backbone recipe, in which the generator matches only the frozen or only the learned features."""

    def __init__(self, *, only: Literal['frozen', 'learned']) -> None:
        network = partial(BackboneNetT, **_PARTS[only])
        super().__init__(recipe=replace(BACKBONE, name=f'only {only} features', network=network))


@ARCH_REGISTRY.register()
class PatchGAN(nn.Sequential):
    """The discriminator of pix2pix (arXiv:1611.07004) at half width, with spectral norm as in Real-ESRGAN."""

    def __init__(self) -> None:
        layers: list[nn.Module] = []
        for (num_in, num_out), stride in zip(pairwise((3, 32, 64, 128, 256)), (2, 2, 2, 1), strict=True):
            layers += [spectral_norm(nn.Conv2d(num_in, num_out, 4, stride, 1)), nn.LeakyReLU(0.2)]
        super().__init__(*layers, nn.Conv2d(256, 1, 4, padding=1))
