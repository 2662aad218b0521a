"""Chooses the network size, batch size and iteration count of generated option files to fit a time budget."""

import gc
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.system import is_out_of_memory, name_device
from dlvr_plugin.options.yaml_reader import read_text
from dlvr_plugin.training.dry_run import measure_step
from dlvr_plugin.training.scaffold.finetune_files import Length
from dlvr_plugin.training.scaffold.option_files import Size

# Ordered from largest to smallest.
_SIZES = (
    Size(),
    Size(
        'a small EDVR, chosen to fit the time budget',
        num_feat=32,
        num_extract_block=3,
        num_reconstruct_block=5,
    ),
    Size('a tiny EDVR, for a short time budget', num_feat=16, num_extract_block=2, num_reconstruct_block=3),
)
_FEWEST_ITERS = 10_000  # a larger generator pays off only with at least this many pretraining iterations
_MOST_ITERS, _LEAST_ITERS = 600_000, 100
_LARGEST_BATCH = 32
# Settings for short runs. After 500 iterations on the demo clips, they reached 23.6 dB, versus 23.3 dB by default.
_SHORT_RUN_SETTINGS = {'lr': '1e-3', 'ema_decay': '0.99', 'space_lr': '1e-4', 'validations': 5}
_TRAINING_FRACTION = 0.9  # the rest of the time budget is reserved for validation and saving
_SECONDS = 3600

Texts = Callable[[Size], Mapping[Path, str]]


def fit_hours(make_texts: Texts, hours: float, root: Path) -> Size:
    """Choose the network size, batch size and iteration count so that training fits in the time budget.

    This picks the largest generator that this machine can train for enough iterations. Any remaining time is used to
    increase the batch size, up to the memory limit, and then the number of iterations.

    Args:
        make_texts: Function that generates the option files for a ``Size``. The first two files are benchmarked.
        hours: The time budget for both stages together.
        root: The parent folder of ``experiments``. Nothing is written to it.

    Raises:
        UserError: The clips cannot be used for training.
    """
    device = name_device(torch.device('cuda' if torch.cuda.is_available() else 'cpu'))
    precision = '  amp: bf16  # mixed precision: faster, and uses less memory\n' if _has_bf16() else ''
    # amp does not work with DataParallel, which num_gpu: auto would use on a machine with several GPUs.
    machine: dict[str, Any] = {'precision': precision, 'num_gpu': '1' if torch.cuda.is_available() else 'auto'}
    found: Size | None = None
    for size in _SIZES:
        get_root_logger().info(f'Benchmarking a network with {size.num_feat} feature channels on {device}.')
        found = _measured(make_texts, replace(size, **machine), hours, root) or found
        if found is not None and found.pretrain_iters >= _FEWEST_ITERS:
            break
    for batch_size in (2, 1):
        found = found or _measured(make_texts, replace(_SIZES[-1], batch_size=batch_size, **machine), hours, root)
    if found is None:
        raise InvalidValueError(
            f'--hours: even the smallest network with a batch size of 1 runs out of memory on {device}. Close other '
            'programs to free memory, or omit --hours and reduce gt_size in the option files.'
        )
    while found.pretrain_iters >= 2 * Size().pretrain_iters and found.batch_size < _LARGEST_BATCH:
        larger = _measured(make_texts, replace(found, batch_size=2 * found.batch_size), hours, root)
        if larger is None or larger.pretrain_iters < Size().pretrain_iters:
            break
        found = larger
    return found


def _measured(make_texts: Texts, size: Size, hours: float, root: Path) -> Size | None:
    """Benchmark a training configuration and compute how many iterations fit in the time budget.

    Returns:
        A copy of ``size`` with the iteration count set, or None if the benchmark runs out of memory.
    """
    seconds = []
    for path, text in list(make_texts(size).items())[:2]:
        try:
            seconds.append(_measure(path, text, root))
        except Exception as error:
            if not is_out_of_memory(error):
                raise
            break
    if len(seconds) < 2:
        gc.collect()  # the traceback held the tensors of the failed step
        torch.cuda.empty_cache()
        return None
    iters = _count_iterations(hours, seconds[0] + seconds[1] / 2)  # the second stage has half as many iterations
    faster: dict[str, Any] = _SHORT_RUN_SETTINGS if iters < _FEWEST_ITERS else {}
    longer = 'longer than ' if iters == _LEAST_ITERS else ''
    return replace(size, pretrain_iters=iters, time=f'steps 1 and 2 take {longer}{_format_hours(hours)}; ', **faster)


def fit_length(make_texts: Callable[[Length], Mapping[Path, str]], hours: float, root: Path) -> Length:
    """Choose the number of fine-tuning iterations that fit in the time budget.

    Only the loss network is trained during the first half of these iterations.

    Args:
        make_texts: Function that generates the option files for a ``Length``. The first file is benchmarked.
        hours: The time budget.
        root: The parent folder of ``experiments``. Nothing is written to it.

    Raises:
        UserError: The clips cannot be used for training.
    """
    path, text = next(iter(make_texts(Length()).items()))
    half = _count_iterations(hours, _measure(path, text, root)) // 2
    return Length(half, half, f'takes {_format_hours(hours)}; ')


def _measure(path: Path, text: str, root: Path) -> float:
    """Measure the training step time in seconds for an option file, skipping pretrained weights and validation."""
    document = read_text(text, str(path))
    del document.value['val'], document.value['datasets']['val']
    document.value['path'] = {}
    return measure_step(document, root)


def _count_iterations(hours: float, seconds: float) -> int:
    """Return the number of iterations that fit in the time budget, rounded down to two significant digits."""
    count = min(max(int(_TRAINING_FRACTION * _SECONDS * hours / seconds), _LEAST_ITERS), _MOST_ITERS)
    digits = 10 ** (len(str(count)) - 2)
    return count // digits * digits


def _format_hours(hours: float) -> str:
    return f'{hours:g} {"hour" if hours == 1 else "hours"} on this machine'


def _has_bf16() -> bool:
    return torch.cuda.is_available() and torch.cuda.is_bf16_supported(including_emulation=False)
