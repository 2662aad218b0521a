"""The residual block of FootageNet and SteadyNet, which lets both networks preserve flat colors."""

import torch.nn.functional as F
from torch import Tensor, nn


class ZeroPreservingBlock(nn.Module):
    """Residual block that maps zero input to zero output, even though its first convolution has a bias."""

    def __init__(self, num_feat: int) -> None:
        super().__init__()
        self.conv1 = nn.Conv2d(num_feat, num_feat, 3, 1, 1)
        self.conv2 = nn.Conv2d(num_feat, num_feat, 3, 1, 1, bias=False)

    def forward(self, features: Tensor) -> Tensor:
        """Return refined features with the shape of the input, (B, num_feat, h, w)."""
        assert self.conv1.bias is not None
        hidden, offset = F.relu_(self.conv1(features)), F.relu(self.conv1.bias).view(-1, 1, 1)
        # In-place subtraction saves memory, but would break the backward pass and round differently under autocast.
        hidden = hidden - offset if hidden.requires_grad or hidden.dtype != offset.dtype else hidden.sub_(offset)
        refined: Tensor = features + self.conv2(hidden)
        return refined
