"""Training progress reporting for the terminal, the log file, TensorBoard and Weights & Biases."""

import datetime
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import torch
from basicsr.models.base_model import BaseModel
from basicsr.utils import get_root_logger
from basicsr.utils.dist_util import master_only
from tqdm import tqdm
from tqdm.contrib.logging import logging_redirect_tqdm

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.log import shows_next_steps
from dlvr_plugin.core.platforms import format_command, peak_memory
from dlvr_plugin.core.requirements import MISSING_WANDB

_FIRST_SECONDS = 20.0  # log the remaining time after this many seconds if no log line has shown it yet


class Progress:
    """Times the iterations, writes the training log, and shows a progress bar in a terminal.

    ``start_iter`` is the number of completed iterations. ``samples_per_iter`` counts the samples of all processes.
    """

    def __init__(self, opt: dict[str, Any], start_iter: int, samples_per_iter: int, tb_logger: Any) -> None:
        self._start_iter, self._samples_per_iter = start_iter, samples_per_iter
        self._name, self._total_iter, self._tb_logger = opt['name'], int(opt['train']['total_iter']), tb_logger
        self._is_first_process = opt['rank'] == 0
        self._bar = tqdm(
            total=self._total_iter,
            initial=start_iter,
            unit='iter',
            dynamic_ncols=True,
            disable=None if self._is_first_process else True,  # None disables the bar if there is no terminal
        )
        self._redirect = nullcontext() if self._bar.disable else logging_redirect_tqdm([get_root_logger()])
        self._num_iters, self._seconds, self._data_seconds = 0, 0.0, 0.0  # since the last log line
        self._run_iters, self._run_seconds, self._started = 0, 0.0, time.perf_counter()
        self._first_ended = self._started  # end of the first iteration, which may include compilation
        self._has_logged_eta = False

    def __enter__(self) -> 'Progress':
        self._redirect.__enter__()
        return self

    def __exit__(self, *error: Any) -> None:
        self._bar.close()
        self._redirect.__exit__(*error)

    def start_iteration(self) -> None:
        """Start timing an iteration."""
        self._iteration_started = time.perf_counter()

    @contextmanager
    def waiting_for_data(self) -> Iterator[None]:
        """Record the time spent in this context as data loading time."""
        started = time.perf_counter()
        yield
        self._data_seconds += time.perf_counter() - started

    def end_iteration(self) -> None:
        """Stop timing an iteration and advance the progress bar."""
        seconds = time.perf_counter() - self._iteration_started
        self._num_iters, self._seconds = self._num_iters + 1, self._seconds + seconds
        self._run_iters, self._run_seconds = self._run_iters + 1, self._run_seconds + seconds
        self._bar.update()
        if self._run_iters == 1:
            self._first_ended = time.perf_counter()
        elif not self._has_logged_eta and time.perf_counter() > self._first_ended + _FIRST_SECONDS:
            self._has_logged_eta = True
            done = self._start_iter + self._run_iters
            if self._is_first_process and done < self._total_iter:
                get_root_logger().info(f'{done} of {self._total_iter} iterations done, {self._left(done)} left.')

    def _left(self, current_iter: int) -> datetime.timedelta:
        """Estimate the remaining time from the average iteration time, excluding the first iteration."""
        num_iters = max(self._run_iters - 1, 1)
        started = self._first_ended if self._run_iters > 1 else self._started
        seconds = (time.perf_counter() - started) / num_iters * (self._total_iter - current_iter)
        return datetime.timedelta(seconds=int(seconds))

    def log(self, epoch: int, current_iter: int, learning_rates: Sequence[float], values: Mapping[str, float]) -> None:
        """Write a line to the training log, and write the values to TensorBoard.

        Epochs are counted from 0 and iterations from 1. ``learning_rates`` belong to the first optimizer's groups.
        """
        speed = self._samples_per_iter * self._num_iters / self._seconds
        if self._tb_logger is not None:
            for name, value in {'samples_s': speed, **values}.items():
                self._tb_logger.add_scalar(f'losses/{name}' if name.startswith('l_') else name, value, current_iter)
        if self._is_first_process:
            rates = ' '.join(f'{rate:.2e}' for rate in dict.fromkeys(learning_rates))
            get_root_logger().info(
                f'[{self._name}] epoch: {epoch}, iter:{current_iter:8,d}, lr: {rates} | '
                f'{" ".join(f"{name}: {format_value(name, value)}" for name, value in values.items())} | '
                f'{self._seconds / self._num_iters:.3f} s/iter (data {self._data_seconds / self._num_iters:.3f}), '
                f'{speed:.1f} samples/s, {self._left(current_iter)} left'
            )
            self._has_logged_eta = True
        self._num_iters, self._seconds, self._data_seconds = 0, 0.0, 0.0

    def summarize(self, model: BaseModel, opt: Mapping[str, Any]) -> None:
        """Log a final summary with the speed, peak memory, best metrics and checkpoint folder."""
        lines = [f'End of training at iteration {self._start_iter + self._run_iters}.']
        if self._run_iters:
            total = datetime.timedelta(seconds=int(time.perf_counter() - self._started))
            speed = self._run_seconds / self._run_iters
            lines.append(
                f'{self._run_iters} iterations in {total} (including validation and saving), {speed:.3f} s/iter, '
                f'{self._samples_per_iter / speed:.1f} samples/s'
            )
        if (peak := peak_memory()) is not None:
            lines.append(f'Peak process memory: {peak:.0f} MiB')
        if model.device.type == 'cuda':
            lines.append(f'Peak GPU memory: {torch.cuda.max_memory_allocated() / 2**20:.0f} MiB')
        for set_name, metrics in getattr(model, 'best_metric_results', {}).items():
            for name, best in metrics.items():
                lines.append(f'Best {name} on {set_name}: {best["val"]:.4f} at iteration {best["iter"]}')
        lines.append(f'Checkpoints: {opt["path"]["models"]}')
        if (network := Path(opt['path']['models'], 'net_g_latest.pth')).exists() and shows_next_steps():
            imports = [word for name in opt.get('imports') or () for word in ('--import', name)]
            lines.append(f'Next: dlvr restore VIDEO {format_command("--model", str(network), *imports)}')
        get_root_logger().info('\n\t'.join(lines))


def format_value(name: str, value: float) -> str:
    """Format a value for the log, with two decimals for accuracies and four significant digits otherwise.

    >>> format_value('t_acc_real', 0.9349)
    '0.93'
    >>> format_value('l_g_pix', 0.0042733)
    '0.004273'
    >>> format_value('l_g_relation', 4.27331e-07)
    '4.273e-07'
    """
    return f'{value:.2f}' if '_acc_' in name else f'{value:#.4g}'.rstrip('.')


def check_wandb(opt: Mapping[str, Any]) -> None:
    """Raise InvalidValueError if a run would log to Weights & Biases, and that package is missing."""
    logger = opt['logger']
    is_used = (logger.get('wandb') or {}).get('project') and logger.get('use_tb_logger') and 'debug' not in opt['name']
    if is_used and 'wandb' not in sys.modules and find_spec('wandb') is None:
        raise InvalidValueError(MISSING_WANDB)


@master_only
def init_wandb_logger(opt: dict[str, Any]) -> None:
    """Start a Weights & Biases run. This replaces BasicSR's function, which fails with current wandb versions.

    ``opt`` must contain ``logger.wandb.project``. The optional ``logger.wandb.resume_id`` resumes a wandb run.

    Raises:
        InvalidValueError: If wandb fails to start, for example because the user is not logged in.
    """
    import wandb

    options = opt['logger']['wandb']
    try:
        run = wandb.init(
            id=options.get('resume_id'),
            resume='allow' if options.get('resume_id') else None,
            name=opt['name'],
            config=opt,
            project=options['project'],
            sync_tensorboard=True,
        )
    except wandb.Error as error:
        raise InvalidValueError(
            f'logger.wandb: {error} Run "wandb login", set WANDB_MODE=offline, or set logger.wandb.project to ~.'
        ) from error
    get_root_logger().info(f'Using the wandb logger with id={run.id}; project={options["project"]}.')
