"""Trains a generator with a pixel loss, for a number of iterations or for an amount of CPU time."""

import copy
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal

import numpy as np
import torch
from basicsr.archs import build_network
from basicsr.losses.basic_loss import charbonnier_loss
from residual_ovd import drop_copying_gradients, first_step, initialize_residual, reset_copying
from short_training import initialize, initialize_matching, load_widening, make_slim, offset_loss, recorded_offsets
from torch import Tensor, nn
from torch.utils.data import default_collate
from training_windows import CENTER, Task, TrainingWindows

from dlvr_plugin.archs import edvr_parts
from dlvr_plugin.archs.layers import convert_to_channels_last
from dlvr_plugin.core.errors import CheckpointError, UserError
from dlvr_plugin.ops.muon import Muon
from dlvr_plugin.weights.checkpoint import read_checkpoint, read_weights, write_checkpoint

_WARMUP = 40  # iterations


@dataclass(frozen=True, kw_only=True)
class Run:
    """One entry of runs.yml.

    Attributes:
        task: Super-resolution (x4) or deblurring.
        network: The generator, like ``network_g`` in an option file.
        slim: Whether to train the slim form of EDVR (see ``make_slim``).
        matching: Whether to initialize EDVR's alignment with ``initialize_matching``.
        residual: Whether OVD learns only a correction of the center frame (see residual_ovd.py).
        stateless: Whether a residual OVD trains only on the center frame, which allows five times as many scenes.
        bfloat16: Whether the convolutions run in bfloat16. This is faster only on a GPU or on a CPU with AMX.
        start: The run whose weights this run continues.
        iterations: The length of a reproducible run.
        cpu_minutes: The length of a pilot, including data generation but not validation.
        optimizer: SOAP requires the package pytorch_optimizer.
        rates: Learning rates at evenly spaced points from the start to the end, which are interpolated linearly.
        batch: Windows per iteration.
        size: Height and width of the ground truth in pixels.
        typical_speed: Median speed of the virtual camera, in pixels per frame.
        offset_weight: Weight of the loss that pulls EDVR's offsets toward the known motion.
        seed: Seed of the weights and the samples. Each stage needs its own.
    """

    task: Task
    network: dict[str, Any]
    slim: bool = False
    matching: bool = False
    residual: bool = False
    stateless: bool = False
    bfloat16: bool = False
    start: str | None = None
    iterations: int = 0
    cpu_minutes: float = 0
    optimizer: Literal['Adam', 'Muon', 'SOAP']
    rates: list[float]
    batch: int
    size: int
    typical_speed: float
    offset_weight: float = 0
    seed: int = 0

    def __post_init__(self) -> None:
        if self.stateless and not self.residual:
            raise UserError('stateless: true skips the blending, which only a residual OVD disables. Set residual too.')


def build_generator(run: Run, weights: Path | None) -> nn.Module:
    """Return the generator of a run, with the given or with initial weights."""
    torch.manual_seed(run.seed)
    net = build_network(run.network)
    if run.slim:
        make_slim(net)
    initialize(net)
    if run.matching:
        initialize_matching(net)
    if run.residual:
        initialize_residual(net)
    if weights:
        load_widening(net, read_weights(weights))
    convert_to_channels_last(net)
    return net


def _as_matrix(tensor: Tensor) -> Tensor:
    """Return one row per filter. For channels-last weights, this is a view."""
    return tensor.permute(0, 2, 3, 1).flatten(1) if tensor.ndim == 4 else tensor


def _build_optimizer(name: str, matrices: list[Tensor]) -> torch.optim.Optimizer:
    if name != 'SOAP':
        return Muon(matrices, lr=0) if name == 'Muon' else torch.optim.Adam(matrices, betas=(0.9, 0.99))
    try:
        from pytorch_optimizer import SOAP
    except ModuleNotFoundError as error:
        raise UserError('This run uses the SOAP optimizer. Run: pip install pytorch_optimizer') from error
    return SOAP(matrices, betas=(0.9, 0.99), precondition_frequency=25, max_precondition_dim=600, eps=1e-12)


class PixelTraining:
    """The state of a run. ``averaged`` is the generator with the EMA weights."""

    def __init__(self, run: Run, data: Path, start: Path | None, device: str) -> None:
        self.run, self.device = run, device
        self.windows = TrainingWindows(data, run.task, run.size, run.typical_speed)
        self.net = build_generator(run, start).to(device)
        self.averaged = copy.deepcopy(self.net).eval()
        # As matrices, the kernels are preconditioned over their input channels and positions together.
        self.matrices = [_as_matrix(each.detach()) for each in self.net.parameters()]
        self.optimizer = _build_optimizer(run.optimizer, self.matrices)
        self.iteration, self.cpu_minutes = 0, 0.0

    @property
    def progress(self) -> float:
        """The finished fraction of the run."""
        return self.iteration / self.run.iterations if self.run.iterations else self.cpu_minutes / self.run.cpu_minutes

    def step(self) -> tuple[float, float]:
        """Train on one batch, and return the pixel loss and the offset loss."""
        run, started = self.run, time.process_time()
        rng = np.random.default_rng([run.seed, self.iteration])
        batch = default_collate([self.windows.sample(rng) for _ in range(run.batch)])
        lq, gt, flow = (batch[key].to(self.device) for key in ('lq', 'gt', 'flow'))
        with recorded_offsets(self.net) as offsets, torch.autocast(self.device, torch.bfloat16, enabled=run.bfloat16):
            output = self._forward(lq).float()
        pixel = charbonnier_loss(output, gt if output.ndim == 5 else gt[:, CENTER], eps=1e-4)
        offset = offset_loss(offsets, flow)
        self.net.zero_grad()
        (pixel + run.offset_weight * offset).backward()
        self._update()
        self.cpu_minutes += (time.process_time() - started) / 60
        return pixel.item(), offset.item()

    def _forward(self, lq: Tensor) -> Tensor:
        if self.run.network['type'] == 'EDVR':
            return edvr_parts.forward(self.net, lq)
        return first_step(self.net, lq) if self.run.stateless else self.net(lq)

    @torch.no_grad()
    def _update(self) -> None:
        rate = float(np.interp(self.progress, np.linspace(0, 1, len(self.run.rates)), self.run.rates))
        self.iteration += 1
        self.optimizer.param_groups[0]['lr'] = rate * min(self.iteration / _WARMUP, 1)
        if self.run.residual:
            drop_copying_gradients(self.net)
        nn.utils.clip_grad_norm_(self.net.parameters(), 0.2, error_if_nonfinite=True)
        for matrix, parameter in zip(self.matrices, self.net.parameters(), strict=True):
            matrix.grad = None if parameter.grad is None else _as_matrix(parameter.grad)
        self.optimizer.step()
        if self.run.residual:
            reset_copying(self.net)
        for mean, parameter in zip(self.averaged.parameters(), self.net.parameters(), strict=True):
            mean.lerp_(parameter, min(30 / self.iteration, 1))  # averages about the last 3% of the iterations

    def save(self, path: Path) -> None:
        """Write everything that ``resume`` needs."""
        state = {name: getattr(self, name).state_dict() for name in ('net', 'averaged', 'optimizer')}
        write_checkpoint(path, {**state, 'run': asdict(self.run), 'position': [self.iteration, self.cpu_minutes]})

    def resume(self, path: Path) -> None:
        """Continue from a saved state. Raise CheckpointError if the run's settings have changed since."""
        state = read_checkpoint(path)
        if changed := [key for key, value in asdict(self.run).items() if state['run'].get(key, False) != value]:
            raise CheckpointError(f'{path} was saved with other settings ({", ".join(changed)}). Move its folder.')
        for name in ('net', 'averaged', 'optimizer'):
            getattr(self, name).load_state_dict(state[name])
        self.iteration, self.cpu_minutes = state['position']
