"""The paper's whole method in plain PyTorch, for reading and for copying into another project.

The plugin never runs this file, but its tests check that ``DiscriminativeSpaceModel`` trains the same parameters.
Paper: Jo et al., "Learning the Loss Functions in a Discriminative Space for Video Restoration" (arXiv:2003.09124).

A loss network T learns to tell real sequences from fake ones. A generator G learns to match T's features of the ground
truth, and never sees T's verdict. Start from a G that was trained with a pixel loss, and train as follows:

    net_t = LossNetwork().to(device)
    optimizer_g = torch.optim.Adam(net_g.parameters(), lr=1e-5, betas=(0.9, 0.99))
    optimizer_t = torch.optim.Adam(net_t.parameters(), lr=1e-5, betas=(0.9, 0.99))
    for iteration, (lq, gt) in zip(range(130_000), batches):  # the paper's ground-truth crops have 128x128 pixels
        if iteration < 100_000:  # the initial phase of T
            with torch.no_grad():
                restored = net_g(lq)
            update_t(net_t, optimizer_t, restored, gt)
        else:
            alternating_step(net_g, net_t, optimizer_g, optimizer_t, lq, gt)

Shapes: ``gt`` is a ground-truth window (B, 2N + 1, 3, H, W) with N >= 1, and ``restored`` is G's estimate (B, 3, H, W)
of its center frame. Both are RGB in [0, 1]. The paper uses N = 1. T stays in training mode, and on one device.

The paper leaves some points open. Adam's betas and the comments marked "Our reading" follow the plugin's option files.
"""

from collections import OrderedDict

import torch
import torch.nn.functional as F
from torch import Tensor, nn
from torch.optim import Optimizer

Features = list[Tensor]  # one map (B, C_j, 2N + 1, h_j, w_j) for each of the J = 4 layers


def _block(num_in_ch: int, num_out_ch: int, kernel: int, *, is_first: bool = False) -> nn.Sequential:
    padding = (0, kernel // 2, kernel // 2)
    layers: OrderedDict[str, nn.Module] = OrderedDict(
        activation=nn.Identity() if is_first else nn.LeakyReLU(0.1),
        conv=nn.Conv3d(num_in_ch, num_out_ch, (1, kernel, kernel), (1, 2, 2), padding, bias=False),
        norm=nn.BatchNorm3d(num_out_ch),
    )
    return nn.Sequential(layers)


class LossNetwork(nn.Module):
    """The loss network T of Table 1: a feature extractor F, and a sequence classifier C.

    It loads the plugin's ``LossNetT`` of the default size: ``net_t.load_state_dict(torch.load(path)['params'])``.
    """

    def __init__(self) -> None:
        super().__init__()
        first = _block(3, 64, 7, is_first=True)
        self.extractor = nn.ModuleList([first, _block(64, 128, 3), _block(128, 256, 3), _block(256, 512, 3)])
        self.classifier = nn.Sequential(
            nn.LeakyReLU(0.1),
            nn.Conv3d(512, 256, 3, stride=(1, 2, 2), padding=1),
            nn.LeakyReLU(0.1),
            nn.Conv3d(256, 1, 1),
        )
        # Our reading: the first filters start nearly gray. With PyTorch's initialization, G draws a colored grid.
        filters = first.get_parameter('conv.weight').data
        gray = filters.mean(1, keepdim=True)
        filters.copy_(gray + 0.2 * (filters - gray))

    def extract(self, sequence: Tensor) -> Features:
        """Return F's features of a sequence (B, 2N + 1, 3, H, W). They form the discriminative space."""
        features, x = [], sequence.transpose(1, 2)
        for block in self.extractor:
            x = block(x)
            features.append(x)  # Our reading: after the batch norm and before the next activation, as in Table 1.
        return features

    def forward(self, restored: Tensor, gt: Tensor) -> tuple[Features, Features]:
        """Return the features of the real sequence and of the fake one, whose center frame is the restored frame."""
        center = gt.shape[1] // 2
        fake = torch.cat((gt[:, :center], restored.unsqueeze(1), gt[:, center + 1 :]), dim=1)  # the paper's "new fake"
        # Our reading: the real and the fake sequences are normalized separately, each with its own batch statistics.
        return self.extract(gt), self.extract(fake)


def sequence_loss(real_logits: Tensor, fake_logits: Tensor) -> Tensor:
    """Equation 1: the cross-entropy with which T learns to classify real and fake sequences."""
    return -F.logsigmoid(real_logits).mean() - F.logsigmoid(-fake_logits).mean()


def huber(x: Tensor, y: Tensor) -> Tensor:
    """Equation 3: the Huber distance of each element, with the paper's threshold."""
    # Our reading: the threshold applies to each element instead of a norm, and the losses average the result.
    return F.huber_loss(x, y, reduction='none', delta=0.01)


def content_loss(restored: Tensor, truth: Tensor) -> Tensor:
    """Equation 2: the distance between the features of the restored frame and of its ground truth, in one layer."""
    return huber(restored, truth).mean()


def relation_loss(restored: Tensor, truth: Tensor, neighbor: Tensor) -> Tensor:
    """Equation 4: the restored frame should differ from a ground-truth neighbor as its ground truth does."""
    # Our reading: a relation is a map of distances, and is not averaged before the comparison.
    return huber(huber(restored, neighbor), huber(truth, neighbor)).mean()


def pixel_loss(restored: Tensor, truth: Tensor) -> Tensor:
    """Equation 5: the distance between the restored frame and its ground truth, which keeps the colors in place."""
    return huber(restored, truth).mean()


def generator_loss(net_t: LossNetwork, restored: Tensor, gt: Tensor) -> Tensor:
    """Equation 6: the sum of the three losses, averaged over T's layers and over the neighbors."""
    center = gt.shape[1] // 2
    content, relation = [], []
    for real, fake in zip(*net_t(restored, gt), strict=True):
        of_restored, of_frames = fake[:, :, center], real.detach().unbind(2)
        content.append(content_loss(of_restored, of_frames[center]))
        for of_neighbor in of_frames[:center] + of_frames[center + 1 :]:
            relation.append(relation_loss(of_restored, of_frames[center], of_neighbor))
    return torch.stack(content).mean() + torch.stack(relation).mean() + pixel_loss(restored, gt[:, center])


def update_t(net_t: LossNetwork, optimizer_t: Optimizer, restored: Tensor, gt: Tensor) -> Tensor:
    """Take one step of T with G fixed, and return T's loss."""
    real, fake = net_t(restored.detach(), gt)
    loss = sequence_loss(net_t.classifier(real[-1]), net_t.classifier(fake[-1]))
    optimizer_t.zero_grad()  # also clears the gradients that G's loss has left in T
    loss.backward()
    optimizer_t.step()
    return loss.detach()


def alternating_step(
    net_g: nn.Module, net_t: LossNetwork, optimizer_g: Optimizer, optimizer_t: Optimizer, lq: Tensor, gt: Tensor
) -> tuple[Tensor, Tensor]:
    """Take one step of G with T fixed, and then one step of T on the same batch. Return the losses of G and T."""
    restored = net_g(lq)
    loss = generator_loss(net_t, restored, gt)
    optimizer_g.zero_grad()
    loss.backward()
    optimizer_g.step()
    # Our reading: T's step reuses the output that G had before its own step.
    return loss.detach(), update_t(net_t, optimizer_t, restored, gt)
