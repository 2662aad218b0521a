"""Compare the losses and a training step between a GPU and the CPU, and print a report for a bug report.

The learned loss requires only PyTorch. The training step requires the plugin's other dependencies too.
"""

import argparse
import os
import platform
import subprocess
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from importlib import metadata
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

import dlvr_plugin
from dlvr_plugin import LearnedPerceptualLoss

TOLERANCE = 0.02  # rounding flips a few activations, whereas known kernel bugs cause errors of 40% or more
_T = {'type': 'LossNetT', 'num_feat': [16, 16, 32, 32], 'num_feat_classifier': 16}
_ITERATIONS = 8  # half of them train only T


def call_loss(build: Callable[[], torch.nn.Module], shape: tuple[int, ...], device: str) -> list[Tensor]:
    """Return a loss, its gradient, and the gradient moment of a learning loss network T after one seeded call."""
    torch.manual_seed(0)
    criterion, target = build().to(device), torch.rand(shape)
    output = target.lerp(torch.rand(shape), 0.3).to(device).requires_grad_()
    loss = criterion(output, target.to(device))
    loss.backward()
    moments = [each for name, each in criterion.state_dict().items() if name.endswith('exp_avg')]
    return [each.detach().cpu() for each in (loss, output.grad, *moments)]


def _learned_loss(shape: tuple[int, ...], **arguments: Any) -> Callable[[str], list[Tensor]]:
    return partial(call_loss, partial(LearnedPerceptualLoss, **arguments), shape)


def _paper_loss(name: str, **arguments: Any) -> Callable[[str], list[Tensor]]:
    def build() -> torch.nn.Module:
        from dlvr_plugin import losses

        return getattr(losses, name)(**arguments)

    return partial(call_loss, build, (1, 4, 3, 48, 48))


def _write_run(folder: Path, num_gpu: int) -> Path:
    """Write a noise clip, and the option file that trains a tiny EDVR on it with the paper's method."""
    import cv2
    import numpy as np
    import yaml

    noise = cv2.GaussianBlur(np.random.default_rng(0).integers(256, size=(64, 80, 3), dtype=np.uint8), (0, 0), 1)
    (folder / 'clips/0').mkdir(parents=True)
    for index in range(8):
        cv2.imwrite(str(folder / f'clips/0/{index}.png'), noise[:, index : index + 64])
    data = {'name': 'noise', 'type': 'ClipDataset', 'dataroot_gt': str(folder / 'clips'), 'degradation': 'BI'}
    data |= {'num_frame': 3, 'gt_size': 48, 'batch_size_per_gpu': 2, 'num_worker_per_gpu': 0}
    network = {'num_feat': 16, 'num_frame': 3, 'deformable_groups': 2, 'num_extract_block': 1}
    train = {f'optim_{letter}': {'type': 'Adam', 'lr': 1e-4, 'eps': 1e-5} for letter in 'gt'}
    train |= {'scheduler': {'type': 'MultiStepLR', 'milestones': [2], 'gamma': 0.5}}
    train |= {'init_t_iters': _ITERATIONS // 2, 'total_iter': _ITERATIONS, 'discriminative_opt': {'random_shift': 8}}
    opt = {'name': 'check', 'model_type': 'DiscriminativeSpaceModel', 'host_model': 'EDVRModel', 'scale': 4}
    opt |= {'num_gpu': num_gpu, 'manual_seed': 0, 'datasets': {'train': data | {'io_backend': {'type': 'disk'}}}}
    opt |= {'network_g': {'type': 'EDVR', **network, 'num_reconstruct_block': 1}, 'network_t': _T, 'path': {}}
    opt |= {'train': train, 'logger': {'print_freq': 100, 'save_checkpoint_freq': 100, 'use_tb_logger': False}}
    (file := folder / 'check.yml').write_text(yaml.safe_dump(opt), encoding='utf-8')
    return file


def train_briefly(device: str) -> list[Tensor]:
    """Return Adam's gradient averages of the generator and of T, after a few iterations of ``dlvr train``."""
    with tempfile.TemporaryDirectory() as folder:
        command = [
            sys.executable,
            '-m',
            'dlvr_plugin.train',
            '-opt',
            str(_write_run(Path(folder), int(device != 'cpu'))),
        ]
        variables = os.environ | {'DLVR_ROOT': folder, 'NVIDIA_TF32_OVERRIDE': '0'}
        done = subprocess.run(command, env=variables, capture_output=True, text=True, errors='replace')
        if done.returncode:
            raise RuntimeError('\n'.join(done.stderr.splitlines()[-15:]))
        file = Path(folder, f'experiments/check/training_states/{_ITERATIONS}.state')
        optimizers = torch.load(file, map_location='cpu', weights_only=True)['optimizers']
    return [torch.cat([state['exp_avg'].flatten() for state in each['state'].values()]) for each in optimizers]


LOSSES: dict[str, Callable[[str], list[Tensor]]] = {
    'Huber loss': _paper_loss('HuberLoss'),
    'content loss': _paper_loss('ContentMatchingLoss'),
    'relation loss': _paper_loss('RelationMatchingLoss'),
    'both, with train_t': _paper_loss('DiscriminativeSpaceLoss', train_t=True),
    'learned loss, images': _learned_loss((2, 3, 64, 64)),
    'learned loss, clips': _learned_loss((1, 4, 3, 48, 48)),
    'excess_weight': _learned_loss((2, 3, 64, 64), excess_weight=20.0),
    'texture recipe': _learned_loss((1, 4, 3, 48, 48), recipe='texture'),
    'pointwise recipe': _learned_loss((2, 3, 64, 64), recipe='pointwise'),
}


def check(device: str, cases: dict[str, Callable[[str], list[Tensor]]] = LOSSES) -> bool:
    """Print the largest relative error of each case, and return True if all are within the tolerance."""
    torch.backends.cudnn.allow_tf32 = False  # harmless in training, but it changes the pixel gradient by about 30%
    passed = []
    for name, run in cases.items():
        try:
            pairs = zip(run(device), run('cpu'), strict=True)
            errors = [(found - expected).norm() / expected.norm() for found, expected in pairs]
            result = f'relative error {(error := torch.stack(errors).max().item()):.1e}'
            passed.append(error <= TOLERANCE)
        except ImportError as missing:
            print(f'{name:22}skipped, because {missing.name} is not installed')
            continue
        except RuntimeError as failure:  # the report continues
            result = str(failure)
            passed.append(False)
        print(f'{name:22}{"passed" if passed[-1] else "FAILED"}, {result}')
    return all(passed)


def describe_machine() -> str:
    """Return the GPU, the driver and the versions. It has no paths or host names."""
    versions = {each.name.lower(): each.version for each in metadata.distributions() if each.name}
    packages = (f'{name} {versions.get(name, "not installed")}' for name in ('torchvision', 'triton', 'basicsr'))
    lines = [f'dlvr_plugin {dlvr_plugin.__version__}, Python {platform.python_version()}, {platform.platform()}']
    lines.append(', '.join((f'torch {torch.__version__}', *packages)))
    if torch.cuda.is_available():
        query = ['nvidia-smi', '--query-gpu=driver_version', '--format=csv,noheader', '--id=0']
        try:
            driver = subprocess.run(query, capture_output=True, text=True).stdout.strip()
        except OSError:
            driver = 'unknown'
        cuda = f'CUDA {torch.version.cuda}, cuDNN {torch.backends.cudnn.version()}'
        lines.append(f'{torch.cuda.get_device_name()}, driver {driver}, {cuda}')
    return '\n'.join(lines)


if __name__ == '__main__':
    argparse.ArgumentParser(description=__doc__).parse_args()
    print(describe_machine())
    if not (torch.cuda.is_available() or torch.backends.mps.is_available()):
        sys.exit(f'PyTorch {torch.__version__} finds no GPU, so nothing was checked. Check the driver and the build.')
    can_train = torch.cuda.is_available() and find_spec('basicsr')
    if not can_train:
        print('The training step is not checked, because it requires an NVIDIA GPU and BasicSR.')
    cases = LOSSES | ({'training step': train_briefly} if can_train else {})
    if not check('cuda' if torch.cuda.is_available() else 'mps', cases):
        sys.exit(f'The GPU differs from the CPU with PyTorch {torch.__version__}. Try another version before training.')
