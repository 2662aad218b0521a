"""Compare the value and the gradient of LearnedPerceptualLoss between a GPU and the CPU. Only PyTorch is required."""

import argparse
import sys
from typing import Any

import torch
from torch import Tensor

from dlvr_plugin import LearnedPerceptualLoss

CASES: dict[str, tuple[dict[str, Any], tuple[int, ...]]] = {  # the arguments of the loss, and the shape of the input
    'images': ({}, (2, 3, 64, 64)),
    'clips': ({}, (1, 4, 3, 48, 48)),
    'excess_weight': ({'excess_weight': 20.0}, (2, 3, 64, 64)),
    'texture recipe': ({'recipe': 'texture'}, (1, 4, 3, 48, 48)),
    'pointwise recipe': ({'recipe': 'pointwise'}, (2, 3, 64, 64)),
}
TOLERANCE = 0.02  # rounding flips a few activations, whereas known kernel bugs cause errors of 40% or more


def take_step(case: str, device: str) -> list[Tensor]:
    """Return the loss, its gradient, and the gradient moment of the loss network T after one seeded call."""
    arguments, shape = CASES[case]
    torch.manual_seed(0)
    criterion, target = LearnedPerceptualLoss(**arguments), torch.rand(shape)
    output = target.lerp(torch.rand(shape), 0.3).to(device).requires_grad_()
    loss = criterion(output, target.to(device))
    loss.backward()
    return [each.detach().cpu() for each in (loss, output.grad, criterion.state_dict()['exp_avg'])]


def check(device: str) -> bool:
    """Print the largest relative error of each case, and return True if all are within the tolerance."""
    torch.backends.cudnn.allow_tf32 = False  # harmless in training, but it changes the pixel gradient by about 30%
    passed = []
    for case in CASES:
        pairs = zip(take_step(case, device), take_step(case, 'cpu'), strict=True)
        error = torch.stack([(found - expected).norm() / expected.norm() for found, expected in pairs]).max().item()
        passed.append(error <= TOLERANCE)
        print(f'{case:18}{"passed" if passed[-1] else "FAILED"}, relative error {error:.1e}')
    return all(passed)


if __name__ == '__main__':
    argparse.ArgumentParser(description=__doc__).parse_args()
    if not (torch.cuda.is_available() or torch.backends.mps.is_available()):
        sys.exit(f'PyTorch {torch.__version__} finds no GPU, so nothing was checked. Check the driver and the build.')
    if not check('cuda' if torch.cuda.is_available() else 'mps'):
        sys.exit(f'The GPU differs from the CPU with PyTorch {torch.__version__}. Try another version before training.')
