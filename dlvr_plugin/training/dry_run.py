"""Try a run of an option file without running it: build it, and take its first step."""

import gc
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from dlvr_plugin.core.log import muted
from dlvr_plugin.evaluation.test_run import prepare_test
from dlvr_plugin.options.find_problems import is_training
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.parse import complete_options
from dlvr_plugin.options.yaml_reader import Document
from dlvr_plugin.training.first_step import take_first_step
from dlvr_plugin.training.setup import Training, prepare


def try_run(document: Document, root: Path, *, is_train: bool | None = None) -> None:
    """Do what a run does before it writes anything, in this process.

    Args:
        document: What an option file says.
        root: Folder of ``experiments`` and ``results``.
        is_train: Whether it is a training run; None for what the file looks like.

    Raises:
        UserError: The run could not begin; the message names the place in the file.
    """
    is_train = is_training(document.value) if is_train is None else is_train
    with muted():
        if is_train:
            with _begun(document, root):
                return
        prepare_test(*_complete(document, root, is_train=False))


def measure_step(document: Document, root: Path) -> float:
    """Return the seconds that an iteration of a training run takes here, or its data, where these take longer.

    Args, Raises: as ``try_run``.
    """
    workers = document.value['datasets']['train']['num_worker_per_gpu']
    with muted(), _begun(document, root) as training:
        next(training.batches)  # which is there already
        start = time.perf_counter()
        batch = next(training.batches)
        reading = time.perf_counter() - start
        return max(
            take_first_step(training.model, batch, training.updates, training.total_iter), reading / max(workers, 1)
        )


@contextmanager
def _begun(document: Document, root: Path) -> Iterator[Training]:
    """Yield a training run before it writes anything, whose first step was tried."""
    training = prepare(*_complete(document, root, is_train=True))
    try:
        yield training
    finally:
        training.batches.close()
        del training
        gc.collect()  # networks and their hooks know of one another


def _complete(document: Document, root: Path, *, is_train: bool) -> tuple[dict[str, Any], GivenOptions]:
    opt, given = complete_options(document, root, is_train=is_train)
    for dataset in opt['datasets'].values():
        dataset.update(num_worker_per_gpu=0, persistent_workers=False)
    return opt, given
