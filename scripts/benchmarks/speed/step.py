"""Benchmark one EDVR-M training step with a pixel loss, the discriminative-space loss, and adversarial training.

The results table labels each training setup with a letter:

s  BasicSR's unmodified EDVRModel with a pixel loss, in a process that never imports the plugin
a  the same model with the plugin's patches
b  ours: alternating training of the loss network T and EDVR with ``DiscriminativeSpaceModel``
c  the same losses in typical GAN code: T with 3D convolutions, and separate passes to update EDVR and T
d  adversarial training in typical GAN code: T as the sequence discriminator, plus BasicSR's perceptual loss
   (VGG19 with random weights)
e  the same losses as d, using the plugin's ``AdversarialModel``
p  setup b with ``bn_statistics: per_sequence``, as in the paper's option files

Setups a to p share one process, and their timed steps are interleaved with the steps of setup s. The memory usage of
each setup is measured in a separate process.
"""

import argparse
import contextlib
import inspect
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import torch
import torch.nn.functional as F
from arguments import add_measurement, positive, write_json
from stock_step import NETWORK_G, OPTIMIZER, hardware, options, peak_memory, random_batch
from torch import Tensor, nn

from dlvr_plugin.basicsr_integration import apply_patches

# isort: split
from basicsr.archs import vgg_arch
from basicsr.losses import build_loss
from basicsr.models import build_model
from basicsr.models.edvr_model import EDVRModel

from dlvr_plugin.archs import LossNetT
from dlvr_plugin.basicsr_integration.patches import speedups
from dlvr_plugin.core.platforms import keep_freed_memory
from dlvr_plugin.losses import FeatureMatching
from dlvr_plugin.method.paper.loss_network import fake_windows
from dlvr_plugin.runs.training.precision import Precision
from dlvr_plugin.runs.training.updates import GuardedUpdates

NAMES = ('s', 'a', 'b', 'c', 'd', 'e', 'p')
Step = Callable[[], dict[str, float]]


def our_options(network_g: dict[str, Any], *, device: str, **discriminative_opt: Any) -> dict[str, Any]:
    """Return the training options for ``DiscriminativeSpaceModel``."""
    opt = options(network_g, device=device)
    opt |= {'model_type': 'DiscriminativeSpaceModel', 'host_model': 'EDVRModel', 'network_t': {'type': 'LossNetT'}}
    opt['train'] |= {'optim_t': dict(OPTIMIZER), 'discriminative_opt': discriminative_opt}
    return opt


class StockSteps:
    """Runs training steps of unmodified BasicSR in a separate process."""

    def __init__(self, args: argparse.Namespace) -> None:
        script = Path(__file__).with_name('stock_step.py')
        sizes = {'device': args.device, 'batch': args.batch, 'lq-size': args.lq_size, 'threads': args.threads}
        flags = [f'--{name}={value}' for name, value in sizes.items()]
        self._process = subprocess.Popen(
            [sys.executable, str(script), *flags], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def take(self) -> float:
        """Run one step and return its duration in seconds."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write('\n')
        self._process.stdin.flush()
        return float(self._process.stdout.readline())

    def finish(self) -> float:
        """Stop the process and return its peak memory in MiB."""
        printed, _ = self._process.communicate()
        return float(printed)


class PlainLossNet(nn.Module):
    """The loss network T with 3D convolutions, as specified in the paper, sharing the weights of a ``LossNetT``."""

    def __init__(self, net_t: LossNetT) -> None:
        super().__init__()
        self.extractor, self.classifier = net_t.extractor, net_t.classifier

    def forward(self, clip: Tensor) -> tuple[list[Tensor], Tensor]:
        """Return the features of each layer and the logits for a clip of shape (B, T, C, H, W)."""
        value, features = clip.transpose(1, 2), []
        for index, block in enumerate(self.extractor):
            value = block.norm(block.conv(F.leaky_relu(value, 0.1) if index else value))
            features.append(value.transpose(1, 2))
        conv = self.classifier[1]
        value = F.conv3d(F.leaky_relu(value, 0.1), conv.weight, conv.bias, conv.stride, conv.padding)
        return features, self.classifier[2:](value)


class TwoStepModel(EDVRModel):
    """Base class for the baseline models that update the generator and the discriminator in separate passes."""

    def __init__(self, opt: dict[str, Any], net_t: nn.Module) -> None:
        super().__init__(opt)
        self.net_t = net_t.to(self.device).train()
        self.optimizer_t = torch.optim.Adam(self.net_t.parameters(), lr=1e-5, betas=(0.9, 0.99))

    def feed_data(self, data: dict[str, Tensor]) -> None:
        """Load a batch and also store the three-frame ground-truth window."""
        self.window = data['gt'][:, 1:4].to(self.device)
        super().feed_data({'lq': data['lq'], 'gt': data['gt'][:, 2]})

    def optimize_parameters(self, current_iter: int) -> None:
        """Update the generator while the discriminator is frozen, then update the discriminator."""
        self.net_t.requires_grad_(False)
        self.optimizer_g.zero_grad()
        self.output = self.net_g(self.lq)
        fake = fake_windows(self.window, self.output.unsqueeze(1), 1)
        self.log_dict = {'l_g_pix': self.cri_pix(self.output, self.gt), **self.losses_of_g(fake)}
        torch.stack(list(self.log_dict.values())).sum().backward()
        self.optimizer_g.step()
        self.net_t.requires_grad_(True)
        self.optimizer_t.zero_grad()
        self.log_dict |= self.step_t(fake.detach())
        self.optimizer_t.step()
        self.log_dict = {name: loss.detach() for name, loss in self.log_dict.items()}


class TwoPassModel(TwoStepModel):
    """A straightforward two-pass implementation of the discriminative-space losses."""

    def losses_of_g(self, fake: Tensor) -> dict[str, Tensor]:
        """Return the feature matching losses for the restored frame."""
        real_features, _ = self.net_t(self.window)
        fake_features, _ = self.net_t(fake)
        content, relation = FeatureMatching()([feature[:, 1:2] for feature in fake_features], real_features)
        return {'l_g_content': content, 'l_g_relation': relation}

    def step_t(self, fake: Tensor) -> dict[str, Tensor]:
        """Compute the loss network's losses on real and fake sequences, and backpropagate them in a single pass."""
        (_, real_logits), (_, fake_logits) = self.net_t(self.window), self.net_t(fake)
        losses = {
            'l_t_real': F.binary_cross_entropy_with_logits(real_logits, torch.ones_like(real_logits)),
            'l_t_fake': F.binary_cross_entropy_with_logits(fake_logits, torch.zeros_like(fake_logits)),
        }
        (losses['l_t_real'] + losses['l_t_fake']).backward()
        return losses


GAN_WEIGHT = 5e-3
PERCEPTUAL = {'type': 'PerceptualLoss', 'layer_weights': {'conv5_4': 1}, 'vgg_type': 'vgg19', 'criterion': 'l1'}


@contextlib.contextmanager
def random_vgg(name: str = 'vgg19') -> Iterator[None]:
    """Temporarily build a VGG network with random weights to avoid downloading the pretrained weights."""
    original, patched = getattr(vgg_arch.vgg, name), vgg_arch.VGGFeatureExtractor.__init__
    setattr(vgg_arch.vgg, name, lambda pretrained: original(weights=None))
    vgg_arch.VGGFeatureExtractor.__init__ = inspect.unwrap(patched)  # the patched version would load the weights
    try:
        yield
    finally:
        setattr(vgg_arch.vgg, name, original)
        vgg_arch.VGGFeatureExtractor.__init__ = patched


class PlainAdversarialModel(TwoStepModel):
    """A baseline with adversarial and perceptual losses, built from BasicSR's loss classes."""

    def __init__(self, opt: dict[str, Any], net_t: nn.Module) -> None:
        super().__init__(opt, net_t)
        self.cri_gan = build_loss(
            {'type': 'GANLoss', 'gan_type': 'vanilla', 'real_label_val': 1.0, 'fake_label_val': 0.0,
             'loss_weight': GAN_WEIGHT}
        ).to(self.device)  # fmt: skip
        with random_vgg():
            self.cri_perceptual = build_loss(dict(PERCEPTUAL)).to(self.device)

    def classify(self, clip: Tensor) -> Tensor:
        """Return the discriminator's logits for a frame sequence."""
        return self.net_t.classify(self.net_t.extract(clip)[-1])

    def losses_of_g(self, fake: Tensor) -> dict[str, Tensor]:
        """Return the VGG19 perceptual loss and the adversarial loss of the generator."""
        perceptual, _ = self.cri_perceptual(self.output, self.gt)
        return {'l_percep': perceptual, 'l_g_gan': self.cri_gan(self.classify(fake), True, is_disc=False)}

    def step_t(self, fake: Tensor) -> dict[str, Tensor]:
        """Compute the discriminator's losses on real and fake sequences, and backpropagate each loss separately."""
        losses = {}
        for name, clip, is_real in (('l_d_real', self.window, True), ('l_d_fake', fake, False)):
            losses[name] = self.cri_gan(self.classify(clip), is_real, is_disc=True)
            losses[name].backward()
        return losses


def build(name: str, network_g: dict[str, Any], device: str, **discriminative_opt: Any) -> EDVRModel:
    """Build the model for one of the benchmarked training setups."""
    opt = options(network_g, device=device)
    if name == 'b':
        opt = our_options(network_g, device=device, **discriminative_opt)
    elif name == 'p':
        opt = our_options(network_g, device=device, bn_statistics='per_sequence')
    elif name == 'e':
        opt = our_options(network_g, device=device)
        del opt['train']['discriminative_opt']
        opt |= {'model_type': 'AdversarialModel'}
        opt['train'] |= {'adversarial_opt': {'weight': GAN_WEIGHT}, 'perceptual_opt': dict(PERCEPTUAL)}
    elif name != 'a':  # typical GAN code uses BasicSR's default, non-fused optimizer
        opt['train']['optim_g']['fused'] = False
    if name in 'abep':
        with random_vgg():
            return build_model(opt)
    return TwoPassModel(opt, PlainLossNet(LossNetT())) if name == 'c' else PlainAdversarialModel(opt, LossNetT())


def make_step(name: str, model: EDVRModel, data: dict[str, Tensor], **precision_options: Any) -> Step:
    """Return a function that runs one training step and returns its losses."""
    if name in 'bep':  # same setup as in the training loop
        precision = Precision(model, **precision_options)
        GuardedUpdates(model, max_offset=100.0, scalers=precision.scalers)
    data = {key: value.to(model.device) for key, value in data.items()}  # normally done by the prefetcher
    sample = {**data, 'gt': data['gt'][:, 2]} if name == 'a' else data

    def step() -> dict[str, float]:
        model.feed_data(sample)
        model.optimize_parameters(1)
        if model.device.type == 'cuda':
            torch.cuda.synchronize()
        return {key: float(value) for key, value in model.log_dict.items()}

    return step


def largest_difference(network_g: dict[str, Any], data: dict[str, Tensor], device: str) -> float:
    """Return the maximum relative difference between the losses of the plugin's model and the two-pass baseline.

    Both models use identical weights.
    """
    ours = build('p', network_g, device)
    plain = build('c', network_g, device)
    plain.net_g.load_state_dict(ours.net_g.state_dict())
    plain.net_t.load_state_dict(ours.net_t.state_dict())
    losses = make_step('p', ours, data)()
    return max(abs(value - losses[name]) / abs(losses[name]) for name, value in make_step('c', plain, data)().items())


def measure_memory(args: argparse.Namespace) -> dict[str, float]:
    """Return the peak process or GPU memory of each training setup over three steps, in MiB."""
    peaks = {}
    for name in NAMES:
        if name == 's':
            stock = StockSteps(args)
            for _ in range(3):
                stock.take()
            peaks[name] = stock.finish()
            continue
        flags = ['--device', args.device, '--batch', str(args.batch), '--lq-size', str(args.lq_size)]
        command = [sys.executable, __file__, '--memory-of', name, '--threads', str(args.threads), *flags]
        peaks[name] = float(subprocess.run(command, check=True, capture_output=True, text=True).stdout.split()[-1])
    return peaks


def peak_of_three_steps(args: argparse.Namespace) -> float:
    """Run three steps and return the peak memory in MiB."""
    model = build(args.memory_of, NETWORK_G, args.device)
    step = make_step(args.memory_of, model, random_batch(args.batch, args.lq_size))
    for _ in range(3):
        step()
    return peak_memory(args.device)


def timed(step: Step) -> Callable[[], float]:
    """Wrap a step in a function that returns its duration in seconds."""

    def take() -> float:
        start = time.perf_counter()
        step()
        return time.perf_counter() - start

    return take


def measure_seconds(args: argparse.Namespace, data: dict[str, Tensor]) -> dict[str, list[float]]:
    """Return the seconds per step of each training setup in each round. The order rotates between rounds."""
    ways: dict[str, dict[str, Any]] = {name: {} for name in NAMES if name != 's'}
    if args.channels_last:
        ways['b channels_last'] = {'channels_last': True}
    if args.amp:
        ways[f'b {args.amp}'] = {'amp': args.amp}
    if args.amp and args.channels_last:
        ways[f'b {args.amp} channels_last'] = {'amp': args.amp, 'channels_last': True}
    if args.compile:
        ways['b compiled'] = {'amp': args.amp, 'compiled': ('net_g', 'net_t')}
    stock = StockSteps(args)
    steps = {'s': stock.take} | {
        way: timed(make_step(way[0], build(way[0], NETWORK_G, args.device), data, **options))
        for way, options in ways.items()
    }
    names = list(steps)
    seconds: dict[str, list[float]] = {name: [] for name in names}
    for index in range(args.rounds + 2):
        for name in names[index % len(names) :] + names[: index % len(names)]:
            taken = steps[name]()
            if index >= 2:  # skip the warm-up rounds
                seconds[name].append(taken)
    stock.finish()
    return seconds


def median_ratio(values: list[float], reference: list[float]) -> float:
    """Return the median of the per-round timing ratios, which is robust to fluctuations in machine speed."""
    return statistics.median(value / other for value, other in zip(values, reference, strict=True))


def main() -> None:
    """Run the benchmark, print a table, and optionally save the results as JSON."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_measurement(parser, rounds=15)
    parser.add_argument('--batch', type=positive, help='batch size (default: 2 on CPU, 32 on GPU)')
    parser.add_argument(
        '--lq-size',
        type=positive,
        default=32,
        help='height and width of the low-quality training patches in pixels (default: %(default)s)',
    )
    parser.add_argument(
        '--amp',
        choices=('bf16', 'fp16'),
        help='also benchmark DiscriminativeSpaceModel with automatic mixed precision, using the given dtype',
    )
    parser.add_argument(
        '--channels-last',
        action='store_true',
        help='also benchmark DiscriminativeSpaceModel with the channels-last memory format',
    )
    parser.add_argument(
        '--compile', action='store_true', help='also benchmark DiscriminativeSpaceModel with torch.compile'
    )
    parser.add_argument('--memory-of', choices=NAMES[1:], help=argparse.SUPPRESS)
    args = parser.parse_args()
    apply_patches()
    speedups.install()
    keep_freed_memory()
    args.batch = args.batch or (32 if args.device == 'cuda' else 2)
    torch.set_num_threads(args.threads)
    torch.backends.cudnn.benchmark = True  # as in both training loops
    if args.memory_of:
        print(peak_of_three_steps(args))
        return
    data = random_batch(args.batch, args.lq_size)
    difference = largest_difference(NETWORK_G, data, args.device)
    if difference > 1e-3:
        raise SystemExit(
            f'Loss mismatch between DiscriminativeSpaceModel and the baseline: relative difference {difference:.1e}.'
        )
    memory = measure_memory(args)
    seconds = measure_seconds(args, data)
    print(f'{"":22}{"seconds":>10}{"vs. s":>8}{"vs. a":>8}{"MiB":>9}')
    for name, values in seconds.items():
        peak = f'{memory[name]:9.0f}' if name in memory else ''
        ratios = ''.join(f'{median_ratio(values, seconds[reference]):8.3f}' for reference in 'sa')
        print(f'{name:22}{statistics.median(values):10.4f}{ratios}{peak}')
    figures = {
        'ratio_b_s': median_ratio(seconds['b'], seconds['s']),
        'ratio_b_a': median_ratio(seconds['b'], seconds['a']),
        'ratio_c_a': median_ratio(seconds['c'], seconds['a']),
        'ratio_b_d': median_ratio(seconds['b'], seconds['d']),
        'ratio_e_d': median_ratio(seconds['e'], seconds['d']),
        'ratio_p_b': median_ratio(seconds['p'], seconds['b']),
        'memory_p_b': memory['p'] / memory['b'],
        'memory_b_s': memory['b'] / memory['s'],
        'memory_b_d': memory['b'] / memory['d'],
    }
    print(', '.join(f'{name} {value:.3f}' for name, value in figures.items()))
    machine = f'{hardware(args.device)}, {args.threads} threads, torch {torch.__version__}'
    print(f'{machine}; batch {args.batch}, {args.rounds} rounds; random VGG19; c matches p within {difference:.0e}')
    if args.json:
        content = {**figures, 'seconds': seconds, 'peak_memory_mib': memory, 'hardware': machine, 'batch': args.batch}
        write_json(args.json, content)


if __name__ == '__main__':
    main()
