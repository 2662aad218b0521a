"""Rebuild the bundled loss network T, by continuing the paper's alternating training with two generators.

A generator that is fine-tuned against a frozen T finds the patterns that T overlooks, such as a grid. T therefore
learns here against BasicVSR and the small EDVR at once, with the shift and the flips of the frozen losses. Both
generators learn ten times as fast as T, and restart from their pixel-loss weights in every second round.

START is the T of the run edvr-s-replication. The command downloads the data, and writes T's EMA weights after each
round to experiments/NAME/ROUND.safetensors. Run it again to resume.
"""

import argparse
import json
import random
import sys
from pathlib import Path

import torch
import yaml
from basicsr.archs import build_network
from basicsr.data import build_dataset
from basicvsr_data import prepare_training
from safetensors.torch import save
from torch import Tensor

from dlvr_plugin.basicsr_integration import apply_patches
from dlvr_plugin.basicsr_integration.patches import speedups
from dlvr_plugin.core.command import exit_code_of
from dlvr_plugin.core.filesystem.files import make_folder, write_atomic
from dlvr_plugin.core.progress_bar import progress_bar
from dlvr_plugin.losses import DiscriminativeSpaceLoss, HuberLoss
from dlvr_plugin.weights.checkpoint import load_weights, read_checkpoint, write_checkpoint
from dlvr_plugin.weights.description import DESCRIPTION, describe_network

sys.path.insert(0, str(Path(__file__).with_name('edvr_s')))
from paper_losses import prepare_data

# isort: split
from clean_photos import HOST  # the imports above have added their folder to the path
from flags import enter_checkout, existing_file, positive

_STEPS, _BATCH, _SIZE, _SHIFT = 500, 4, 64, 8  # a round's updates of T, and their samples
_EDVR_PERIOD = 5  # START has already learned against the small EDVR, whose steps are also slower
_EMA_DECAY = 0.998


class Generator:
    """The generator of an option file in options/published, with its dataset and its optimizer."""

    def __init__(self, file: str) -> None:
        opt = yaml.safe_load(Path('options/published', file).read_bytes())
        self.dataset = build_dataset({**opt['datasets']['train'], 'gt_size': _SIZE, 'phase': 'train', 'scale': 4})
        self.net = build_network(opt['network_g']).to(memory_format=torch.channels_last)
        load_weights(self.net, opt['path']['pretrain_network_g'])
        trained = [each for each in self.net.parameters() if each.requires_grad]
        self.optimizer = torch.optim.Adam(trained, 1e-4, (0.9, 0.99))

    def step(self, matching: DiscriminativeSpaceLoss) -> None:
        """Update the generator and T on one batch."""
        batch = torch.utils.data.default_collate([random.choice(self.dataset) for _ in range(_BATCH)])
        output = self.net(batch['lq'])
        self.optimizer.zero_grad()
        (matching(output, batch['gt']) + HuberLoss()(output, batch['gt'])).backward()
        self.optimizer.step()


def pack(weights: dict[str, Tensor]) -> bytes:
    """Return a safetensors file of T, with its kernels in float16."""
    description = describe_network({'name': 'bundled_t', 'scale': 4, 'network_t': {'type': 'LossNetT'}}, 'net_t')
    weights = {name: value.half() if value.dim() > 1 else value for name, value in weights.items()}
    return save(weights, {DESCRIPTION: json.dumps(description)})


def run_round(number: int, folder: Path, args: argparse.Namespace) -> None:
    """Continue from the state of the previous round, and write this round's T and state."""
    random.seed(number)
    torch.manual_seed(number)
    generators = [Generator(f'train_{name}_mixed_losses.yml') for name in ('BasicVSR', 'EDVR_S')]
    settings = {'random_shift': _SHIFT, 'bn_statistics': 'per_sequence', 'lr': args.lr}
    matching = DiscriminativeSpaceLoss(path=str(args.start), train_t=True, **settings)
    average = {name: value.clone() for name, value in matching.net_t.state_dict().items()}
    parts = [matching, *(part for each in generators for part in (each.net, each.optimizer))]
    if number > 1:
        state = read_checkpoint(folder / f'{number - 1}.state')
        average = state['average']
        for part, saved in zip(parts[:1] if number % 2 else parts, state['parts'], strict=False):
            part.load_state_dict(saved)
    for step in progress_bar(range(_STEPS), desc=f'Round {number}'):
        generators[step % _EDVR_PERIOD == 0].step(matching)
        for name, value in matching.net_t.state_dict().items():
            if value.is_floating_point():
                average[name].lerp_(value, 1 - _EMA_DECAY)
    write_atomic(folder / f'{number}.safetensors', pack(average))
    write_checkpoint(folder / f'{number}.state', {'average': average, 'parts': [each.state_dict() for each in parts]})


def rebuild(args: argparse.Namespace) -> None:
    """Run all rounds that are not finished."""
    apply_patches()
    speedups.install()
    prepare_training(args.mirror)
    prepare_data(args.mirror)
    make_folder(folder := Path('experiments', args.name))
    for number in range(1, args.rounds + 1):
        if not (folder / f'{number}.state').exists():
            run_round(number, folder, args)
            print(f'Wrote {folder / f"{number}.safetensors"}.', flush=True)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('start', type=existing_file, metavar='START', help='checkpoint of T')
    parser.add_argument('--name', default='train_t', help='name of the experiment (default: %(default)s)')
    parser.add_argument('--rounds', type=positive, default=12, help='number of rounds (default: %(default)s)')
    parser.add_argument('--lr', type=float, default=1e-5, help="T's learning rate (default: %(default)s)")
    parser.add_argument('--mirror', default=HOST, metavar='URL', help=f'host with the same paths as {HOST}')
    arguments = parser.parse_args()
    enter_checkout(argparse.Namespace(device=None))
    sys.exit(exit_code_of(lambda: rebuild(arguments)))
