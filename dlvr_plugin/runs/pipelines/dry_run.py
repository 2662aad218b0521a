"""Dry runs that build the model and datasets from an option file and run one step without writing any files."""

import gc
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from dlvr_plugin.core.log import muted
from dlvr_plugin.core.system import requesting_gpus
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.yaml_reader import Document
from dlvr_plugin.runs.checks.option_values import is_training
from dlvr_plugin.runs.checks.stages import Pairs
from dlvr_plugin.runs.checks.trial_step import take_first_step
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.pipelines.parse import complete_options
from dlvr_plugin.runs.pipelines.test_run import prepare_test
from dlvr_plugin.runs.pipelines.training_loop import Training, prepare


def try_run(document: Document, root: Path, *, is_train: bool | None = None) -> None:
    """Perform a dry run: build and check a training or test run in the current process without writing any files.

    ``root`` contains ``experiments`` and ``results``. If ``is_train`` is None, it is inferred from the options.

    Raises:
        UserError: If the run cannot start. The message includes the location in the option file.
    """
    is_train = is_training(document.value) if is_train is None else is_train
    with muted(), requesting_gpus(document.value.get('num_gpu')):
        if is_train:
            with _prepared_training(document, root):
                return
        _prepare_without_weights(document, root)


def find_start_warnings(document: Document, root: Path) -> list[str]:
    """Like ``try_run``, but also compare the weights with the data, and return the warnings of the start check."""
    with muted(), requesting_gpus(document.value.get('num_gpu')):
        if not is_training(document.value):
            return list(prepare_test(*_complete(document, root, is_train=False), pairs='all')[0].start_warnings)
        with _prepared_training(document, root, pairs='all') as training:
            return list(getattr(training.model, 'start_warnings', ()))


def measure_step(document: Document, root: Path) -> float:
    """Measure the duration of one training iteration in seconds.

    Data loading overlaps with computation, so the result is the larger of the step time and the loading time. See
    ``try_run`` for the arguments and exceptions.
    """
    workers = document.value['datasets']['train']['num_worker_per_gpu']
    with muted(), requesting_gpus(document.value.get('num_gpu')), _prepared_training(document, root) as training:
        next(training.batches)  # skip the first batch, which is already loaded
        start = time.perf_counter()
        batch = next(training.batches)
        reading = time.perf_counter() - start
        return max(
            take_first_step(training.model, batch, training.updates, training.total_iter), reading / max(workers, 1)
        )


def measure_validation(document: Document, root: Path) -> float:
    """Measure the duration of one pass over the datasets of a test file in seconds. See ``try_run``."""
    with muted(), requesting_gpus(document.value.get('num_gpu')):
        model, loaders = _prepare_without_weights(document, root)
        start = time.perf_counter()
        for loader in loaders:
            validate(model, loader, model.opt['name'], None)
        return time.perf_counter() - start


def _prepare_without_weights(document: Document, root: Path) -> tuple[Any, list[Any]]:
    """Build a test whose scores are not used, so that it can precede the training run that produces its weights."""
    opt, given = _complete(document, root, is_train=False)
    opt['allow'] = [*(opt.get('allow') or ()), 'random_weights']
    return prepare_test(opt, given, pairs='none')


@contextmanager
def _prepared_training(document: Document, root: Path, pairs: Pairs = 'none') -> Iterator[Training]:
    """Yield a ``Training`` instance that has completed a trial step, without writing any files."""
    training = prepare(*_complete(document, root, is_train=True), pairs)
    try:
        yield training
    finally:
        training.batches.close()
        del training
        gc.collect()  # networks and their hooks form reference cycles


def _complete(document: Document, root: Path, *, is_train: bool) -> tuple[dict[str, Any], GivenOptions]:
    opt, given = complete_options(document, root, is_train=is_train)
    for dataset in opt['datasets'].values():
        dataset.update(num_worker_per_gpu=0, persistent_workers=False)
    if (opt.get('network_t') or {}).get('norm') == 'sync':  # such a file is for a launcher, with one GPU per process
        opt['num_gpu'] = min(opt['num_gpu'], 1)
    return opt, given
