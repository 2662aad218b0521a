"""A training script whose network compiles itself. A call with other sizes would make its graphs dynamic."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import torch
from basicsr.train import train_pipeline
from basicsr.utils.registry import ARCH_REGISTRY
from torch import Tensor, nn


def report_graph(graph: torch.fx.GraphModule, inputs: list[Any]) -> Callable[..., Any]:
    """Print the input shapes of a graph in the format of a score, so that they are compared. It needs no compiler."""
    print(f'\t # graph: {[tuple(each.shape) if torch.is_tensor(each) else "dynamic" for each in inputs]}', flush=True)
    return graph.forward


@ARCH_REGISTRY.register()
class CompiledNet(nn.Module):
    """Adds a learned residual to the upscaled input."""

    def __init__(self) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, 3, 3, 1, 1)

    @torch.compile(backend=report_graph)
    def forward(self, x: Tensor) -> Tensor:
        """Upscale frames by 4."""
        return nn.functional.interpolate(x + 0.1 * self.conv(x), scale_factor=4)


train_pipeline(str(Path.cwd()))
