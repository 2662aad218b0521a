"""Choose networks, batches and iterations of new option files for the hours that a machine has."""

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

# From the largest on.
_SIZES = (
    Size(),
    Size(
        'a small EDVR, which learns enough in the time',
        num_feat=32,
        num_extract_block=3,
        num_reconstruct_block=5,
    ),
    Size('a tiny EDVR, for little time', num_feat=16, num_extract_block=2, num_reconstruct_block=3),
)
_FEWEST_ITERS = 10_000  # with a pixel loss, for which a larger generator is worth it
_MOST_ITERS, _LEAST_ITERS = 600_000, 100
_LARGEST_BATCH = 32
# With fewer. After 500 iterations on the demo's clips they gave 23.6 dB, the usual ones 23.3.
_FOR_LITTLE_TIME = {'lr': '1e-3', 'ema_decay': '0.99', 'space_lr': '1e-4', 'validations': 5}
_SHARE = 0.9  # of the hours; validation and saving take the rest
_SECONDS = 3600

Texts = Callable[[Size], Mapping[Path, str]]


def fit_hours(make_texts: Texts, hours: float, root: Path) -> Size:
    """Return the size with which pretraining and training in the discriminative space take some hours here.

    The largest generator that has iterations enough is taken. Where time is left, batches grow as far as the memory
    goes, then the iterations.

    Args:
        make_texts: Makes option files of a size; the first two are measured.
        hours: For both together.
        root: Folder of ``experiments``; nothing is written there.

    Raises:
        UserError: The clips cannot be trained on.
    """
    device = name_device(torch.device('cuda' if torch.cuda.is_available() else 'cpu'))
    precision = '  amp: bf16  # faster, and takes less memory\n' if _has_bf16() else ''
    # amp does not work with DataParallel, which num_gpu: auto would use on a machine with several GPUs.
    machine: dict[str, Any] = {'precision': precision, 'num_gpu': '1' if torch.cuda.is_available() else 'auto'}
    found: Size | None = None
    for size in _SIZES:
        get_root_logger().info(f'Measuring a network with {size.num_feat} features on {device}.')
        found = _measured(make_texts, replace(size, **machine), hours, root) or found
        if found is not None and found.pretrain_iters >= _FEWEST_ITERS:
            break
    for batch_size in (2, 1):
        found = found or _measured(make_texts, replace(_SIZES[-1], batch_size=batch_size, **machine), hours, root)
    if found is None:
        raise InvalidValueError(
            f'--hours: even the smallest network with a batch size of 1 runs out of memory on {device}. Close other '
            'programs that use it, or omit --hours and lower gt_size in the option files.'
        )
    while found.pretrain_iters >= 2 * Size().pretrain_iters and found.batch_size < _LARGEST_BATCH:
        larger = _measured(make_texts, replace(found, batch_size=2 * found.batch_size), hours, root)
        if larger is None or larger.pretrain_iters < Size().pretrain_iters:
            break
        found = larger
    return found


def _measured(make_texts: Texts, size: Size, hours: float, root: Path) -> Size | None:
    """Return a size with the iterations that there is time for; None where the memory does not hold it."""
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
    iters = _count(hours, seconds[0] + seconds[1] / 2)  # half as many follow in the discriminative space
    faster: dict[str, Any] = _FOR_LITTLE_TIME if iters < _FEWEST_ITERS else {}
    longer = 'longer than ' if iters == _LEAST_ITERS else ''
    return replace(size, pretrain_iters=iters, time=f'steps 1 and 2 take {longer}{_say(hours)}; ', **faster)


def fit_length(make_texts: Callable[[Length], Mapping[Path, str]], hours: float, root: Path) -> Length:
    """Return how long a trained network can learn on in some hours here: T alone for half of the iterations.

    Args:
        make_texts: Makes the option files; the first is measured.
        hours: For the training.
        root: As for ``fit_hours``, as the errors are.
    """
    path, text = next(iter(make_texts(Length()).items()))
    half = _count(hours, _measure(path, text, root)) // 2
    return Length(half, half, f'it takes {_say(hours)}; ')


def _measure(path: Path, text: str, root: Path) -> float:
    """Return the seconds of a step of an option file, of which neither weights nor validation sets are needed."""
    document = read_text(text, str(path))
    del document.value['val'], document.value['datasets']['val']
    document.value['path'] = {}
    return measure_step(document, root)


def _count(hours: float, seconds: float) -> int:
    """Return how often there is time for something, with two digits."""
    count = min(max(int(_SHARE * _SECONDS * hours / seconds), _LEAST_ITERS), _MOST_ITERS)
    digits = 10 ** (len(str(count)) - 2)
    return count // digits * digits


def _say(hours: float) -> str:
    return f'{hours:g} {"hour" if hours == 1 else "hours"} on this machine'


def _has_bf16() -> bool:
    return torch.cuda.is_available() and torch.cuda.is_bf16_supported(including_emulation=False)
