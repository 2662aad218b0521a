"""Check the losses in a fork's kind of environment: old versions, and the plugin without its dependencies.

The tests require the full installation. This script requires only the steps in docs/basicsr.md.
It trains and resumes each loss in plain PyTorch, and then runs BasicSR's training script with it.
"""

import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
import yaml

from dlvr_plugin import losses

LOSSES: list[dict[str, Any]] = [
    {'type': 'DiscriminativeSpaceLoss'},
    {'type': 'DiscriminativeSpaceLoss', 'train_t': True},
    {'type': 'LearnedPerceptualLoss'},
]


def gradient_of(loss: torch.nn.Module) -> torch.Tensor:
    """Return the gradient of a loss and the antialiasing terms on a fixed clip."""
    torch.manual_seed(0)
    target = torch.rand(1, 3, 3, 64, 64)
    output = (target + 0.1 * torch.randn_like(target)).requires_grad_()
    return torch.autograd.grad(
        loss(output, target) + losses.AntialiasingLoss(loss_weight=0.01)(output, target), output
    )[0]


def check_resuming(options: dict[str, Any]) -> None:
    """Exit unless a loss that has loaded another's state gives the same gradient."""
    arguments = {key: value for key, value in options.items() if key != 'type'}
    first, second = (getattr(losses, options['type'])(**arguments) for _ in range(2))
    gradient_of(first)
    second.load_state_dict(first.state_dict())
    if not torch.allclose(gradient_of(first), gradient_of(second), atol=1e-9):
        sys.exit(f'{options} gives another gradient after loading its state.')


def check_script(options: dict[str, Any], folder: Path) -> None:
    """Exit unless BasicSR's script trains with a loss, and saves the T of a loss that learns."""
    image = np.random.default_rng(0).integers(0, 256, (64, 64, 3), np.uint8)
    for name, pixels in (('gt', image), ('lq', image[::4, ::4])):
        (folder / name).mkdir()
        cv2.imwrite(str(folder / name / '0.png'), pixels)
    data = {'name': 'pairs', 'type': 'PairedImageDataset', 'dataroot_gt': 'gt', 'dataroot_lq': 'lq', 'gt_size': 64}
    data |= {'io_backend': {'type': 'disk'}, 'use_flip': False, 'use_hflip': False, 'use_rot': False}
    data |= {'num_worker_per_gpu': 0, 'batch_size_per_gpu': 1}
    train = {'optim_g': {'type': 'Adam', 'lr': 1e-4}, 'scheduler': {'type': 'MultiStepLR', 'milestones': [9]}}
    train |= {'ema_decay': 0.9}  # BasicSR 1.3.3 cannot save without an EMA
    train |= {'total_iter': 4, 'pixel_opt': {'type': 'L1Loss'}, 'perceptual_opt': options}
    opt = {'name': 'run', 'model_type': 'SRModel', 'scale': 4, 'num_gpu': 0, 'manual_seed': 0, 'path': {}}
    opt |= {'network_g': {'type': 'MSRResNet', 'num_feat': 8, 'num_block': 1}, 'datasets': {'train': data}}
    opt |= {'train': train, 'logger': {'print_freq': 1, 'save_checkpoint_freq': 4, 'use_tb_logger': False}}
    (folder / 'run.yml').write_text(yaml.safe_dump(opt), encoding='utf-8')
    program = 'from basicsr.train import train_pipeline; train_pipeline(".")'
    done = subprocess.run(
        [sys.executable, '-c', program, '-opt', 'run.yml'], cwd=folder, capture_output=True, text=True
    )
    if done.returncode or 'l_percep' not in done.stderr:
        sys.exit(f"BasicSR's script has not trained with {options}:\n{done.stderr}")
    saved = torch.load(folder / 'experiments/run/training_states/4.state').get('losses', {})
    if options != LOSSES[0] and [each['steps'] for each in saved.values()] != [4]:
        sys.exit(f'The training state lacks the T of {options}.')


if __name__ == '__main__':
    for each in LOSSES:
        check_resuming(each)
        with tempfile.TemporaryDirectory() as temporary:
            check_script(each, Path(temporary))
        print(f'PyTorch {torch.__version__}: {each} works.')
