"""Chooses the network size, batch size and iteration count of generated option files to fit a time budget."""

import gc
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import torch
from basicsr.utils import get_root_logger

from dlvr_plugin.core.choices import TrainingMethod
from dlvr_plugin.core.errors import InvalidValueError, UserError
from dlvr_plugin.core.system import has_usable_gpu, is_out_of_memory, name_device
from dlvr_plugin.options.yaml_reader import read_text
from dlvr_plugin.runs.pipelines.dry_run import measure_step, measure_validation
from dlvr_plugin.tools.scaffold.dataset_sections import FEWEST_VALIDATION_FRAMES, VALIDATION_FRAMES
from dlvr_plugin.tools.scaffold.finetune_files import Length
from dlvr_plugin.tools.scaffold.option_files import Size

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
_MOST_LOSS_ITERS = 15_000  # the longest measured run of the learned loss, which gained little after 3,000
_ENOUGH_TUNING_ITERS = 1000  # a shorter run spends its time on iterations instead of a larger batch
_SAVING_FRACTION = 0.05  # of the time budget, for starting and saving
_VALIDATION_FRACTIONS = 0.05, 0.1  # always reserved, and exceeded only by the shortest possible validation
_SECONDS = 3600
_OVER_BUDGET = 'which is longer than --hours'

Texts = Callable[[Size], Mapping[Path, str]]


class _Validation(NamedTuple):
    """The number of validation runs, their frames per clip, and their total duration."""

    runs: int
    frames: int
    seconds: float


def fit_hours(make_texts: Texts, hours: float, root: Path) -> Size:
    """Choose the network size, batch size and iteration count so that training fits in the time budget.

    This picks the largest generator that this machine can train for enough iterations. Any remaining time is used to
    increase the batch size, up to the memory limit, and then the number of iterations. ``hours`` covers both stages
    together, and the first two files of ``make_texts`` are benchmarked. ``root`` is the parent folder of
    ``experiments``. Nothing is written to it.

    Raises:
        UserError: The clips cannot be used for training.
    """
    device, machine = _device_name(), _machine_settings()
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
    _log_plan(found.pretrain_iters * 3 // 2, found.time)
    return found


def _measured(make_texts: Texts, size: Size, hours: float, root: Path) -> Size | None:
    """Benchmark ``size``, and return a copy with the iterations that fit in ``hours``, or None if out of memory."""
    texts = make_texts(size)

    def measure() -> float:
        first, second = (_measure(path, text, root) for path, text in list(texts.items())[:2])
        return first + second / 2  # the second stage has half as many iterations

    seconds = _unless_out_of_memory(measure)
    per_frame = seconds and _unless_out_of_memory(lambda: _measure_frame(texts, root))
    if seconds is None or per_frame is None:
        return None
    faster: dict[str, Any] = _SHORT_RUN_SETTINGS if _count_iterations(hours, seconds, 0) < _FEWEST_ITERS else {}
    size = replace(size, **faster)
    validation = _fit_validation(hours, 2 * per_frame, size.validations)  # both stages validate
    iters = _count_iterations(hours, seconds, validation.seconds)
    time = f'steps 1 and 2 take {_describe_duration(hours, iters * seconds + validation.seconds)}; '
    return replace(size, pretrain_iters=iters, time=time, validations=validation.runs, val_frames=validation.frames)


def fit_length(
    make_texts: Callable[[Length], Mapping[Path, str]], hours: float, root: Path, method: TrainingMethod | None = None
) -> Length:
    """Choose the batch, the validation and the number of fine-tuning iterations that fit in the time budget.

    With the paper's method, only the loss network is trained during the first half of these iterations. A ``method`` of
    None selects it for clips. The first file of ``make_texts`` is benchmarked. See ``fit_hours`` for ``root``.

    Raises:
        UserError: The clips cannot be used for training.
    """

    def measure(length: Length) -> float:
        return _measure(*next(iter(make_texts(length).items())), root)

    get_root_logger().info(f'Benchmarking training and validation on {_device_name()}.')
    full = Length(**_machine_settings())
    texts = make_texts(full)
    validation = _fit_validation(hours, _measure_frame(texts, root), full.validations)
    # Short samples are safe only if the recurrence is frozen.
    is_frozen = 'freeze_g' in read_text(next(iter(texts.values())), 'train').value['train']
    length = full._replace(batch_size=1, num_frame=3 if is_frozen else full.num_frame)
    try:
        seconds = measure(length)
    except Exception as error:  # some operators, such as the FFT, have no kernel for bfloat16
        if not full.precision or is_out_of_memory(error):
            raise
        get_root_logger().info(f'Using float32, because the step failed with bfloat16: {error}')
        length, full = length._replace(precision=''), full._replace(precision='')
        seconds = measure(length)
    for larger in (length._replace(batch_size=2), full):
        # On a GPU, a larger batch can take hardly any longer. On a CPU, a needless try could exhaust the memory.
        growth = larger.batch_size * larger.num_frame / (length.batch_size * length.num_frame)
        shortest, needed = seconds * (1 if has_usable_gpu() else growth / 2), None
        if _count_iterations(hours, shortest, validation.seconds) >= _ENOUGH_TUNING_ITERS:
            with suppress(UserError):  # a tiny dataset has too few samples for this batch
                needed = _unless_out_of_memory(partial(measure, larger))
        if not needed or _count_iterations(hours, needed, validation.seconds) < _ENOUGH_TUNING_ITERS:
            break
        length, seconds = larger, needed
    iters = _count_iterations(hours, seconds, validation.seconds)
    if method == 'learned-loss':
        iters = min(iters, _MOST_LOSS_ITERS)
    time = f'takes {_describe_duration(hours, iters * seconds + validation.seconds)}; '
    _log_plan(iters, f'the run {time}')
    return length._replace(
        alone=iters // 2, together=iters // 2, time=time, validations=validation.runs, val_frames=validation.frames
    )


def _unless_out_of_memory(measure: Callable[[], float]) -> float | None:
    try:
        return measure()
    except Exception as error:
        if not is_out_of_memory(error):
            raise
    gc.collect()  # the traceback held the tensors of the failed step
    torch.cuda.empty_cache()
    return None


def _measure(path: Path, text: str, root: Path) -> float:
    """Measure the training step time in seconds for an option file, skipping pretrained weights and validation."""
    document = read_text(text, str(path))
    del document.value['val'], document.value['datasets']['val']
    document.value['path'] = {}
    return measure_step(document, root)


def _measure_frame(texts: Mapping[Path, str], root: Path) -> float:
    """Measure the seconds that validation takes for one frame of every clip, using the test file."""
    path, text = [*texts.items()][-1]
    document = read_text(text, str(path))
    opt = document.value
    # Single images cannot be shortened, so they count as clips of the full length.
    frames = FEWEST_VALIDATION_FRAMES if opt['val']['skip_frames'] else VALIDATION_FRAMES
    opt['path'] = {}
    opt['datasets']['test'].update(max_frames=frames, padding='replicate')
    opt['val'].update(skip_frames=0, pbar=False)
    opt['val']['metrics'].get('lpips', {})['random_weights'] = True  # equally fast, and needs no download
    return measure_validation(document, root) / frames


def _fit_validation(hours: float, per_frame: float, runs: int) -> _Validation:
    """Reduce the number of validation runs, and then their length, until they fit in their part of the budget."""
    affordable = int(_VALIDATION_FRACTIONS[1] * _SECONDS * hours / per_frame)
    runs = next(n for n in (20, 10, 5, 2, 1) if n == 1 or n <= min(runs, affordable // VALIDATION_FRAMES))
    frames = min(max(affordable, FEWEST_VALIDATION_FRAMES), VALIDATION_FRAMES)
    return _Validation(runs, frames, runs * frames * per_frame)


def _count_iterations(hours: float, seconds: float, validation_seconds: float) -> int:
    """Return the number of iterations that fit in the time budget, rounded down to two significant digits."""
    budget = _SECONDS * hours
    training = (1 - _SAVING_FRACTION) * budget - max(validation_seconds, _VALIDATION_FRACTIONS[0] * budget)
    count = min(max(int(training / seconds), _LEAST_ITERS), _MOST_ITERS)
    digits = 10 ** (len(str(count)) - 2)
    return count // digits * digits


def _describe_duration(hours: float, seconds: float) -> str:
    needed = seconds / _SECONDS
    amount = f'{needed:.1f} hours' if needed >= 2 else f'{60 * needed:.1f} minutes'
    return f'about {amount} on this machine' + f', {_OVER_BUDGET} {hours:g}' * (needed > hours)


def _log_plan(iters: int, time: str) -> None:
    log = get_root_logger().warning if _OVER_BUDGET in time else get_root_logger().info
    log(f'With {iters:,} iterations and validation, {time.rstrip("; ")}.')


def _device_name() -> str:
    return name_device(torch.device('cuda' if has_usable_gpu() else 'cpu')).rstrip('.')


def _machine_settings() -> dict[str, Any]:
    """Return the settings for timing one GPU. With several, num_gpu: auto would use DataParallel, which rejects amp."""
    if not has_usable_gpu():
        return {}
    amp = '  amp: bf16  # mixed precision: faster, and uses less memory\n'
    return {'num_gpu': '1', 'precision': amp * torch.cuda.is_bf16_supported(including_emulation=False)}
