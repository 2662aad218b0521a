"""Deterministic weights and frames, and five-number tensor fingerprints for comparing network implementations.

The expected values in the tests were computed independently from the published layer tables, with the same inputs.
"""

import math

import torch
from torch import Tensor, nn


def formula(shape, k, dtype=torch.float64) -> Tensor:
    """Return values in [0, 1): the fractional part of 43758.5453 * sin(12.9898 * j + 78.233 * k) for element j."""
    j = torch.arange(math.prod(shape), dtype=torch.float64)
    numbers = 43758.5453 * torch.sin(12.9898 * j + 78.233 * k)
    return (numbers - numbers.floor()).reshape(shape).to(dtype)


def frames(*shape, seed=1000) -> Tensor:
    return formula(shape, seed, torch.float32)


def formula_weights(net: nn.Module) -> dict[str, Tensor]:
    """Return deterministic weights for a network, with k the 1-based index of each parameter in name order."""
    norms = {f'{name}.weight' for name, module in net.named_modules() if isinstance(module, nn.BatchNorm2d)}
    weights = {}
    for k, (name, parameter) in enumerate(sorted(net.named_parameters()), 1):
        numbers = 2 * formula(parameter.shape, k) - 1
        if parameter.dim() > 1:
            numbers *= math.sqrt(parameter.shape[0] / parameter.numel())
        else:
            numbers = 0.1 * numbers + (name in norms)
        weights[name] = numbers.float()
    return weights


def with_formula_weights(net: nn.Module) -> nn.Module:
    """Load the deterministic weights into a network and switch it to evaluation mode."""
    net.load_state_dict({**net.state_dict(), **formula_weights(net)})
    return net.eval()


def fingerprint(tensor: Tensor) -> list[float]:
    """Return the mean, the standard deviation, the first element, the element one third in, and the last element."""
    flat = tensor.detach().flatten()
    return [float(each) for each in (flat.mean(), flat.std(), flat[0], flat[len(flat) // 3], flat[-1])]


def assert_fingerprint(tensor: Tensor, shape, expected) -> None:
    assert tuple(tensor.shape) == tuple(shape)
    found = torch.tensor(fingerprint(tensor), dtype=torch.float64)
    torch.testing.assert_close(found, torch.tensor(expected, dtype=torch.float64), rtol=0, atol=1e-4)
