"""The test pipeline, which runs a trained model on the datasets listed in an option file and computes metrics."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import torch
from basicsr.models import build_model
from basicsr.utils import get_time_str

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log, shows_next_steps
from dlvr_plugin.core.system import describe_devices, requesting_gpus
from dlvr_plugin.core.workers import StopRequest
from dlvr_plugin.options.error_context import Refuses, naming_sections
from dlvr_plugin.runs.checks.stages import Pairs, check_start
from dlvr_plugin.runs.evaluation.measuring import load_metrics
from dlvr_plugin.runs.evaluation.validation import validate
from dlvr_plugin.runs.training.loaders import build_val_loaders

Suggest = Callable[[dict[str, Any], dict[str, Any], Path], str]


def test(opt: dict[str, Any], given: Refuses, suggest: Suggest | None = None) -> None:  # noqa: PT028
    """Restore and evaluate every dataset in ``datasets``, like BasicSR's test script.

    As in training, no files are created or moved until the model and datasets have been built successfully.
    ``suggest`` returns the next command for the log, from the options of the run and of a dataset, and its results.

    Raises:
        DataError: If a frame cannot be read or a metric cannot be computed.
        CheckpointError: If the weights cannot be used.
        InUseError: If another process is testing a run with the same name.
        StopRequested: If a signal interrupts the test.
    """
    torch.backends.cudnn.benchmark = True
    with RunFolder(opt) as folder, requesting_gpus(opt['num_gpu']):
        log_start(opt)
        model, loaders = prepare_test(opt, given)
        folder.take(resumes=False)
        logger = set_up_log(Path(opt['path']['log']) / f'test_{opt["name"]}_{get_time_str()}.log')
        logger.info(describe_devices(opt))
        with StopRequest('stopping after the current frame or clip') as stop_request:
            for loader in loaders:
                logger.info(f'Testing {loader.dataset.opt["name"]}...')
                validate(model, loader, opt['name'], None, opt['val']['save_img'], stop_request)
                results = Path(opt['path']['visualization']) / loader.dataset.opt['name']
                if results.is_dir():
                    logger.info(f'Restored frames: {results}')
                    has_source = any(map(loader.dataset.opt.get, ('dataroot_gt', 'dataroot_lq')))
                    if suggest and shows_next_steps() and has_source:
                        logger.info(suggest(opt, loader.dataset.opt, results))


def prepare_test(opt: dict[str, Any], given: Refuses, pairs: Pairs = 'known') -> tuple[Any, list[Any]]:
    """Build the model and data loaders for testing.

    This includes the start check. See ``check_start`` for ``pairs``.

    Raises:
        UserError: If the options or data cannot be used. The message names the option section.
    """
    with naming_sections(given, 'val'):
        load_metrics(opt['val'])  # load these first, because their weights may have to be downloaded
    if not opt['datasets']:
        raise InvalidValueError('datasets is empty. Add at least one dataset to test.')
    loaders = build_val_loaders(opt, given)
    with naming_sections(given):
        model = build_model(opt)
    check_start(model, loaders, pairs=pairs, naming=partial(naming_sections, given))
    return model, list(loaders.values())


test.__test__ = False  # type: ignore[attr-defined]  # keeps pytest from collecting this function
