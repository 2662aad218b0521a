"""Independent implementations of the recipes' building blocks."""

import torch


def huber(a, b):
    distance = (a - b).abs()
    return torch.where(distance < 0.01, distance**2 / 2, 0.01 * (distance - 0.005))


def window_means(x, size):
    """Average over windows of ``size`` pixels around every ``size / 2``-th pixel."""
    half = size // 2
    rows, columns = ([slice(max(i - half, 0), i + half) for i in range(0, side, half)] for side in x.shape[-2:])
    return torch.stack([x[..., row, column].mean((-2, -1)) for row in rows for column in columns], -1)
