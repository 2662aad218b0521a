"""Benchmark the operators, time and peak memory of perceptual losses.

Each call includes the backward pass and, for trainable losses, the update of the loss network. The baselines have
random weights, which does not affect the cost. The losses are timed in turn in one process. The reported memory is the
peak size of all PyTorch tensors, including the weights and optimizer state of the loss. On a CPU, the time is CPU
time. The operators are those that the device runs, without views and allocations.
"""

import argparse
import statistics
import time
from collections.abc import Callable
from itertools import accumulate
from typing import Any

import torch
import torch.nn.functional as F
from arguments import add_measurement, positive, write_json
from step import PERCEPTUAL, random_vgg
from stock_step import hardware
from torch import Tensor, nn
from torch.utils._python_dispatch import TorchDispatchMode

from dlvr_plugin.losses import AntialiasingLoss, DiscriminativeSpaceLoss, LearnedPerceptualLoss, LPIPSLoss

# isort: split
from basicsr.archs import build_network
from basicsr.losses import build_loss


class UNetGAN(nn.Module):
    """Real-ESRGAN's adversarial loss. Each call computes the generator loss and updates the U-Net discriminator."""

    def __init__(self) -> None:
        super().__init__()
        self.net_d = build_network({'type': 'UNetDiscriminatorSN', 'num_in_ch': 3, 'num_feat': 64})
        self.optimizer = torch.optim.Adam(self.net_d.parameters(), 1e-4, fused=True)

    def forward(self, output: Tensor, target: Tensor) -> tuple[Tensor, None]:
        """Update the discriminator, and return the generator's loss."""
        self.net_d.requires_grad_(True)
        F.softplus(-self.net_d(target)).mean().backward()
        F.softplus(self.net_d(output.detach())).mean().backward()
        self.optimizer.step()
        self.optimizer.zero_grad()
        return F.softplus(-self.net_d.requires_grad_(False)(output)).mean(), None


class MaskedLoss(LearnedPerceptualLoss):
    """The learned loss with a mask."""

    def forward(self, output: Tensor, target: Tensor) -> Tensor:
        """Ignore the darkest pixels."""
        return super().forward(output, target, target[:, :1] > 0.1)


class OnWindows(DiscriminativeSpaceLoss):
    """The paper's losses with two ground-truth neighbors per frame."""

    def forward(self, output: Tensor, target: Tensor) -> Tensor:
        """Use shifted copies of the ground truth as its neighbors."""
        return super().forward(output, torch.stack([target.roll(step, -1) for step in (-1, 0, 1)], 1))


class Operators(TorchDispatchMode):
    """Counts the operators that compute something."""

    count = 0

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        """Count and run an operator."""
        self.count += not (func.is_view or any(word in str(func) for word in ('empty', 'detach', '_unsafe_view')))
        return func(*args, **kwargs or {})


def vgg_loss(name: str, last_layer: str) -> nn.Module:
    """Build BasicSR's perceptual loss with random weights."""
    with random_vgg(name):
        return build_loss({**PERCEPTUAL, 'vgg_type': name, 'layer_weights': {last_layer: 1}})


LOSSES: dict[str, Callable[[], nn.Module]] = {
    'Frozen T': lambda: DiscriminativeSpaceLoss(radius=0),
    'Frozen T, windows': OnWindows,
    'Learning T': lambda: DiscriminativeSpaceLoss(radius=0, train_t=True),
    'Learning T, windows': lambda: OnWindows(train_t=True),
    'LearnedPerceptualLoss': LearnedPerceptualLoss,
    'With a mask': MaskedLoss,
    'Its backbone recipe': lambda: LearnedPerceptualLoss(recipe='backbone'),
    'Its texture recipe': lambda: LearnedPerceptualLoss(recipe='texture'),
    'Its pointwise recipe': lambda: LearnedPerceptualLoss(recipe='pointwise'),
    'AntialiasingLoss': AntialiasingLoss,
    'VGG16': lambda: vgg_loss('vgg16', 'conv5_3'),
    'VGG19': lambda: vgg_loss('vgg19', 'conv5_4'),
    'LPIPS, AlexNet': lambda: LPIPSLoss(net='alex', random_weights=True),
    'LPIPS, VGG16': lambda: LPIPSLoss(net='vgg', random_weights=True),
    'U-Net GAN': UNetGAN,
}


def call(loss: nn.Module, frames: Tensor) -> float:
    """Run the forward and backward passes and return the elapsed time in seconds."""
    clock = time.process_time if frames.is_cpu else time.perf_counter
    start = clock()
    value, _ = loss(frames[0].clone().requires_grad_(), frames[1])
    value.backward()
    if frames.is_cuda:
        torch.cuda.synchronize()
    return clock() - start


def peak_memory(loss: nn.Module, frames: Tensor) -> float:
    """Return the peak memory of one loss computation in MiB, including the loss's weights and optimizer state."""
    states = loss.optimizer.state.values() if isinstance(loss, UNetGAN) else ()
    moments = [each for state in states for each in state.values()]
    own = sum({each.data_ptr(): each.nbytes for each in (*loss.state_dict().values(), *moments)}.values())
    if frames.is_cuda:
        before = torch.cuda.memory_allocated()
        torch.cuda.reset_peak_memory_stats()
        call(loss, frames)
        return (own + torch.cuda.max_memory_allocated() - before) / 2**20
    with torch.autograd.profiler.profile(profile_memory=True, use_kineto=True) as profile:
        call(loss, frames)
    events = [each for each in profile.kineto_results.events() if each.name() == '[memory]']
    return (own + max(accumulate(each.nbytes() for each in sorted(events, key=lambda each: each.start_ns())))) / 2**20


def main() -> None:
    """Benchmark all losses and print the results as a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    add_measurement(parser, rounds=5)
    parser.add_argument('--batch', type=positive, default=4, help='batch size (default: 4)')
    parser.add_argument(
        '--size', type=positive, default=128, help='height and width of the input frames in pixels (default: 128)'
    )
    parser.add_argument('--only', nargs='+', choices=LOSSES, default=list(LOSSES), help='losses (default: all)')
    args = parser.parse_args()
    torch.set_num_threads(args.threads)
    frames = torch.rand(2, args.batch, 3, args.size, args.size, device=args.device)
    losses = {name: LOSSES[name]().to(args.device) for name in args.only}
    for loss in losses.values():
        if hasattr(loss, '_monitor'):
            loss._monitor._calls = 100  # only the first calls check their values
    rounds = [{name: call(loss, frames) for name, loss in losses.items()} for _ in range(args.rounds + 1)][1:]
    results = {
        name: {'seconds': statistics.median(each[name] for each in rounds), 'mib': peak_memory(loss, frames)}
        for name, loss in losses.items()
    }
    print(f'{"":24}{"seconds":>10}{"MiB":>8}{"operators":>11}')
    for name, result in results.items():
        with Operators() as operators:
            call(losses[name], frames)
        result['operators'] = operators.count
        print(f'{name:24}{result["seconds"]:10.3f}{result["mib"]:8.0f}{operators.count:11}')
    print(f'{hardware(args.device)}, {args.threads} threads, torch {torch.__version__}, {tuple(frames.shape[1:])}')
    if args.json:
        write_json(args.json, results)


if __name__ == '__main__':
    main()
