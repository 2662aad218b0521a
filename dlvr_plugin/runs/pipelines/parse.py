"""Parses the command line and the option file of a training or test run."""

import argparse
import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import torch.distributed as dist
from basicsr.utils import dist_util, set_random_seed

from dlvr_plugin.core.errors import StopRequested
from dlvr_plugin.core.system import gpus_of_run, requesting_gpus, resolve_devices
from dlvr_plugin.options.arguments import DEBUG_FREQ, add_run_arguments, check_launcher
from dlvr_plugin.options.given_options import GivenOptions
from dlvr_plugin.options.locations import find_existing_lmdbs, resolve_output_paths
from dlvr_plugin.options.yaml_reader import Document, force, load_classes_of, read_file
from dlvr_plugin.runs.checks.stages import check_options, find_warnings


def parse_options(
    root_path: str | Path, is_train: bool = True, argv: Sequence[str] | None = None
) -> tuple[dict[str, Any], argparse.Namespace]:
    """Read and validate the options of a run, and add derived values. This replaces BasicSR's ``parse_options``.

    Nothing is written to disk, and no code is executed except the modules listed in ``imports`` and ``--import``. The
    output folders are located under ``root_path``.

    Returns:
        A tuple ``(opt, args)`` of the options, including derived values, and the parsed command-line arguments. The
        optional ``opt['_notes']`` and ``opt['_warnings']`` contain log messages about paths and ineffective options.
        ``args.given`` contains only the user-specified options, which are saved in training states.

    Raises:
        OptionsError: The options are invalid. The message lists all problems.
        UserModuleError: A module passed to ``--import`` cannot be loaded.
    """
    parser = argparse.ArgumentParser()
    add_run_arguments(parser, is_train=is_train)
    args = parser.parse_args(argv)
    check_launcher(is_distributed=args.launcher != 'none')
    document = read_file(args.opt)
    force(document, args.force_yml or [])
    load_classes_of(document, args.imports)
    opt, args.given = complete_options(
        document, Path(root_path), is_train=is_train, launcher=args.launcher, is_debugged=args.debug
    )
    opt['auto_resume'] = args.auto_resume
    return opt, args


def complete_options(
    document: Document, root: Path, *, is_train: bool, launcher: str = 'none', is_debugged: bool = False
) -> tuple[dict[str, Any], GivenOptions]:
    """Validate a parsed option file and add the derived options, such as the output paths and the process rank.

    Custom classes referenced by the file must already be loaded. Debug mode prefixes the run name with ``debug_`` and
    increases the checkpoint and validation frequency.

    Returns:
        A tuple of the complete options and the original user-specified options.

    Raises:
        OptionsError: The options are invalid.
    """
    notes = resolve_output_paths(document.value, root) + find_existing_lmdbs(document.value)
    with requesting_gpus(document.value.get('num_gpu')):
        # With a launcher, the launcher determines the number of processes, one per GPU.
        opt = check_options(document, is_train=is_train, num_gpu=gpus_of_run() if launcher == 'none' else None)
        given = GivenOptions(document, opt)
        _start_processes(opt, launcher)
    _seed(opt)
    opt['auto_resume'], opt['is_train'] = False, is_train
    if is_debugged and not opt['name'].startswith('debug'):
        opt['name'] = f'debug_{opt["name"]}'
    for phase, dataset in opt['datasets'].items():
        dataset['phase'] = phase.split('_')[0]
        if 'scale' in opt:
            dataset['scale'] = opt['scale']
    _set_folders(opt, root, is_train)
    if notes:
        opt['_notes'] = notes
    if warnings := resolve_devices(opt, opt['num_gpu']) + find_warnings(document, is_train=is_train):
        opt['_warnings'] = warnings
    return opt, given


@contextmanager
def process_group() -> Iterator[None]:
    """Destroy the distributed process group on exit, unless doing so could deadlock.

    Destroying an NCCL process group blocks until all ranks do the same. If only one rank fails, the other ranks are
    still waiting in a collective operation, so the error would not be printed until the timeout. In that case, the
    failing process exits without destroying the group, and the launcher terminates the remaining ranks.
    """
    is_agreed = False
    try:
        yield
        is_agreed = True
    except StopRequested:
        is_agreed = True
        raise
    finally:
        if dist.is_initialized() and (is_agreed or 'nccl' not in dist.get_backend()):
            dist.destroy_process_group()


def _start_processes(opt: dict[str, Any], launcher: str) -> None:
    opt['dist'] = launcher != 'none'
    if opt['dist']:
        params = dict(opt.get('dist_params') or {})
        if launcher == 'pytorch':  # torchrun sets the port itself
            params.pop('port', None)
        dist_util.init_dist(launcher, **params)
    opt['rank'], opt['world_size'] = dist_util.get_dist_info()


def _seed(opt: dict[str, Any]) -> None:
    """Seed each process with ``manual_seed + rank``. If ``manual_seed`` is unset, pick it randomly and broadcast it."""
    if opt.get('manual_seed') is None:
        sampled = [random.randint(1, 10000)]
        if opt['dist']:
            dist.broadcast_object_list(sampled)
        opt['manual_seed'] = sampled[0]
    set_random_seed(opt['manual_seed'] + opt['rank'])


def _set_folders(opt: dict[str, Any], root: Path, is_train: bool) -> None:
    def parent(name: str) -> Path:
        given = opt['path'].get(f'{name}_root')
        return Path(given).expanduser().absolute() if given else root / name

    if not is_train:
        results = parent('results') / opt['name']
        folders = {'results_root': results, 'log': results, 'visualization': results / 'visualization'}
    else:
        run = parent('experiments') / opt['name']
        folders = {'experiments_root': run, 'models': run / 'models', 'training_states': run / 'training_states'}
        folders.update({'log': run, 'visualization': run / 'visualization'})
        if 'debug' in opt['name']:
            if opt.get('val'):
                opt['val']['val_freq'] = DEBUG_FREQ
            opt['logger'].update(print_freq=1, save_checkpoint_freq=DEBUG_FREQ)
    opt['path'].update({name: str(folder) for name, folder in folders.items()})
