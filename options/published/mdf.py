"""The multi-scale discriminative feature (MDF) loss. This is an example of a custom loss that option files can import.

Source: Mustafa et al., Training a Task-Specific Image Reconstruction Loss. The loss uses frozen discriminators. Their
published weights are pickled modules, which the plugin does not load because that would execute code. Extract the
tensors in a checkout of https://github.com/gfxdisp/mdf, then move the file to experiments/pretrained_models:

    modules = torch.load('weights/Ds_SISR.pth', map_location='cpu', weights_only=False)
    torch.save(torch.nn.ModuleList(modules).state_dict(), 'mdf_sisr.pth')
"""

from collections import OrderedDict

import torch
from basicsr.utils.registry import LOSS_REGISTRY
from torch import Tensor, nn
from torch.nn import functional as F

from dlvr_plugin.losses import shift_at_random
from dlvr_plugin.weights.checkpoint import load_weights

_NUM_FEAT = (32, 32, 32, 32, 64, 64, 64, 64, 128)  # the loss does not use the last discriminator


def _stage(num_in: int, num_out: int) -> nn.Sequential:
    layers = [('conv', nn.Conv2d(num_in, num_out, 3)), ('norm', nn.BatchNorm2d(num_out)), ('act', nn.LeakyReLU(0.2))]
    return nn.Sequential(OrderedDict(layers))


class _Discriminator(nn.Module):
    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.head = _stage(3, num_feat)
        self.body = nn.Sequential(OrderedDict((f'block{number}', _stage(num_feat, num_feat)) for number in (1, 2, 3)))
        self.tail = nn.Conv2d(num_feat, 1, 3)

    def forward(self, x: Tensor) -> list[Tensor]:
        head = self.head(x)
        body = self.body(head)
        return [head, body, self.tail(body)]


@LOSS_REGISTRY.register()
class MDFLoss(nn.Module):
    """Mean squared error between the features of eight frozen discriminators, for ``perceptual_opt`` in any model.

    Args:
        path: Path to the published weights (``mdf_sisr.pth`` for super-resolution).
        loss_weight: Weight of the loss.
        random_shift: Number of rows and columns to crop from the frames, at a random offset in each call.
    """

    def __init__(self, path: str, loss_weight: float = 1.0, random_shift: int = 0) -> None:
        super().__init__()
        self.loss_weight, self.random_shift = loss_weight, random_shift
        self.discriminators = nn.ModuleList(map(_Discriminator, _NUM_FEAT))
        load_weights(self.discriminators, path, param_key=None)
        self.requires_grad_(False).eval().to(memory_format=torch.channels_last)  # faster convolutions on CPU

    def train(self, mode: bool = True) -> 'MDFLoss':
        """Stay in eval mode, so that batch norm always uses the pretrained running statistics."""
        return super().train(False)

    def forward(self, output: Tensor, gt: Tensor) -> tuple[Tensor, None]:
        """Return ``(weighted loss, None)`` for frames (B, 3, H, W) or clips (B, T, 3, H, W) with values in [0, 1]."""
        clips = [frames.reshape(-1, 1, *frames.shape[-3:]) for frames in (output, gt)]
        output, gt = (frames[:, 0] for frames in shift_at_random(clips, self.random_shift))
        loss = torch.zeros((), device=output.device)
        for discriminator in self.discriminators[:8]:
            pairs = zip(discriminator(output), discriminator(gt), strict=True)
            loss = loss + sum(F.mse_loss(one, other) for one, other in pairs)
        return self.loss_weight * loss, None
