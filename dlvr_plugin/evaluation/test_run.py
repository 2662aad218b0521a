"""The test pipeline, which runs a trained model on the datasets listed in an option file and computes metrics."""

from pathlib import Path
from typing import Any

import torch
from basicsr.data import build_dataloader
from basicsr.models import build_model
from basicsr.utils import get_root_logger, get_time_str

from dlvr_plugin.core.errors import InvalidValueError
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.data.dataset_checks import build_checked_dataset
from dlvr_plugin.evaluation.validation import try_validation, validate
from dlvr_plugin.evaluation.validation_metrics import load_metrics
from dlvr_plugin.options.error_context import Refuses, naming_sections


def test(opt: dict[str, Any], given: Refuses) -> None:
    """Restore and evaluate every dataset in ``datasets``, like BasicSR's test script.

    As in training, no files are created or moved until the model and datasets have been built successfully.

    Raises:
        DataError: If a frame cannot be read or a metric cannot be computed.
        CheckpointError: If the weights cannot be used.
        InUseError: If another process is testing a run with the same name.
        StopRequested: If a signal interrupts the test.
    """
    torch.backends.cudnn.benchmark = True
    with RunFolder(opt) as folder:
        log_start(opt)
        model, loaders = prepare_test(opt, given)
        folder.take(resumes=False)
        logger = set_up_log(Path(opt['path']['log']) / f'test_{opt["name"]}_{get_time_str()}.log')
        with StopRequest('stopping after the current frame or clip') as stop_request:
            for loader in loaders:
                logger.info(f'Testing {loader.dataset.opt["name"]}...')
                validate(model, loader, opt['name'], None, opt['val']['save_img'], stop_request)
                results = Path(opt['path']['visualization']) / loader.dataset.opt['name']
                if results.is_dir():
                    logger.info(f'Restored frames: {results}')
                    if command := _evaluation(loader.dataset.opt, opt['name'], results):
                        logger.info(f'Next: {command}')


def prepare_test(opt: dict[str, Any], given: Refuses) -> tuple[Any, list[Any]]:
    """Build the model and data loaders for testing.

    One frame from each dataset is restored and evaluated as a dry run, to catch configuration errors early.

    Raises:
        UserError: If the options or data cannot be used. The message names the option section.
    """
    with naming_sections(given, 'val'):
        load_metrics(opt['val'])  # load these first, because their weights may have to be downloaded
    if not opt['datasets']:
        raise InvalidValueError('datasets is empty. Add at least one dataset to test.')
    loaders = {}
    for phase, options in sorted(opt['datasets'].items()):
        with naming_sections(given, 'datasets', phase):
            loaders[phase] = _build_loader(opt, options)
    with naming_sections(given):
        model = build_model(opt)
    for phase, loader in loaders.items():
        with naming_sections(given, 'datasets', phase):
            try_validation(model, loader)
    return model, list(loaders.values())


def _evaluation(options: dict[str, Any], name: str, results: Path) -> str | None:
    """Return the ``dlvr evaluate`` command for the restored clips, or None for a single-image dataset."""
    clips = sorted({path.parent.relative_to(results).as_posix() for path in results.rglob('*.png')})
    if not clips or clips[0] == '.':
        return None
    gt, lq = options.get('dataroot_gt'), options.get('dataroot_lq')
    words = ['--gt', gt] if gt else ['--input', lq]
    if options.get('clips') or options.get('exclude_clips'):
        words += ['--clips', *clips]
    out = results.parents[1] / 'evaluation'
    return format_command(*['dlvr', 'evaluate', *map(str, words), '--results', f'{name}={results}', '--out', str(out)])


def _build_loader(opt: dict[str, Any], options: dict[str, Any]) -> Any:
    dataset = build_checked_dataset(options)
    get_root_logger().info(f'{options["name"]}: {len(dataset)} samples')
    return build_dataloader(
        dataset, options, num_gpu=opt['num_gpu'], dist=opt['dist'], sampler=None, seed=opt['manual_seed']
    )


test.__test__ = False  # type: ignore[attr-defined]  # keeps pytest from collecting this function
