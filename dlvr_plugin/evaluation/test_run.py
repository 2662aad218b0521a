"""The test pipeline, which runs a trained model on the datasets listed in an option file and computes metrics."""

from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import torch
from basicsr.data import build_dataloader
from basicsr.models import build_model
from basicsr.utils import get_root_logger, get_time_str

from dlvr_plugin.core.errors import DataError, InvalidValueError
from dlvr_plugin.core.filesystem.run_folder import RunFolder
from dlvr_plugin.core.log import log_start, set_up_log, shows_next_steps
from dlvr_plugin.core.platforms import format_command
from dlvr_plugin.core.run_devices import describe_devices, requesting_gpus
from dlvr_plugin.core.stop_request import StopRequest
from dlvr_plugin.data.clip_frames import disable_clip_caches
from dlvr_plugin.data.dataset_checks import build_checked_dataset
from dlvr_plugin.evaluation.compared_clips import ComparedClips, pair_clips
from dlvr_plugin.evaluation.evaluation_file import GROUND_TRUTH, INPUT
from dlvr_plugin.evaluation.evaluation_run import EvaluationRun
from dlvr_plugin.evaluation.protocol import Protocol
from dlvr_plugin.evaluation.start.check import Pairs, check_start
from dlvr_plugin.evaluation.validation import validate
from dlvr_plugin.evaluation.validation_metrics import load_metrics
from dlvr_plugin.options.error_context import Refuses, naming_sections
from dlvr_plugin.options.set_names import name_apart
from dlvr_plugin.options.validation_options import ValidationOptions
from dlvr_plugin.video.reading import VideoReading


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
                    if shows_next_steps() and any(map(loader.dataset.opt.get, ('dataroot_gt', 'dataroot_lq'))):
                        logger.info(_suggest_evaluation(opt, loader.dataset.opt, results))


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
    disable_clip_caches(opt)
    loaders = {}
    for phase, options in sorted(opt['datasets'].items()):
        with naming_sections(given, 'datasets', phase):
            loaders[phase] = _build_loader(opt, options)
            name_apart(loaders[phase].dataset, phase, opt['datasets'])
    with naming_sections(given):
        model = build_model(opt)
    check_start(model, loaders, pairs=pairs, naming=partial(naming_sections, given))
    return model, list(loaders.values())


def _suggest_evaluation(opt: dict[str, Any], options: dict[str, Any], results: Path) -> str:
    """Return the ``dlvr evaluate`` command with the test's protocol, or the reason why it would reject the results."""
    flag, root = ('--gt', options['dataroot_gt']) if options.get('dataroot_gt') else ('--input', options['dataroot_lq'])
    name = opt['name'].replace('=', '_')
    name = name.lower() if name in (GROUND_TRUTH, INPUT) else name
    val = ValidationOptions.from_section(opt['val'])
    protocol = Protocol(skip_frames=val.skip_frames, nan=val.nan, **_psnr_settings(opt['val']))
    allow_cut = bool(options.get('allow_cut_videos'))
    try:
        reference = ComparedClips(Path(root).expanduser(), allow_cut_videos=allow_cut, reading=VideoReading())
        restored = ComparedClips(results)
        pair_clips([reference, restored])
        clips = restored.names if len(restored.names) < len(reference.names) else []
        gt, lq = (reference, None) if flag == '--gt' else (None, reference)
        check = partial(
            EvaluationRun, gt, {name: restored}, metrics=['sharpness'], lq=lq, protocol=protocol, clips=clips
        )
        try:
            match = check(match='name').match
        except DataError:  # results are named after the input frames, or numbered
            match = check(match='order').match
    except DataError as error:
        return f'dlvr evaluate cannot compare these frames with {root}: {error}'
    words = [flag, root, '--results', f'{name}={results}', *(['--clips', *clips] if clips else [])]
    for key, value in asdict(protocol).items():
        if value != getattr(Protocol, key):
            words += [f'--{key.replace("_", "-")}', value]
    words += ['--match', match] * (match != 'name') + ['--allow-cut-videos'] * allow_cut
    out = results.parents[1] / 'evaluation' / (options['name'] if len(opt['datasets']) > 1 else '')
    return f'Next: {format_command("dlvr", "evaluate", *words, "--out", out)}'


def _psnr_settings(val: dict[str, Any]) -> dict[str, Any]:
    """Return the border and color space of the test's first PSNR metric, so that the evaluation reproduces it."""
    for metric in (val.get('metrics') or {}).values():
        if metric['type'] in ('calculate_psnr', 'calculate_psnr_fast'):
            color_space = 'y' if metric.get('test_y_channel') else 'rgb'
            return {'crop_border': metric.get('crop_border', Protocol.crop_border), 'color_space': color_space}
    return {}


def _build_loader(opt: dict[str, Any], options: dict[str, Any]) -> Any:
    dataset = build_checked_dataset(options)
    get_root_logger().info(f'{options["name"]}: {len(dataset)} samples')
    return build_dataloader(
        dataset, options, num_gpu=opt['num_gpu'], dist=opt['dist'], sampler=None, seed=opt['manual_seed']
    )


test.__test__ = False  # type: ignore[attr-defined]  # keeps pytest from collecting this function
